"""Tests that leases are released after a cancelled acquire, Ctrl-C or SIGTERM, and by lock key."""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
import signal
import subprocess
import sys
import threading
import unittest
from collections.abc import Iterator
from typing import Any, Callable
from unittest import mock

from doubledutch import Client, LeaseLost, Refused, new_key
from doubledutch.aio import Client as AsyncClient

from .cases import ServerCase
from .common import HERE, SOON, FakeCase, eventually
from .fake import DROP, HANG, Action, Heard, lock_server, say
from .server import needs_program


def interrupt() -> None:
    main = threading.main_thread().ident
    assert main is not None
    signal.pthread_kill(main, signal.SIGINT)


class Overtaken:
    """A fake server that processes an acquire only after a later release has found nothing."""

    def __init__(self, came: Callable[[], Any], missing: str) -> None:
        self._came, self._missing = came, missing
        self._overtaken = threading.Event()
        self.held = False

    def __call__(self, h: Heard) -> Action:
        if h.method != "DELETE" and not h.path.endswith("/fail"):
            self._came()
            self._overtaken.wait(SOON)
            self.held = True
            return DROP
        if not self.held:
            self._overtaken.set()
            return say(404, {"code": self._missing})
        self.held = False
        return say(200, {"released": True})


class OvertakingTest(FakeCase):
    def setUp(self) -> None:
        # A shell that starts a process in the background may make it ignore SIGINT.
        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))

    def test_ctrl_c(self) -> None:
        acquires: list[Any] = [
            (lambda dd: dd.lock("a"), "not_held"),
            (lambda dd: dd.once("t")(lambda: None)(), "not_held"),
            (lambda dd: dd.session(), "no_session"),
        ]
        for acquire, missing in acquires:
            server = Overtaken(interrupt, missing)
            with self.subTest(missing=missing), self.assertRaises(KeyboardInterrupt):
                acquire(Client(self.serve(server).url, try_timeout=SOON))
            eventually("it is given back", lambda server=server: server._overtaken.is_set() and not server.held)

    def test_a_cancelled_task(self) -> None:
        async def main(acquire: Callable[[AsyncClient], Any], missing: str) -> None:
            came, loop = asyncio.Event(), asyncio.get_running_loop()
            server = Overtaken(lambda: loop.call_soon_threadsafe(came.set), missing)
            async with AsyncClient(self.serve(server).url, try_timeout=SOON) as dd:
                task = asyncio.ensure_future(acquire(dd))
                await came.wait()
                task.cancel()
                with self.assertRaises(asyncio.CancelledError):
                    await task
                self.assertTrue(server._overtaken.is_set())
                self.assertFalse(server.held)

        async def open_session(dd: AsyncClient) -> None:
            await dd.session()

        asyncio.run(main(lambda dd: dd.try_lock("a"), "not_held"))
        asyncio.run(main(open_session, "no_session"))

    def test_ctrl_c_during_the_release(self) -> None:
        interrupted = threading.Event()

        def act(h: Heard) -> Action:
            if h.method == "DELETE" and not interrupted.is_set():
                interrupted.set()
                interrupt()
                return HANG
            return lock_server(h)

        server = self.serve(act)
        with self.assertRaises(KeyboardInterrupt):
            with Client(server.url, try_timeout=SOON).lock("a", ttl=600):
                pass
        self.assertEqual(server.paths(), ["POST /v1/locks/a", "DELETE /v1/holds", "DELETE /v1/holds"])

    def test_a_claim_under_which_nobody_has_begun_to_work(self) -> None:
        """Reporting a failure lets another client run the task, even if it is at-most-once."""
        slot = {"start": "2026-01-01T00:00:00Z", "end": "2026-01-01T01:00:00Z"}
        schedule: dict[str, Any] = {"every": 3600, "start_within": 60, "at_most_once": True}

        def act(h: Heard, strike: Callable[[], Any]) -> Action:
            if h.method == "GET":  # the check whether the run is too late
                strike()
                return HANG
            _, (status, members) = lock_server(h)
            return say(status, {**members, "status": "claimed", "attempt": 1, "slot": slot})

        async def work() -> None:
            self.fail("it is done")

        async def main() -> None:
            loop = asyncio.get_running_loop()
            cancelled.act = lambda h: act(h, lambda: loop.call_soon_threadsafe(task.cancel))
            task = asyncio.ensure_future(AsyncClient(cancelled.url, try_timeout=SOON).once("t", **schedule).run(work))
            with self.assertRaises(asyncio.CancelledError):
                await task

        interrupted, cancelled = self.serve(lambda h: act(h, interrupt)), self.serve(lock_server)
        with self.assertRaises(KeyboardInterrupt):
            Client(interrupted.url, try_timeout=SOON).once("t", **schedule).run(lambda: self.fail("it is done"))
        asyncio.run(main())
        for server in (interrupted, cancelled):
            self.assertEqual(server.paths(), ["POST /v1/tasks/t", "GET /v1/tasks/t", "POST /v1/tasks/t/fail"])

    def test_what_was_refused_is_not_given_back(self) -> None:
        server = self.serve(lambda h: say(400, {"code": "invalid_field"}))
        self.assertRaises(Refused, Client(server.url).session)
        self.assertRaises(Refused, Client(server.url).lock, "a")
        self.assertEqual(server.paths(), ["POST /v1/sessions", "POST /v1/locks/a"])


