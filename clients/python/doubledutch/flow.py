"""What a client does, without doing it: generators that say what is to be sent and how long to sleep, and are told what came of it.
The client with threads and the one of asyncio run the same generators."""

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
    """Send the request to the endpoint; the reply comes within so many seconds, or is Failed."""

    endpoint: Endpoint
    request: Request
    timeout: float
    stream: bool = False  # the reply to a 200 is Opened, as soon as its head has come


@dataclass(frozen=True)
class Sleep:
    """Do nothing for so many seconds."""

    seconds: float


Effect = Union[Send, Sleep]
Flow = Generator[Effect, Any, T]

NAP = 2.0
"""Nobody sleeps longer in one piece: after a suspension the clock has to be looked at soon."""

BACKOFF_FIRST, BACKOFF_MOST = 0.1, 2.0
GIVE_UP_WITHIN = 1.0
"""How long is tried to give up what was not acquired, or is held when the program ends."""


@dataclass
class Settings:
    """How a client behaves. Made once; only `first` changes."""

    endpoints: Sequence[Endpoint]
    api_key: Callable[[], str | None] = field(default=lambda: None, repr=False)
    owner: str | None = None
    ttl: float = 30.0
    patience: float = 15.0
    try_timeout: float = 3.0
    margin: float | None = None
    clock: Clock = field(default_factory=best_clock)
    random: Callable[[], float] = field(default_factory=lambda: random.SystemRandom().random)
    first: int = 0  # the endpoint that answered last; any thread may set it
    answered: set[Endpoint] = field(default_factory=set)  # those that did so once
    clusters: dict[Endpoint, str] | None = None  # of which each is; None: nobody was asked

    def margin_of(self, ttl: float) -> float:
        return default_margin(ttl) if self.margin is None else self.margin

    def owner_now(self) -> str:
        """Who asks: as the user said, or machine and process."""
        return f"{socket.gethostname()}-{os.getpid()}" if self.owner is None else self.owner


@dataclass(frozen=True)
class Answered:
    """An answer about which there is no doubt."""

    answer: Answer
    members: dict[str, Any]
    sent: float
    """When the request was sent, of the try that was answered."""
    repeated: bool
    """An earlier try may have taken effect, too."""
    endpoint: Endpoint

    @property
    def problem(self) -> Problem | None:
        return protocol.problem_of(self.answer) if self.answer.status >= 300 else None


LAST_ANSWER = 1.0
"""How long an answer that is under way may take when the caller's wait is over."""
LEAST_TRY = 0.02


@dataclass(frozen=True)
class Bound:
    """How long the caller waits for what is asked for, which bounds the outage of servers, too. Moments of the clock."""

    began: float
    over: float


def call(
    s: Settings, request: Request, patience: float, timeout: float, backoff: float = BACKOFF_MOST, poll: float = 0.0,
    stream: bool = False, bound: Bound | None = None,
) -> Flow[Answered]:  # fmt: skip
    """Sends a request until there is an answer, at most for `patience` seconds: to one endpoint after the other, at once, and then
    again after a pause. An endpoint that has not answered after `timeout` is left. With `poll`, a server may rightly take so much
    longer; that does not count. Raises Unavailable or Unknown."""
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
        if bound is not None:  # those that were not asked yet have to get their turn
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
        if not is_cut_off or endpoint not in failed:  # what went wrong before says more than that the time is over
            failed[endpoint] = verdict
        unknown = unknown or verdict.unknown
        if s.first % count == at:
            s.first = (at + 1) % count
        delay, pause = verdict.pause, max(pause, verdict.pause)
        wanted = pause > 0  # by a server
        if not verdict.everywhere:
            delay = 0.0
        if tries % count == 0:
            delay, pause = max(pause, wait * (0.5 + s.random() / 2)), 0.0
            wait = min(2 * wait, backoff)
        delay = min(delay, backoff) if backoff < BACKOFF_MOST else delay
        if tries >= count or verdict.everywhere:
            left = min(give_up, _ask_again_until(failed, timeout, bound)) - s.clock()
            if bound is not None and not wanted and left > 2 * LEAST_TRY:
                delay = min(delay, left - LEAST_TRY)  # the last try comes when the wait is nearly over
            if delay >= left or _is_hopeless(s, failed):
                raise _give_up(failed, unknown)
        if delay:
            yield from sleep_until(s, s.clock() + delay)
    raise AssertionError("unreachable")


def _ask_again_until(failed: dict[Endpoint, _Doubt], timeout: float, bound: Bound | None) -> float:
    """Who does not want to wait does not wait for a server that is not there; one that is there and cannot do it now, as in an election,
    has the time for an answer."""
    if bound is None:
        return float("inf")
    there = any(doubt.is_there for doubt in failed.values())
    return max(bound.over, bound.began + timeout) if there else bound.over


def _is_hopeless(s: Settings, failed: dict[Endpoint, _Doubt]) -> bool:
    """Whether all addresses are wrong, and none was right before."""
    return all(endpoint in failed and failed[endpoint].hopeless and endpoint not in s.answered for endpoint in s.endpoints)


@dataclass(frozen=True)
class _Doubt:
    """What came back is no answer to go by."""

    why: str
    unknown: bool
    pause: float = 0.0
    everywhere: bool = False  # the pause is not for one endpoint alone
    problem: Problem | None = None
    is_there: bool = True  # the server, as far as is known
    hopeless: bool = False


def _judge(reply: Reply) -> dict[str, Any] | _Doubt:
    """Returns the members of an answer, or why there is doubt."""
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
    """Adds what to do to the answer of a server that speaks HTTPS and was asked without it."""
    if answer.status != 400 or members or endpoint.tls or b"HTTPS" not in answer.body:
        return answer
    return replace(answer, body=json.dumps({"detail": speaks_tls(endpoint)}).encode())


def _give_up(failed: dict[Endpoint, _Doubt], unknown: bool) -> Unavailable:
    kind = Unknown if unknown else Unavailable
    problems = [doubt.problem for doubt in failed.values() if doubt.problem is not None]
    return kind("; ".join(dict.fromkeys(doubt.why for doubt in failed.values())), problems[-1] if problems else None)


def with_headers(s: Settings, request: Request) -> Request:
    """Adds the API key and the trace."""
    more = tracing.headers()
    key = s.api_key()
    if key is not None:
        more.append(("Authorization", "Bearer " + key))
    return replace(request, headers=(*request.headers, *more)) if more else request


def sleep_until(s: Settings, moment: float) -> Flow[None]:
    """Sleeps until the clock shows the moment."""
    while True:
        left = moment - s.clock()
        if left <= 0:
            return
        yield Sleep(min(left, NAP))


def notify(callback: Callable[[T], object] | None, what: T) -> None:
    """Calls what a user gave to be called. What it raises is logged, for nobody else could catch it."""
    if callback is None:
        return
    try:
        callback(what)
    except Exception as error:
        if is_of_program(error):
            raise
        log.exception("a callback raised")
