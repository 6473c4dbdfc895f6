"""The lifecycle that all jobs of both clients share: their names, their stop, their state, and the log of their problems.

A job has no caller to whom it could raise an error, so it logs its errors and continues.
"""

import os
from typing import Any, Literal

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
        self._prune_at = 0  # the size at which `add` next drops the ended jobs

    def add(self, job: JobT) -> None:
        """Raises ValueError if an active job has the same name."""
        if len(self._jobs) >= self._prune_at:
            self._prune()

        if not self.has_active():  # no job would have noticed the end of an outage
            self.outage.forget()

        # Add before checking, so that exactly one of two concurrent callers succeeds.
        self._jobs[job] = None
        first = next((other for other in self.all() if other.name == job.name and other._is_active()), job)
        if first is not job:
            raise ValueError(f"this client is already running the job {job.name!r}: stop that job first, or use another name")

    def all(self) -> list[JobT]:
        """Returns the jobs, including stopped ones whose last attempt may still be running."""
        return list(self._jobs.copy())

    def has_active(self) -> bool:
        return any(job._is_active() for job in self.all())

    def _prune(self) -> None:
        """Drops the ended jobs. That checks every job, so it is next due when the set has doubled."""
        for job in self.all():
            if not job._is_active() and not job._has_attempt():
                self._jobs.pop(job, None)
        self._prune_at = 2 * len(self._jobs)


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
        self._last_error: BaseException | None = None
        self._has_failed_request = False  # until a server accepts one of this job's requests
        self._has_failed_work = False  # until the next attempt or term, or until another replica makes up for it

    @property
    def state(self) -> Literal["standby", "leading", "running", "failing", "stopped"]:
        """What the job is doing in this process. Any thread may read it, and that sends no request.

        - "standby": it is queued, waits for a run, or pauses after a normal end.
        - "leading": the function of `lead` runs, and its lease is valid, even in an outage. That
          can change right after the read, so it does not replace a fence.
        - "running": an attempt runs, or the function of `lead` has outlasted its lease.
        - "failing": after an outage or a rejection, until a server next accepts this job's request.
          After an error or an early return of the function, or the expiry of a leader's lease, until
          this replica starts its next attempt or term, or sees that another replica has succeeded in
          the run or leads.
        - "stopped": the job has ended, and so has its function.
        """
        has_ended = self._is_ending() and not self._has_attempt()
        if has_ended or not self._is_in_own_process():
            return "stopped"
        if working := self._working_state():
            return working
        return "failing" if self._has_failed_request or self._has_failed_work else "standby"

    @property
    def last_error(self) -> BaseException | None:
        """The latest error of the job's function or requests.

        It stays until this replica next ends an attempt or a term without an error.
        """
        return self._last_error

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

    def _working_state(self) -> Literal["leading", "running"] | None:
        """Returns the state during an attempt or a term, and otherwise None."""
        raise NotImplementedError

    def _mark_stopped(self) -> None:
        """Lets no further attempt start. A signal handler may call it."""
        self._is_stopped = True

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

    def _report_problem(self, error: BaseException, is_own: bool = False) -> None:
        """Records a failed request, and logs it unless that problem has been logged recently.

        The jobs of a client share the log of an outage, unless `is_own` says that it may affect only this job.
        """
        if self._is_active():
            self._last_error = error
            self._has_failed_request = True
            problem = self._jobs.outage if isinstance(error, Unavailable) and not is_own else self._problem
            problem.report(error, self._settings.clock())

    def _resolve_problem(self) -> None:
        """Records that a server has accepted the job's request."""
        self._has_failed_request = False
        self._problem.resolve()

    def _record_end_of_work(self, error: BaseException | None) -> None:
        """Call before `_working_state` changes, so that a failure never shows as "standby"."""
        self._last_error = error
        self._has_failed_work = error is not None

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
        job._mark_stopped()