INTERRUPTED = {
    "threads, a release": "with dd.lock('a'): pass",
    "threads, a report": "dd.once('t')(lambda: None)()",
    "asyncio, a release": """
async def main():
    async with aio.Client(url, owner=str(os.getpid()), ttl=600) as dd, dd.lock('a'): pass
asyncio.run(main())
""",
    "asyncio, a report": """
async def main():
    async def work(): pass
    await aio.Client(url, owner=str(os.getpid()), ttl=600).once('t')(work)()
asyncio.run(main())
""",
}


class InterruptedTest(FakeCase):
    def test_sigterm_during_a_release_or_a_report(self) -> None:
        """The server sends the signal and returns 503, so the request must be retried."""
        for what, text in INTERRUPTED.items():
            ends: list[int] = []
            pids: list[int] = []

            def act(h: Heard, ends: list[int] = ends, pids: list[int] = pids) -> Action:
                if "owner" in h.body:
                    pids.append(int(h.body["owner"]))
                    _, (status, members) = lock_server(h)
                    return say(status, {**members, "status": "claimed", "attempt": 1})
                ends.append(len(ends))
                if len(ends) == 1:
                    os.kill(pids[-1], signal.SIGTERM)
                    return say(503, {"code": "unavailable"})
                return say(200, {"released": True})

            server = self.serve(act)
            head = f"import asyncio, os, doubledutch\nfrom doubledutch import aio\nurl = {server.url!r}\n"
            head += "dd = doubledutch.Client(url, owner=str(os.getpid()), ttl=600)\n"
            env = {**os.environ, "PYTHONPATH": HERE}
            done = subprocess.run([sys.executable, "-c", head + text], env=env, capture_output=True, check=False, timeout=SOON)
            with self.subTest(what):
                self.assertEqual((done.returncode, done.stderr), (-signal.SIGTERM, b""))
                self.assertGreater(len(ends), 1, server.paths())


class OwnKeyTest(FakeCase):
    def test_it_is_not_given_up(self) -> None:
        server = self.serve(lambda h: (interrupt(), HANG)[1])  # type: ignore[func-returns-value]
        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))
        key = new_key()
        self.assertRaises(KeyboardInterrupt, Client(server.url, try_timeout=SOON).lock, "a", key=key)
        self.assertEqual([(h.method, h.body["key"]) for h in server.heard], [("POST", key)])

    def test_it_is_given_back_though_the_acquire_comes_later(self) -> None:
        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))
        server = Overtaken(interrupt, "not_held")
        dd, key = Client(self.serve(server).url, try_timeout=SOON), new_key()
        self.assertRaises(KeyboardInterrupt, dd.lock, "a", key=key)
        self.assertTrue(dd.release(key))
        self.assertFalse(server.held)

    def test_it_is_not_replaced(self) -> None:
        server = self.serve(lambda h: say(409, {"code": "key_spent"}))
        self.assertRaises(Refused, Client(server.url).lock, "a", key=new_key())
        self.assertEqual(len(server.heard), 1)


@needs_program
class KeyTest(ServerCase):
    def test_another_process_goes_on_with_a_hold_or_ends_it(self) -> None:
        key = new_key()
        first = self.dd.lock(self.name, key=key)
        with Client(self.server.url, ttl=600) as other:
            again = other.lock(self.name, key=key)
            self.assertEqual((again.token, again.key), (first.token, key))
            self.assertTrue(other.release(key))
            self.assertFalse(other.release(key))
            self.assertFalse(other.show(self.name).held)
            for lease in (first, again):
                self.assertRaises(LeaseLost, lease.release)

        async def main() -> None:
            async with AsyncClient(self.server.url, ttl=600) as dd:
                key = new_key()
                lease = await dd.lock(self.name, key=key)
                self.assertTrue(await dd.release(key))
                with self.assertRaises(LeaseLost):
                    await lease.release()

        asyncio.run(main())
        self.assertFalse(self.dd.show(self.name).held)


HEAD = """
import asyncio, os, subprocess, sys, threading, time
import doubledutch
from doubledutch import aio
url = sys.argv[1]
dd = doubledutch.Client(url, ttl=600)
def work():
    print("works", flush=True)
    while True:  # Python sleeps through a signal that comes just before
        time.sleep(0.05)
"""

