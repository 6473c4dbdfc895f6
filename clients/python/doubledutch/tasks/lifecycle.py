"""The lifecycle that all jobs of both clients share: their names, their stop, and the log of their problems.

A job has no caller to whom it could raise an error, so it logs its errors and continues.
"""

import os
from typing import Any

from ..call.flow import Settings
from ..errors import Unavailable
from ..exit import signals
from ..transport import hooks
from ..values import values
from ..values.safe_log import log

MAX_PAUSE_AFTER_ERROR = 5.0
"""The longest pause after a failed request, in seconds."""
REMINDER_INTERVAL = 3600.0
"""How often a lasting problem is logged, in seconds."""
STOP_POLL_INTERVAL = 0.1
"""How soon `run_forever` notices that its jobs are stopped, in seconds."""


class ProblemLog:
    """Logs a lasting problem when it starts, every REMINDER_INTERVAL, and when it ends."""

    def __init__(self, subject: str) -> None:
        self._subject = subject
        self._logged_at: float | None = None

    @property
    def is_ongoing(self) -> bool:
        return self._logged_at is not None

    def report(self, error: BaseException, now: float) -> None:
        logged_at = self._logged_at
        if logged_at is None or now - logged_at >= REMINDER_INTERVAL:
            self._logged_at = now
            log.error("cannot run %s; still trying: %s", self._subject, error)

    def resolve(self) -> None:
        if self._logged_at is not None:
            self._logged_at = None
            log.warning("can run %s again", self._subject)

    def forget(self) -> None:
        self._logged_at = None


class JobSet[JobT: BaseJob]:
    """The jobs of one client. It has no mutex, which a fork could inherit in the locked state."""

    def __init__(self) -> None:
        self.outage = ProblemLog("jobs")
        self._jobs: dict[JobT, None] = {}  # an ordered set

    def add(self, job: JobT) -> None:
        """Raises ValueError if an active job has the same name."""
        for other in self._jobs.copy():
            if not other._is_active() and not other._has_attempt():
                self._jobs.pop(other, None)

        if not self.active():  # no job would have noticed the end of an outage
            self.outage.forget()

        # Add before checking, so that exactly one of two concurrent callers succeeds.
        self._jobs[job] = None
        first = next((other for other in self.active() if other.name == job.name), job)
        if first is not job:
            raise ValueError(f"this client is already running the job {job.name!r}: stop that job first, or use another name")

    def all(self) -> list[JobT]:
        """Returns the jobs, including stopped ones whose last attempt may still be running."""
        return list(self._jobs.copy())

    def active(self) -> list[JobT]:
        return [job for job in self.all() if job._is_active()]


class BaseJob:
    """A job that runs in the background. A subclass adds the loop, and runs the attempts."""

    name: str
    """The name of the job's task or election."""

    def __init__(self, settings: Settings, jobs: JobSet[Any], name: str) -> None:
        self.name = values.check_name(name)
        self._settings = settings
        self._jobs = jobs
        self._pid = os.getpid()
        self._problem = ProblemLog(f"job {name!r}")
        self._is_stopped = False
        self._has_outlived_test = False

    def __repr__(self) -> str:
        return f"<Job {self.name}{'' if self._is_active() else ' stopped'}>"

    def _is_active(self) -> bool:
        """Returns whether the job may still start an attempt in this process."""
        return not self._is_stopped and self._is_in_own_process() and not signals.is_terminating()

    def _is_in_own_process(self) -> bool:
        return self._pid == os.getpid()

    def _is_ending(self) -> bool:
        """Returns whether something is waiting for the job's end, so that an attempt must not linger."""
        return not self._is_active()

    def _has_attempt(self) -> bool:
        """Returns whether this process is running the function, or is claiming its task."""
        raise NotImplementedError

    def _end_with_test(self) -> None:
        """Stops the job, because its test server is about to stop. Any thread may call it."""
        self._is_stopped = True
        self._has_outlived_test = True

    def _join_client(self) -> bool:
        """Adds the job to its client. Returns False if the test helper does not let it run."""
        self._jobs.add(self)
        if hooks.adopt_job is not None and not hooks.adopt_job(self):
            self._is_stopped = True
            return False
        return True

    def _report_problem(self, error: BaseException) -> None:
        """Logs a failed request, unless that problem has been logged recently."""
        if self._is_active():
            problem = self._jobs.outage if isinstance(error, Unavailable) else self._problem
            problem.report(error, self._settings.clock())

    def _end_of_pause(self) -> float:
        """Returns the clock time at which a pause after an error ends, if it starts now."""
        jitter = (1 + self._settings.random()) / 2
        return self._settings.clock() + MAX_PAUSE_AFTER_ERROR * jitter


def require_active[JobT: BaseJob](jobs: list[JobT]) -> None:
    """Raises RuntimeError if `run_forever` would have nothing to wait for."""
    if not any(job._is_active() for job in jobs):
        raise RuntimeError(
            "run_forever needs a job of this client in this process: call schedule or lead first, and after any fork"
        )


def mark_stopped[JobT: BaseJob](jobs: list[JobT]) -> None:
    """Lets none of the jobs start another attempt. A signal handler may call it."""
    for job in jobs:
        job._is_stopped = True
