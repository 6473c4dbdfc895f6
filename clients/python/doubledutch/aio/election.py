"""The job of the asyncio client's `lead`. tasks/leading.py describes the loop.

Each campaign, with the term that follows it, has a task of its own. A cancellation that escapes from
the function therefore ends only that term.
"""

import asyncio
import contextlib
import math
from collections.abc import Awaitable, Callable

from ..errors import Refused
from ..exit import signals
from ..locks.acquiring import Acquisition
from ..locks.options import LockOptions
from ..tasks import job_checks
from ..tasks.leading import Candidacy, Term
from ..tasks.lifecycle import JobSet
from ..values import tracing
from ..values.interruptions import is_interruption
from .job import Job
from .lease import Lease
from .runner import Runner


class ElectionJob(Candidacy, Job):
    """Campaigns, and calls the function in each term that it wins."""

    def __init__(
        self, runner: Runner, acquire: Callable[[Acquisition], Awaitable[Lease]], jobs: JobSet[Job], name: str,
        function: Callable[[Lease, asyncio.Event], Awaitable[object]], options: LockOptions,
    ) -> None:  # fmt: skip
        job_checks.check_leader(function, is_asyncio=True)
        super().__init__(runner.settings, jobs, name, options)
        self._acquisition.on_lost = lambda _: self._watch_term()
        self._runner = runner
        self._acquire = acquire
        self._function = function
        self._next_campaign = -math.inf
        self._next_watch: asyncio.TimerHandle | None = None
        self._first_result: asyncio.Future[Refused | None] = self._loop.create_future()

    async def _start(self) -> None:
        try:
            if not self._join_client():
                return

            if self._jobs.outage.is_ongoing:  # twenty jobs must not wait for twenty timeouts
                self._first_result.set_result(None)
            self._repeater = self._runner.start(self._repeat())
            self._repeater.add_done_callback(lambda _: self._let_lead_return())  # another task may stop the job
            self._repeater.add_done_callback(lambda _: self._watch_term())  # or cancel it
            if rejection := await self._first_result:
                raise rejection
        except BaseException:
            self._begin_stop()
            raise

    def _begin_stop(self) -> list[asyncio.Task[None]]:
        tasks = super()._begin_stop()
        if self._attempt is None or self._attempt.done() or self._loop.is_closed() or not self._is_in_own_process():
            return tasks

        if self._term is not None:
            self._watch_term()
        elif not self._attempt.cancelling():  # a second cancellation would cut short its cleanup
            self._attempt.cancel()  # the standby leaves the queue
        return tasks

    async def _repeat(self) -> None:
        tracing.detach()
        while self._is_active():
            self._attempt = self._runner.start(self._campaign_and_serve())
            await asyncio.wait([self._attempt])
            if self._is_active():
                await asyncio.sleep(max(self._next_campaign - self._settings.clock(), 0.0))

    async def _campaign_and_serve(self) -> None:
        is_first = not self._first_result.done()
        self._next_campaign = self._end_of_pause()  # unless it ends in a better way
        try:
            lease = await self._acquire(self._new_campaign(is_first))
        except Exception as error:
            if is_interruption(error):
                raise
            try:
                self._next_campaign = self._on_failed_campaign(error, is_first)
            except Refused as rejection:
                self._is_stopped = True
                self._let_lead_return(rejection)
            return
        finally:
            self._let_lead_return()

        stop = asyncio.Event()
        term = self._term = Term(self._settings, lease, stop, self._record_end_of_work)
        self._on_response()
        lease._on_release = self._wake
        signals.wakers.add(self._wake)
        try:
            await self._serve_term(term, lease, stop)
        finally:
            signals.wakers.discard(self._wake)
            term.is_over = True
            self._term = None
            self._cancel_next_watch()
            self._next_campaign = self._end_of_pause()

    async def _serve_term(self, term: Term, lease: Lease, stop: asyncio.Event) -> None:
        """Returns once the function has ended, and the job has resigned."""
        try:
            async with lease:
                await asyncio.sleep(0)  # `lead` returns first
                if self._is_active():
                    self._watch_term()
                    await self._call(term, lease, stop)
        except BaseException as error:  # the term has logged it, and the lease's block has seen it
            if isinstance(error, (asyncio.CancelledError, GeneratorExit, KeyboardInterrupt)) or is_interruption(error):
                raise
        finally:
            term.log_loss()

    async def _call(self, term: Term, lease: Lease, stop: asyncio.Event) -> None:
        try:
            await self._function(lease, stop)
        except BaseException as error:
            is_cancelled = isinstance(error, asyncio.CancelledError) and (self._is_cancelled() or lease._guard.has_cancelled)
            if is_cancelled or isinstance(error, (GeneratorExit, KeyboardInterrupt)) or is_interruption(error):
                term.end(None, is_job_ending=True)  # that is no failure of the function
            else:
                term.end(error, self._is_ending())
            raise
        term.end(None, self._is_ending())

    def _wake(self) -> None:
        """Any thread may call it, and so may a signal handler."""
        with contextlib.suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(self._watch_term)

    def _watch_term(self) -> None:
        self._cancel_next_watch()
        if self._term is None or self._term.is_over:
            return

        self._term.watch(self._is_ending())
        if (seconds := self._term.seconds_until_watch()) < math.inf:
            self._next_watch = self._loop.call_later(seconds, self._watch_term)

    def _cancel_next_watch(self) -> None:
        if self._next_watch is not None:
            self._next_watch.cancel()

    def _let_lead_return(self, rejection: Refused | None = None) -> None:
        if not self._first_result.done():
            self._first_result.set_result(rejection)
