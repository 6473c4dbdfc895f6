"""Tests what is particular to `lead` in Python. The conformance suite has the rules that all libraries share."""

import asyncio
import logging
import logging.handlers
import os
import queue
import signal
import sys
import textwrap
import threading
import unittest
from collections.abc import Awaitable, Callable
from typing import Any
from unittest import mock

from doubledutch import Client, Lease, LeaseLost, Refused, Unavailable, aio
from doubledutch.call.flow import Send
from doubledutch.errors import Problem
from doubledutch.locks.acquiring import acquire
from doubledutch.locks.held import Loss
from doubledutch.tasks import leading, lifecycle
from doubledutch.tasks.election import ElectionJob
from doubledutch.tasks.leading import Candidacy
from doubledutch.transport.wire import Reply, TransportFailure

from .cases import Background
from .common import TIMEOUT, FakeCase, eventually, has, run_script
from .fake import Action, Received, lock_server, respond
from .sim import World, problem, response, settings
from .test_aio_keeper import until
from .test_schedule import catch_own_cancellation

TTL = 600
BROKEN = Loss.of(Problem(409, "broken", "Broken", "An operator has broken it."))


class LeadCase(FakeCase):
    """The server elects every candidate, unless the test replaces its `act`."""

    def setUp(self) -> None:
        self.server = self.serve(lock_server)
        self.log = logging.handlers.BufferingHandler(sys.maxsize)
        logging.getLogger("doubledutch").addHandler(self.log)
        self.addCleanup(logging.getLogger("doubledutch").removeHandler, self.log)
        self.enterContext(mock.patch.object(lifecycle, "MAX_PAUSE_AFTER_ERROR", 0.005))
        # A slow machine must add neither a renewal nor a warning about an unconfirmed release.
        self.enterContext(mock.patch("doubledutch.keeper.schedule.MAX_FIRST_DELAY", TTL))
        self.enterContext(mock.patch("doubledutch.locks.releasing.CLEANUP_TIMEOUT", TIMEOUT))

    def logged(self) -> list[str]:
        return [record.getMessage() for record in self.log.buffer if "'leader'" in record.getMessage()]

    def releases(self) -> list[Received]:
        return [received for received in self.server.received if received.method == "DELETE"]

    def queue_until_released(self, reply: Action | None = None) -> None:
        """Makes another client the leader. A long poll ends only after a release, with "cancelled" or else with `reply`."""

        def act(received: Received) -> Action:
            if received.method == "DELETE":
                return lock_server(received)
            if "wait" not in received.body:
                return respond(409, {"code": "held"})
            eventually("the standby leaves the queue", self.releases)
            return reply or respond(409, {"code": "cancelled"})

        self.server.act = act

    def is_polling(self) -> bool:
        return any("wait" in received.body for received in self.server.received)


class OutageTest(unittest.TestCase):
    """A standby campaigns from second 0, in virtual time. Its try timeout is 3 s, and a response takes 1 s."""

    def states(self, outage: tuple[float, float], reply: Reply | None, *seconds: float) -> list[str]:
        """Returns the job's states at these times, if requests get `reply` during the outage."""
        world = World(1)
        client = settings(world.clock, world.rng, nodes=1)
        self.job = Candidacy(client, lifecycle.JobSet(), "leader", {"ttl": TTL})

        def network(effect: Send, deliver: Callable[[Any], None]) -> None:
            if not outage[0] <= world.now < outage[1]:
                world.at(world.now + 1, lambda: deliver(response(202, {"key": effect.request.key, "waiting": True})))
            elif reply is not None:
                deliver(reply)

        world.network = network
        world.start(acquire(client, self.job._new_campaign(is_first=False)))
        states = []
        for second in seconds:
            world.run(until=second)
            states.append(self.job.state)
        return states

    def test_queued_standby_is_failing_during_an_outage(self) -> None:
        cases = (None, Unavailable), (TransportFailure("refused", False), Unavailable), (problem(401, "unauthorized"), Refused)
        for reply, error in cases:
            with self.subTest(reply=reply), self.assertLogs("doubledutch") as logs:
                self.assertEqual(self.states((10, 60), reply, 9, 25, 59, 70), ["standby", "failing", "failing", "standby"])
                self.assertIsInstance(self.job.last_error, error)
                self.assertRegex("\n".join(logs.output), r"\AERROR.*still trying.*\nWARNING.*again\Z")

    def test_campaign_that_begins_in_an_outage_is_failing_before_its_retry_timeout(self) -> None:
        with self.assertLogs("doubledutch"):
            self.assertEqual(
                self.states((0, 10), TransportFailure("refused", False), 2, 6, 14), ["standby", "failing", "standby"]
            )

    def test_ordinary_failover_is_no_failure(self) -> None:
        with self.assertNoLogs("doubledutch"):
            self.assertEqual(self.states((10, 12), problem(503, "unavailable"), 11.9, 20), ["standby", "standby"])
        self.assertIsNone(self.job.last_error)


