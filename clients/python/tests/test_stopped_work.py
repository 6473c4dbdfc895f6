"""Tests each way in which a task's function can hear a request to stop, and the nearest one in which it cannot.

The table in test/clients/conformance has each cause of a stop.
"""

import asyncio
import contextlib
import signal
import threading
import time
import unittest
from collections.abc import Awaitable, Callable
from typing import Any

from doubledutch import Client, LeaseLost, aio, current_claim
from doubledutch.locks.held import Loss

from .common import TIMEOUT, FakeCase, has, run_script
from .fake import Action, Received, respond
from .test_aio_keeper import TTL, grant

LOOKS: dict[str, Callable[[Any], object]] = {
    "lost": lambda claim: claim.lost,
    "remaining": lambda claim: claim.remaining(),
    "check": lambda claim: claim.check(),
    "progress": lambda claim: claim.progress("working"),
}


class StoppedWorkCase(FakeCase):
    def setUp(self) -> None:
        def act(received: Received) -> Action:
            if received.path.endswith("/due"):
                return respond(200, {"due": True, "ask_in": 3600, "retry_delay": 1, "max_attempts": 1})
            return grant(received)

        self.server = self.serve(act)
        self.skipped = 0

    def connect(self, kind: Callable[..., Any]) -> Any:
        dd = kind(self.server.url, ttl=TTL, try_timeout=TIMEOUT)
        dd._settings.clock = lambda: time.monotonic() + self.skipped
        return dd

    def lose_claim(self) -> None:
        """Lets the client's clock jump by a TTL, as if no renewal had got through."""
        self.skipped += TTL

    def reports(self) -> list[str]:
        verbs = [received.path.rpartition("/")[2] for received in self.server.received]
        return [verb for verb in verbs if verb in ("complete", "fail")]


class LossTest(StoppedWorkCase):
    def run_in_thread(self, look: Callable[[Any], object], looks_first: bool) -> None:
        def work() -> None:
            if not looks_first:
                self.lose_claim()
            with contextlib.suppress(LeaseLost):
                look(current_claim())
            self.lose_claim()

        self.connect(Client).once("t").run(work)

    def run_in_loop(self, look: Callable[[Any], object], looks_first: bool) -> None:
        async def work() -> None:
            if not looks_first:
                self.lose_claim()
            with contextlib.suppress(LeaseLost):
                result = look(aio.current_claim())
                if isinstance(result, Awaitable):
                    await result
            self.lose_claim()

        asyncio.run(self.connect(aio.Client).once("t").run(work))

    def test_return_after_seeing_the_loss_is_a_failure(self) -> None:
        for run in (self.run_in_thread, self.run_in_loop):
            for name, look in LOOKS.items():
                with self.subTest(run.__name__, look=name):
                    self.setUp()
                    self.assertRaises(LeaseLost, run, look, looks_first=False)
                    self.assertNotIn("complete", self.reports())

    def test_looking_before_the_loss_leaves_the_return_a_success(self) -> None:
        for run in (self.run_in_thread, self.run_in_loop):
            for name, look in LOOKS.items():
                with self.subTest(run.__name__, look=name):
                    self.setUp()
                    run(look, looks_first=True)
                    self.assertEqual(self.reports(), ["complete"])

    def test_on_lost_may_have_stopped_the_function(self) -> None:
        once = self.connect(Client).once("t", on_lost=lambda _: None, at_most_once=True)

        self.assertRaises(LeaseLost, once.run, self.lose_claim)

        [report] = [received for received in self.server.received if received.path.endswith("/fail")]
        self.assertTrue(report.body["unknown"])

    def test_on_lost_changes_nothing_without_a_loss(self) -> None:
        claims: list[Any] = []

        self.connect(Client).once("t", on_lost=lambda _: None).run(lambda: claims.append(current_claim()))

        self.assertEqual(self.reports(), ["complete"])
        self.assertFalse(claims[0].lost)

    def test_job_logs_an_early_return_as_a_failure(self) -> None:
        def work() -> None:
            self.lose_claim()
            self.assertTrue(current_claim().lost)
            has_returned.set()

        has_returned = threading.Event()
        with self.assertLogs("doubledutch", "ERROR") as logs, self.connect(Client).schedule("t", work, every=3600):
            self.assertTrue(has_returned.wait(TIMEOUT))

        self.assertIn("job 't' has failed in attempt 1: LeaseLost", logs.output[0])


class SignalTest(StoppedWorkCase):
    def test_swallowed_exit_is_no_success_and_continues_to_unwind(self) -> None:
        text = """
import contextlib, signal
def work():
    with contextlib.suppress(SystemExit):
        signal.raise_signal(signal.SIGTERM)
with dd.lock("outer"):
    dd.once("t").run(work)
    print("continued", flush=True)
"""
        self.assertEqual(run_script(self.server.url, text, exit_code=-signal.SIGTERM).stdout, b"")
        self.assertEqual(self.reports(), [])

    def test_task_that_starts_after_the_signal_succeeds(self) -> None:
        text = """
import signal
with dd.lock("outer"):
    try:
        signal.raise_signal(signal.SIGTERM)
    finally:
        dd.once("clean-up").run(int)
"""
        run_script(self.server.url, text, exit_code=-signal.SIGTERM)
        self.assertEqual(self.reports(), ["complete"])


async def swallow_cancellation() -> None:
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.Event().wait()


class CancellationTest(StoppedWorkCase):
    def test_swallowed_cancellation_is_a_failure_and_reaches_the_caller(self) -> None:
        async def work(deadline: asyncio.Timeout) -> None:
            deadline.reschedule(0)
            await swallow_cancellation()

        async def main() -> None:
            async with asyncio.timeout(None) as deadline:
                await self.connect(aio.Client).once("t").run(work, deadline)

        self.assertRaises(TimeoutError, asyncio.run, main())
        self.assertEqual(self.reports(), ["fail"])

    def test_swallowed_cancellation_for_a_loss_raises_the_loss(self) -> None:
        once = self.connect(aio.Client).once("t")

        async def work() -> None:
            aio.current_claim()._lose(Loss("an outage"))
            await swallow_cancellation()
            task: Any = asyncio.current_task()
            task.uncancel()  # the claim stays lost

        self.assertRaises(LeaseLost, asyncio.run, once.run(work))
        self.assertNotIn("complete", self.reports())

    def test_timeout_inside_the_function_is_no_request_to_stop(self) -> None:
        async def work() -> None:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(0):
                    await asyncio.Event().wait()

        asyncio.run(self.connect(aio.Client).once("t").run(work))
        self.assertEqual(self.reports(), ["complete"])

    @has("anyio")
    def test_cancel_scope_recognizes_its_swallowed_cancellation(self) -> None:
        import anyio

        async def main() -> None:
            async def work() -> None:
                scope.cancel()
                await swallow_cancellation()

            # With this setting there is no report, during which anyio would repeat its cancellation anyway.
            dd = aio.Client(self.server.url, ttl=TTL, release_on_interrupt=False)
            with anyio.CancelScope() as scope:
                await dd.once("t").run(work)
            self.assertTrue(scope.cancelled_caught)

        asyncio.run(main())
        self.assertEqual(self.reports(), [])


if __name__ == "__main__":
    unittest.main()
