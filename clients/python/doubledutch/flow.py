"""Flows, and the retry loop that every request goes through.

A flow is a generator that contains client logic but performs no I/O. It yields Send and Sleep
effects and receives their results. The threaded client, the asyncio client and the simulation tests
each run the same flows with their own runner.
"""

from __future__ import annotations

import itertools
import json
import logging
import os
import random
import socket
from collections.abc import Generator, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Callable, TypeVar, Union

from . import protocol, tracing
from .clock import Clock, best_clock
from .connection_errors import tls_hint
from .errors import Problem, Unavailable, Unknown
from .interruptions import is_interruption
from .validity import default_margin
from .wire import Endpoint, Reply, Request, Response, StreamResponse

log = logging.getLogger("doubledutch")

T = TypeVar("T")


@dataclass(frozen=True)
class Send:
    """An effect: send the request. The flow receives a Reply within `timeout` seconds."""

    endpoint: Endpoint
    request: Request
    timeout: float
    stream: bool = False  # return a StreamResponse as soon as the headers of a 200 arrive


@dataclass(frozen=True)
class Sleep:
    """An effect: sleep."""

    seconds: float


Effect = Union[Send, Sleep]
Flow = Generator[Effect, Any, T]

MAX_SLEEP = 2.0
"""The longest single sleep, in seconds, so that the clock is read soon after a system suspend."""

MIN_BACKOFF, MAX_BACKOFF = 0.1, 2.0
CLEANUP_TIMEOUT = 1.0
"""How long to spend, in seconds, on a best-effort release after a failed acquire or at exit."""


@dataclass
class Settings:
    """A client's configuration, and what it has learned about its servers."""

    endpoints: Sequence[Endpoint]
    api_key: Callable[[], str | None] = field(default=lambda: None, repr=False)
    owner: str | None = None
    ttl: float = 30.0
    retry_timeout: float = 15.0
    try_timeout: float = 3.0
    margin: float | None = None
    clock: Clock = field(default_factory=best_clock)
    random: Callable[[], float] = field(default_factory=lambda: random.SystemRandom().random)
    preferred: int = 0  # index of the endpoint to try first; any thread may set it
    # endpoints that have responded at least once
    responded: set[Endpoint] = field(default_factory=set)
    clusters: dict[Endpoint, str] | None = None  # cluster ID by endpoint; None until it is checked

    def margin_of(self, ttl: float) -> float:
        return default_margin(ttl) if self.margin is None else self.margin

    def owner_now(self) -> str:
        """Returns the configured owner, or the host name and the current process ID."""
        return f"{socket.gethostname()}-{os.getpid()}" if self.owner is None else self.owner


@dataclass(frozen=True)
class CallResult:
    """A definitive response: either success or an error that a retry would not change."""

    response: Response
    fields: dict[str, Any]
    sent: float
    """When the attempt that got this response was sent."""
    retried: bool
    """An earlier attempt may also have taken effect."""
    endpoint: Endpoint

    @property
    def problem(self) -> Problem | None:
        return protocol.problem_of(self.response) if self.response.status >= 300 else None


RESPONSE_GRACE = 1.0
"""How long an in-flight response may still take after the caller's wait has expired, in seconds."""
MIN_ATTEMPT_TIMEOUT = 0.02


@dataclass(frozen=True)
class WaitWindow:
    """The clock times between which the caller waits for a lock. It also limits retries."""

    start: float
    end: float


def call(
    settings: Settings, request: Request, retry_timeout: float, timeout: float, backoff: float = MAX_BACKOFF, poll: float = 0.0,
    stream: bool = False, window: WaitWindow | None = None,
) -> Flow[CallResult]:  # fmt: skip
    """Sends a request until it gets a definitive response, for at most `retry_timeout` seconds.

    Each round tries every endpoint without delay, and rounds are separated by exponential backoff.
    An attempt times out after `timeout`. For a long poll, the server may take `poll` seconds more,
    which does not count against either timeout.

    Raises Unknown if an attempt may have taken effect, and Unavailable otherwise.
    """
    deadline = settings.clock() + retry_timeout
    if window is not None:
        deadline = min(deadline, max(max(window.end, settings.clock()) + RESPONSE_GRACE, window.start + timeout))
    request = with_headers(settings, request)
    count = len(settings.endpoints)
    failed: dict[Endpoint, _Failure] = {}
    unknown, pause, wait = False, 0.0, MIN_BACKOFF
    for tries in itertools.count(1):
        index, sent = settings.preferred % count, settings.clock()
        endpoint = settings.endpoints[index]
        left = deadline - sent
        if window is not None:  # leave time for the endpoints that have not been tried yet
            left = (left - poll) / max(count - tries + 1, 1)
        attempt_timeout = min(timeout, max(left, MIN_ATTEMPT_TIMEOUT))
        reply: Reply = yield Send(endpoint, request, attempt_timeout + poll, stream)
        if window is None:
            deadline += min(settings.clock() - sent, poll)
        verdict = _classify(reply)
        unknown = unknown or (isinstance(reply, Response) and reply.retried)
        if isinstance(verdict, dict):
            assert isinstance(reply, Response)
            settings.responded.add(endpoint)
            return CallResult(_with_tls_hint(endpoint, reply, verdict), verdict, sent, unknown, endpoint)
        out_of_time = not isinstance(reply, Response) and settings.clock() >= deadline
        # An earlier error explains more than a final attempt that ran out of time.
        if not out_of_time or endpoint not in failed:
            failed[endpoint] = verdict
        unknown = unknown or verdict.unknown
        if settings.preferred % count == index:
            settings.preferred = (index + 1) % count
        delay, pause = verdict.pause, max(pause, verdict.pause)
        server_paused = pause > 0  # a server sent Retry-After
        if not verdict.cluster_wide:
            delay = 0.0
        if tries % count == 0:
            delay, pause = max(pause, wait * (0.5 + settings.random() / 2)), 0.0
            wait = min(2 * wait, backoff)
        delay = min(delay, backoff) if backoff < MAX_BACKOFF else delay
        if tries >= count or verdict.cluster_wide:
            left = min(deadline, _retry_deadline(failed, timeout, window)) - settings.clock()
            if window is not None and not server_paused and left > 2 * MIN_ATTEMPT_TIMEOUT:
                # make a final attempt just before the wait expires
                delay = min(delay, left - MIN_ATTEMPT_TIMEOUT)
            if delay >= left or _all_permanent(settings, failed):
                raise _unavailable(failed, unknown)
        if delay:
            yield from sleep_until(settings, settings.clock() + delay)
    raise AssertionError("unreachable")


