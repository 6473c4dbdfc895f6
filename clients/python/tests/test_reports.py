"""Tests a task's final report beyond what the conformance suite can observe."""

from __future__ import annotations

import contextvars
import ctypes
import threading
import unittest
from typing import Any, Callable
from unittest import mock

from doubledutch import Client, LeaseLost, Unknown, current_claim, overlap, protocol, tasks
from doubledutch.renewing import renew_until_lost

from . import test_overlap
from .common import TIMEOUT, FakeCase, run_script
from .fake import DROP, HANG, Action, Received, respond
from .sim import response

DONE = respond(200, {"status": "done"})


class LimitTest(test_overlap.VirtualTimeCase):
    def test_burst_of_slow_reports_does_not_cost_a_lease(self) -> None:
        self.network(lambda _: (4, response(200, {"key": test_overlap.KEY, "status": "done", "ttl": 30, "expires_in": 30})))
        target, burst = protocol.task_target("t", {}, ()), 2 * overlap.MAX_OPEN_ATTEMPTS
        with mock.patch.object(overlap, "_open_reports", set()):
            reports = [self.world.start(tasks.complete(self.settings, target, "k", "", self.new_renewal())) for _ in range(burst)]
            renewer = self.world.start(renew_until_lost(self.settings, self.renewal, 1))
            self.world.run(until=2)
            self.assertEqual(len(overlap._open_reports), overlap.MAX_OPEN_ATTEMPTS)
            self.world.run(until=6)
            self.assertGreater(self.renewal.validity.remaining(), 24, "the response to the first renewal must count")
            for flow in [*reports, renewer]:
                flow.stop()


class ThreadsTest(FakeCase):
    def serve_task(self, on_report: Callable[[Received], Action]) -> str:
        """Returns the URL of a server that grants every claim, and says at each renewal that it has ended."""

        def act(received: Received) -> Action:
            if received.path.endswith(("/complete", "/fail")):
                return on_report(received)
            if received.path.endswith("/renew"):
                return respond(409, {"code": "not_claimant", "status": 409})
            return respond(200, {"status": "claimed", "attempt": 1, "token": 1, "ttl": 3600, "expires_in": 3600})

        return self.serve(act).url

    def test_claim_that_ends_during_its_report_is_released_and_not_lost(self) -> None:
        claims: list[Any] = []
        errors: list[str] = []

        def on_report(_: Received) -> Action:
            for call in (lambda: claims[0].progress("still working"), claims[0].check):
                try:
                    call()
                except LeaseLost as error:
                    errors.append(str(error))
            return DONE

        with Client(self.serve_task(on_report), try_timeout=TIMEOUT, retry_timeout=TIMEOUT) as dd:
            self.assertTrue(dd.once("t").run(lambda: claims.append(current_claim())).mine)
        self.assertEqual(errors, ["the claim on the task 't' was released"] * 2)
        self.assertFalse(claims[0].lost)

    def test_completion_that_is_resent_on_a_new_connection_counts_as_retried(self) -> None:
        actions = iter([DROP, respond(409, {"code": "not_claimant", "status": 409})])
        with Client(self.serve_task(lambda _: next(actions)), try_timeout=TIMEOUT) as dd:
            self.assertRaises(Unknown, dd.once("t", keep=0).run, lambda: None)

    def test_completion_may_have_taken_effect_if_the_server_then_refuses_connections(self) -> None:
        with Client(self.serve_task(lambda _: DROP), try_timeout=TIMEOUT) as dd:

            def work() -> None:
                dd._settings.retry_timeout, dd._settings.retry_timeout_is_explicit = 1, True
                dd._runner.transport.connect = mock.Mock(side_effect=ConnectionRefusedError)  # type: ignore[method-assign]

            self.assertRaises(Unknown, dd.once("t").run, work)

    def test_later_attempts_stay_in_the_callers_trace(self) -> None:
        span = contextvars.ContextVar("span", default="none")
        reports: list[str] = []

        def on_report(received: Received) -> Action:
            reports.append(received.headers["traceparent"])
            return HANG if len(reports) == 1 else DONE

        span.set("work")
        tracing = mock.patch("doubledutch.tracing.headers", lambda: [("traceparent", span.get())])
        with tracing, Client(self.serve_task(on_report), try_timeout=0.1, retry_timeout=TIMEOUT) as dd:
            dd.once("t").run(lambda: None)
        self.assertEqual(set(reports), {"work"})

    def test_report_is_retried_after_the_cleanup_at_exit(self) -> None:
        actions = iter([HANG])
        done = run_script(
            self.serve_task(lambda _: next(actions, DONE)),
            """
dd._settings.try_timeout, dd._settings.retry_timeout = 0.1, 3600
doubledutch.overlap.OPEN_FOR_TIMEOUTS = 1e6
print(dd.once("t").run(doubledutch.cleanup._on_exit).mine)
""",
        )
        self.assertEqual((done.stdout, done.stderr), (b"True\n", b""))

    def test_interruption_closes_the_connection_of_the_report(self) -> None:
        connection = mock.Mock(**{"receive.side_effect": KeyboardInterrupt})
        with Client(self.serve_task(lambda _: DONE)) as dd:
            transport, request = dd._runner.transport, protocol.release("k")
            with mock.patch.object(transport, "_take", return_value=connection):
                self.assertRaises(KeyboardInterrupt, transport.begin, dd._settings.endpoints[0], request, TIMEOUT, 0)
        connection.close.assert_called_once()

    def test_exception_that_is_injected_during_a_failure_report_propagates(self) -> None:
        caller, actions = threading.get_ident(), iter([DROP])

        def on_report(_: Received) -> Action:
            action = next(actions, DONE)
            if action is DROP:
                ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(caller), ctypes.py_object(TimeoutError))
            return action

        def fail() -> None:
            dd.close()  # without an idle connection, the caller waits for another thread
            raise ValueError("broken")

        with Client(self.serve_task(on_report), try_timeout=TIMEOUT, retry_timeout=TIMEOUT) as dd:
            self.assertRaises(TimeoutError, dd.once("t").run, fail)


if __name__ == "__main__":
    unittest.main()
