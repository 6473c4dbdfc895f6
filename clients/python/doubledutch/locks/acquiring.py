"""Flows that acquire locks, claim tasks and open sessions.

An acquire proceeds in three steps:

1. Long-poll the server until the lock is granted or the wait expires. Every request carries the
   same lock key, which makes retries idempotent and keeps the queue position.
2. Check that all configured servers belong to one cluster.
3. If the response was slow, renew the lease, so that the caller receives at least half of the TTL.

While `Acquisition.pending` is true, the server may have a waiter or a lease under the lock key. If
the acquire fails in that state, the caller must run `abandon_acquire`.
"""

import math
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from ..call import protocol
from ..call.cluster_check import check_cluster
from ..call.deadlines import Limits, WaitWindow
from ..call.flow import CLEANUP_TIMEOUT, CallResult, Flow, Settings, call, notify, sleep_until
from ..call.protocol import Target
from ..call.runner import Stopped
from ..errors import Deadlock, DoubleDutchError, Held, LeaseLost, Problem, Refused, Unavailable, Unknown
from ..keeper.validity import Validity
from ..transport.wire import Lane, Request
from ..values.values import check_key
from .releasing import LATE_ACQUIRE_WINDOW, UnconfirmedReleases, clean_up
from .transactions import reject_in_transaction

FIRST_POLL, MAX_POLL = 1.0, 5.0
"""Length of a long poll, in seconds. The server drops a waiter 15 s after its last request, so the
client must detect an unresponsive server and fail over within that time. The first polls are
shorter, which detects it sooner.
"""
MAX_INITIAL_RENEWALS = 3
"""How often a slow grant is renewed before the servers are considered too slow for the TTL."""
MAX_TRIES = 3
"""How many lock keys an acquire without time left tries if each one ends or expires before its
grant arrives, and how many requests it may take to open a session.
"""

ENDED_KEY_CODES = frozenset(("key_spent", "cancelled", "broken"))


@dataclass(frozen=True)
class Place:
    """A waiter's queue position. Times are in seconds; `expected_wait` is an estimate or None."""

    position: int
    queue_length: int
    waited: float
    expected_wait: float | None


@dataclass
class Acquisition:
    """The state of one acquire.

    `key` is the current lock key. `pending` is true if the server may have a waiter or a lease
    under that key.
    """

    target: Target
    ttl: float
    wait: float | None  # None waits forever
    common: dict[str, Any] = field(repr=False)  # may contain the session ID
    on_wait: Callable[[Place], object] | None = None
    on_retry: Callable[[DoubleDutchError], None] | None = None  # see `flow.call`
    on_lost: Callable[[Any], object] | None = None
    on_asked: Callable[[dict[str, Any]], object] | None = None
    session: Validity | None = None
    is_session_released: Callable[[], bool] | None = None
    unconfirmed: UnconfirmedReleases | None = None  # set for a lock in a session
    retry_timeout: float | None = None
    is_campaign: bool = False
    is_stopped: Callable[[], bool] = lambda: False  # whether its election's job has been stopped
    allow_in_transaction: bool = False
    release_on_interrupt: bool | None = None  # None uses the client's setting
    max_hold: float | None = None
    is_job: bool = False  # a job's claim uses all of `retry_timeout`, although it does not wait
    key: str = field(default_factory=protocol.new_key, repr=False)
    pending: bool = False
    unanswered: bool = False  # an attempt has had no response, and may still arrive
    established: bool = False  # the server has queued or granted the request
    expired_grants: int = 0  # how many grants have expired before they could be renewed
    own_key: bool = False
    """The caller supplied the lock key and may retry with it, so it is never replaced or released.
    """

    def with_key(self, key: str | None) -> Acquisition:
        """Uses the caller's lock key, if there is one."""
        if key is not None:
            self.key, self.own_key = check_key(key), True
        return self

    def call(self, settings: Settings, request: Request, poll: float = 0.0, window: WaitWindow | None = None) -> Flow[CallResult]:
        """Sends one of its requests. Once the server has accepted it, it retries as a holder does."""
        ttl = self.ttl if self.established else 0.0
        retry_timeout = self.retry_timeout or settings.established_timeout(ttl)
        limits = Limits(retry_timeout, settings.try_timeout, poll=poll, window=window, auth_retry_timeout=ttl)
        return call(settings, request, limits, must_end=self.is_stopped, on_retry=self.on_retry)

    def lane(self, settings: Settings) -> Lane:
        """Returns the lane of its next poll. A short wait must not be used up behind long ones."""
        if self.established and self.wait != 0:
            return Lane.ESTABLISHED
        is_long_wait = self.wait is None or self.wait > settings.try_timeout
        return Lane.NEW_WAITER if is_long_wait else Lane.OTHER

    def check_session(self) -> None:
        """Raises LeaseLost if its session has ended. The server may not know yet, and still grant the lock."""
        if self.session is not None:
            self.session.check("the session")
        if self.is_session_released is not None and self.is_session_released():
            raise LeaseLost("the session was released")

    def release_after_renewal(self) -> None:
        """Has the session, if there is one, release the lock key of this failed acquire."""
        if self.unconfirmed is not None:
            self.unconfirmed.add(self.key, protocol.release(self.key))

    def with_new_key(self) -> Acquisition:
        """Returns an independent acquisition with the same options. `replace` would take several times as long."""
        return self if self.own_key else Acquisition(**{**vars(self), "key": protocol.new_key()})


