"""The state and checks of leases, sessions and task claims that both clients share."""

from __future__ import annotations

from typing import Any

from . import protocol
from .acquiring import Ask, Got, Keeping, Member
from .errors import LeaseLost, Problem, Refused
from .flow import Flow, call
from .leaving import Possession
from .protocol import Json
from .validity import Validity
from .wire import Request


class Holding(Possession):
    """A lease, session or task claim. It is valid until it is released or lost."""

    _advice = ""  # appended to the error for use after release

    def __init__(self, runner: Any, what: str, validity: Validity) -> None:
        self._runner = runner
        self._what = what
        self._validity = validity
        self._keeping: Keeping | None = None
        self._session: Holding | None = None  # the session that holds this lock
        self._broken: Problem | None = None  # set if it was broken while its session lives on

    @property
    def lost(self) -> bool:
        """Whether the lease is lost. A lost lease never becomes valid again.

        After a release, this stays False until the time at which the lease would have expired.
        """
        return bool(self._why_lost())

    def remaining(self) -> float:
        """Returns the seconds until the lease ends if no renewal succeeds; 0 if lost or released.
        """
        return 0.0 if self._is_over() or self._broken else self._validity.remaining()

    def check(self) -> None:
        """Raises LeaseLost if the lease is lost or released. It is cheap and sends no request."""
        if self._why_lost():
            raise self._loss()
        if self._is_over():
            raise LeaseLost(f"{self._what} was released{self._advice}")

    def _loss(self) -> LeaseLost:
        return LeaseLost(f"{self._what} is lost: {self._why_lost()}", self._broken or self._validity.problem)

    def _why_lost(self) -> str:
        return self._validity.why_lost() or (str(self._broken) if self._broken else "")

    def _break(self, problem: Problem) -> None:
        self._broken = problem

    @property
    def _ended(self) -> bool:
        """Whether the release has started or finished."""
        raise NotImplementedError

    def _is_over(self) -> bool:
        return self._ended or (self._session is not None and self._session._ended)

    def _request_to_end(self) -> Request:
        raise NotImplementedError


class HeldLock(Holding):
    """A lease on one lock, on several locks, or on locks from a pool."""

    names: tuple[str, ...]
    """The names of the locks that are held."""
    token: int
    """The fencing token, higher than that of every earlier grant. Pass it to the protected
    resource.
    """
    key: str
    """The lock key: the secret that proves ownership. Anyone who has it can release the lock."""
    _advice = "; ask for a new lease, for example with dd.lock"

    def __init__(self, runner: Any, ask: Ask, got: Got) -> None:
        validity = got.validity or ask.session
        assert validity is not None
        self._locks = protocol.locks_of(ask.target, got.members)
        self.names, self.token, self.key = tuple(self._locks), got.members["token"], ask.key
        super().__init__(runner, f"the lock {', '.join(map(repr, self.names))}", validity)
        self._target = ask.target
        self._used: tuple[str, int] | None = None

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
        several rate limits, pass `name` to say which one.
        """
        name = self.name if name is None else name
        if name not in self.names:
            raise ValueError(f"{name!r} is none of the locks of this lease: {', '.join(map(repr, self.names))}")
        if "per" not in self._locks[name]:
            raise ValueError(f"the lock {name!r} was not acquired as a rate, with `per`")
        if isinstance(slots, bool) or not isinstance(slots, int) or not 0 <= slots <= protocol.MAX_USED:
            raise ValueError(f"used takes a whole number of slots, from 0 to {protocol.MAX_USED}, and not {slots!r}")
        if self._used is not None and self._used[0] != name:
            raise ValueError(f"a release can tell of one lock only, and `used` was called for {self._used[0]!r} before")
        self._used = name, slots

    @property
    def asked(self) -> Json | None:
        """The pending request to release the lock, as of the last renewal, or None.

        It has the keys owner, reason, within and due_in.
        """
        return self._keeping.asked if self._keeping else None

    def _hand_over(self, to: str) -> Flow[None]:
        s, keeping = self._runner.settings, self._keeping
        if keeping is not None:
            keeping.leaves = True
        try:
            answered = yield from call(s, protocol.hand_over(self.name, self.key, to), s.patience, s.try_timeout)
            problem = answered.problem
            if problem is not None and not (answered.repeated and problem.code == "not_held"):
                raise Refused(problem)
        except BaseException:
            if keeping is not None:
                # The next renewal shows whether the handover happened anyway.
                keeping.leaves = False
            raise

    def _as_member(self) -> Member:
        return Member(self.token, protocol.renew(self._target, self.key), self._break)

    def _request_to_end(self) -> Request:
        return protocol.release(self.key, self._used)

    def __repr__(self) -> str:
        return f"<Lease {', '.join(self.names)} token={self.token} remaining={self.remaining():.3f}>"


class HeldTask(Holding):
    """A task claim: the exclusive right to run one attempt of a task."""

    def __init__(self, runner: Any, ask: Ask, got: Got) -> None:
        assert got.validity is not None
        self.target, self.key, self.owner = ask.target, ask.key, str(ask.common["owner"])
        self.name = ask.target.names[0]
        super().__init__(runner, f"the claim on the task {self.name!r}", got.validity)
        self.token: int = got.members["token"]
        self.attempt: int = got.members["attempt"]
        self.slot: dict[str, str] | None = got.members.get("slot")

    def _request_to_end(self) -> Request:
        return protocol.release(self.key)
