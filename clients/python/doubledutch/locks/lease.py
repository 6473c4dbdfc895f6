"""Leases and sessions of the threaded client."""

import functools
import threading
from collections.abc import Callable
from types import TracebackType
from typing import Any, Self, Unpack

from ..call import protocol
from ..call.cluster_check import DIFFERENT_CLUSTERS
from ..call.flow import CLEANUP_TIMEOUT
from ..call.protocol import Json, Names
from ..call.runner import Runner, notify_in_thread
from ..errors import DoubleDutchError, Held, Refused, TaskBusy, Unavailable
from ..exit import cleanup, signals
from ..exit.cleanup import Resource
from ..keeper.sessions import SessionLock, SessionReview
from ..keeper.thread_registration import ThreadRegistration
from ..keeper.validity import Validity
from ..transport.wire import Request
from ..values.interruptions import is_interruption, start_thread
from ..values.safe_log import log
from .acquiring import Acquisition, abandon_acquire, open_session
from .ending import defer_release, release_flow
from .held import Expiring, Loss
from .lock import HeldLock
from .options import HoldOptions, SessionOptions, session_acquisition, without_waiting
from .releasing import UnconfirmedReleases, clean_up, try_release


class ThreadedHeld(Expiring):
    """A lease, session or task claim that is renewed in the background."""

    _runner: Runner

    def __init__(self, runner: Runner, what: str, validity: Validity) -> None:
        super().__init__(runner, what, validity)
        self._registration: ThreadRegistration | None = None
        # Acquired by the first caller that releases the lease, and never unlocked.
        self._release_started = threading.Lock()

    @staticmethod
    def _current_user() -> object:
        return threading.current_thread()

    def _start(
        self, subject: dict[str, str], on_lost: Callable[[Any], object] | None, on_asked: Callable[[Json], object] | None
    ) -> None:
        def lost() -> None:
            cleanup.unregister(self)
            if not renewal.was_lost_while_held:  # it expired after an interrupted release
                signals.end(self._mark)
                return

            self._log_loss()
            if on_lost is not None:
                on_lost(self)

        # A callback that waits for the work to finish must not delay the next renewal.
        asked = None if on_asked is None else functools.partial(notify_in_thread, on_asked)
        renewal = self._renewal = self._new_renewal(subject, asked)
        renewal.is_releasing = self._release_started.locked
        cleanup.register(self)
        self._registration = ThreadRegistration(self._runner, renewal, lost)
        self._registration.start()
        self._announce()

    def _break(self, loss: Loss) -> None:
        if self._broken is None:
            self._broken = loss
            self._log_loss()

    def _lose(self, loss: Loss, timeout: float = 0.0) -> None:
        if self._renewal is None or self._registration is None:  # a lock in a session
            self._break(loss)
            return

        self._renewal.note_loss()
        self._registration.stop()
        self._validity.lose(loss.why, loss.problem)
        self._registration.report_loss(timeout)

    @property
    def _ended(self) -> bool:
        return self._release_started.locked()

    def release(self) -> bool:
        """Releases the lease. Further calls do nothing.

        Returns False, and logs a warning, if no server confirmed the release. The lease then
        expires after its TTL. For a lock in a session, the session keeps retrying the release.

        Raises LeaseLost if the lease was already lost, in which case another client may have held
        the lock at the same time. In a forked child, it releases nothing and raises LeaseLost.

        In the main thread, it also releases nothing and returns False once the client has begun to
        terminate the process at SIGTERM or SIGHUP.
        """
        return self._release(None)

    def _release(self, error: BaseException | None) -> bool:
        """`error` is the exception with which the holder's block ended, if any."""
        if not self._validity.in_owner_process:
            self.check()
        if defer_release(self, error) or not self._release_started.acquire(blocking=False):
            return self._confirmed
        try:
            self._note_release()
            self._confirmed = self._runner.run(release_flow(self, error))
            return self._confirmed
        except DoubleDutchError:
            raise
        except BaseException:  # KeyboardInterrupt or another asynchronous exception
            self._abandon(CLEANUP_TIMEOUT)
            raise
        finally:
            self._mark_ended()

    def _mark_ended(self) -> None:
        """Marks the lease as ended.

        The registration is stopped last, so that it can finish the cleanup if this method is
        interrupted.
        """
        cleanup.unregister(self)  # first, because an exit takes an ended lease for one that is being released
        self._release_started.acquire(blocking=False)
        self._note_release()
        signals.end(self._mark)
        if self._registration is not None:
            self._registration.stop()

    def _abandon(self, within: float) -> bool:
        """Makes a best effort to finish a release or a report that an interruption or an exit has cut short."""
        if not self._validity.in_owner_process:
            return True
        self._release_started.acquire(blocking=False)
        if self._registration is not None:
            self._registration.stop()
        try:
            return self._runner.run(try_release(self._runner.settings, self._last_request(), within))
        except Exception as error:
            log.debug("could not release %s: %s", self._what, error)
            return False

    def __enter__(self) -> Self:
        self._admit_to_block()
        if self.lost:
            self.release()  # the server may still consider it held
        self.check()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        if error is None:
            self.release()
            return
        try:
            self._release(error)
        except Exception as cleanup_error:  # the block's own exception takes precedence
            if is_interruption(cleanup_error):
                raise
            log.debug("the release after an exception in the block failed: %s", cleanup_error)


