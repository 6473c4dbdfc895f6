"""The jobs of the blocking client."""

import contextlib
import queue
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

from ..call.flow import Settings
from ..call.runner import Runner
from ..exit import signals
from ..transport import hooks
from ..values.interruptions import start_thread
from . import job_checks, lifecycle, scheduling, tasks
from .interpreter_exit import attempt_threads, is_exiting, is_shutting_down
from .lifecycle import BaseJob, JobSet
from .scheduling import Advice, ScheduleOptions, Scheduling
from .tasks import Done, TaskOptions


class Job(BaseJob):
    """A job that `Client.schedule` or `Client.lead` has started. Leaving its `with` block stops it."""

    def __init__(self, settings: Settings, jobs: JobSet[Job], name: str) -> None:
        job_checks.check_process()
        super().__init__(settings, jobs, name)
        self._attempt: threading.Thread | None = None
        self._was_shutting_down = is_shutting_down()

        # Both are reentrant, because a signal handler may call `stop`.
        self._starting = threading.RLock()  # held while an attempt is being started
        self._wakeup: queue.SimpleQueue[None] = queue.SimpleQueue()

    def stop(self) -> None:
        """Starts no further attempt in this process, and waits for one that is running.

        The function of `lead` gets its stop signal, and the job resigns when it has returned. A
        standby leaves the queue.

        The job's own function may call it too. In a forked child, it does nothing.
        """
        self._stop(timeout=None)

    def __enter__(self) -> Job:
        return self

    def __exit__(self, *error: object) -> None:
        self.stop()

    def _stop(self, timeout: float | None) -> None:
        if not self._is_in_own_process():
            return

        with self._starting:
            self._mark_stopped()
        self._leave_queue()

        if self._attempt is not None and self._attempt is not threading.current_thread():
            self._attempt.join(timeout)

    def _mark_stopped(self) -> None:
        super()._mark_stopped()
        self._wake()

    def _wake(self) -> None:
        self._wakeup.put(None)

    def _leave_queue(self) -> None:
        """Called once the job is stopped. Only the candidate of an election waits in a queue."""

    def _end_with_test(self) -> None:
        super()._end_with_test()
        # Without its server, the attempt would retry its report and delay the exit for at least a whole TTL.
        self._stop(hooks.CALLBACK_TIMEOUT)

    def _is_ending(self) -> bool:
        return super()._is_ending() or is_exiting(self._was_shutting_down)  # the interpreter's exit waits for the attempt

    def _has_attempt(self) -> bool:
        return self._attempt is not None and self._attempt.is_alive()

    def _start_attempt(self, attempt: Callable[[], None], is_daemon: bool = False) -> threading.Thread | None:
        """Runs an attempt in a new thread, so that it finds no stale connection in a thread-local variable.

        Returns None if the job is ending. Raises RuntimeError if the system has run out of threads.
        """

        def run() -> None:
            try:
                attempt()
            finally:
                _close_django_connections()

        with self._starting:
            if self._is_ending():
                return None

            thread = threading.Thread(target=run, name=f"job-{self.name}", daemon=is_daemon)
            attempt_threads.add(thread)
            thread.start()
            self._attempt = thread
            return thread


class ScheduledJob(Scheduling, Job):
    """The job of `Client.schedule`. scheduling.py describes the loop."""

    def __init__(
        self, runner: Runner, run_task: Callable[..., Done], jobs: JobSet[Job], name: str, function: Callable[[], object],
        options: ScheduleOptions,
    ) -> None:  # fmt: skip
        job_checks.check_function(function, is_asyncio=False)
        super().__init__(runner.settings, jobs, name, options)
        self._runner = runner
        self._run_task = run_task
        self._function = function

    def _start(self) -> None:
        try:
            advice = self._runner.run(self._register())
            if advice is not None:
                start_thread(threading.Thread(target=self._repeat, args=(advice,), name="doubledutch-schedule", daemon=True))
        except BaseException:
            self._is_stopped = True
            raise

    def _repeat(self, advice: Advice) -> None:
        while True:
            if advice.claim_options is not None:
                self._call_in_thread(advice.claim_options)

            with contextlib.suppress(queue.Empty):
                self._wakeup.get(timeout=self._seconds_until(advice))
            if not self._is_active():
                return

            advice = self._runner.run(self._ask_again())

    def _call_in_thread(self, options: TaskOptions) -> None:
        try:
            attempt = self._start_attempt(lambda: self._call(options))
        except RuntimeError as error:
            self._on_call_ended(error)
            return

        if attempt is not None:
            attempt.join()

    def _call(self, options: TaskOptions) -> None:
        try:
            self._run_task(options, self._work, (), {})
        except BaseException as error:
            self._on_call_ended(error)
        else:
            self._on_call_ended(None)

    def _work(self) -> None:
        self._on_claimed()
        try:
            tasks.check_awaited(self._function())
        except SystemExit as ending:
            if not scheduling.is_success(ending):
                raise


def run_forever(jobs: JobSet[Job]) -> None:
    """Implements `Client.run_forever`."""
    lifecycle.require_active(jobs.all())

    try:
        with signals.on_sigterm(lambda: lifecycle.mark_stopped(jobs.all())):
            while jobs.has_active():
                time.sleep(lifecycle.STOP_POLL_INTERVAL)
    finally:
        # The interpreter's exit would wait for the attempts too, but their thread pools fail by then.
        lifecycle.mark_stopped(jobs.all())
        for job in jobs.all():
            job.stop()


def _close_django_connections() -> None:
    """Closes this thread's connections. The end of a thread does not return them to Django's pool."""
    database: Any = sys.modules.get("django.db")
    if database is not None:
        with contextlib.suppress(Exception):  # Django may not be configured
            database.connections.close_all()
