"""What the leases on locks of both clients share: their fields, usage reports and handovers."""

from typing import Any

from ..call import protocol
from ..call.flow import Flow, call_established
from ..call.protocol import Json
from ..errors import Problem, Refused, Unavailable, Unknown
from ..keeper.sessions import SessionLock
from ..transport.wire import Request
from .acquiring import AcquireResult, Acquisition
from .held import Expiring, Loss
from .usage import Usage


class HeldLock(Expiring):
    """A lease on one lock, on several locks, or on locks from a pool."""

    names: tuple[str, ...]
    """The names of the locks that are held."""
    token: int
    """The fencing token, higher than that of every earlier grant. Pass it to the protected
    resource.
    """
    _hint = "; acquire it again, for example with dd.lock"

    def __init__(self, runner: Any, acquisition: Acquisition, acquired: AcquireResult) -> None:
        validity = acquired.validity or acquisition.session
        assert validity is not None
        self._locks = protocol.locks_of(acquisition.target, acquired.fields)
        self.names = tuple(self._locks)
        self.token = acquired.fields["token"]
        self._key = acquisition.key
        self._may_be_passed_on = acquisition.own_key  # the application knows the lock key

        super().__init__(runner, f"the lock {', '.join(map(repr, self.names))}", validity)
        self._set_release_on_interrupt(acquisition.release_on_interrupt)
        self._target = protocol.granted_target(acquisition.target, acquired.fields)
        self._unconfirmed = acquisition.unconfirmed
        self._may_be_handed_over = False
        self._usage = Usage(self._locks)

    @property
    def key(self) -> str:
        """The lock key: the secret that proves ownership. Anyone who has it can release the lock."""
        self._may_be_passed_on = True
        return self._key

    @property
    def name(self) -> str:
        """The name of the lock, or of the first one if there are several."""
        return self.names[0]

    @property
    def permits(self) -> tuple[int, ...]:
        """The permit numbers of a semaphore, starting at 1. No other holder has the same numbers.

        With several locks, these are the first lock's. Empty for a mutex, for a rate limit, and if
        there are more than 1000.
        """
        return self.permits_of(self.name)

    def permits_of(self, name: str) -> tuple[int, ...]:
        """Returns the permit numbers for one of several locks."""
        return tuple(self._locks[name].get("permits", ()))

    def used(self, slots: int, name: str | None = None) -> None:
        """Reports the actual usage of a rate limit.

        On release, unused permits are refunded and any excess is charged. If the lease covers
        several rate limits, call this once for each `name`. You can omit the name if only one rate
        limit has a weight (`take`) above 1.

        Raises ValueError if the lock is not a rate limit of this lease, or the amount is invalid.
        """
        self._usage.report(slots, name)

    @property
    def asked(self) -> Json | None:
        """The pending request to release the lock, as of the last renewal, or None.

        It has the keys owner, reason, within and due_in.
        """
        return self._renewal.asked if self._renewal else None

    def _hand_over(self, to: str) -> Flow[None]:
        """Transfers the lock. If that fails in any way, the caller must call `_after_failed_handover`."""
        request = protocol.hand_over(self.name, self._key, to)
        self._set_may_be_handed_over(True)
        try:
            result = yield from call_established(self._runner.settings, request, self._validity.ttl)
        except Unavailable as error:
            self._set_may_be_handed_over(isinstance(error, Unknown))
            raise

        if result.problem is not None and not result.ended_by_earlier_attempt:
            # An attempt that has had no response may still arrive, and find a successor.
            self._set_may_be_handed_over(result.retried)
            raise Refused(result.problem)

    def _set_may_be_handed_over(self, value: bool) -> None:
        """While it is true, a renewal that finds no lease does not report a loss."""
        self._may_be_handed_over = value
        if self._renewal is not None:
            self._renewal.handing_over = value

    def _after_failed_handover(self, error: BaseException) -> None:
        """Loses the lease, unless it still exists and no attempt can have had an effect."""
        if isinstance(error, Refused) and protocol.means_ended(error.problem):
            self._lose(Loss.of(error.problem))
        elif self._may_be_handed_over:
            self._lose(Loss("a handover has failed, but may still take effect"))

    def _name_in_warning(self) -> str | None:
        """Leaves out a lease that another process may take over, and a lock whose session is named."""
        if self._may_be_passed_on or self._session is not None:
            return None
        return super()._name_in_warning()

    def _as_session_lock(self) -> SessionLock:
        """Returns what the session needs to check that this lock is still held."""

        def lose(problem: Problem) -> None:
            # A slow check also misses a lock that was released or handed over meanwhile.
            if not self._is_released() and not self._may_be_handed_over:
                self._break(Loss.of(problem))

        return SessionLock(self.token, protocol.renew(self._target, self._key), lose)

    def _release_request(self) -> Request:
        return protocol.release(self._key, self._usage.amounts, self._target.lease_path)

    def _retry_release_in_session(self) -> None:
        if self._unconfirmed is not None:
            self._unconfirmed.add(self._key, self._release_request())

    def __repr__(self) -> str:
        return f"<Lease {', '.join(self.names)} token={self.token} remaining={self.remaining():.3f}>"
