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
from .errors import Problem, Unavailable, Unknown
from .interruptions import is_of_program
from .trouble import speaks_tls
from .validity import default_margin
from .wire import Answer, Endpoint, Opened, Reply, Request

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

NAP = 2.0
"""The longest single sleep, in seconds, so that the clock is read soon after a system suspend."""

BACKOFF_FIRST, BACKOFF_MOST = 0.1, 2.0
GIVE_UP_WITHIN = 1.0
"""How long to spend, in seconds, on a best-effort release after a failed acquire or at exit."""


@dataclass
class Settings:
    """A client's configuration, and what it has learned about its servers."""

    endpoints: Sequence[Endpoint]
    api_key: Callable[[], str | None] = field(default=lambda: None, repr=False)
    owner: str | None = None
    ttl: float = 30.0
    patience: float = 15.0
    try_timeout: float = 3.0
    margin: float | None = None
    clock: Clock = field(default_factory=best_clock)
    random: Callable[[], float] = field(default_factory=lambda: random.SystemRandom().random)
    first: int = 0  # index of the endpoint to try first; any thread may set it
    # endpoints that have responded at least once
    answered: set[Endpoint] = field(default_factory=set)
    clusters: dict[Endpoint, str] | None = None  # cluster ID by endpoint; None until it is checked

    def margin_of(self, ttl: float) -> float:
        return default_margin(ttl) if self.margin is None else self.margin

    def owner_now(self) -> str:
        """Returns the configured owner, or the host name and the current process ID."""
        return f"{socket.gethostname()}-{os.getpid()}" if self.owner is None else self.owner


@dataclass(frozen=True)
class Answered:
    """A definitive response: either success or an error that a retry would not change."""

    answer: Answer
    members: dict[str, Any]
    sent: float
    """When the attempt that got this response was sent."""
    repeated: bool
    """An earlier attempt may also have taken effect."""
    endpoint: Endpoint

    @property
    def problem(self) -> Problem | None:
        return protocol.problem_of(self.answer) if self.answer.status >= 300 else None


LAST_ANSWER = 1.0
"""How long an in-flight response may still take after the caller's wait has expired, in seconds."""
LEAST_TRY = 0.02


@dataclass(frozen=True)
class Bound:
    """The clock times between which the caller waits for a lock. It also limits retries."""

    began: float
    over: float


def call(
    s: Settings, request: Request, patience: float, timeout: float, backoff: float = BACKOFF_MOST, poll: float = 0.0,
    stream: bool = False, bound: Bound | None = None,
) -> Flow[Answered]:  # fmt: skip
    """Sends a request until it gets a definitive response, for at most `retry_timeout` seconds.

    Each round tries every endpoint without delay, and rounds are separated by exponential backoff.
    An attempt times out after `timeout`. For a long poll, the server may take `poll` seconds more,
    which does not count against either timeout.

    Raises Unknown if an attempt may have taken effect, and Unavailable otherwise.
    """
    give_up = s.clock() + patience
    if bound is not None:
        give_up = min(give_up, max(max(bound.over, s.clock()) + LAST_ANSWER, bound.began + timeout))
    request = with_headers(s, request)
    count = len(s.endpoints)
    failed: dict[Endpoint, _Doubt] = {}
    unknown, pause, wait = False, 0.0, BACKOFF_FIRST
    for tries in itertools.count(1):
        at, sent = s.first % count, s.clock()
        endpoint = s.endpoints[at]
        left = give_up - sent
        if bound is not None:  # leave time for the endpoints that have not been tried yet
            left = (left - poll) / max(count - tries + 1, 1)
        most = min(timeout, max(left, LEAST_TRY))
        reply: Reply = yield Send(endpoint, request, most + poll, stream)
        if bound is None:
            give_up += min(s.clock() - sent, poll)
        verdict = _judge(reply)
        unknown = unknown or (isinstance(reply, Answer) and reply.repeated)
        if isinstance(verdict, dict):
            assert isinstance(reply, Answer)
            s.answered.add(endpoint)
            return Answered(_with_advice(endpoint, reply, verdict), verdict, sent, unknown, endpoint)
        is_cut_off = not isinstance(reply, Answer) and s.clock() >= give_up
        # An earlier error explains more than a final attempt that ran out of time.
        if not is_cut_off or endpoint not in failed:
            failed[endpoint] = verdict
        unknown = unknown or verdict.unknown
        if s.first % count == at:
            s.first = (at + 1) % count
        delay, pause = verdict.pause, max(pause, verdict.pause)
        wanted = pause > 0  # a server sent Retry-After
        if not verdict.everywhere:
            delay = 0.0
        if tries % count == 0:
            delay, pause = max(pause, wait * (0.5 + s.random() / 2)), 0.0
            wait = min(2 * wait, backoff)
        delay = min(delay, backoff) if backoff < BACKOFF_MOST else delay
        if tries >= count or verdict.everywhere:
            left = min(give_up, _ask_again_until(failed, timeout, bound)) - s.clock()
            if bound is not None and not wanted and left > 2 * LEAST_TRY:
                # make a final attempt just before the wait expires
                delay = min(delay, left - LEAST_TRY)
            if delay >= left or _is_hopeless(s, failed):
                raise _give_up(failed, unknown)
        if delay:
            yield from sleep_until(s, s.clock() + delay)
    raise AssertionError("unreachable")


