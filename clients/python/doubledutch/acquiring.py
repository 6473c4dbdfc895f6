"""Flows that acquire locks, claim tasks and open sessions.

An acquire proceeds in three steps:

1. Long-poll the server until the lock is granted or the wait expires. Every request carries the
   same lock key, which makes retries idempotent and keeps the queue position.
2. Check that all configured servers belong to one cluster.
3. If the response was slow, renew the lease, so that the caller receives at least half of the TTL.

While `Acquisition.pending` is true, the server may have a waiter or a lease under the lock key. If
the acquire fails in that state, the caller must run `abandon_acquire`.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, field, replace
from typing import Any, Callable

from . import protocol
from .belonging import check_cluster
from .errors import Deadlock, Held, LeaseLost, Problem, Refused, Unavailable, Unknown
from .flow import GIVE_UP_WITHIN, LEAST_TRY, Answered, Bound, Flow, Settings, call, notify, sleep_until
from .protocol import Target
from .validity import Validity
from .values import check_key
from .wire import Request

RENEW_AFTER = 1 / 3
JITTER = 0.15
"""Renewals happen up to this fraction earlier, so that clients do not renew in lockstep."""
FIRST_POLL, LONGEST_POLL = 1.0, 5.0
"""Length of a long poll, in seconds. The server drops a waiter 15 s after its last request, so the
client must detect an unresponsive server and fail over within that time. The first polls are
shorter, which detects it sooner.
"""
FRESHENINGS = 3
"""How often a slow grant is renewed before the servers are considered too slow for the TTL."""
KEYS_A_TRY = 3
"""How many lock keys a non-blocking acquire tries if each one ends before its grant arrives, and
how many requests it may take to open a session.
"""

LATE = (0.1, 0.4, 1.0)
"""Pauses, in seconds, before retrying a release that found nothing. The release may have overtaken
the acquire that it is meant to undo.
"""

GONE_KEY = frozenset(("key_spent", "cancelled", "broken"))


@dataclass(frozen=True)
class Place:
    """A waiter's queue position. Times are in seconds; `expected_wait` is an estimate or None."""

    position: int
    queue_length: int
    waited: float
    expected_wait: float | None


@dataclass
class Ask:
    """The state of one acquire.

    `key` is the current lock key. `pending` is true if the server may have a waiter or a lease
    under that key.
    """

    target: Target
    ttl: float
    wait: float | None  # None waits forever
    common: dict[str, Any]
    on_wait: Callable[[Place], object] | None = None
    on_lost: Callable[[Any], object] | None = None
    on_asked: Callable[[dict[str, Any]], object] | None = None
    session: Validity | None = None
    patience: float | None = None
    key: str = field(default_factory=protocol.new_key, repr=False)
    pending: bool = False
    own_key: bool = False
    """The caller supplied the lock key and may retry with it, so it is never replaced or released.
    """

    def with_key(self, key: str | None) -> Ask:
        """Uses the caller's lock key, if there is one."""
        if key is not None:
            self.key, self.own_key = check_key(key), True
        return self

    def anew(self) -> Ask:
        """Returns an independent acquisition with the same options."""
        return self if self.own_key else replace(self, key=protocol.new_key())


@dataclass
class Got:
    """The server's response to a successful acquire.

    `validity` is None for a lock in a session, and for a task that this client did not claim.
    """

    members: dict[str, Any]
    validity: Validity | None


