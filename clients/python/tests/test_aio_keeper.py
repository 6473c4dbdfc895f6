"""Tests that asyncio's leases do not depend on the application's event loop.

A call of `eventually` inside a coroutine blocks that loop, as the application's own code might.
"""

import asyncio
import contextvars
import os
import queue
import threading
import time
import unittest
from collections.abc import Awaitable, Callable
from typing import Any
from unittest import mock

from doubledutch import LeaseLost, aio
from doubledutch.aio import backup
from doubledutch.keeper import thread as keeper_thread
from doubledutch.transport.wire import TransportFailure

from .common import TIMEOUT, FakeCase, eventually, fast_renewals, has, run_script
from .fake import HANG, Action, FakeServer, Received, respond

TTL = 600
BROKEN = respond(409, {"code": "broken", "detail": "An operator has broken it."})


def grant(received: Received, **more: object) -> Action:
    fields = {"status": "claimed", "attempt": 1, "token": 1, "ttl": TTL, "expires_in": TTL, "released": True}
    return respond(200, {**fields, "locks": [], "key_count": 0, **more})


def renewals(server: FakeServer) -> list[Received]:
    return [received for received in server.received if received.path.endswith("/renew")]


def schedule_of(held: Any) -> Any:
    """Returns what the keeper in the timer thread knows about a lease of either client, or None."""
    keeper = held._registration._keeper if held._loop is None else held._registration._in_thread
    return keeper._schedules.get(held._renewal)


def is_kept(held: Any) -> bool:
    return schedule_of(held) is not None


def is_in_review(session: Any) -> bool:
    return bool(schedule_of(session).is_in_review)


def block_until_renewed(held: Any) -> None:
    for _ in range(2):
        end = held._validity.end
        eventually("the lease is renewed", lambda: held._validity.end > end)


async def until(condition: Callable[[], object]) -> None:
    end = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < end, "timed out"
        await asyncio.sleep(0.01)


class RenewalCase(FakeCase):
    def setUp(self) -> None:
        self.server = self.serve(grant)
        self.dd = aio.Client(self.server.url, ttl=TTL, try_timeout=TIMEOUT)
        self.threads_before = set(threading.enumerate())

        # The process's own thread may be serving the leases that other tests have left.
        patch = mock.patch.object(keeper_thread, "_timer_of", return_value=keeper_thread._Timer(queue.SimpleQueue()))
        patch.start()
        self.addCleanup(patch.stop)

    def run_fast(self, main: Awaitable[object]) -> None:
        with fast_renewals():
            asyncio.run(asyncio.wait_for(main, TIMEOUT))

    def await_end_of_thread(self) -> None:
        def renewers() -> list[threading.Thread]:
            return [thread for thread in set(threading.enumerate()) - self.threads_before if thread.name == "doubledutch-keeper"]

        eventually("the renewal thread ends", lambda: not renewers())


class BlockedLoopTest(RenewalCase):
    def test_everything_is_renewed(self) -> None:
        async def task() -> None:
            block_until_renewed(aio.current_claim())

        async def main() -> None:
            for opening in (self.dd.lock("lock"), self.dd.campaign("election", ttl=TTL), self.dd.session()):
                async with opening as held:
                    block_until_renewed(held)
            await self.dd.once("task").run(task)

        self.run_fast(main())

    def test_check_knows_of_a_force_release_at_once_but_callbacks_wait_for_the_loop(self) -> None:
        self.server.act = lambda h: BROKEN if h.path.endswith("/renew") else grant(h)
        request = contextvars.ContextVar("request", default="none")
        told: list[tuple[threading.Thread, str]] = []

        async def main() -> None:
            request.set("acquirer")
            lease = await self.dd.lock("a", on_lost=lambda _: told.append((threading.current_thread(), request.get())))
            request.set("later")

            eventually("the lease is lost", lambda: lease.lost)
            self.assertRaisesRegex(LeaseLost, "broken", lease.check)
            self.assertEqual(told, [])
            await until(lambda: told)

        self.run_fast(main())
        self.assertEqual(told, [(threading.main_thread(), "acquirer")])

    def test_request_to_release_is_visible_at_once_and_reported_in_the_loop(self) -> None:
        self.server.act = lambda h: grant(h, asked={"owner": "next", "since": "now"})
        told: list[threading.Thread] = []

        async def main() -> None:
            async with self.dd.lock("a", on_asked=lambda _: told.append(threading.current_thread())) as lease:
                eventually("the request is visible", lambda: lease.asked)
                await until(lambda: told)

        self.run_fast(main())
        self.assertEqual(told, [threading.main_thread()])

    def test_force_release_of_a_lock_in_a_session_is_noticed(self) -> None:
        self.server.act = lambda h: BROKEN if h.path == "/v1/locks/a/renew" else grant(h)

        async def main() -> None:
            async with self.dd.session() as session:
                with self.assertRaises(LeaseLost):
                    async with session.lock("a") as lease:
                        eventually("the lock is lost", lambda: lease.lost)
                        await asyncio.Event().wait()
                session.check()

        self.run_fast(main())

    def test_maximum_holding_time_ends_the_renewals(self) -> None:
        async def main() -> None:
            lease = await self.dd.lock("a", max_hold=0.5)
            eventually("the thread has no more to do", lambda: not is_kept(lease))
            self.assertRaisesRegex(LeaseLost, "maximum holding time", lease.check)

        self.run_fast(main())