def _ask_again_until(failed: dict[Endpoint, _Doubt], timeout: float, bound: Bound | None) -> float:
    """Returns the time after which a caller with a limited wait stops retrying.

    Unreachable servers are retried only until the wait expires. A server that is reachable but
    temporarily unable to serve, as during an election, gets at least one attempt timeout.
    """
    if bound is None:
        return float("inf")
    there = any(doubt.is_there for doubt in failed.values())
    return max(bound.over, bound.began + timeout) if there else bound.over


def _is_hopeless(s: Settings, failed: dict[Endpoint, _Doubt]) -> bool:
    """Returns whether every endpoint has a permanent error and none has ever responded."""
    return all(endpoint in failed and failed[endpoint].hopeless and endpoint not in s.answered for endpoint in s.endpoints)


@dataclass(frozen=True)
class _Doubt:
    """An attempt that did not get a definitive response."""

    why: str
    unknown: bool
    pause: float = 0.0
    everywhere: bool = False  # the pause applies to all endpoints
    problem: Problem | None = None
    is_there: bool = True  # the server may have received the request
    hopeless: bool = False


def _judge(reply: Reply) -> dict[str, Any] | _Doubt:
    """Returns the JSON fields of a definitive response, or the reason to retry."""
    if not isinstance(reply, Answer):
        return _Doubt(reply.why, reply.sent, is_there=reply.sent, hopeless=reply.hopeless)
    if isinstance(reply, Opened):
        return {}
    members = protocol.members_of(reply)
    if reply.status in protocol.REPEATABLE:
        problem = protocol.problem_of(reply)
        everywhere = reply.status in (429, 507)
        unknown = not protocol.nothing_happened(problem)
        return _Doubt(str(problem), unknown, protocol.retry_after(reply), everywhere, problem)
    if reply.status < 300 and members is None:
        return _Doubt("the answer is not one of DoubleDutch", True)
    return members or {}


def _with_advice(endpoint: Endpoint, answer: Answer, members: dict[str, Any]) -> Answer:
    """Replaces the 400 that an HTTPS server returns for a plain HTTP request with a clear error."""
    if answer.status != 400 or members or endpoint.tls or b"HTTPS" not in answer.body:
        return answer
    return replace(answer, body=json.dumps({"detail": speaks_tls(endpoint)}).encode())


def _give_up(failed: dict[Endpoint, _Doubt], unknown: bool) -> Unavailable:
    kind = Unknown if unknown else Unavailable
    problems = [doubt.problem for doubt in failed.values() if doubt.problem is not None]
    return kind("; ".join(dict.fromkeys(doubt.why for doubt in failed.values())), problems[-1] if problems else None)


def with_headers(s: Settings, request: Request) -> Request:
    """Adds the API key and the trace context to a request."""
    more = tracing.headers()
    key = s.api_key()
    if key is not None:
        more.append(("Authorization", "Bearer " + key))
    return replace(request, headers=(*request.headers, *more)) if more else request


def sleep_until(s: Settings, moment: float) -> Flow[None]:
    """Sleeps until the clock reaches `moment`."""
    while True:
        left = moment - s.clock()
        if left <= 0:
            return
        yield Sleep(min(left, NAP))


def notify(callback: Callable[[T], object] | None, what: T) -> None:
    """Calls a user's callback. Its exceptions are logged, because no caller could catch them."""
    if callback is None:
        return
    try:
        callback(what)
    except Exception as error:
        if is_of_program(error):
            raise
        log.exception("a callback raised")