def _retry_deadline(failed: dict[Endpoint, _Failure], timeout: float, window: WaitWindow | None) -> float:
    """Returns the time after which a caller with a limited wait stops retrying.

    Unreachable servers are retried only until the wait expires. A server that is reachable but
    temporarily unable to serve, as during an election, gets at least one attempt timeout.
    """
    if window is None:
        return float("inf")
    reachable = any(failure.reachable for failure in failed.values())
    return max(window.end, window.start + timeout) if reachable else window.end


def _all_permanent(settings: Settings, failed: dict[Endpoint, _Failure]) -> bool:
    """Returns whether every endpoint has a permanent error and none has ever responded."""
    return all(
        endpoint in failed and failed[endpoint].permanent and endpoint not in settings.responded
        for endpoint in settings.endpoints
    )


@dataclass(frozen=True)
class _Failure:
    """An attempt that did not get a definitive response."""

    why: str
    unknown: bool
    pause: float = 0.0
    cluster_wide: bool = False  # the pause applies to all endpoints
    problem: Problem | None = None
    reachable: bool = True  # the server may have received the request
    permanent: bool = False


def _classify(reply: Reply) -> dict[str, Any] | _Failure:
    """Returns the JSON fields of a definitive response, or the reason to retry."""
    if not isinstance(reply, Response):
        return _Failure(reply.why, reply.sent, reachable=reply.sent, permanent=reply.permanent)
    if isinstance(reply, StreamResponse):
        return {}
    fields = protocol.json_object(reply)
    if reply.status in protocol.RETRYABLE:
        problem = protocol.problem_of(reply)
        cluster_wide = reply.status in (429, 507)
        unknown = not protocol.had_no_effect(problem)
        return _Failure(str(problem), unknown, protocol.retry_after(reply), cluster_wide, problem)
    if reply.status < 300 and fields is None:
        return _Failure("the answer is not one of DoubleDutch", True)
    return fields or {}


def _with_tls_hint(endpoint: Endpoint, response: Response, fields: dict[str, Any]) -> Response:
    """Replaces the 400 that an HTTPS server returns for a plain HTTP request with a clear error."""
    if response.status != 400 or fields or endpoint.tls or b"HTTPS" not in response.body:
        return response
    return replace(response, body=json.dumps({"detail": tls_hint(endpoint)}).encode())


def _unavailable(failed: dict[Endpoint, _Failure], unknown: bool) -> Unavailable:
    kind = Unknown if unknown else Unavailable
    problems = [failure.problem for failure in failed.values() if failure.problem is not None]
    return kind("; ".join(dict.fromkeys(failure.why for failure in failed.values())), problems[-1] if problems else None)


def with_headers(settings: Settings, request: Request) -> Request:
    """Adds the API key and the trace context to a request."""
    more = tracing.headers()
    key = settings.api_key()
    if key is not None:
        more.append(("Authorization", "Bearer " + key))
    return replace(request, headers=(*request.headers, *more)) if more else request


def sleep_until(settings: Settings, moment: float) -> Flow[None]:
    """Sleeps until the clock reaches `moment`."""
    while True:
        left = moment - settings.clock()
        if left <= 0:
            return
        yield Sleep(min(left, MAX_SLEEP))


def notify(callback: Callable[[T], object] | None, what: T) -> None:
    """Calls a user's callback. Its exceptions are logged, because no caller could catch them."""
    if callback is None:
        return
    try:
        callback(what)
    except Exception as error:
        if is_interruption(error):
            raise
        log.exception("a callback raised")