class ThreadsTest(LeadCase):
    def setUp(self) -> None:
        super().setUp()
        self.dd = self.enterContext(Client(self.server.url, try_timeout=TIMEOUT))
        self.addCleanup(self.await_end_of_job)  # it may still be releasing a grant, and would warn in a later test

    def await_end_of_job(self) -> None:
        eventually(
            "the job's thread ends", lambda: all(thread.name != "doubledutch-election" for thread in threading.enumerate())
        )

    def test_unsuitable_functions_are_rejected_before_any_request(self) -> None:
        async def coroutine(lease: object, stop: object) -> None:
            pass

        cases: list[tuple[Any, str]] = [
            (lambda: None, r"function\(lease, stop\)"),
            (lambda lease: None, r"function\(lease, stop\)"),
            (None, "without calling it"),
            (coroutine, "use doubledutch.aio.Client"),
        ]
        for function, message in cases:
            with self.subTest(message), self.assertRaisesRegex(TypeError, message):
                self.dd.lead("leader", function)
        self.assertEqual(self.server.received, [])

    def test_stop_wakes_a_standbys_long_poll(self) -> None:
        self.queue_until_released()
        with self.dd.lead("leader", lambda lease, stop: None, ttl=TTL):
            eventually("it is queued", self.is_polling)

        release = eventually("it leaves the queue", self.releases)[0]
        self.assertEqual(release.headers["lock-key"], self.server.received[1].body["key"])
        self.await_end_of_job()
        self.assertEqual((self.server.paths().count("POST /v1/locks/leader"), self.logged()), (2, []))

    def test_grant_that_races_with_the_stop_is_released_without_a_call(self) -> None:
        self.queue_until_released(respond(200, {"token": 1, "ttl": TTL, "expires_in": TTL}))
        function = mock.Mock()
        with self.dd.lead("leader", function, ttl=TTL):
            eventually("it is queued", self.is_polling)

        self.await_end_of_job()
        function.assert_not_called()
        self.assertEqual(self.server.paths()[-1], "DELETE /v1/locks/leader")

    def test_sys_exit_ends_only_the_term_and_sets_its_stop_signal(self) -> None:
        stops: queue.SimpleQueue[threading.Event] = queue.SimpleQueue()

        def work(lease: Lease, stop: threading.Event) -> None:
            stops.put(stop)
            if not self.releases():
                sys.exit(3)
            stop.wait(TIMEOUT)

        with self.dd.lead("leader", work, ttl=TTL):
            first, second = stops.get(timeout=TIMEOUT), stops.get(timeout=TIMEOUT)
            self.assertEqual((first.is_set(), second.is_set()), (True, False))
        self.assertEqual(self.logged(), ["the leader of election 'leader' has failed, and resigns: SystemExit(3)"])

    def test_function_may_stop_its_own_job(self) -> None:
        jobs: queue.SimpleQueue[Any] = queue.SimpleQueue()

        def work(lease: Lease, stop: threading.Event) -> None:
            jobs.get(timeout=TIMEOUT).stop()
            stop.wait(TIMEOUT)

        jobs.put(self.dd.lead("leader", work, ttl=TTL))
        self.await_end_of_job()
        self.assertEqual((self.server.paths(), self.logged()), (["POST /v1/locks/leader", "DELETE /v1/locks/leader"], []))

    def test_loss_is_logged_once_although_the_function_sees_it_before_the_keeper(self) -> None:
        def work(lease: Lease, stop: threading.Event) -> None:
            if self.releases():
                stop.wait(TIMEOUT)
            else:
                lease._validity.lose(*BROKEN)
                lease.check()

        with self.dd.lead("leader", work, ttl=TTL):
            eventually("it campaigns again", lambda: len(self.server.received) > 2)
        self.assertEqual(self.logged(), ["the lock 'leader' is lost: An operator has broken it. (broken)"])

    def test_loss_of_another_lease_is_a_failure(self) -> None:
        def work(lease: Lease, stop: threading.Event) -> None:
            raise LeaseLost("another lock is lost")

        with self.dd.lead("leader", work, ttl=TTL):
            self.assertIn("has failed", eventually("it is logged", self.logged)[0])

    def test_idle_leader_sleeps_until_each_reason_to_stop(self) -> None:
        """Neither the end of a wait nor the exit's watch can wake the job within the test's timeout."""
        reasons: dict[str, Callable[[Any, Lease], object]] = {
            "a loss": lambda job, lease: lease._lose(BROKEN),
            "a release": lambda job, lease: lease.release(),
            "a handover": lambda job, lease: lease.hand_over("successor"),
            "SIGTERM in run_forever": lambda job, lease: lifecycle.mark_stopped([job]),
        }
        wait = self.enterContext(
            mock.patch.object(ElectionJob, "_wait_for_wakeup", autospec=True, side_effect=ElectionJob._wait_for_wakeup)
        )

        def work(lease: Lease, stop: threading.Event) -> None:
            terms.put((lease, stop))
            stop.wait(2 * TIMEOUT)

        for reason, cause in reasons.items():
            terms: queue.SimpleQueue[tuple[Lease, threading.Event]] = queue.SimpleQueue()
            wait.reset_mock()
            with self.subTest(reason), self.dd.lead("leader", work, ttl=TTL) as job:
                lease, stop = terms.get(timeout=TIMEOUT)
                _, timeout = eventually("the job sleeps", lambda: wait.call_args).args
                self.assertGreater(timeout, TTL / 2)

                cause(job, lease)
                self.assertTrue(stop.wait(TIMEOUT))
            self.await_end_of_job()

    def test_release_gives_the_stop_signal_before_its_response(self) -> None:
        terms: queue.SimpleQueue[tuple[Lease, threading.Event]] = queue.SimpleQueue()
        was_told: list[bool] = []

        def act(received: Received) -> Action:
            if received.method == "DELETE":
                was_told.append(stop.wait(TIMEOUT))
            return lock_server(received)

        self.server.act = act
        with self.dd.lead("leader", lambda *term: terms.put(term) or term[1].wait(2 * TIMEOUT), ttl=TTL):
            lease, stop = terms.get(timeout=TIMEOUT)
            lease.release()
        self.assertTrue(was_told[0])

    def test_expiry_is_a_failure_although_the_release_overtakes_the_keeper(self) -> None:
        def work(lease: Lease, stop: threading.Event) -> None:
            lease._validity._end = 0
            lease.release()

        with self.dd.lead("leader", work, ttl=TTL) as job:
            eventually("the term ends", lambda: len(self.releases()) > 1)
            self.assertIsInstance(job.last_error, LeaseLost)

    def test_slow_stop_is_logged_without_a_further_event(self) -> None:
        has_begun = threading.Event()

        def work(lease: Lease, stop: threading.Event) -> None:
            has_begun.set()
            eventually("it is logged", self.logged)

        with mock.patch.object(leading, "SLOW_STOP", 0.01), self.dd.lead("leader", work, ttl=TTL):
            self.assertTrue(has_begun.wait(TIMEOUT))
        self.assertEqual(self.logged(), ["the leader of election 'leader' was told to stop 0.01 s ago, but has not returned"])

    def test_stop_in_another_thread_waits_for_the_resignation(self) -> None:
        was_told = threading.Event()
        may_return = threading.Event()
        has_begun = threading.Event()

        def work(lease: Lease, stop: threading.Event) -> None:
            has_begun.set()
            stop.wait(TIMEOUT)
            was_told.set()
            may_return.wait(TIMEOUT)

        job = self.dd.lead("leader", work, ttl=TTL)
        self.assertTrue(has_begun.wait(TIMEOUT))
        stopping = Background(job.stop)
        self.assertTrue(was_told.wait(TIMEOUT))
        self.assertEqual(self.releases(), [])

        may_return.set()
        stopping.result()
        self.assertEqual(len(self.releases()), 1)