class PendingAcquire(Resource):
    """An acquire in progress."""

    _runner: Runner

    def __init__(self, runner: Runner, acquisition: Acquisition, mark: signals.Mark | None) -> None:
        self._runner = runner
        self._acquisition = acquisition
        self._mark = mark
        cleanup.register(self)

    def abort(self, error: BaseException, held: ThreadedHeld | None) -> None:
        """Releases whatever the failed acquire may have left.

        If no server is available or the wait is over, this happens in the background so that the
        caller does not wait again.
        """
        if held is not None:
            held._mark_ended()
        if self._acquisition.pending and not self._acquisition.own_key and isinstance(error, (Unavailable, Held, TaskBusy)):
            try:
                start_thread(threading.Thread(target=self._clean_up, name="doubledutch-cleanup", daemon=True))
                return
            except RuntimeError as cleanup_error:  # threads cannot be started during interpreter shutdown
                if is_interruption(cleanup_error):
                    raise
        self._clean_up()

    def _clean_up(self) -> None:
        try:
            self._abandon(CLEANUP_TIMEOUT)
        finally:
            self.finish()

    def finish(self) -> None:
        """Records that nothing is left to release."""
        cleanup.unregister(self)
        signals.end(self._mark)

    def _abandon(self, within: float) -> bool:
        if not self._acquisition.pending or self._acquisition.own_key:
            return True
        return self._runner.run(abandon_acquire(self._runner.settings, self._acquisition, within))


class Lease(HeldLock, ThreadedHeld):
    """A lease on one or more locks. It is renewed in the background and is thread-safe.

    It does not exclude the threads that share it, and the first block to end releases it. Besides
    the acquirer, only one thread may enter its block; any other gets RuntimeError. If it was lost,
    the end of its block raises LeaseLost, unless the block is raising another exception.

    On Linux and macOS, time spent in system suspend counts against the TTL.
    """

    _session: Session | None

    def hand_over(self, to: str) -> None:
        """Transfers the lock to the first waiter with the given owner.

        Finish using the protected resource first: the successor may already be running when this
        returns. If there is no such waiter, it raises Refused with code no_successor.

        After an error, you keep the lease only if no attempt can have had an effect. Otherwise it
        is lost, so release it and acquire the lock again. `lost` tells which.

        Raises LeaseLost if the lease is known to have ended, and Refused if it has ended unnoticed.
        Raises Unavailable or Unknown if no server responds.
        """
        self.check()
        try:
            self._runner.run(self._hand_over(to))
        except BaseException as error:
            self._after_failed_handover(error)
            raise
        self._mark_ended()

    def _join(self, session: Session) -> None:
        """Attaches the lease to a session, which renews it."""
        self._session, self._release_on_interrupt = session, session._release_on_interrupt
        session._leases.add(self)
        self._announce()

    def _mark_ended(self) -> None:
        super()._mark_ended()
        if self._session is not None:
            self._session._leases.discard(self)


class Session(ThreadedHeld):
    """One lease for many locks, which are renewed, released and lost together.

    If one of its locks is force-released, that lock's `check` raises LeaseLost, but the session's
    `on_lost` is not called. Its locks are not told when another client asks for them.
    """

    _hint = "; open a new one with dd.session"

    def __init__(
        self, runner: Runner, acquirer: Acquirer, ttl: float, owner: str, metadata: str | None,
        on_lost: Callable[[Session], object] | None, release_on_interrupt: bool | None, max_hold: float | None,
    ) -> None:  # fmt: skip
        self.id: str = protocol.new_key()
        mark = signals.begin()
        try:
            validity = runner.run(open_session(runner.settings, self.id, ttl, owner, metadata))
            validity.limit(max_hold)
            super().__init__(runner, "the session", validity)
            self._mark = mark
            self._set_release_on_interrupt(release_on_interrupt)
            self._acquirer, self._ttl = acquirer, ttl
            self._leases: set[Lease] = set()  # the locks that are currently held
            self._unconfirmed = UnconfirmedReleases()
            self._start({"session": self.id}, on_lost, None)
            assert self._renewal is not None
            self._renewal.review = SessionReview(self._renewal, self._held_locks, self._unconfirmed.retry).run
        except BaseException as error:
            try:
                if getattr(self, "_registration", None) is not None:
                    self._mark_ended()
                if not isinstance(error, Refused) or error.problem.code == DIFFERENT_CLUSTERS:
                    runner.run(clean_up(runner.settings, protocol.end_session(self.id)))
            finally:
                signals.end(mark)
            raise

    def lock(self, name: Names, **options: Unpack[SessionOptions]) -> Lease:
        """Acquires a lock in the session, like `Client.lock`.

        Raises Deadlock if waiting would create a cycle. Locks are reentrant: one that is acquired
        several times becomes free when each of its leases is released.
        """
        return self._lock(name, None, options)

    def try_lock(self, name: Names, **options: Unpack[HoldOptions]) -> Lease | None:
        """Like `lock`, but returns None instead of waiting."""
        try:
            return self.lock(name, **without_waiting(options))
        except Held:
            return None

    def lock_any(self, names: Names, count: int = 1, **options: Unpack[SessionOptions]) -> Lease:
        """Acquires `count` locks of a pool in the session, like `Client.lock_any`."""
        return self._lock(names, count, options)

    def _lock(self, names: Names, count: int | None, options: SessionOptions) -> Lease:
        self.check()
        acquisition = session_acquisition(self.id, self._ttl, self._validity, names, count, options)
        acquisition.is_session_released, acquisition.unconfirmed = self._is_released, self._unconfirmed
        return self._acquirer(acquisition, self)

    def _held_locks(self) -> list[SessionLock]:
        return [lease._as_session_lock() for lease in self._leases.copy() if not lease._ended and lease._broken is None]

    def _release_request(self) -> Request:
        return protocol.end_session(self.id)


Acquirer = Callable[[Acquisition, Session | None], Lease]