class ThreadTest(RenewalCase):
    def test_renewals_have_their_own_connection(self) -> None:
        async def main() -> None:
            async with self.dd.lock("a") as lease:
                block_until_renewed(lease)

        self.run_fast(main())
        connections = {(h.path.endswith("/renew"), h.connection) for h in self.server.received}
        self.assertEqual(connections, {(False, 1), (True, 2)})

    def test_renewals_have_their_own_choice_of_server(self) -> None:
        self.server.act = lambda h: grant(h, cluster_id="one")
        other = self.serve(self.server.act)
        dd = aio.Client([self.server.url, other.url], ttl=TTL, try_timeout=TIMEOUT)
        dd._settings.preferred = 0

        async def main() -> None:
            async with dd.lock("a") as lease:
                block_until_renewed(lease)
                dd._settings.preferred = 1  # as after a timeout in an overloaded loop
                block_until_renewed(lease)

        self.run_fast(main())
        self.assertEqual(renewals(other), [])

    def test_thread_ends_when_it_is_idle_and_starts_again(self) -> None:
        async def main() -> None:
            for _ in range(2):
                async with self.dd.lock("a") as lease:
                    block_until_renewed(lease)
                self.await_end_of_thread()

        self.run_fast(main())

    def test_stopped_loop_keeps_its_leases_and_a_closed_one_does_not(self) -> None:
        loop = asyncio.new_event_loop()
        with fast_renewals():
            lease = loop.run_until_complete(self.dd.lock("a"))
            self.addCleanup(lease._mark_ended)
            loop.run_until_complete(self.dd.close())
            block_until_renewed(lease)

            loop.close()
            self.await_end_of_thread()

    def test_stopped_loop_does_not_keep_the_lease_of_an_unfinished_task(self) -> None:
        async def hold() -> None:
            async with self.dd.lock("suspended") as lease:
                held.set_result(lease)
                await asyncio.Event().wait()

        with fast_renewals(), asyncio.Runner() as runner:
            loop = runner.get_loop()
            returned = loop.run_until_complete(self.dd.lock("returned"))
            held = loop.create_future()
            task = loop.create_task(hold())
            suspended = loop.run_until_complete(held)

            block_until_renewed(returned)  # any request from before the stop has been built by now
            sent_at = schedule_of(suspended).sent_at
            block_until_renewed(returned)
            self.assertEqual(schedule_of(suspended).sent_at, sent_at)

            loop.run_until_complete(until(lambda: schedule_of(suspended).sent_at > sent_at))
            task.cancel()
            loop.run_until_complete(returned.release())

    def test_loop_renews_a_lease_that_the_thread_has_left_unrenewed(self) -> None:
        """The loop then also checks a session's locks."""
        self.server.act = lambda h: BROKEN if h.path == "/v1/locks/broken/renew" else grant(h)

        async def main() -> None:
            async with self.dd.session() as session:
                lease = await session.lock("broken")
                await until(lambda: lease.lost)
                end = session._validity.end
                await until(lambda: session._validity.end > end)
                session.check()

        with (
            mock.patch.object(keeper_thread.ThreadKeeper, "add"),
            mock.patch.object(backup, "BACKUP_AFTER", 0.1 / TTL),
        ):
            self.run_fast(main())

    def test_loop_renews_on_time_and_warns_once_if_all_requests_of_the_thread_fail(self) -> None:
        async def main() -> None:
            async with self.dd.lock("a") as lease:
                await until(lambda: logs.output)
                end = lease._validity.end
                await until(lambda: lease._validity.end > end)

        no_route = mock.patch.object(
            self.dd._runner._blocking.transport, "send", return_value=TransportFailure("no route", False)
        )
        with no_route, self.assertLogs("doubledutch", "WARNING") as logs:
            self.run_fast(main())
        [warning] = logs.output
        self.assertIn("the renewal thread reaches no server", warning)

    def test_loop_renews_and_warns_once_if_no_thread_can_start(self) -> None:
        async def main() -> None:
            for _ in range(2):
                async with self.dd.lock("a") as lease:
                    end = lease._validity.end
                    await until(lambda: lease._validity.end > end)

        no_thread = mock.patch.object(keeper_thread, "start_thread", side_effect=RuntimeError("can't start new thread"))
        with no_thread, self.assertLogs("doubledutch", "WARNING") as logs:
            self.run_fast(main())
        self.assertEqual(len(logs.output), 1)
        self.assertIn("cannot start the renewal thread", logs.output[0])

    def test_hung_renewal_does_not_delay_the_exit(self) -> None:
        self.server.act = lambda h: HANG if h.path.endswith("/renew") else grant(h)
        text = (
            HOLDER + "loop = asyncio.new_event_loop()\nlease = loop.run_until_complete(dd.lock('a'))\nlease.key\ntime.sleep(0.5)"
        )
        self.assertEqual(run_script(self.server.url, f"url = {self.server.url!r}\n{text}").stderr, b"")


