"""The state and checks of leases, sessions and task claims that both clients share.

The subclasses in lease.py and aio/lease.py add the renewals. ending.py decides how a block ends.
"""

from collections.abc import Callable
from typing import Any, NamedTuple

from ..call.protocol import Json
from ..errors import LeaseLost, Problem
from ..exit.cleanup import Resource
from ..exit.unfinished import Baseline, Work
from ..keeper.renewal import Renewal
from ..keeper.validity import Validity
from ..transport import hooks
from ..transport.wire import Request
from ..values.safe_log import log


class Loss(NamedTuple):
    """Why a lease is lost."""

    why: str
    problem: Problem | None = None  # the server's response, if it has said that the lease has ended

    @classmethod
    def of(cls, problem: Problem) -> Loss:
        return cls(str(problem), problem)


def _do_nothing() -> None:
    pass


class Expiring(Resource):
    """A lease, session or task claim. It is valid until it is released or lost."""

    # It is held until one of these conditions becomes true. None of them becomes false again.
    #
    #   State      Condition               Cause
    #   Lost       _validity.why_lost()    It has expired, or a renewal has found it ended
    #   Broken     _broken is set          A lock in a session has ended, but the session lives on
    #   Released   _is_released()          Its release or its session's has begun, or is deferred
    #
    # A lease can be both lost and released, and `check` then reports the loss. A lock in a session
    # shares the session's `_validity`, so the two are lost together.

    _hint = ""  # appended to the error for use after release
    _confirmed = True  # false if no server confirmed the release
    _has_logged_loss = False
    _was_valid_at_release = False

    def __init__(self, runner: Any, what: str, validity: Validity) -> None:
        self._runner = runner
        self._users = [self._current_user()]  # the acquirer, and then each user that has entered its block
        self._what = what
        self._validity = validity
        self._baseline = Baseline()
        self._release_on_interrupt: bool = runner.settings.release_on_interrupt
        # Only for a session: the work under its locks whose release is deferred.
        self._deferred_in_locks: set[Work] = set()
        self._renewal: Renewal | None = None  # None for a lock in a session, which is not renewed
        self._session: Expiring | None = None  # the session that holds this lock
        self._broken: Loss | None = None  # set if it is lost while its session lives on
        self._on_release: Callable[[], None] = _do_nothing  # wakes the job of `lead`

    @property
    def lost(self) -> bool:
        """Whether the lease is lost. A lost lease never becomes valid again.

        After a release, this stays False until the time at which the lease would have expired.
        """
        return bool(self._why_lost())

    def remaining(self) -> float:
        """Returns the seconds left without a further renewal; 0 if lost or released."""
        return 0.0 if self._is_released() or self._broken else self._validity.remaining()

    def check(self) -> None:
        """Raises LeaseLost if the lease is lost or released. It is cheap and sends no request."""
        if self._why_lost():
            raise self._loss()
        if self._is_released():
            raise LeaseLost(f"{self._what} was released{self._hint}")

    @staticmethod
    def _current_user() -> object:
        """Returns the calling thread or task."""
        raise NotImplementedError

    def _admit_to_block(self) -> None:
        """Raises RuntimeError if threads or tasks share the lease in their blocks, as if it were a mutex.

        The acquirer may enter, and so may one other thread or task, to which it may have passed the
        lease. The error releases nothing, because those two may be working.
        """
        user = self._current_user()
        if user not in self._users:
            self._users.append(user)  # before the test, so that concurrent callers cannot both pass it
        if user not in self._users[:2] and not self._is_released():
            raise RuntimeError(
                f"{self._what} is used by the blocks of several threads or tasks, and does not exclude them from each other: "
                "acquire it separately for each block"
            )

    def _set_release_on_interrupt(self, value: bool | None) -> None:
        """Overrides the client's setting, unless `value` is None."""
        if value is not None:
            self._release_on_interrupt = value

    def _loss(self) -> LeaseLost:
        problem = self._broken.problem if self._broken else self._validity.problem
        return LeaseLost(f"{self._what} is lost: {self._why_lost()}", problem)

    def _why_lost(self) -> str:
        return self._validity.why_lost() or (self._broken.why if self._broken else "")

    def _expiry(self) -> LeaseLost | None:
        """Returns the loss if it has expired for want of a renewal, and not just after its release."""
        return self._loss() if not self._was_valid_at_release and self._validity.has_expired() else None

    def _note_release(self) -> None:
        """Called at a release or a handover, by any thread, and possibly more than once."""
        if not self._validity.why_lost():
            self._was_valid_at_release = True
        self._on_release()

    def _log_loss(self) -> None:
        if not self._has_logged_loss:
            self._has_logged_loss = True
            log.warning("%s", self._loss())

    def _break(self, loss: Loss) -> None:
        """Marks a lock in a session as lost, and reports that. Any thread may call it."""
        raise NotImplementedError

    def _new_renewal(self, subject: dict[str, str], on_asked: Callable[[Json], object] | None) -> Renewal:
        return Renewal(self._what, self._validity, subject, on_asked)

    def _announce(self) -> None:
        """Passes a new lease to the test helper, if that is loaded."""
        if hooks.on_grant is not None:
            hooks.on_grant(self)

    def _lose(self, loss: Loss, timeout: float = 0.0) -> None:
        """Does now what a renewal that finds a loss would do. Any thread may call it.

        It waits up to `timeout` seconds for an `on_lost` that runs in another thread.
        """
        raise NotImplementedError

    @property
    def _ended(self) -> bool:
        """Whether its own release has started, finished or been deferred."""
        raise NotImplementedError

    def _is_released(self) -> bool:
        return self._ended or (self._session is not None and self._session._ended)

    def _release_request(self) -> Request:
        raise NotImplementedError

    def _last_request(self) -> Request:
        """Returns what ends it in a hurry. A release that overtook a task's report would void it."""
        report = None if self._renewal is None else self._renewal.report
        return report or self._release_request()

    def _retry_release_in_session(self) -> None:
        """Called after an unconfirmed release. Only a lock in a session does not expire then."""

    def _mark_ended(self) -> None:
        """Marks the lease as ended and stops renewing it, without sending a request."""
        raise NotImplementedError

    def _is_in_use(self) -> bool:
        """Only the application can end its use, by starting a release or a task's report."""
        is_reporting = self._renewal is not None and self._renewal.report is not None
        return not self._ended and not is_reporting

    def _name_in_warning(self) -> str | None:
        return None if self.lost else self._what

    def _unfinished_in_locks(self) -> list[Work]:
        """Returns the work under this session's locks whose release is deferred."""
        return [work for work in self._deferred_in_locks.copy() if work.is_running()]
