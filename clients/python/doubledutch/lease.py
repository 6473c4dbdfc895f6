"""Leases, sessions and task claims of the threaded client."""

from __future__ import annotations

import logging
import threading
from types import TracebackType
from typing import TYPE_CHECKING, Any, Callable, Optional, TypeVar

from . import asking, ending, leaving, protocol
from .acquiring import Ask, Keeping, call_to_end, give_up, leave, open_session, release, review
from .asking import HoldOptions, SessionOptions, WaitOptions
from .belonging import DIFFERENT_CLUSTERS
from .blocks import Block
from .errors import DoubleDutchError, Held, Refused, Unavailable
from .flow import GIVE_UP_WITHIN, Flow
from .holding import HeldLock, HeldTask, Holding
from .interruptions import is_of_program, start_thread
from .leaving import Possession
from .protocol import Json, Names
from .running import Keeper, Runner
from .tasks import report_progress
from .validity import Validity
from .wire import Request

if TYPE_CHECKING:
    from typing_extensions import Unpack

log = logging.getLogger("doubledutch")
H = TypeVar("H", bound="_Held")


class _Held(Block, Holding):
    """A lease, session or task claim that a background thread renews."""

    def __init__(self, runner: Runner, what: str, validity: Validity) -> None:
        Block.__init__(self)
        Holding.__init__(self, runner, what, validity)
        self._keeper: Keeper | None = None
        # Acquired by the first caller that releases the lease, and never unlocked.
        self._ending = threading.Lock()

    def _start(
        self, renewal: Request, on_lost: Callable[[Any], object] | None, on_asked: Callable[[Json], object] | None
    ) -> None:
        def lost() -> None:
            leaving.forget(self)
            if self._ended:  # it expired after an interrupted release
                ending.end(self._mark)
            elif on_lost is not None:
                on_lost(self)

        self._keeping = Keeping(
            self._what, self._validity, renewal, on_asked, is_ending=self._ending.locked, was_left=self._was_left
        )
        leaving.note(self)
        self._keeper = Keeper(self._runner, self._keeping, lost, self._give_back)
        self._keeper.begin()

    @property
    def _ended(self) -> bool:
        return self._ending.locked()

    def release(self) -> None:
        """Releases the lease. Further calls do nothing.

        Raises LeaseLost if the lease was already lost, in which case another client may have held
        the lock at the same time. In a forked child, it releases nothing and raises LeaseLost.
        """
        self._release()

    def _release(self, hurry: bool = False) -> None:
        if not self._validity.is_ours:
            self.check()
        if not self._ending.acquire(blocking=False):
            return
        try:
            request, own = self._request_to_end(), self._session is None
            self._runner.run(release(self._runner.settings, request, self._validity, self._what, own, hurry))
        except DoubleDutchError:
            raise
        except BaseException:  # KeyboardInterrupt or another asynchronous exception
            self._abandon(GIVE_UP_WITHIN)
            raise
        finally:
            self._settled()

    def _settled(self) -> None:
        """Marks the lease as ended.

        The renewer is stopped last, so that it can finish the cleanup if this method is
        interrupted.
        """
        self._ending.acquire(blocking=False)
        leaving.forget(self)
        ending.end(self._mark)
        if self._keeper is not None:
            self._keeper.stop()

    def _give_back(self) -> None:
        """Releases it for somebody whose interruption came before the release."""
        self._abandon(GIVE_UP_WITHIN)
        self._settled()

    def _abandon(self, within: float) -> None:
        """Makes a best-effort release, for a caller that was interrupted or is exiting."""
        if not self._validity.is_ours:
            return
        self._ending.acquire(blocking=False)
        if self._keeper is not None:
            self._keeper.stop()
        try:
            self._runner.run(call_to_end(self._runner.settings, self._request_to_end(), within, within))
        except Exception as error:
            log.debug("%s was not released: %s", self._what, error)

    def _enter(self: H) -> H:
        if self.lost:
            self._exit(None, None, None)  # the server may still consider it held
        self.check()
        return self

    def _exit(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        if error is None:
            self.release()
            return
        try:
            # hurry after Ctrl-C, sys.exit or a signal
            self._release(hurry=not isinstance(error, Exception))
        except Exception as trouble:  # the block's own exception takes precedence
            if is_of_program(trouble):
                raise
            log.debug("at the end of a block that raised: %s", trouble)


class Pending(Possession):
    """An acquire in progress."""

    _is_held = False

    def __init__(self, runner: Runner, ask: Ask, mark: ending.Mark | None) -> None:
        self._runner = runner
        self._ask = ask
        self._mark = mark
        leaving.note(self)

    def leave(self, error: BaseException, held: _Held | None) -> None:
        """Releases whatever the failed acquire may have left.

        If no server is available, this happens in the background so that the caller does not wait
        again.
        """
        if held is not None:
            held._settled()
        if self._ask.pending and not self._ask.own_key and isinstance(error, Unavailable):
            try:
                start_thread(threading.Thread(target=self._leave, name="doubledutch-leaving", daemon=True))
                return
            except RuntimeError as trouble:  # threads cannot be started during interpreter shutdown
                if is_of_program(trouble):
                    raise
        self._leave()

    def _leave(self) -> None:
        try:
            self._abandon(GIVE_UP_WITHIN)
        finally:
            self.settle()

    def settle(self) -> None:
        """Records that nothing is left to release."""
        leaving.forget(self)
        ending.end(self._mark)

    def _abandon(self, within: float) -> None:
        if self._ask.pending and not self._ask.own_key:
            self._runner.run(leave(self._runner.settings, self._ask, within))


class Lease(HeldLock, _Held):
    """A lease on one or more locks. It is renewed in the background and is thread-safe."""

    _session: Session | None

    def hand_over(self, to: str) -> None:
        """Transfers the lock to the first waiter with the given owner.

        Finish using the protected resource first: the successor may already be running when this
        returns. If there is no such waiter, it raises Refused with code no_successor and you keep
        the lease.
        """
        self.check()
        self._runner.run(self._hand_over(to))
        self._settled()

    def _join(self, session: Session) -> None:
        """Attaches the lease to a session, which renews it."""
        self._session = session
        session._leases.add(self)

    def _settled(self) -> None:
        super()._settled()
        if self._session is not None:
            self._session._leases.discard(self)


class Claim(HeldTask, _Held):
    """The claim on a running task. The task's function gets it from `current_claim()`."""

    _reported = False  # whether the outcome was reported to the server

    def progress(self, text: str) -> None:
        """Publishes a progress message and renews the claim. Raises LeaseLost if it is lost."""
        assert self._keeping is not None
        self._runner.run(report_progress(self._runner.settings, self.target, self.key, text, self._keeping))

    def _exit(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        # Interrupted before the outcome could be reported.
        if not self._reported and not isinstance(error, DoubleDutchError):
            self._abandon(GIVE_UP_WITHIN)
        self._settled()


class Session(_Held):
    """One lease for many locks, which are renewed, released and lost together."""

    _advice = "; open a new one with dd.session"

    def __init__(
        self, runner: Runner, acquirer: Acquirer, ttl: float, owner: str, metadata: str | None,
        on_lost: Callable[[Session], object] | None,
    ) -> None:  # fmt: skip
        self.id = protocol.new_key()
        mark = ending.begin()
        try:
            validity = runner.run(open_session(runner.settings, self.id, ttl, owner, metadata))
            super().__init__(runner, "the session", validity)
            self._mark = mark
            self._acquirer, self._ttl = acquirer, ttl
            self._leases: set[Lease] = set()  # the locks that are currently held
            self._start(protocol.renew_session(self.id), on_lost, None)
            assert self._keeping is not None
            self._keeping.review = self._review
        except BaseException as error:
            try:
                if getattr(self, "_keeper", None) is not None:
                    self._settled()
                if not isinstance(error, Refused) or error.problem.code == DIFFERENT_CLUSTERS:
                    runner.run(give_up(runner.settings, protocol.end_session(self.id)))
            finally:
                ending.end(mark)
            raise

    def lock(self, name: Names, **options: Unpack[SessionOptions]) -> Lease:
        """Acquires a lock in the session, like `Client.lock`.

        Raises Deadlock if waiting would create a cycle. Locks are reentrant: one that is acquired
        several times becomes free when each of its leases is released.
        """
        return self._lock(name, None, **options)

    def try_lock(self, name: Names, **options: Unpack[HoldOptions]) -> Lease | None:
        """Like `lock`, but returns None instead of waiting."""
        try:
            return self.lock(name, **asking.at_once(options))
        except Held:
            return None

    def lock_any(self, names: Names, count: int = 1, **options: Unpack[SessionOptions]) -> Lease:
        """Acquires `count` locks of a pool in the session, like `Client.lock_any`."""
        return self._lock(names, count, **options)

    def _lock(self, names: Names, count: int | None, **options: Unpack[SessionOptions]) -> Lease:
        self.check()
        return self._acquirer(asking.lock_of_session(self.id, self._ttl, self._validity, names, count, **options), self)

    def _review(self) -> Flow[None]:
        held = self._leases.copy()
        for lease in held:
            if lease._was_left():
                yield from give_up(self._runner.settings, lease._request_to_end())
                lease._settled()
        members = [lease._as_member() for lease in held if not lease._ended and lease._broken is None]
        yield from review(self._runner.settings, self.id, self._validity, members)

    def _request_to_end(self) -> Request:
        return protocol.end_session(self.id)


Acquirer = Callable[[Ask, Optional[Session]], Lease]


class TryOptions(HoldOptions, total=False):
    """Those of `try_lock`."""

    ttl: float | None
    key: str | None
    on_lost: Callable[[Lease], object] | None
    on_asked: Callable[[Json], object] | None


class LockOptions(TryOptions, WaitOptions, total=False):
    """Those of `lock`."""
