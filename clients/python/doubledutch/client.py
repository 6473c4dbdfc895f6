"""The blocking client, for threaded applications."""

from __future__ import annotations

import functools
import inspect
import ssl
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any, Callable, cast

from . import asking, ending, leaving, protocol, tasks
from .acquiring import Ask, Place, acquire, release_key
from .base import BaseClient
from .errors import Held, Refused
from .events import Events, Subscription
from .flow import Answered, Flow, call, log
from .interruptions import is_of_program
from .lease import Claim, Lease, LockOptions, Pending, Session, TryOptions
from .model import LockState, lock_state
from .protocol import Names
from .running import Runner
from .tasks import Done, Function, Order, Plan
from .transport import Transport
from .values import check_seconds
from .wire import Request

if TYPE_CHECKING:
    from typing_extensions import Unpack


class Client(BaseClient["Once"]):
    """A blocking client for a DoubleDutch server or cluster.

    It is thread-safe. A forked child can use the client but does not inherit its leases.
    """

    _runner: Runner

    def _make_runner(self, context: ssl.SSLContext | None) -> Runner:
        return Runner(self._settings, Transport(context))

    def lock(self, name: Names, **options: Unpack[LockOptions]) -> Lease:
        """Acquires a lock and returns its lease. Use the lease in a `with` statement.

        Given a list of names or Want objects, it acquires all of them atomically. LockOptions
        documents the options. `on_lost` and `on_asked` are called in another thread.

        Raises Held when the wait expires, Unavailable or Unknown if no server responds, and Refused
        if the server rejects the request.
        """
        return self._acquire(asking.lock(self._settings, name, **options))

    def try_lock(self, name: Names, **options: Unpack[TryOptions]) -> Lease | None:
        """Like `lock`, but returns None instead of waiting."""
        try:
            return self.lock(name, **asking.at_once(options))
        except Held:
            return None

    def lock_any(self, names: Names, count: int = 1, **options: Unpack[LockOptions]) -> Lease:
        """Acquires the first `count` available locks of a pool. `lease.names` says which ones."""
        return self._acquire(asking.lock(self._settings, names, count, **options))

    def try_lock_any(self, names: Names, count: int = 1, **options: Unpack[TryOptions]) -> Lease | None:
        """Like `lock_any`, but returns None instead of waiting."""
        try:
            return self.lock_any(names, count, **asking.at_once(options))
        except Held:
            return None

    def campaign(
        self, name: str, *, value: str | None = None, ttl: float = 10.0, owner: str | None = None,
        on_lost: Callable[[Lease], object] | None = None, on_wait: Callable[[Place], object] | None = None,
    ) -> Lease:  # fmt: skip
        """Waits until this client is elected leader, retrying through any outage.

        Releasing the returned lease resigns. `value` is published to clients that look up the
        leader.
        """
        ask = asking.lock(self._settings, name, ttl=ttl, owner=owner, metadata=value, on_lost=on_lost, on_wait=on_wait)
        ask.patience = float("inf")
        return self._acquire(ask)

    def session(
        self, *, ttl: float | None = None, owner: str | None = None, metadata: str | None = None,
        on_lost: Callable[[Session], object] | None = None,
    ) -> Session:  # fmt: skip
        """Opens a session, which renews many locks with one lease. Use it in a `with` statement."""
        check_seconds(ttl=ttl)
        ttl = self._settings.ttl if ttl is None else ttl
        return Session(self._runner, self._acquire, ttl, owner or self._settings.owner_now(), metadata, on_lost)

    def _make_once(self, order: Order) -> Once:
        return Once(self._do_once, order)

    def show(self, name: str) -> LockState:
        """Returns the holders and waiters of a lock."""
        return lock_state(self._ask(protocol.show(name)))

    def show_task(self, name: str) -> dict[str, Any] | None:
        """Returns the state of a task as a JSON object, or None if the task does not exist."""
        try:
            return self._ask(protocol.show_task(name))
        except Refused as refused:
            if refused.problem.code == "no_task":
                return None
            raise

    def verify(self, name: str, token: int) -> bool:
        """Returns whether the fencing token belongs to the lock's latest grant and is still held.
        """
        return bool(self._ask(protocol.verify(name, token))["valid"])

    def verify_all(self, tokens: Iterable[tuple[str, int]]) -> list[bool]:
        """Verifies up to 1000 (name, fencing token) pairs in one request."""
        return protocol.valid_results(self._ask(protocol.verify_all(tokens)))

    def events(self, prefix: str = "", *, of: str | None = None, lock: str | None = None, task: str | None = None) -> Events:
        """Returns an iterator over future events. It is also a context manager.

        It covers one `lock`, one `task`, or all names that start with `prefix`, optionally
        restricted by `of` to "locks" or "tasks". If the connection is lost, the stream resumes on
        another server.
        """
        return Events(self._runner, Subscription(prefix, of, lock, task))

    def release(self, key: str) -> bool:
        """Releases the lease or queue position of a lock key, even if another process acquired it.

        Returns False if there is none. It retries for 1.5 seconds first, because a cancelled
        acquire may still be in flight.
        """
        return self._runner.finish(lambda s: release_key(s, key))

    def close(self) -> None:
        """Closes idle connections. Leases stay valid."""
        self._runner.transport.close()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def _call(self, flow: Flow[Answered]) -> dict[str, Any]:
        answered = self._runner.run(flow)
        if answered.problem is not None:
            raise Refused(answered.problem)
        return answered.members

    def _ask(self, request: Request) -> dict[str, Any]:
        return self._call(call(self._settings, request, self._settings.patience, self._settings.try_timeout))

    def _acquire(self, ask: Ask, session: Session | None = None) -> Lease:
        mark = ending.begin() if session is None else None
        pending, lease = Pending(self._runner, ask, mark), None
        try:
            lease = Lease(self._runner, ask, self._runner.run(acquire(self._settings, ask)))
            lease._mark = mark
            if session is None:
                lease._start(protocol.renew(ask.target, ask.key), ask.on_lost, ask.on_asked)
            else:
                lease._join(session)
            leaving.forget(pending)
            return lease
        # Includes KeyboardInterrupt: do not leave a lease that the caller never received.
        except BaseException as error:
            pending.leave(error, lease)
            raise

    def _do_once(self, order: Order, function: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> Done:
        ask, plan = order.ask(self._settings, args, kwargs), order.plan
        name = ask.target.names[0]
        late = self._runner.run(tasks.start_bound(self._settings, name, plan))
        mark = ending.begin()
        pending, claim = Pending(self._runner, ask, mark), None
        try:
            got = self._runner.run(acquire(self._settings, ask))
            if got.validity is None:
                pending.settle()
                return tasks.outcome(name, got.members)
            claim = Claim(self._runner, ask, got)
            claim._mark = mark
            claim._start(protocol.renew(ask.target, ask.key), order.on_lost, None)
            assert claim._keeping is not None
            left_out = self._runner.run(
                tasks.leave_out_if_late(self._settings, ask.target, ask.key, got.members, plan, late, claim._keeping)
            )
            if left_out is not None:
                claim._settled()
                pending.settle()
                return left_out
            claim.check()
            leaving.forget(pending)
        except BaseException as error:
            pending.leave(error, claim)
            raise
        with claim:
            return self._do(claim, plan, functools.partial(function, *args, **kwargs))

    def _do(self, claim: Claim, plan: Plan, function: Callable[[], Any]) -> Done:
        assert claim._keeping is not None
        keeping = claim._keeping
        value = self._attempt(claim, plan, function)
        if not claim._validity.is_ours:
            claim.check()  # a child forked inside the function must not report a result
        kept, trouble = tasks.try_encode(value)
        self._runner.finish(lambda s: tasks.complete(s, claim.target, claim.key, kept, plan.keep, keeping))
        claim._reported = True
        if trouble is not None:
            raise trouble
        return Done(tasks.decode_result(kept), True, claim.attempt, claim.owner, claim.token)

    def _attempt(self, claim: Claim, plan: Plan, function: Callable[[], Any]) -> Any:
        before = tasks.current.get(None)
        try:
            tasks.current.set(claim)
            return function()
        except BaseException as error:
            try:
                if claim._validity.is_ours:
                    failure = error
                    self._runner.finish(lambda s: tasks.report_failure(s, claim.target, claim.key, failure, plan.at_most_once))
            except Exception as trouble:  # the claim expires by itself
                if is_of_program(trouble):
                    raise
                log.debug("the failure of %r was not reported: %s", claim.name, trouble)
            claim._reported = True
            raise
        finally:
            tasks.current.set(before)


class Once:
    """The decorator that `Client.once` returns."""

    def __init__(self, do: Callable[[Order, Callable[..., Any], tuple[Any, ...], dict[str, Any]], Done], order: Order) -> None:
        self._run = functools.partial(do, order)

    def __call__(self, function: Function) -> Function:
        """Wraps a function so that it runs once and every call returns its result."""
        _check(function)

        @functools.wraps(function)
        def do_once(*args: Any, **kwargs: Any) -> Any:
            return self._run(function, args, kwargs).result

        return cast(Function, do_once)

    def run(self, function: Callable[..., Any], *args: Any, **kwargs: Any) -> Done:
        """Runs the function with these arguments, or waits for the caller that is running it."""
        _check(function)
        return self._run(function, args, kwargs)


def _check(function: Callable[..., Any]) -> None:
    if inspect.iscoroutinefunction(function):
        raise TypeError("coroutine functions are for the client of doubledutch.aio")


def current_claim() -> Claim:
    """Returns the claim of the running task. Raises LookupError outside a `once` function."""
    claim: Claim = tasks.current_claim()
    return claim