class AsyncioTest(LeadCase):
    def run_with_client(self, main: Callable[[aio.Client], Awaitable[None]]) -> None:
        async def run() -> None:
            async with asyncio.timeout(TIMEOUT), aio.Client(self.server.url, try_timeout=TIMEOUT) as dd:
                await main(dd)

        asyncio.run(run())

    def test_unsuitable_functions_are_rejected(self) -> None:
        async def without_stop(lease: aio.Lease) -> None:
            pass

        async def main(dd: Any) -> None:
            for function, message in ((without_stop, r"function\(lease, stop\)"), (lambda lease, stop: None, "async def")):
                with self.assertRaisesRegex(TypeError, message):
                    await dd.lead("leader", function)

        self.run_with_client(main)

    def test_function_starts_after_lead_has_returned_and_not_after_a_stop(self) -> None:
        function = mock.AsyncMock()

        async def main(dd: aio.Client) -> None:
            async with await dd.lead("leader", function, ttl=TTL):
                pass

        self.run_with_client(main)
        function.assert_not_called()
        self.assertEqual(self.server.paths(), ["POST /v1/locks/leader", "DELETE /v1/locks/leader"])

    def test_stray_cancellation_ends_only_the_term(self) -> None:
        tasks: list[object] = []

        async def work(lease: aio.Lease, stop: asyncio.Event) -> None:
            tasks.append(asyncio.current_task())
            if len(tasks) == 1:
                await catch_own_cancellation()
                raise asyncio.CancelledError
            await stop.wait()

        async def main(dd: aio.Client) -> None:
            async with await dd.lead("leader", work, ttl=TTL):
                await until(lambda: len(tasks) == 2)

        self.run_with_client(main)
        self.assertIsNot(tasks[0], tasks[1])
        self.assertEqual(self.logged(), ["the leader of election 'leader' has failed, and resigns: CancelledError()"])

    def test_loss_sets_the_stop_signal_and_then_cancels_the_function(self) -> None:
        was_stop_set: list[bool] = []

        async def work(lease: aio.Lease, stop: asyncio.Event) -> None:
            if was_stop_set:
                await stop.wait()
                return

            asyncio.get_running_loop().call_soon(lease._lose, BROKEN)
            try:
                await asyncio.Event().wait()
            finally:
                was_stop_set.append(stop.is_set())

        async def main(dd: aio.Client) -> None:
            async with await dd.lead("leader", work, ttl=TTL):
                await until(lambda: len(self.server.received) > 2)

        self.run_with_client(main)
        self.assertEqual(
            (was_stop_set, self.logged()), ([True], ["the lock 'leader' is lost: An operator has broken it. (broken)"])
        )

    def test_expiry_is_a_failure_although_the_release_overtakes_the_keeper(self) -> None:
        async def work(lease: aio.Lease, stop: asyncio.Event) -> None:
            lease._validity._end = 0
            await lease.release()

        async def main(dd: aio.Client) -> None:
            async with await dd.lead("leader", work, ttl=TTL) as job:
                await until(lambda: len(self.releases()) > 1)
                self.assertIsInstance(job.last_error, LeaseLost)

        self.run_with_client(main)

    def test_idle_leader_sleeps_until_each_reason_to_stop(self) -> None:
        reasons: dict[str, Callable[[Any, aio.Lease], Any]] = {
            "a release": lambda job, lease: lease.release(),
            "a handover": lambda job, lease: lease.hand_over("successor"),
            "a cancellation of the job": lambda job, lease: asyncio.sleep(0, job._repeater.cancel()),
        }
        watch = self.enterContext(mock.patch.object(leading.Term, "watch", autospec=True, side_effect=leading.Term.watch))
        terms: asyncio.Queue[tuple[aio.Lease, asyncio.Event]] = asyncio.Queue()

        async def work(lease: aio.Lease, stop: asyncio.Event) -> None:
            terms.put_nowait((lease, stop))
            await stop.wait()

        async def main(dd: aio.Client) -> None:
            loop = asyncio.get_running_loop()
            for reason, cause in reasons.items():
                async with await dd.lead("leader", work, ttl=TTL) as job:
                    lease, stop = await terms.get()
                    watch.reset_mock()
                    with mock.patch.object(loop, "time", return_value=loop.time() + 1):
                        for _ in range(3):
                            await asyncio.sleep(0)
                    self.assertEqual(watch.call_count, 0, reason)

                    await cause(job, lease)
                    await stop.wait()

        self.run_with_client(main)

    def test_slow_stop_is_logged_without_a_further_event(self) -> None:
        has_begun = asyncio.Event()

        async def work(lease: aio.Lease, stop: asyncio.Event) -> None:
            has_begun.set()
            await until(self.logged)

        async def main(dd: aio.Client) -> None:
            async with await dd.lead("leader", work, ttl=TTL):
                await has_begun.wait()

        with mock.patch.object(leading, "SLOW_STOP", 0.01):
            self.run_with_client(main)
        self.assertEqual(self.logged(), ["the leader of election 'leader' was told to stop 0.01 s ago, but has not returned"])

    def test_cancelled_stop_cancels_a_function_that_ignores_the_signal(self) -> None:
        steps: list[str] = []

        async def work(lease: aio.Lease, stop: asyncio.Event) -> None:
            steps.append("begin")
            await stop.wait()
            steps.append("stop")
            try:
                await asyncio.Event().wait()
            finally:
                steps.append("cancelled")

        async def main(dd: aio.Client) -> None:
            job = await dd.lead("leader", work, ttl=TTL)
            await until(lambda: steps)
            stopping = asyncio.create_task(job.stop())
            await until(lambda: "stop" in steps)
            stopping.cancel()
            await asyncio.wait([stopping])
            self.assertEqual((steps, len(self.releases())), (["begin", "stop", "cancelled"], 1))

        self.run_with_client(main)
        self.assertEqual(self.logged(), [])

    def test_lead_returns_if_its_job_is_stopped_before_the_first_campaign(self) -> None:
        async def main(dd: aio.Client) -> None:
            asyncio.get_running_loop().call_soon(lambda: dd._jobs.all()[0]._begin_stop())
            self.assertEqual(repr(await dd.lead("leader", mock.AsyncMock(), ttl=TTL)), "<Job leader stopped>")

        self.run_with_client(main)
        self.assertEqual(self.server.received, [])

    def test_cancelled_lead_leaves_no_job_behind(self) -> None:
        self.server.act = lambda received: eventually("it gives up", self.releases) and lock_server(received)
        function = mock.AsyncMock()

        async def main(dd: aio.Client) -> None:
            starting = asyncio.create_task(dd.lead("leader", function, ttl=TTL))
            await until(lambda: self.server.received)
            starting.cancel()
            await until(lambda: self.releases() and not dd._runner._background)
            self.assertFalse(dd._jobs.has_active())

        self.run_with_client(main)
        function.assert_not_called()


