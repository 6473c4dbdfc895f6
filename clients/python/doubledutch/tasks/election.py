"""The job of the blocking client's `lead`. leading.py describes the loop.

The job's own thread is a daemon, so a standby does not delay an exit. It campaigns, and during a term
it sleeps until there is a reason to stop. An exit gives the stop signal, and waits for the resignation.

The function's thread is a daemon too, because the threads that it starts inherit that. For example,
it starts a consumer that runs until the stop signal. If that thread were no daemon, it would count as
one of the application's, which keep the process and its jobs going, and the signal would never come.
"""

import contextlib
import math
import os
import queue
import threading
from collections.abc import Callable

from ..call.runner import Runner
from ..errors import DoubleDutchError, Refused
from ..locks.acquiring import Acquisition, abandon_acquire
from ..locks.lease import Lease
from ..locks.options import LockOptions
from ..values import tracing
from ..values.interruptions import start_thread
from . import job_checks
from .interpreter_exit import watch_of
from .job import Job
from .leading import Candidacy, Term
from .lifecycle import JobSet
from .tasks import check_awaited


class ElectionJob(Candidacy, Job):
    """Campaigns, and calls the function in each term that it wins."""

    def __init__(
        self, runner: Runner, acquire: Callable[[Acquisition], Lease], jobs: JobSet[Job], name: str,
        function: Callable[[Lease, threading.Event], object], options: LockOptions,
    ) -> None:  # fmt: skip
        job_checks.check_leader(function, is_asyncio=False)
        super().__init__(runner.settings, jobs, name, options)
        self._acquisition.on_lost = lambda _: self._wake()
        self._runner = runner
        self._acquire = acquire
        self._function = function
        self._campaign: Acquisition | None = None  # set until it has failed, or its term has started

        self._first_result: queue.SimpleQueue[Refused | None] = queue.SimpleQueue()
        self._has_returned: queue.SimpleQueue[None] = queue.SimpleQueue()  # gets one item as `lead` returns

    def _start(self) -> None:
        """Waits for the first campaign. In the caller's thread, that campaign would install a signal handler."""
        try:
            if not self._join_client():
                return

            waits = not self._jobs.outage.is_ongoing  # twenty jobs must not wait for twenty timeouts
            start_thread(threading.Thread(target=self._repeat, args=(waits,), name="doubledutch-election", daemon=True))
            if waits and (rejection := self._first_result.get()):
                raise rejection
        except BaseException:
            self._is_stopped = True
            raise
        finally:
            self._has_returned.put(None)

    def _leave_queue(self) -> None:
        """The release also ends the standby's long poll. No term can start any more, so it cannot end one."""
        campaign = self._campaign
        if campaign is not None and campaign.pending:
            self._runner.run(abandon_acquire(self._settings, campaign))

    def _repeat(self, is_first: bool) -> None:
        tracing.detach()
        while True:
            self._sleep_until(self._campaign_and_serve(is_first))
            is_first = False
            if self._is_ending():
                return

    def _campaign_and_serve(self, is_first: bool) -> float:
        """Returns the clock time for the next campaign."""
        rejection = None
        try:
            self._campaign = self._new_campaign(is_first)
            lease = self._acquire(self._campaign)
        except Exception as error:
            self._campaign = None
            try:
                return self._on_failed_campaign(error, is_first)
            except Refused as refused:
                self._is_stopped = True
                rejection = refused
                return -math.inf
        finally:
            if is_first:
                self._first_result.put(rejection)
                self._has_returned.get()

        self._on_response()
        with contextlib.ExitStack() as until_resigned:
            self._serve_term(lease, until_resigned)
        return self._end_of_pause()

    def _serve_term(self, lease: Lease, until_resigned: contextlib.ExitStack) -> None:
        """Returns once the function has ended, and the job has resigned."""
        stop = threading.Event()
        term = Term(self._settings, lease, stop, self._record_end_of_work)
        lease._on_release = self._wake
        attempt = None
        try:
            until_resigned.enter_context(watch_of(os.getpid()).delaying_exit(self._wake))
            with self._starting:  # `stop` finds either a campaign to abandon or an attempt to wait for
                attempt = self._start_attempt(lambda: self._call(term, lease, stop), is_daemon=True)
                if attempt is not None:
                    self._campaign = None
        except RuntimeError as error:  # the system has run out of threads for now
            self._report_problem(error)

        if attempt is None:
            with contextlib.suppress(DoubleDutchError):  # `stop` may have released it first
                lease.release()
            self._campaign = None
            return

        while not term.is_over:
            self._wait_for_wakeup(term.seconds_until_watch())
            term.watch(self._is_ending())
        attempt.join()

    def _call(self, term: Term, lease: Lease, stop: threading.Event) -> None:
        # The term logs the function's exception. It must still pass through the lease's block, which decides how to release.
        with contextlib.suppress(BaseException), lease:
            self._term = term
            try:
                check_awaited(self._function(lease, stop))
            except BaseException as error:
                term.end(error, self._is_ending())
                raise
            term.end(None, self._is_ending())
        term.is_over = True  # a lease that was lost before its block has had no call
        self._term = None
        self._wake()
        term.log_loss()

    def _sleep_until(self, moment: float) -> None:
        while self._is_active() and (left := moment - self._settings.clock()) > 0:
            self._wait_for_wakeup(left)

    def _wait_for_wakeup(self, timeout: float) -> None:
        with contextlib.suppress(queue.Empty):
            self._wakeup.get(timeout=None if timeout == math.inf else timeout)