PROGRAMS = {
    "a block": """
with dd.lock("a"):
    work()
""",
    "no block": """
lease = dd.lock("a")
work()
""",
    "no block, beside a thread that never ends": """
threading.Thread(target=time.sleep, args=(600,)).start()
lease = dd.lock("a")
work()
""",
    "several": """
with dd.session() as session, session.lock("a"), dd.lock("b"):
    work()
""",
    "once": """
dd.once("a")(work)()
""",
    "asyncio": """
async def hold(name):
    async with aio.Client(url, ttl=600) as dd, dd.lock(name):
        if name == "a":
            print("works", flush=True)
        await asyncio.sleep(600)
async def main():
    await asyncio.gather(hold("a"), hold("b"))
asyncio.run(main())
""",
    "a child": """
with dd.lock("a"):
    child = os.fork()
    if child == 0:
        time.sleep(600)
    os.kill(child, 15)
    assert os.wait()[1] == 15, "the child ends by the signal, and gives nothing back"
    assert dd.show("a").held
    work()
""",
}


@needs_program
class SignalTest(ServerCase):
    def setUp(self) -> None:
        """Restores SIGHUP, because subprocesses inherit ignored signals, as under nohup."""
        super().setUp()
        before = signal.signal(signal.SIGHUP, signal.SIG_DFL)
        self.addCleanup(signal.signal, signal.SIGHUP, before)

    @contextlib.contextmanager
    def program(self, text: str, *before: str) -> Iterator[subprocess.Popen[bytes]]:
        """Starts a subprocess and waits until it holds its locks."""
        env = {**os.environ, "PYTHONPATH": HERE}
        argv = [*before, sys.executable, "-W", "ignore::DeprecationWarning", "-c", HEAD + text, self.server.url]
        with subprocess.Popen(argv, env=env, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as program:
            try:
                assert program.stdout is not None
                self.assertEqual(program.stdout.readline(), b"works\n")
                yield program
            finally:
                program.kill()

    def run_program(self, text: str, number: int) -> int:
        with self.program(text) as program:
            program.send_signal(number)
            return program.wait(SOON)

    def test_blocks_end_before_the_program(self) -> None:
        for what, text in PROGRAMS.items():
            for number in (signal.SIGTERM, signal.SIGHUP) if what == "a block" else (signal.SIGTERM,):
                with self.subTest(what=what, number=number):
                    self.assertEqual(self.run_program(text, number), -number)
                    self.assertEqual([name for name in "ab" if self.dd.show(name).held], [])

    def test_the_first_process_of_a_container(self) -> None:
        """The kernel does not deliver a signal to PID 1 unless it has a handler."""
        unshare = ["unshare", "--pid", "--fork", "--kill-child"]
        if shutil.which("unshare") is None or subprocess.run([*unshare, "true"], capture_output=True, check=False).returncode:
            self.skipTest("nobody here may make a pid namespace")
        for what in ("a block", "asyncio"):
            with self.subTest(what=what), self.program(PROGRAMS[what], *unshare) as program:
                with open(f"/proc/{program.pid}/task/{program.pid}/children", encoding="ascii") as children:
                    os.kill(int(children.read()), signal.SIGTERM)
                said = program.communicate(timeout=SOON)
                self.assertEqual((program.returncode, *said), (128 + signal.SIGTERM, b"", b""))
                self.assertEqual([name for name in "ab" if self.dd.show(name).held], [])

    def test_other_threads_keep_theirs(self) -> None:
        """Other threads may use their resources until the process ends."""
        text = """
leases = [dd.lock("main 1"), dd.lock("main 2")]
threading.Thread(target=lambda: leases.extend(map(dd.lock, "stuvwxyz"))).start()
while len(leases) < 10:
    time.sleep(0.01)
work()
"""
        self.assertEqual(self.run_program(text, signal.SIGTERM), -signal.SIGTERM)
        held = [name for name in ("main 1", "main 2", *"stuvwxyz") if self.dd.show(name).held]
        self.assertEqual(held, list("stuvwxyz"))

    def test_handlers_of_the_program_stay(self) -> None:
        text = """
import signal
signal.signal(signal.SIGTERM, lambda *_: os._exit(7))
with dd.lock("own"):
    work()
"""
        self.assertEqual(self.run_program(text, signal.SIGTERM), 7)
        self.assertTrue(self.dd.show("own").held)

    def test_the_default_is_back_when_nothing_is_held(self) -> None:
        before = signal.signal(signal.SIGTERM, signal.SIG_DFL)
        self.addCleanup(signal.signal, signal.SIGTERM, before)
        # Other tests may have left leases behind.
        with mock.patch("doubledutch.ending._open", set()):
            with self.dd.lock(self.name), self.dd.lock(self.name + "2"):
                self.assertIsNot(signal.getsignal(signal.SIGTERM), signal.SIG_DFL)
            self.assertIs(signal.getsignal(signal.SIGTERM), signal.SIG_DFL)


if __name__ == "__main__":
    unittest.main()