class ProcessTest(LeadCase):
    def output_of(self, script: str, exit_code: int = 0, before: str = "") -> str:
        imports = f"{before}import asyncio, doubledutch.aio, signal, threading, time\n"
        patient = "doubledutch.keeper.schedule.MAX_FIRST_DELAY = dd._settings.try_timeout = 600\n"
        done = run_script(self.server.url, f"{imports}{patient}url = {self.server.url!r}\n{textwrap.dedent(script)}", exit_code)
        return done.stdout.decode()

    def test_exit_gives_the_stop_signal_and_waits_for_the_resignation(self) -> None:
        output = self.output_of("""
            has_begun = threading.Event()

            def work(lease, stop):
                has_begun.set()
                stop.wait()
                print("stopped")

            dd.lead("leader", work, ttl=600)
            has_begun.wait()
            print(signal.getsignal(signal.SIGTERM) == signal.SIG_DFL)
        """)
        self.assertEqual((output, self.server.paths()), ("True\nstopped\n", ["POST /v1/locks/leader", "DELETE /v1/locks/leader"]))

    def test_exit_stops_every_term_that_has_outlasted_another(self) -> None:
        output = self.output_of("""
            has_begun = threading.Semaphore(0)

            def work(lease, stop):
                has_begun.release()
                stop.wait()
                os.write(1, b"stopped ")

            jobs = [dd.lead(name, work, ttl=600) for name in ("a", "b", "c")]
            for job in jobs:
                has_begun.acquire()
            jobs[0].stop()
        """)
        self.assertEqual((output.split(), len(self.releases())), (["stopped"] * 3, 3))

    def check_exit_stops(self, body: str, before: str = "") -> None:
        """Lets the main thread end while a function with this body is leading."""
        script = f"""
            import concurrent.futures
            has_begun = threading.Event()

            def consume(stop):
                has_begun.set()
                stop.wait()
                print("stopped")

            def work(lease, stop):
                {body}

            dd.lead("leader", work, ttl=600)
            has_begun.wait()
        """
        self.assertEqual((self.output_of(script, before=before), len(self.releases())), ("stopped\n", 1))

    def test_functions_own_thread_does_not_keep_the_term_going_at_the_exit(self) -> None:
        self.check_exit_stops("thread = threading.Thread(target=consume, args=(stop,)); thread.start(); thread.join()")

    def test_functions_own_thread_pool_does_not_keep_the_term_going_at_the_exit(self) -> None:
        self.check_exit_stops("concurrent.futures.ThreadPoolExecutor().submit(consume, stop).result()")

    def test_term_lasts_until_the_applications_last_thread_has_ended(self) -> None:
        output = self.output_of("""
            has_begun = threading.Event()

            def work(lease, stop):
                has_begun.set()
                stop.wait()
                print("stopped")

            def serve():
                threading.main_thread().join()
                time.sleep(0.3)
                print("served")

            threading.Thread(target=serve).start()
            dd.lead("leader", work, ttl=600)
            has_begun.wait()
        """)
        self.assertEqual((output, len(self.releases())), ("served\nstopped\n", 1))

    @has("gevent")
    def test_exit_gives_the_stop_signal_under_gevent(self) -> None:
        patch = "import warnings\nwarnings.simplefilter('ignore')\nimport gevent.monkey\ngevent.monkey.patch_all()\n"
        self.check_exit_stops("consume(stop)", before=patch)

    @unittest.skipUnless(hasattr(os, "fork"), "no fork")
    def test_job_leads_in_a_child_that_was_forked_after_the_main_thread_had_ended(self) -> None:
        output = self.output_of("""
            has_begun = threading.Event()

            def work(lease, stop):
                print(stop.wait(0.3), flush=True)
                has_begun.set()

            def serve():
                threading.main_thread().join()
                if os.fork() == 0:
                    with dd.lead("leader", work, ttl=600):
                        has_begun.wait()
                    os._exit(0)
                os.wait()

            threading.Thread(target=serve).start()
        """)
        self.assertEqual(output.split()[:1], ["False"])

    def test_standby_does_not_delay_the_exit_and_leaves_the_queue(self) -> None:
        self.queue_until_released()
        self.output_of("""
            job = dd.lead("leader", lambda lease, stop: None, ttl=600)
            while not (job._campaign and job._campaign.wait is None and job._campaign.pending):
                time.sleep(0.01)
        """)
        self.assertEqual(eventually("it leaves the queue", self.releases)[0].path, "/v1/holds")

    def test_run_forever_resigns_after_the_function_at_sigterm(self) -> None:
        scripts = {
            "threads": """
                def work(lease, stop):
                    while signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
                        time.sleep(0.01)
                    os.kill(os.getpid(), signal.SIGTERM)
                    stop.wait()
                    lease.check()
                    print("stopped")

                dd.lead("leader", work, ttl=600)
                dd.run_forever()
            """,
            "asyncio": """
                async def work(lease, stop):
                    os.kill(os.getpid(), signal.SIGTERM)
                    await stop.wait()
                    await asyncio.sleep(0.01)
                    lease.check()
                    print("stopped")

                async def main():
                    dd = doubledutch.aio.Client(url, try_timeout=600)
                    await dd.lead("leader", work, ttl=600)
                    await dd.run_forever()

                asyncio.run(main())
            """,
        }
        for releases, (kind, script) in enumerate(scripts.items(), 1):
            with self.subTest(kind):
                self.assertEqual((self.output_of(script), len(self.releases())), ("stopped\n", releases))

    def test_unhandled_signal_gives_the_stop_signal_to_a_function_that_waits_for_its_task(self) -> None:
        script = """
            async def work(lease, stop):
                helper = asyncio.create_task(stop.wait())
                os.kill(os.getpid(), signal.SIGTERM)
                try:
                    await asyncio.shield(helper)
                finally:
                    await helper

            async def main():
                await doubledutch.aio.Client(url, try_timeout=600).lead("leader", work, ttl=600)
                await asyncio.Event().wait()

            asyncio.run(main())
        """
        self.output_of(script, exit_code=-signal.SIGTERM)
        self.assertEqual(self.releases(), [])
