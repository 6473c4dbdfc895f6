"""Tests the timer thread in real processes. test_embedded.py has the forks without hooks, and test_aio_keeper.py asyncio."""

import os
import threading
import unittest
from collections.abc import Callable
from unittest import mock

from doubledutch import Client
from doubledutch.keeper import thread as keeper_thread

from .common import TIMEOUT, FakeCase, eventually, fast_renewals, has, run_script
from .fake import HANG, Action, Received
from .test_aio_keeper import BROKEN, TTL, block_until_renewed, grant

PRELUDE = """
import threading, time
doubledutch.keeper.schedule.RENEW_AFTER = 0.1 / 600
dd._settings.try_timeout = 600
def await_renewal(*leases):
    ends = [lease._validity.end for lease in leases]
    while any(lease._validity.end == end for lease, end in zip(leases, ends)):
        time.sleep(0.01)
"""


class ProcessTest(FakeCase):
    def run_program(self, text: str, act: Callable[[Received], Action] = grant) -> bytes:
        """Returns the program's output. It must log nothing."""
        self.server = self.serve(act)
        done = run_script(self.server.url, f"url = {self.server.url!r}\n{PRELUDE}{text}")
        self.assertEqual(done.stderr, b"")
        return done.stdout

    def test_60_clients_share_one_timer_thread_and_no_lease_has_its_own(self) -> None:
        text = """
clients = [doubledutch.Client(url, ttl=600, try_timeout=600) for _ in range(60)]
leases = [client.lock(f"{number}") for client in clients for number in range(3)]
await_renewal(*leases)
doubledutch.keeper.schedule.RENEW_AFTER = 1 / 3
while len(threads := threading.enumerate()) > 2:  # the requests end
    time.sleep(0.01)
print(*sorted(thread.name for thread in threads), sum(lease.release() for lease in leases))
"""
        self.assertEqual(self.run_program(text), b"MainThread doubledutch-keeper 180\n")

    @unittest.skipUnless(hasattr(os, "fork"), "no fork")
    def test_forked_child_renews_only_its_own_leases_on_its_own_connection(self) -> None:
        text = """
with dd.lock("parent") as parent:
    await_renewal(parent)
    if os.fork() == 0:
        with dd.lock("child") as child:
            await_renewal(child)
            await_renewal(child)
        os._exit(0)
    print(os.wait()[1])
    await_renewal(parent)
"""
        self.assertEqual(self.run_program(text), b"0\n")
        parent, child = (
            {received.connection for received in self.server.received if name in received.path} for name in ("parent", "child")
        )
        self.assertEqual(parent & child, set())

    @has("gevent")
    def test_gevent_may_be_patched_after_a_first_lease(self) -> None:
        text = """
import warnings
warnings.simplefilter("ignore")  # gevent warns that ssl is already imported
with dd.lock("before") as lease:
    await_renewal(lease)
while threading.active_count() > 1:  # a thread that ends after the patch prints a KeyError
    time.sleep(0.01)
import gevent.monkey
gevent.monkey.patch_all()
with dd.lock("after") as lease:
    await_renewal(lease)
    await_renewal(lease)
print("renewed")
"""
        self.assertEqual(self.run_program(text), b"renewed\n")

    @has("gevent")
    def test_lease_from_before_the_gevent_patch_is_renewed_and_reports_its_loss(self) -> None:
        def act(received: Received) -> Action:
            is_broken = "POST /v1/locks/break" in self.server.paths() and received.path == "/v1/locks/before/renew"
            return BROKEN if is_broken else grant(received)

        text = """
import logging, math, warnings
warnings.simplefilter("ignore")  # gevent warns that ssl is already imported
logging.disable(logging.WARNING)  # the loss
reported = []
def on_lost(_):
    while keeper in keeper._timer._busy:  # the callback must outlast the keeper's last step
        keeper._step_by(0)
        time.sleep(0.01)
    reported.append("reported")

schedule = doubledutch.keeper.schedule
schedule.RENEW_AFTER = schedule.MAX_FIRST_DELAY = math.inf  # a request that ends after the patch prints a KeyError
lease = dd.lock("before", on_lost=on_lost)
keeper = lease._registration._keeper
import gevent.monkey
gevent.monkey.patch_all()
dd.lock("after").release()  # leaves a connection that only this thread can use

schedule.RENEW_AFTER = 0.1 / 600
keeper._step_by(0)
await_renewal(lease)
await_renewal(lease)
dd.lock("break").release()
while not reported:
    time.sleep(0.01)
print(*reported)
"""
        self.assertEqual(self.run_program(text, act), b"reported\n")

    def test_leases_are_renewed_between_calls_that_hold_the_gil(self) -> None:
        text = """
import ctypes
leases = [dd.lock(f"{number}") for number in range(100)]
ends = [lease._validity.end for lease in leases]
while any(lease._validity.end == end for lease, end in zip(leases, ends)):
    ctypes.PyDLL(None).usleep(20_000)
print(sum(lease.release() for lease in leases))
"""
        self.assertEqual(self.run_program(text), b"100\n")


class ThreadTest(FakeCase):
    def setUp(self) -> None:
        self.enterContext(fast_renewals())

    def connect(self, url: str) -> Client:
        return self.enterContext(Client(url, ttl=TTL, try_timeout=TIMEOUT))

    def test_hung_server_and_blocked_callback_of_one_client_do_not_delay_another(self) -> None:
        def act(received: Received) -> Action:
            return {"/v1/locks/hung/renew": HANG, "/v1/locks/broken/renew": BROKEN}.get(received.path) or grant(received)

        def on_lost(_: object) -> None:
            is_blocked.set()
            may_return.wait(2 * TIMEOUT)

        server = self.serve(act)
        is_blocked = threading.Event()
        may_return = threading.Event()
        self.addCleanup(may_return.set)

        self.connect(server.url).lock("broken", on_lost=on_lost)
        with self.connect(server.url).lock("hung"), self.connect(server.url).lock("healthy") as healthy:
            eventually("the others are stuck", lambda: is_blocked.is_set() and "POST /v1/locks/hung/renew" in server.paths())
            block_until_renewed(healthy)

    def test_thread_survives_an_error_in_a_step(self) -> None:
        dd = self.connect(self.serve(grant).url)
        keeper = keeper_thread.keeper_of(dd._runner)
        errors = [MemoryError(), ValueError("as planned")]
        step = keeper.step

        def fail_twice() -> object:
            if errors:
                raise errors.pop()
            return step()

        with (
            mock.patch.object(keeper, "step", fail_twice),
            self.assertLogs("doubledutch", "ERROR") as logs,
            dd.lock("a") as lease,
        ):
            block_until_renewed(lease)
            eventually("both errors are logged", lambda: len(logs.output) == 2)

    def test_acquire_fails_and_releases_if_the_thread_cannot_start(self) -> None:
        server = self.serve(grant)
        with mock.patch.object(keeper_thread._Timer, "keep_running", side_effect=RuntimeError("can't start new thread")):
            self.assertRaisesRegex(RuntimeError, "can't start new thread", self.connect(server.url).lock, "a")
        eventually("the release arrives", lambda: len(server.received) > 1)
        self.assertEqual(server.paths(), ["POST /v1/locks/a", "DELETE /v1/holds"])
