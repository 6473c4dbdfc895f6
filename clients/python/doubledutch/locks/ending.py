"""Ends the block of a lease, session or task claim, for both clients.

A block's work is normally over at its end, so the lease is released at once. But an interruption
unwinds only the holder, and not a thread or process that it has started.

For example, a block holds a lock with a TTL of 30 s and starts a thread. Ctrl-C then ends the
block, while the thread has 4 s of work left. A release would let the next holder in beside that
thread. The client therefore stops renewing, and releases the lock after those 4 s. If the thread
needed 40 s, the lease would end first, within its TTL. The lease is also left to expire if the
block ends because the client is handling a signal, since the application has then said nothing
about its work.

A client ends a lease by calling `defer_release`, and then runs `release_flow` unless that has
returned True.
"""

import enum
import logging
from typing import Any

from ..call.flow import Flow, Settings
from ..errors import NotDone
from ..exit import cleanup, deferred, signals
from ..exit.cleanup import EXIT_TIMEOUT
from ..exit.unfinished import Work
from ..values.safe_log import log
from .held import Expiring
from .releasing import release, send_release

_ENDLESS_WORK = Work("the work of an interrupted block", lambda: True)
"""Stands for work whose end the client cannot see. Only the lease's expiry ends the wait for it."""


class Ending(enum.Enum):
    """When a lease whose block has ended is released."""

    NOW = enum.auto()
    """Work is neither seen nor assumed."""
    AFTER_WORK = enum.auto()
    """Work is seen running. The release follows its end, or the lease's expiry."""
    NEVER = enum.auto()
    """Work is assumed, so the lease is left to expire."""
    AT_EXPIRY = enum.auto()
    """Work is assumed under a lock in a session, which does not expire by itself."""


def defer_release(
    held: Expiring, error: BaseException | None, report: deferred.Release | None = None, cancelled: bool = False
) -> bool:
    """Ends the lease without releasing it, if an interrupted holder may have left work running.

    `error` is the exception that ended the block, if any. `report` reports a task's failure, and is
    sent instead of a release. `cancelled` says that the loss of the lease has cancelled the holder,
    which only asyncio does.

    Returns False if the caller must release the lease now. Otherwise it is no longer renewed.
    """
    if held._ended or not held._validity.in_owner_process:
        return False  # there is nothing to defer, and the caller handles both cases

    by_signal = signals.may_have_ended_block(error)
    if by_signal:
        cleanup.record_left_by_signal(held)

    ending, running = _choose_ending(held, error, by_signal, cancelled)
    match ending:
        case Ending.NOW:
            return False
        case Ending.NEVER:
            _leave_to_expire(held)
        case Ending.AFTER_WORK:  # the application may not know of that work, which can be a monitoring agent's thread
            _release_after(held, running, report, logging.WARNING)
        case Ending.AT_EXPIRY:
            _release_after(held, running, report, logging.INFO)
    return True


def _choose_ending(held: Expiring, error: BaseException | None, by_signal: bool, cancelled: bool) -> tuple[Ending, list[Work]]:
    """Returns when the lease is released, and the work for which that release waits.

    Work is assumed after a signal that the client handles. It is also assumed if the holder has not
    finished, and either the application has passed release_on_interrupt=False, or a loss that the
    server has not confirmed has cancelled the holder. Otherwise the client looks for work, but only
    after an interruption: a block that ends in any other way is trusted to have waited for its work.
    """
    if by_signal:
        assumes_work = True
    elif _has_finished(error):
        assumes_work = False
    else:
        # The server may still hold a lease that only the client has given up, and the cancellation
        # does not reach work in a pool. If the server has ended it, this is an ordinary interruption.
        is_ended_by_server = held._broken is not None or held._validity.problem is not None
        assumes_work = not held._release_on_interrupt or (cancelled and not is_ended_by_server)

    if assumes_work and held._session is None:
        return Ending.NEVER, []

    running = held._unfinished_in_locks()  # a session also waits for the work under its locks
    if assumes_work:
        return Ending.AT_EXPIRY, [*running, _ENDLESS_WORK]

    if error is not None and (own_work := held._baseline.unfinished_after(error)):
        running.append(own_work)
    return (Ending.AFTER_WORK if running else Ending.NOW), running


def _has_finished(error: BaseException | None) -> bool:
    """Returns whether a holder that ends with `error`, if any, vouches that its work has ended.

    It does so by ending its block normally, by calling `release`, or by raising NotDone.
    """
    return error is None or isinstance(error, NotDone)


def _leave_to_expire(held: Expiring) -> None:
    """Ends the lease, and never sends a release."""
    log.info("%s is left to expire, because its work may still be running", held._what)
    held._confirmed = False
    held._mark_ended()


def _release_after(held: Expiring, running: list[Work], report: deferred.Release | None, log_level: int) -> None:
    """Ends the lease, and sends its release or `report` later, once `running` has ended."""
    # A lock in a session does not expire by itself, so it is released at `expiry` at the latest.
    clock = held._runner.settings.clock
    expiry = clock() + held._validity.remaining_on_server()
    work = Work(running[0].what, lambda: clock() < expiry and any(part.is_running() for part in running))
    message = "%s is no longer renewed, but is not released yet, because %s may still be running"
    log.log(log_level, message, held._what, work.what)

    # The session must wait for this work too, because its end would release the lock.
    session_waits_for = set() if held._session is None else held._session._deferred_in_locks
    session_waits_for.add(work)
    request = held._release_request()

    def release_later(settings: Settings) -> Flow[Any]:
        session_waits_for.discard(work)
        held._retry_release_in_session()  # in case this attempt fails; a duplicate is harmless
        if report is not None:
            return report(settings)
        return send_release(settings, request, settings.retry_timeout, settings.try_timeout)

    held._confirmed = False
    try:
        deferred.release_after(held._runner, work.is_running, release_later, held._name_in_warning())
    finally:  # even after an interruption, the renewals must stop
        held._mark_ended()


def release_flow(held: Expiring, error: BaseException | None) -> Flow[bool]:
    """Releases the lease of a block that ended with `error`, if any.

    Returns whether a server has confirmed that. Raises LeaseLost if the lease was already lost.
    """
    confirmed = False
    try:
        confirmed = yield from _release_now(held, error)
    finally:
        if not confirmed:
            held._retry_release_in_session()

    if held._broken is not None:  # the server may have kept the lock after a handover in doubt
        raise held._loss()
    return confirmed


def _release_now(held: Expiring, error: BaseException | None) -> Flow[bool]:
    settings = held._runner.settings
    request = held._release_request()
    owns_validity = held._session is None
    if error is None or isinstance(error, Exception):
        return (yield from release(settings, request, held._validity, held._what, owns_validity))

    # Ctrl-C, sys.exit, a signal or a cancellation is unwinding the block. In an outage, ten
    # nested blocks would each wait 1 s for their release. The exception passes through all of
    # them, so it carries the time at which each list of servers has failed.
    failed_at = vars(error).setdefault("_doubledutch_failed_at", {})
    servers = held._servers()
    if servers in failed_at and settings.clock() < failed_at[servers] + EXIT_TIMEOUT:
        log.warning("%s stays held until its TTL expires, because the previous release failed", held._what)
        return False

    confirmed = yield from release(settings, request, held._validity, held._what, owns_validity, hurry=True)
    if not confirmed:
        failed_at[servers] = settings.clock()
    return confirmed