@dataclass
class AcquireResult:
    """The server's response to a successful acquire.

    `validity` is None for a lock in a session, and for a task that this client did not claim.
    """

    fields: dict[str, Any] = field(repr=False)  # contains the lock key
    validity: Validity | None


def acquire(settings: Settings, acquisition: Acquisition) -> Flow[AcquireResult]:
    """Waits until the lock is granted or, for a task, until it is claimed or finished.

    Raises Held, Deadlock, Refused, Unavailable or Unknown, and LeaseLost if the lock's session has
    ended. Raises RuntimeError inside a Django transaction, before any request, and Stopped once
    the job that campaigns has been stopped.
    """
    if not (acquisition.allow_in_transaction or acquisition.is_campaign or acquisition.is_job):
        reject_in_transaction(acquisition.target)
    if acquisition.wait is not None and not acquisition.wait >= 0:
        raise ValueError(f"wait must be 0 or more seconds, or None to wait forever, got {acquisition.wait!r}")
    poll_length = FIRST_POLL
    until = math.inf if acquisition.wait is None else settings.clock() + acquisition.wait
    window = None if acquisition.is_job else settings.wait_window(acquisition.wait)
    keys, acquisition.established, acquisition.expired_grants = 1, False, 0
    while True:
        acquisition.check_session()
        if acquisition.is_stopped():
            raise Stopped
        left, poll = max(until - settings.clock(), 0.0), min(acquisition.ttl / 3, poll_length, MAX_POLL)
        poll_length = min(2 * poll_length, MAX_POLL)
        acquired = yield from _poll(settings, acquisition, -1.0 if left == math.inf else left, poll, window)
        if isinstance(acquired, AcquireResult):
            return acquired
        if acquired is None:
            if not left and acquisition.expired_grants >= MAX_TRIES:
                raise _too_slow(settings, acquisition.ttl)
            continue  # still queued, or the grant has expired
        if acquired.code in ENDED_KEY_CODES and not acquisition.own_key:
            # The lease or waiter ended before this client saw it, for example because the response
            # with the grant was lost. Start again with a new lock key.
            yield from _release_if_broken(settings, acquisition, acquired)
            acquisition.key, acquisition.pending, keys = protocol.new_key(), False, keys + 1
            if left or keys <= MAX_TRIES:
                yield from sleep_until(settings, settings.clock() + min(0.1 * keys, 2.0) * settings.random())
                continue
        if acquired.code != "held" or settings.clock() >= until:
            raise _rejection(acquired, acquisition.target.names)
        # The server's wait expired slightly before the client's.
        yield from sleep_until(settings, min(settings.clock() + 0.1, until))


def _poll(
    settings: Settings, acquisition: Acquisition, wait: float, poll: float, window: WaitWindow | None
) -> Flow[AcquireResult | Problem | None]:
    """Sends one long poll. Returns the result, the server's error, or None if still waiting."""
    request = protocol.acquire(acquisition.target, acquisition.key, wait, poll, acquisition.common)
    request.lane = acquisition.lane(settings)
    if acquisition.is_campaign:
        request = replace(request, headers=(*request.headers, ("Lock-Election", "true")))
    before, acquisition.pending = acquisition.pending, True
    try:
        result = yield from acquisition.call(settings, request, poll if wait < 0 else min(poll, wait), window)
    except Unavailable as error:
        acquisition.pending = before or isinstance(error, Unknown)
        if error._reached_server:  # a server that shuts down rejects the poll, but keeps the waiter
            acquisition.release_after_renewal()
        raise
    fields, problem = result.fields, result.problem
    # A late grant for an earlier poll matters only in a session, where it would never expire.
    acquisition.unanswered = result.retried or (acquisition.unanswered and acquisition.unconfirmed is not None)
    if problem is not None:
        # Only a verdict on the lock key ends its wait, and an unanswered attempt may still arrive.
        acquisition.pending = acquisition.unanswered or (before and not protocol.is_verdict_on_key(problem))
        if acquisition.session is not None and problem.code in ("no_session", "session_private"):
            acquisition.session.lose(str(problem), problem)
            acquisition.session.check("the session")
        if problem.code == "no_task":
            yield from sleep_until(settings, settings.clock() + 0.1 * settings.random())
            return None
        if not protocol.is_verdict_on_key(problem):
            acquisition.release_after_renewal()
        return problem
    acquisition.established = True
    if fields.get("waiting"):
        expected = fields.get("expected_wait")
        notify(
            acquisition.on_wait,
            Place(fields.get("position", 0), fields.get("queue_length", 0), fields.get("waited", 0.0), expected),
        )
        return None
    if acquisition.target.is_task and fields.get("status") != "claimed":
        acquisition.pending = result.retried
        return AcquireResult(fields, None)
    yield from check_cluster(settings, result.endpoint)
    return (yield from _accept(settings, acquisition, result))