HOLDER = """
import asyncio, time
from doubledutch import aio
doubledutch.keeper.schedule.RENEW_AFTER = 0.1 / 600
dd = aio.Client(url, ttl=600, try_timeout=600)
async def hold(name, sleep):
    async with dd.lock(name) as lease:
        end = lease._validity.end
        while lease._validity.end == end:
            await sleep(0.01)
async def block(seconds):
    time.sleep(seconds)
"""


class ProcessTest(FakeCase):
    def run_holder(self, text: str, before: str = "") -> bytes:
        """Returns what the script prints on its standard error."""
        server = self.serve(grant)
        return run_script(server.url, f"url = {server.url!r}\n{before}{HOLDER}{text}").stderr

    @unittest.skipUnless(hasattr(os, "fork"), "no fork")
    def test_forked_child_starts_its_own_thread(self) -> None:
        text = """
async def main():
    async with dd.lock("parent") as lease:
        await hold("before", block)
        if os.fork() == 0:
            asyncio.run(hold("child", block))
            os._exit(0 if lease.lost else 1)
        assert os.wait()[1] == 0
        await hold("after", block)
asyncio.run(main())
"""
        self.assertEqual(self.run_holder(text), b"")

    @has("gevent")
    def test_lease_is_renewed_with_one_warning_if_gevent_has_replaced_threads(self) -> None:
        patch = "import warnings\nwarnings.simplefilter('ignore')\nimport gevent.monkey\ngevent.monkey.patch_all()\n"
        errors = self.run_holder("asyncio.run(hold('a', asyncio.sleep))", before=patch)
        self.assertRegex(errors, rb"\Acannot start the renewal thread, .* with greenlets\n\Z")

    @has("gevent")
    def test_blocked_loop_keeps_its_lease_without_a_warning_if_gevent_has_patched_only_sockets(self) -> None:
        patch = "import warnings\nwarnings.simplefilter('ignore')\nimport gevent.monkey\ngevent.monkey.patch_all(thread=False, select=False)\n"
        self.assertEqual(self.run_holder("asyncio.run(hold('a', block))", before=patch), b"")

    def test_loop_renews_in_a_subinterpreter_that_allows_no_daemon_thread(self) -> None:
        server = self.serve(grant)
        program = f"import doubledutch\nurl = {server.url!r}\n{HOLDER}asyncio.run(hold('a', asyncio.sleep))"
        text = f"from concurrent import interpreters\ninterpreter = interpreters.create()\ninterpreter.exec({program!r})\ninterpreter.close()"
        self.assertRegex(run_script(server.url, text).stderr, b"^cannot start the renewal thread.*\n$")

    @has("freezegun")
    def test_lock_under_a_frozen_clock_does_not_stop_later_renewals(self) -> None:
        text = """
import freezegun
async def lock_briefly():
    async with dd.lock("frozen"):
        pass
with freezegun.freeze_time("2040-01-01"):
    asyncio.run(lock_briefly())
asyncio.run(hold("a", block))
"""
        self.assertEqual(self.run_holder(text), b"")


if __name__ == "__main__":
    unittest.main()