def acquire(s: Settings, ask: Ask) -> Flow[Got]:
    """Waits until the lock is granted or, for a task, until it is claimed or finished.

    Raises Held, Deadlock, Refused, Unavailable or Unknown, and LeaseLost if the lock's session is
    lost.
    """
    if ask.wait is not None and not ask.wait >= 0:
        raise ValueError("wait must be a number of seconds, 0 or more; None waits for ever")
    slice_ = FIRST_POLL
    began = s.clock()
    until = math.inf if ask.wait is None else began + ask.wait
    bound = None if ask.wait is None else Bound(began, until)
    keys = 1
    while True:
        if ask.session is not None:
            ask.session.check("the session")
        left, poll = max(until - s.clock(), 0.0), min(ask.ttl / 3, slice_, LONGEST_POLL)
        slice_ = min(2 * slice_, LONGEST_POLL)
        got = yield from _ask_once(s, ask, -1.0 if left == math.inf else left, poll, bound)
        if isinstance(got, Got):
            return got
        if got is None:
            continue  # still queued; poll again
        if got.code in GONE_KEY and not ask.own_key:
            # The lease or waiter ended before this client saw it, for example because the response
            # with the grant was lost. Start again with a new lock key.
            ask.key, ask.pending, keys = protocol.new_key(), False, keys + 1
            if left or keys <= KEYS_A_TRY:
                yield from sleep_until(s, s.clock() + min(0.1 * keys, 2.0) * s.random())
                continue
        if got.code != "held" or s.clock() >= until:
            raise _refusal(got, ask.target.names)
        # The server's wait expired slightly before the client's.
        yield from sleep_until(s, min(s.clock() + 0.1, until))


def _ask_once(s: Settings, ask: Ask, wait: float, poll: float, bound: Bound | None) -> Flow[Got | Problem | None]:
    """Sends one long poll. Returns the result, the server's error, or None if still waiting."""
    request = protocol.acquire(ask.target, ask.key, wait, poll, ask.common)
    before, ask.pending = ask.pending, True
    try:
        patience = ask.patience or s.patience
        answered = yield from call(s, request, patience, s.try_timeout, poll=poll if wait < 0 else min(poll, wait), bound=bound)
    except Unavailable as error:
        ask.pending = before or isinstance(error, Unknown)
        raise
    members, problem = answered.members, answered.problem
    if problem is not None:
        ask.pending = False
        if ask.session is not None and problem.code in ("no_session", "session_private"):
            ask.session.lose(str(problem), problem)
            ask.session.check("the session")
        if problem.code == "no_task":
            yield from sleep_until(s, s.clock() + 0.1 * s.random())
            return None
        return problem
    if members.get("waiting"):
        expected = members.get("expected_wait")
        notify(
            ask.on_wait, Place(members.get("position", 0), members.get("queue_length", 0), members.get("waited", 0.0), expected)
        )
        return None
    if ask.target.is_task and members.get("status") != "claimed":
        ask.pending = False
        return Got(members, None)
    yield from check_cluster(s, answered.endpoint)
    return (yield from _accept(s, ask, answered))


def _accept(s: Settings, ask: Ask, answered: Answered) -> Flow[Got | None]:
    """Accepts a grant, renewing it first if it arrived late. Returns None if it has expired."""
    if ask.session is not None:
        return Got(answered.members, None)
    ttl, expires_in = protocol.lease_of(answered.members)
    validity = Validity(s.clock, answered.sent, expires_in, s.margin_of(ttl))
    for tries in range(FRESHENINGS + 1):
        if validity.remaining() >= ttl / 2:
            break
        if tries == FRESHENINGS:
            raise Unavailable(
                f"the servers take too long to answer for a ttl of {ttl:g} s and a margin of {s.margin_of(ttl):g} s"
            )
        renewed = yield from call(s, protocol.renew(ask.target, ask.key), ask.patience or s.patience, s.try_timeout)
        if renewed.problem is not None:
            if ask.own_key:
                raise Refused(renewed.problem)
            ask.key, ask.pending = protocol.new_key(), False
            return None
        ttl, expires_in = protocol.lease_of(renewed.members)
        validity = Validity(s.clock, renewed.sent, expires_in, s.margin_of(ttl))
    return Got(answered.members, validity)


def _refusal(problem: Problem, names: tuple[str, ...]) -> Refused:
    if problem.code == "held":
        return Held(problem, names)
    return Deadlock(problem) if problem.code == "deadlock" else Refused(problem)