def _accept(settings: Settings, acquisition: Acquisition, result: CallResult) -> Flow[AcquireResult | None]:
    """Accepts a grant, renewing it first if it arrived late. Returns None if it has expired."""
    if acquisition.session is not None:
        acquisition.check_session()
        return AcquireResult(result.fields, None)
    validity = _validity_of(settings, result, acquisition.ttl)
    for tries in range(MAX_INITIAL_RENEWALS + 1):
        if validity.remaining() >= validity.ttl / 2:
            break
        if tries == MAX_INITIAL_RENEWALS:
            raise _too_slow(settings, validity.ttl)
        granted = protocol.granted_target(acquisition.target, result.fields)
        renewed = yield from acquisition.call(settings, protocol.renew(granted, acquisition.key))
        if renewed.problem is not None:
            if acquisition.own_key or not protocol.means_ended(renewed.problem):
                raise Refused(renewed.problem)
            yield from _release_if_broken(settings, acquisition, renewed.problem)
            acquisition.key, acquisition.pending = protocol.new_key(), False
            acquisition.expired_grants += 1
            return None
        validity = _validity_of(settings, renewed, validity.ttl)
    validity.limit(acquisition.max_hold)
    return AcquireResult(result.fields, validity)


def _validity_of(settings: Settings, result: CallResult, max_ttl: float) -> Validity:
    """Returns the validity that a grant, or the renewal of a late one, guarantees.

    A take-over with an existing lock key gets the stored TTL, which counts only up to `max_ttl`.
    """
    stored_ttl, expires_in = protocol.lease_of(result.fields)
    ttl = min(stored_ttl, max_ttl)
    return Validity(settings.clock, result.sent, min(expires_in, ttl), settings.margin_of(ttl), ttl)


def _release_if_broken(settings: Settings, acquisition: Acquisition, problem: Problem) -> Flow[None]:
    """Releases a grant that was force-released before its use, and that keeps its lock until then."""
    if problem.code == "broken":
        yield from abandon_acquire(settings, acquisition)


def _too_slow(settings: Settings, ttl: float) -> Unavailable:
    return Unavailable(
        f"the servers respond too slowly for a ttl of {ttl:g} s with a margin of {settings.margin_of(ttl):g} s: increase the ttl"
    )


def _rejection(problem: Problem, names: tuple[str, ...]) -> Refused:
    if problem.code == "held":
        return Held(problem, names)
    return Deadlock(problem) if problem.code == "deadlock" else Refused(problem)


def abandon_acquire(settings: Settings, acquisition: Acquisition, within: float = CLEANUP_TIMEOUT) -> Flow[bool]:
    """Releases the lease or queue position that a failed acquire may have left.

    A task claim is reported as a failed attempt. No work has started, so another client may run the
    task even if it is at-most-once. Returns False if no server responded.
    """
    requests = [protocol.release(acquisition.key)]
    if acquisition.unconfirmed is not None:
        acquisition.unconfirmed.add(acquisition.key, requests[0], settings.clock() + LATE_ACQUIRE_WINDOW)
        return clean_up(settings, *requests, within=within, on_success=partial(acquisition.unconfirmed.discard, acquisition.key))
    if acquisition.target.is_task:
        requests.insert(0, protocol.fail(acquisition.target, acquisition.key, "the claim was abandoned before the work started"))
    return clean_up(settings, *requests, within=within)


def open_session(settings: Settings, session: str, ttl: float, owner: str, metadata: str | None) -> Flow[Validity]:
    """Opens a session, renewing it first if the response was slow."""
    request = protocol.open_session(session, ttl, owner, metadata)
    for tries in range(1, MAX_TRIES + 1):
        result = yield from call(settings, request)
        if result.problem is not None:
            raise Refused(result.problem)
        yield from check_cluster(settings, result.endpoint)
        validity = _validity_of(settings, result, ttl)
        ttl = validity.ttl
        if validity.remaining() >= ttl / 2 or tries == MAX_TRIES:
            break
        request = protocol.renew_session(session)
    if not validity.remaining():
        raise Unavailable(f"the servers respond too slowly for a session ttl of {ttl:g} s: increase the ttl")
    return validity
