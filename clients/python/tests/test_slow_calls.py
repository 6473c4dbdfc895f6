"""Tests the calls that wait longer for a slow server: a task's start and report, and a session's check."""

import contextlib
import math
import threading
import unittest
from collections.abc import Callable
from typing import Any

from doubledutch import Client
from doubledutch.call import protocol
from doubledutch.call.flow import Send, sleep_until
from doubledutch.errors import Unavailable
from doubledutch.keeper.renewal import Renewal
from doubledutch.keeper.sessions import SessionLock, SessionReview
from doubledutch.keeper.validity import Validity
from doubledutch.tasks import tasks
from doubledutch.transport.wire import TransportFailure

from .common import TIMEOUT, FakeCase, eventually, fast_renewals
from .fake import Action, Received, lock_server, respond
from .sim import World, problem, response, settings
from .test_aio_keeper import is_in_review

TARGET, KEY = protocol.lock_target("db"), protocol.new_key()
TASK = protocol.task_target("t", {}, ())
DONE = response(200, {"status": "done"})
RENEW = protocol.renew(TARGET, KEY)
RENEWED = response(200, {"key": KEY, "ttl": 30.0, "expires_in": 30.0})


class VirtualTimeCase(unittest.TestCase):
    """The TTL is 30 s, and an attempt times out after 3 s."""

    def setUp(self) -> None:
        self.world = World(1)
        self.sent: list[tuple[float, Send]] = []
        self.settings = settings(self.world.clock, self.world.rng, nodes=2)
        self.renewal = self.new_renewal()

    def new_renewal(self) -> Renewal:
        return Renewal("the lock", Validity(self.world.clock, -1, 30, 0), {})

    def network(self, respond: Callable[[Send], tuple[float, Any] | None]) -> None:
        """`respond` returns a delay and a reply, or None to stay silent."""

        def send(effect: Send, reply: Callable[[Any], None]) -> None:
            self.sent.append((self.world.now, effect))
            if (delayed := respond(effect)) is not None:
                self.world.at(self.world.now + delayed[0], lambda: reply(delayed[1]))

        self.world.network = send

    def script(self, *replies: tuple[float, Any] | None) -> None:
        """The attempts get these replies in order. Further ones get none."""
        left = list(replies)
        self.network(lambda _: left.pop(0) if left else None)

    def times(self) -> list[float]:
        return [time for time, _ in self.sent]

    def timeouts(self) -> list[float]:
        return [effect.timeout for _, effect in self.sent]


class DoublingTest(VirtualTimeCase):
    def start(self) -> None:
        self.renewal.is_reserved = True
        self.world.result(tasks.start(self.settings, TASK, KEY, self.renewal))

    def complete(self) -> None:
        self.world.result(tasks.complete(self.settings, TASK, KEY, "", self.renewal))

    def test_start_reaches_a_slow_server_and_counts_from_the_attempt_that_succeeded(self) -> None:
        self.network(lambda _: (4, RENEWED))
        self.start()
        self.assertEqual((self.times(), self.world.now, self.renewal.is_reserved), ([0, 3], 7, False))
        self.assertAlmostEqual(self.renewal.validity.end, 3 + 29.7)

    def test_report_reaches_a_slow_server(self) -> None:
        self.network(lambda _: (4, DONE))
        self.complete()
        self.assertEqual((self.times(), self.world.now), ([0, 3], 7))

    def test_timeout_doubles_up_to_five_try_timeouts(self) -> None:
        self.script()
        self.renewal.validity = Validity(self.world.clock, 0, 300, 0)
        self.assertRaises(Unavailable, self.complete)
        self.assertEqual(self.timeouts()[:5], [3, 6, 12, 15, 15])

    def test_doubled_attempt_leaves_time_for_another(self) -> None:
        self.settings = settings(self.world.clock, self.world.rng, nodes=1, retry_timeout=20, retry_timeout_is_explicit=True)
        self.network(lambda _: None if self.world.now < 11 else (0, DONE))
        self.complete()
        self.assertEqual(len(self.sent), 4)

    def test_report_returns_to_the_try_timeout_after_one_ttl(self) -> None:
        self.script()
        self.assertRaises(Unavailable, self.complete)
        self.assertEqual(max(effect.timeout for time, effect in self.sent if time >= 27), 3)

    def test_only_a_timeout_doubles_it(self) -> None:
        self.script((2.5, problem(503, "unavailable")), (2.5, TransportFailure("reset", True)), (0, DONE))
        self.complete()
        self.assertEqual(self.timeouts(), [3, 3, 3])

    def test_progress_report_keeps_the_try_timeout(self) -> None:
        self.script(None, (0, RENEWED))
        self.world.result(tasks.report_progress(self.settings, TASK, KEY, "half done", self.renewal))
        self.assertEqual(self.timeouts(), [3, 3])


class SessionCheckTest(VirtualTimeCase):
    """The session's only lock has been force-released."""

    def check(self, delays: dict[str, float | None]) -> list[str]:
        """Returns the codes of the losses that one review finds, if the nodes take these times to respond."""

        def respond(effect: Send) -> tuple[float, Any] | None:
            delay = delays[effect.endpoint.host]
            listing = response(200, {"locks": [], "key_count": 0})
            return None if delay is None else (delay, listing if effect.request.method == "GET" else problem(410, "broken"))

        self.network(respond)
        self.renewal.subject = {"session": "id"}
        losses: list[str] = []
        lock = SessionLock(7, RENEW, lambda found: losses.append(found.code))
        review = SessionReview(self.renewal, lambda: [lock], lambda settings, _: sleep_until(settings, 0))
        self.world.result(review.run(self.settings, math.inf))
        return losses

    def test_slow_server_needs_no_second_attempt(self) -> None:
        self.assertEqual((self.check({"n0": 4, "n1": 4}), self.world.now), (["broken"], 8))

    def test_silent_node_leaves_time_for_the_next(self) -> None:
        self.assertEqual(self.check({"n0": None, "n1": 1}), ["broken"])


class SlowCheckTest(FakeCase):
    """A session's check finds a lock missing, and the response to its probe is held back."""

    def setUp(self) -> None:
        self.probed, self.may_respond = threading.Event(), threading.Event()
        self.addCleanup(self.may_respond.set)
        self.server = self.serve(self.respond)
        patches = contextlib.ExitStack()
        self.addCleanup(patches.close)
        patches.enter_context(fast_renewals())

    def respond(self, received: Received) -> Action:
        if received.method == "GET":
            return respond(200, {"locks": [], "key_count": 0})
        if received.path.endswith("/renew") and "key" in received.body:
            self.probed.set()
            self.may_respond.wait(TIMEOUT)
            return respond(404, {"code": "not_held"})
        return lock_server(received)

    def test_lock_that_is_released_meanwhile_is_not_lost(self) -> None:
        with Client(self.server.url) as dd, dd.session(ttl=600) as session:
            with session.lock("a") as lease:
                self.assertTrue(self.probed.wait(TIMEOUT))
            self.may_respond.set()
            eventually("the check has ended", lambda: not is_in_review(session))
            self.assertFalse(lease.lost)
