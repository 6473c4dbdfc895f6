"""Calls whose attempts stay open after they have timed out.

A timeout does not tell a slow server from a silent one. The next attempt therefore starts on time,
in case the server is silent, and the earlier one stays open, in case it is slow. The first
definitive response to any of them ends the call.

Only a session's lock check, and a task's start and final report work this way.
An old attempt of a release or of a progress report could arrive after a later call, and undo it.

The next attempt also starts on time if the open one is still in a connection queue. That is rare,
because starts and reports go first there, and it costs only a duplicate request.
"""

import math
import os
import weakref
from collections.abc import Callable

from ..transport.connection_errors import describe_failure
from ..transport.wire import Request
from .flow import MAX_BACKOFF, MAX_SLEEP, Attempt, CallResult, CloseIdle, Flow, Job, Settings, Sleep, Spawn, Wait, call, send
from .outcomes import Outcome, classify

OPEN_FOR_TIMEOUTS = 5
"""An attempt stays open for at most this many times its timeout."""
MAX_OPEN_ATTEMPTS = 128
"""Limits the threads and sockets that an outage costs the process. Further attempts end at their timeout."""

_open_in_process: weakref.WeakSet[Flow[Attempt]] = weakref.WeakSet()
"""The set is weak, because the tasks of an event loop that was closed abruptly never finish."""
_open_reports: weakref.WeakSet[Flow[Attempt]] = weakref.WeakSet()
"""Task reports have a limit of their own, so that a burst of them cannot crowd out checks and starts."""

# uWSGI runs no fork hooks. The attempts that its workers inherit only lower their limit.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_open_in_process.clear)
    os.register_at_fork(after_in_child=_open_reports.clear)


def call_overlapping(
    settings: Settings, request: Request, retry_timeout: float, try_timeout: float, backoff: float = MAX_BACKOFF,
    auth_retry_timeout: float = 0.0, is_report: bool = False, must_end: Callable[[], bool] = lambda: False,
    certificate_deadline: float = math.inf,
) -> Flow[CallResult]:  # fmt: skip
    """Like `call`, and with the same schedule, but a response counts even after its timeout."""
    counted = _open_reports if is_report else _open_in_process
    attempts = _OpenAttempts(settings, request, settings.clock() + retry_timeout, counted)

    try:
        return (
            yield from call(
                settings, request, retry_timeout, try_timeout, backoff, auth_retry_timeout=auth_retry_timeout, overlap=attempts,
                must_end=must_end, certificate_deadline=certificate_deadline,
            )
        )  # fmt: skip
    finally:
        attempts.cancel()


class _OpenAttempts:
    """The attempts of one call."""

    def __init__(
        self, settings: Settings, request: Request, useless_after: float, counted: weakref.WeakSet[Flow[Attempt]]
    ) -> None:
        self._counted = counted
        self._settings = settings
        self._request = request
        self._useless_after = useless_after
        self._in_flight: list[Job] = []
        self._definitive: Attempt | None = None
        self._had_timeout = False

    def attempt(self, endpoint_index: int, timeout: float) -> Flow[Attempt]:
        """Makes an attempt and returns it, unless an earlier one gets a definitive response first."""
        self._collect()
        if self._definitive is not None:
            return self._definitive

        sent = self._settings.clock()
        open_for = min(OPEN_FOR_TIMEOUTS * timeout, self._useless_after - sent)
        overtime = max(open_for - timeout, 0)
        job = yield from _spawn_if_room(
            self._send(endpoint_index, timeout, overtime), self._counted, is_awaited=not self._in_flight
        )

        if job is not None:
            self._in_flight.append(job)
            yield from self._wait(sent + timeout, job)
            if self._definitive is not None:
                return self._definitive
            if job not in self._in_flight:
                failed: Attempt = job.result()
                return failed
        elif self._settings.clock() < sent + timeout:  # otherwise, the runner has awaited it for that long
            # The attempt could not start in the background, so it ends at its timeout.
            return (yield from self._send(endpoint_index, timeout))

        # The caller sees a timeout and moves on, although the attempt may still be open.
        endpoint = self._settings.endpoints[endpoint_index]
        route = self._settings.routes.get(endpoint, endpoint)
        self._had_timeout = True
        yield CloseIdle(route)  # if this connection is dead, the idle ones probably are too
        return Attempt(endpoint_index, sent, describe_failure(route, TimeoutError(), sent=True))

    def pause(self, seconds: float) -> Flow[None]:
        """Sleeps between two attempts, but only until a definitive response arrives."""
        return self._wait(self._settings.clock() + seconds)

    def cancel(self) -> None:
        for job in self._in_flight:
            job.cancel()

    def _send(self, endpoint_index: int, timeout: float, overtime: float = 0.0) -> Flow[Attempt]:
        sent = self._settings.clock()
        endpoint = self._settings.endpoints[endpoint_index]
        reply = yield from send(self._settings, endpoint, self._request, timeout, overtime=overtime)
        return Attempt(endpoint_index, sent, reply)

    def _wait(self, moment: float, job: Job | None = None) -> Flow[None]:
        """Waits until `moment`, a definitive response, or the end of `job`."""
        while True:
            self._collect()
            left = min(moment - self._settings.clock(), MAX_SLEEP)
            job_has_ended = job is not None and job not in self._in_flight
            if left <= 0 or self._definitive is not None or job_has_ended:
                return
            yield Wait(self._in_flight, left) if self._in_flight else Sleep(left)

    def _collect(self) -> None:
        """Removes the attempts that have ended, and keeps the first definitive one."""
        for job in [job for job in self._in_flight if job.done()]:
            self._in_flight.remove(job)
            attempt: Attempt = job.result()
            outcome, _, _ = classify(self._request, attempt.reply)
            if self._definitive is None and outcome in (Outcome.SUCCESS, Outcome.FINAL):
                self._definitive = attempt
                if self._had_timeout:  # which has moved the client on
                    self._settings.preferred = attempt.endpoint_index


def _spawn_if_room(attempt: Flow[Attempt], counted: weakref.WeakSet[Flow[Attempt]], is_awaited: bool) -> Flow[Job | None]:
    """Starts an attempt. Returns None if the process has too many open, or has run out of threads.

    With `is_awaited`, the threaded runner may have sent the attempt, and waited for its whole
    timeout, before it finds that it has no thread. None therefore does not prove that nothing was
    sent.
    """
    counted.add(attempt)  # before counting, so that concurrent callers cannot exceed the limit
    job: Job | None = None
    if len(counted) <= MAX_OPEN_ATTEMPTS:
        job = yield Spawn(attempt, is_awaited)

    if job is None:
        counted.discard(attempt)
    else:
        job.add_done_callback(lambda _: counted.discard(attempt))
    return job