def call_to_end(s: Settings, request: Request, patience: float, timeout: float) -> Flow[Answered]:
    """Sends a release request.

    If the server rejects the reported usage, the lock is released without it. Otherwise the lock
    would stay held until its TTL expired.
    """
    answered = yield from call(s, request, patience, timeout)
    plain = protocol.without_used(request)
    if plain is None or answered.problem is None or answered.problem.status in (404, 409):
        return answered
    return (yield from call(s, plain, patience, timeout))


def give_up(s: Settings, *requests: Request, within: float = GIVE_UP_WITHIN) -> Flow[None]:
    """Makes a best-effort attempt, for about `within` seconds, to release something that may exist.

    The requests are alternatives: they are sent in order until one succeeds.
    """
    end = s.clock() + within
    for pause in (0.0, *LATE):
        yield from sleep_until(s, min(s.clock() + pause, end))
        for request in requests:
            try:
                answered = yield from call_to_end(s, request, max(end - s.clock(), LEAST_TRY), within)
            except Unavailable:
                return  # the lease or waiter expires by itself
            problem = answered.problem
            if problem is None:
                return
        if problem is None or problem.code not in ("not_held", "no_session"):
            return


def leave(s: Settings, ask: Ask, within: float = GIVE_UP_WITHIN) -> Flow[None]:
    """Releases the lease or queue position that a failed acquire may have left.

    A task claim is reported as a failed attempt. No work has started, so another client may run the
    task even if it is at-most-once.
    """
    requests = [protocol.release(ask.key)]
    if ask.target.is_task:
        requests.insert(0, protocol.fail(ask.target, ask.key, "it was given up before it had begun"))
    return give_up(s, *requests, within=within)


def release_key(s: Settings, key: str) -> Flow[bool]:
    """Releases the lease or queue position of a lock key. Returns whether there was one."""
    request = protocol.release(check_key(key))
    for pause in (0.0, *LATE):
        yield from sleep_until(s, s.clock() + pause)
        answered = yield from call(s, request, s.patience, s.try_timeout)
        problem = answered.problem
        if problem is None:
            return True
        if problem.code != "not_held":
            break
    if problem is not None and problem.status not in (404, 409):
        raise Refused(problem)
    return False


def open_session(s: Settings, session: str, ttl: float, owner: str, metadata: str | None) -> Flow[Validity]:
    """Opens a session, renewing it first if the response was slow."""
    request = protocol.open_session(session, ttl, owner, metadata)
    for tries in range(1, KEYS_A_TRY + 1):
        answered = yield from call(s, request, s.patience, s.try_timeout)
        if answered.problem is not None:
            raise Refused(answered.problem)
        yield from check_cluster(s, answered.endpoint)
        validity = Validity(s.clock, answered.sent, protocol.lease_of(answered.members)[1], s.margin_of(ttl))
        if validity.remaining() >= ttl / 2 or tries == KEYS_A_TRY:
            break
        request = protocol.renew_session(session)
    if not validity.remaining():
        raise Unavailable(f"the servers take too long to answer for a ttl of {ttl:g} s")
    return validity


@dataclass
class Keeping:
    """A lease, session or task claim to renew, with its callbacks."""

    what: str
    validity: Validity
    request: Request  # the renewal request
    on_asked: Callable[[dict[str, Any]], object] | None = None
    asked: dict[str, Any] | None = None
    # Runs after each renewal of a session, to find out which of its locks are still held.
    review: Callable[[], Flow[None]] | None = None
    # Whether a release has started. If that release is interrupted, the lease expires.
    is_ending: Callable[[], bool] = lambda: False
    was_left: Callable[[], bool] = lambda: False  # whether its `with` block ended without a release
    # A handover is in progress, so a renewal that finds no lease does not mean that it was lost.
    leaves: bool = False


def renewal_due(s: Settings, validity: Validity) -> float:
    """Returns the time of the next renewal: after a third of the TTL, minus jitter."""
    return min(validity.renew_at(RENEW_AFTER * (1 - JITTER * s.random())), validity.end)


