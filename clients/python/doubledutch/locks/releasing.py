"""Flows that release leases, sessions and queue positions.

- `release` is for a holder. It reports a loss, and warns if the release is unconfirmed.
- `release_key` implements `Client.release`, which knows only a lock key.
- `try_release` retries only briefly, at an exit or after an interruption.
- `clean_up` undoes a failed acquire, which may still be in flight.
- `UnconfirmedReleases` retries the failed releases of a session's locks.

All but `release_key` send their requests with `send_release`.
"""

import math
from collections.abc import Callable

from ..call import protocol
from ..call.deadlines import MIN_ATTEMPT_TIMEOUT, Limits
from ..call.flow import CLEANUP_TIMEOUT, CallResult, Flow, Settings, call, sleep_until
from ..errors import LeaseLost, Refused, Unavailable
from ..keeper.validity import Validity
from ..transport.wire import Request
from ..values.safe_log import log
from ..values.values import check_key

CLEANUP_PAUSES = (0.1, 0.4, 1.0)
"""Pauses, in seconds, before retrying a release that found nothing. The release may have overtaken
the acquire that it is meant to undo.
"""

LATE_ACQUIRE_WINDOW = 120.0
"""For how many seconds a session expects that an unanswered acquire may still arrive, for example
from a node that was paused.
"""


def send_release(
    settings: Settings, request: Request, retry_timeout: float, timeout: float, queue_deadline: float = math.inf
) -> Flow[CallResult]:
    """Sends a release request. It stays in a moving connection queue until `queue_deadline`.

    If the server rejects the reported usage, the lock is released without it. Otherwise the lock
    would stay held until its TTL expired.
    """
    limits = Limits(retry_timeout, timeout, auth_retry_timeout=retry_timeout, queue_deadline=queue_deadline)
    result = yield from call(settings, request, limits)
    without_usage = protocol.without_used(request)
    if without_usage is None or result.problem is None or protocol.means_ended(result.problem):
        return result

    log.warning("releasing without the usage report, which the server rejected: %s", result.problem)
    return (yield from call(settings, without_usage, Limits(retry_timeout, timeout, queue_deadline=queue_deadline)))


def try_release(settings: Settings, request: Request, within: float, timeout: float | None = None) -> Flow[bool]:
    """Sends a release, for about `within` seconds. Returns False if no server responded.

    `timeout` limits one attempt. By default, each address gets an equal share of `within`.
    """
    try:
        yield from send_release(settings, request, within, timeout or within / len(settings.endpoints))
    except Unavailable as error:
        log.debug("a release failed, so the lease or queue position will expire: %s", error)
        return False
    return True


def clean_up(
    settings: Settings, *requests: Request, within: float = CLEANUP_TIMEOUT, on_success: Callable[[], object] = lambda: None
) -> Flow[bool]:
    """Makes a best-effort attempt, for about `within` seconds, to release something that may exist.

    The requests are alternatives: they are sent in order until one succeeds. Returns False if no
    server responded.
    """
    end = settings.clock() + within
    responded = False

    for pause in (0.0, *CLEANUP_PAUSES):
        yield from sleep_until(settings, min(settings.clock() + pause, end))
        for request in requests:
            try:
                result = yield from send_release(settings, request, max(end - settings.clock(), MIN_ATTEMPT_TIMEOUT), within)
            except Unavailable:
                return responded  # the lease or waiter expires by itself

            problem = result.problem
            responded = True
            if problem is None:
                on_success()
                return True

        # Only a release that found nothing is worth a retry: see CLEANUP_PAUSES.
        if problem is None or problem.code not in ("not_held", "no_session"):
            break

    return True


class UnconfirmedReleases:
    """The releases that a session retries after each renewal. It is thread-safe.

    A lock in a session never expires by itself, so a lost release would block it for as long as the
    session lasts. Only lock keys that the client has generated belong here, because an application
    may acquire again with a key of its own.
    """

    def __init__(self) -> None:
        self._requests: dict[str, tuple[Request, float]] = {}  # by lock key

    def add(self, key: str, request: Request, until: float = -math.inf) -> None:
        """Adds a release. Before the clock time `until`, it is retried even if it finds nothing."""
        self._requests[key] = request, until

    def discard(self, key: str) -> None:
        self._requests.pop(key, None)

    def retry(self, settings: Settings, within: float) -> Flow[None]:
        """Sends the releases for about `within` seconds, and keeps those that stay unconfirmed.

        Unlike other releases, they leave a connection queue after that time, because the session's
        next check waits for them. One that is sent just before still gets its attempt's timeout.
        """
        end = settings.clock() + within
        for key, (request, until) in self._requests.copy().items():
            left = end - settings.clock()
            if left <= 0:
                return

            self.discard(key)
            try:
                problem = (yield from send_release(settings, request, left, settings.try_timeout, queue_deadline=end)).problem
                if problem is None or (protocol.means_ended(problem) and settings.clock() >= until):
                    continue
            except Unavailable:
                pass
            self.add(key, request, until)  # at the end, so that it cannot starve the others


def release_key(settings: Settings, key: str) -> Flow[bool]:
    """Releases the lease or queue position of a lock key. Returns whether there was one."""
    request = protocol.release(check_key(key))
    for pause in (0.0, *CLEANUP_PAUSES):
        yield from sleep_until(settings, settings.clock() + pause)
        result = yield from call(settings, request)
        problem = result.problem
        if problem is None:
            return True
        if problem.code != "not_held":
            break

    if problem is not None and not protocol.means_ended(problem):
        raise Refused(problem)
    return False


def release(
    settings: Settings, request: Request, validity: Validity, what: str, own: bool = True, hurry: bool = False
) -> Flow[bool]:
    """Releases a lease or session. Raises LeaseLost if it had already ended.

    Returns False if no server confirmed the release. That is not an error, because the lease then
    expires. `own` is false if `validity` belongs to the lock's session. `hurry` shortens the retry
    timeout for a process that is about to exit.
    """
    why_lost = validity.why_lost()
    # A lost lease may still block others, as after a force-release or at its maximum holding time.
    blocks_for = validity.remaining_on_server()
    retry_timeout = CLEANUP_TIMEOUT if hurry else min(settings.retry_timeout, max(blocks_for, CLEANUP_TIMEOUT))

    problem = None
    failure = ""
    try:
        # Leave time to retry on a new connection.
        timeout = min(settings.try_timeout, max(retry_timeout / 2, CLEANUP_TIMEOUT))
        result = yield from send_release(settings, request, retry_timeout, timeout)
        problem = result.problem
    except Unavailable as error:
        failure = str(error)

    if why_lost:
        raise LeaseLost(f"{what} was lost: {why_lost}", validity.problem)
    if problem is not None and not protocol.means_ended(problem):
        failure = str(problem)
    if failure:
        log.warning("the release of %s was not confirmed, so it may stay held until its TTL expires: %s", what, failure)
        return False

    if own and _expired_in_queue(result, validity):
        return True
    if problem is not None and not result.ended_by_earlier_attempt:
        if own:
            validity.lose(str(problem), problem)
        raise LeaseLost(f"{what} was lost before it was released: {problem}", problem)
    return True


def _expired_in_queue(result: CallResult, validity: Validity) -> bool:
    """Returns whether a release found no lease because it had to queue for a connection.

    For example, a lease with 4 s left is released, which stops its renewals, and the request is
    sent after 6 s. That is no loss: the lease outlasted the work, and the lock is free.
    """
    return result.was_queued and result.found_no_lease and validity.remaining_on_server() == 0
