"""The asyncio client."""

from __future__ import annotations

import asyncio
import functools
import inspect
import ssl
from collections.abc import Awaitable, Iterable
from typing import TYPE_CHECKING, Any, Callable, cast

from .. import asking, ending, leaving, protocol, tasks
from ..acquiring import Ask, Got, Place, acquire, leave, release_key
from ..base import BaseClient
from ..errors import Held, Refused
from ..events import Subscription
from ..flow import call, log
from ..model import LockState, lock_state
from ..protocol import Names
from ..tasks import Done, Function, Order, Plan
from ..values import check_seconds
from ..wire import Request
from .events import Events
from .lease import Claim, Lease, LockOptions, Opening, Pending, Session, TryOptions, begin_session
from .running import Runner
from .transport import Transport

if TYPE_CHECKING:
    from typing_extensions import Unpack


class Client(BaseClient["Once"]):
    """An asyncio client for a DoubleDutch server or cluster.

    Use it from one event loop at a time. A lease belongs to the loop and process that acquired it.
    """

    _runner: Runner

    def _make_runner(self, context: ssl.SSLContext | None) -> Runner:
        return Runner(self._settings, Transport(context))

    def lock(self, name: Names, **options: Unpack[LockOptions]) -> Opening[Lease]:
        """Acquires a lock: `async with dd.lock(…) as lease:` or `lease = await dd.lock(…)`.

        Only the first form cancels the task if the lease is lost. Given a list of names or Want
        objects, it acquires all of them atomically. LockOptions documents the options.

        Raises Held when the wait expires, Unavailable or Unknown if no server responds, and Refused
        if the server rejects the request.
        """
        return self._open(asking.lock(self._settings, name, **options))

    async def try_lock(self, name: Names, **options: Unpack[TryOptions]) -> Lease | None:
        """Like `lock`, but returns None instead of waiting."""
        try:
            return await self.lock(name, **asking.at_once(options))
        except Held:
            return None

    def lock_any(self, names: Names, count: int = 1, **options: Unpack[LockOptions]) -> Opening[Lease]:
        """Acquires the first `count` available locks of a pool. `lease.names` says which ones."""
        return self._open(asking.lock(self._settings, names, count, **options))

    async def try_lock_any(self, names: Names, count: int = 1, **options: Unpack[TryOptions]) -> Lease | None:
        """Like `lock_any`, but returns None instead of waiting."""
        try:
            return await self.lock_any(names, count, **asking.at_once(options))
        except Held:
            return None

    def campaign(
        self, name: str, *, value: str | None = None, ttl: float = 10.0, owner: str | None = None,
        on_lost: Callable[[Lease], object] | None = None, on_wait: Callable[[Place], object] | None = None,
    ) -> Opening[Lease]:  # fmt: skip
        """Waits until this client is elected leader, retrying through any outage.

        Leaving the `async with` block resigns. `value` is published to clients that look up the
        leader.
        """
        ask = asking.lock(self._settings, name, ttl=ttl, owner=owner, metadata=value, on_lost=on_lost, on_wait=on_wait)
        ask.patience = float("inf")
        return self._open(ask)

    def session(
        self, *, ttl: float | None = None, owner: str | None = None, metadata: str | None = None,
        on_lost: Callable[[Session], object] | None = None,
    ) -> Opening[Session]:  # fmt: skip
        """Opens a session, which renews many locks with one lease. Use it with `async with`."""
        check_seconds(ttl=ttl)
        lifetime = self._settings.ttl if ttl is None else ttl
        who = owner or self._settings.owner_now()
        return Opening(lambda: begin_session(self._runner, self._acquire, lifetime, who, metadata, on_lost))

    def _make_once(self, order: Order) -> Once:
        return Once(self._do_once, order)

    async def show(self, name: str) -> LockState:
        """Returns the holders and waiters of a lock."""
        return lock_state(await self._ask(protocol.show(name)))

    async def show_task(self, name: str) -> dict[str, Any] | None:
        """Returns the state of a task as a JSON object, or None if the task does not exist."""
        try:
            return await self._ask(protocol.show_task(name))
        except Refused as refused:
            if refused.problem.code == "no_task":
                return None
            raise

    async def verify(self, name: str, token: int) -> bool:
        """Returns whether the fencing token belongs to the lock's latest grant and is still held.
        """
        return bool((await self._ask(protocol.verify(name, token)))["valid"])

    async def verify_all(self, tokens: Iterable[tuple[str, int]]) -> list[bool]:
        """Verifies up to 1000 (name, fencing token) pairs in one request."""
        return protocol.valid_results(await self._ask(protocol.verify_all(tokens)))

    def events(self, prefix: str = "", *, of: str | None = None, lock: str | None = None, task: str | None = None) -> Events:
        """Returns an asynchronous iterator over future events.

        It covers one `lock`, one `task`, or all names that start with `prefix`, optionally
        restricted by `of` to "locks" or "tasks". With `async with`, the stream is open when the
        block starts. If the connection is lost, the stream resumes on another server.
        """
        return Events(self._runner, Subscription(prefix, of, lock, task))

    async def release(self, key: str) -> bool:
        """Releases the lease or queue position of a lock key, even if another process acquired it.

        Returns False if there is none. It retries for 1.5 seconds first, because a cancelled
        acquire may still be in flight.
        """
        return await self._runner.finish(release_key(self._settings, key))

    async def close(self) -> None:
        """Closes idle connections. Leases stay valid."""
        self._runner.transport.close()

    async def __aenter__(self) -> Client:
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.close()

    async def _ask(self, request: Request) -> dict[str, Any]:
        answered = await self._runner.run(call(self._settings, request, self._settings.patience, self._settings.try_timeout))
        if answered.problem is not None:
            raise Refused(answered.problem)
        return answered.members

    def _open(self, ask: Ask) -> Opening[Lease]:
        return Opening(lambda: self._acquire(ask.anew()))

    async def _acquire(self, ask: Ask) -> Lease:
        mark = ending.begin(asyncio.current_task()) if ask.session is None else None
        lease = Lease(self._runner, ask, await self._get(ask, mark))
        lease._mark = mark
        if ask.session is None:
            lease._start(protocol.renew(ask.target, ask.key), ask.on_lost, ask.on_asked)
        return lease

    async def _get(self, ask: Ask, mark: ending.Mark | None) -> Got:
        """Runs an acquire. If it fails or is cancelled, releases whatever it may have left."""
        pending = Pending(self._runner, ask, mark)
        try:
            await self._runner.prepare_end()
            got = await self._runner.run(acquire(self._settings, ask))
            leaving.forget(pending)
            return got
        except BaseException as error:
            await pending.leave(error)
            raise

    async def _do_once(self, order: Order, function: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> Done:
        ask, plan = order.ask(self._settings, args, kwargs), order.plan
        name = ask.target.names[0]
        late = await self._runner.run(tasks.start_bound(self._settings, name, plan))
        mark = ending.begin(asyncio.current_task())
        got = await self._get(ask, mark)
        if got.validity is None:
            ending.end(mark)
            return tasks.outcome(name, got.members)
        claim = Claim(self._runner, ask, got)
        claim._mark = mark
        claim._start(protocol.renew(ask.target, ask.key), order.on_lost, None)
        assert claim._keeping is not None
        keeping = claim._keeping
        try:
            try:
                left_out = await self._runner.run(
                    tasks.leave_out_if_late(self._settings, claim.target, claim.key, got.members, plan, late, keeping)
                )
                if left_out is None:
                    claim.check()
            except BaseException:  # the function has not started
                claim._stop()
                await self._runner.finish(leave(self._settings, ask))
                raise
            if left_out is not None:
                return left_out
            value = await self._attempt(claim, plan, functools.partial(function, *args, **kwargs))
            if not claim._validity.is_ours:
                claim.check()  # a child forked inside the function must not report a result
            kept, trouble = tasks.try_encode(value)
            await self._runner.finish(tasks.complete(self._settings, claim.target, claim.key, kept, plan.keep, keeping))
            if trouble is not None:
                raise trouble
            return Done(tasks.decode_result(kept), True, claim.attempt, claim.owner, claim.token)
        finally:
            claim._settled()

    async def _attempt(self, claim: Claim, plan: Plan, function: Callable[[], Any]) -> Any:
        mark = tasks.current.set(claim)
        claim._guard.enter()
        try:
            value = await function()
            claim._guard.leave(None)
            return value
        except BaseException as error:
            if claim._guard.leave(error):
                claim.check()
            try:
                if claim._validity.is_ours:
                    report = tasks.report_failure(self._settings, claim.target, claim.key, error, plan.at_most_once)
                    await self._runner.finish(report)
            except Exception as trouble:  # the claim expires by itself
                log.debug("the failure of %r was not reported: %s", claim.name, trouble)
            raise
        finally:
            tasks.current.reset(mark)


class Once:
    """The decorator that `Client.once` returns."""

    def __init__(
        self, do: Callable[[Order, Callable[..., Any], tuple[Any, ...], dict[str, Any]], Awaitable[Done]], order: Order
    ) -> None:
        self._run = functools.partial(do, order)

    def __call__(self, function: Function) -> Function:
        """Wraps a coroutine function so that it runs once and every call returns its result."""
        _check(function)

        @functools.wraps(function)
        async def do_once(*args: Any, **kwargs: Any) -> Any:
            return (await self._run(function, args, kwargs)).result

        return cast(Function, do_once)

    async def run(self, function: Callable[..., Any], *args: Any, **kwargs: Any) -> Done:
        """Runs the function with these arguments, or waits for the caller that is running it."""
        _check(function)
        return await self._run(function, args, kwargs)


def _check(function: Callable[..., Any]) -> None:
    if not inspect.iscoroutinefunction(function):
        raise TypeError("the client of doubledutch.aio runs coroutine functions only: async def")


def current_claim() -> Claim:
    """Returns the claim of the running task. Raises LookupError outside a `once` function."""
    claim: Claim = tasks.current_claim()
    return claim