def keep(s: Settings, k: Keeping, first: float | None = None) -> Flow[None]:
    """Renews after each third of the TTL, starting at `first`, and returns when the lease is lost.

    `renewal.validity` then has the reason.
    """
    due = renewal_due(s, k.validity) if first is None else first
    while not k.validity.why_lost():
        yield from sleep_until(s, due)
        while k.validity.remaining() > 0:
            if k.was_left():
                return
            try:
                if not k.is_ending():
                    yield from renew_once(s, k)
                    if k.review is not None:
                        yield from k.review()
                    break
            except (Unavailable, Refused) as error:
                k.validity.note(str(error))
            yield from sleep_until(s, s.clock() + min(0.5, k.validity.remaining() / 4 + 0.01))
        due = renewal_due(s, k.validity)


@dataclass
class Member:
    """A lock held in a session, with the callback for losing it while the session lives on."""

    token: int
    renewal: Request
    lose: Callable[[Problem], object]


def review(s: Settings, session: str, validity: Validity, members: list[Member]) -> Flow[None]:
    """Detects locks of a session that an operator has broken. Session renewals do not report them.
    """
    if not members:
        return
    try:
        answered = yield from call(s, protocol.show_session(session), validity.remaining() / 4, s.try_timeout)
        locks = answered.members.get("locks")
        if answered.problem is not None or not isinstance(locks, list) or answered.members.get("key_count", 0) > len(locks):
            return  # the listing is incomplete, so a missing lock proves nothing
        held = {lock.get("token") for lock in locks if lock.get("held")}
        for member in members:
            if member.token in held:
                continue
            # The listing may predate the grant. Only a renewal by lock key is conclusive.
            answered = yield from call(s, member.renewal, validity.remaining() / 4, s.try_timeout)
            problem = answered.problem
            if problem is not None and problem.status in (404, 409):
                member.lose(problem)
    except Unavailable:
        pass  # checked again after the next renewal


def renew_once(s: Settings, k: Keeping, request: Request | None = None) -> Flow[bool]:
    """Renews now, optionally with another request that also renews. Returns False if lost.

    Raises Unavailable, Unknown, or Refused if the request is rejected for an unrelated reason, such
    as a wrong API key.
    """
    left = k.validity.remaining()
    if left <= 0:
        return False
    answered = yield from call(s, request or k.request, left, min(s.try_timeout, left / 3), min(2.0, left / 10))
    problem = answered.problem
    if problem is None:
        asked = answered.members.get("asked")
        if asked is not None and asked != k.asked and (k.asked or {}).get("since") != asked.get("since"):
            notify(k.on_asked, asked)
        k.asked = asked
        return k.validity.extend(answered.sent, protocol.lease_of(answered.members)[1])
    if problem.status in (404, 409) and not k.leaves:
        k.validity.lose(str(problem), problem)
        return False
    raise Refused(problem)


def release(s: Settings, request: Request, validity: Validity, what: str, own: bool = True, hurry: bool = False) -> Flow[None]:
    """Releases a lease or session. Raises LeaseLost if it had already ended.

    An unreachable server is not an error, because the lease then expires. `own` is false if
    `validity` belongs to the lock's session. `hurry` shortens the retry timeout for a process that
    is about to exit.
    """
    why = validity.why_lost()
    patience = GIVE_UP_WITHIN if hurry else min(s.patience, max(validity.remaining(), GIVE_UP_WITHIN))
    try:
        answered = yield from call_to_end(s, request, patience, s.try_timeout)
    except Unavailable:
        answered = None
    if why:
        raise LeaseLost(f"{what} was lost: {why}", validity.problem)
    if answered is None or answered.problem is None or answered.repeated:
        return  # after a retry, "not held" means that an earlier attempt succeeded
    problem = answered.problem
    if problem.status in (404, 409):
        if own:
            validity.lose(str(problem), problem)
        raise LeaseLost(f"{what} was lost before it was released: {problem}", problem)
