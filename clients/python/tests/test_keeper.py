"""Tests the keeper's rules in virtual time. Unless a test says otherwise, the TTL is 30 s and the try timeout 3 s."""

import concurrent.futures
import itertools
import json
import unittest
from collections.abc import Callable
from typing import Any
from unittest import mock

from doubledutch.call import protocol
from doubledutch.call.flow import Send
from doubledutch.errors import Problem
from doubledutch.keeper.renewal import Renewal
from doubledutch.keeper.schedule import Schedule
from doubledutch.keeper.sessions import MAX_REVIEWS, SessionLock, SessionReview, start_reviews
from doubledutch.keeper.validity import Validity
from doubledutch.locks.releasing import UnconfirmedReleases
from doubledutch.transport.wire import Reply, Response, TransportFailure

from .sim import SimKeeper, World, problem, response, settings

Delayed = tuple[float, Reply] | None
"""A reply and its delay, or None for silence."""

REFUSED = TransportFailure("refused", False)
NOT_HELD = {"status": 404, "code": "not_held", "title": "Not held"}
FORBIDDEN = {"status": 403, "code": "forbidden", "title": "Forbidden"}


def names_in(effect: Send) -> list[str]:
    return [element.get("session") or element["lock"] for element in json.loads(effect.request.body or b"")["renewals"]]


class KeeperCase(unittest.TestCase):
    def setUp(self) -> None:
        self.world = World(1)
        self.settings = settings(self.world.clock, self.world.rng, nodes=2)
        self.keeper = SimKeeper(self.world, self.settings)
        self.sent: list[tuple[float, Send]] = []
        self.ttls: dict[str, float] = {}
        self.results: dict[str, Any] = {}  # by name; any other lease is renewed
        self.losses: dict[str, float] = {}  # when each was first reported
        self.network(self.reply_after(0))

    def without_jitter(self) -> None:
        self.settings.random = lambda: 0.0
        self.keeper = SimKeeper(self.world, self.settings)

    def hold(self, name: str = "a", ttl: float = 30, kind: str = "lock", **options: Any) -> Renewal:
        self.ttls[name] = ttl
        renewal = Renewal(name, Validity(self.world.clock, self.world.now, ttl, 0), {kind: name, "key": "k" * 32}, **options)
        renewal.on_lost = lambda: self.losses.setdefault(name, self.world.now)
        self.keeper.add(renewal)
        return renewal

    def network(self, respond: Callable[[Send], Delayed]) -> None:
        def send(effect: Send, reply: Callable[[Any], None]) -> None:
            self.sent.append((self.world.now, effect))
            if (delayed := respond(effect)) is not None:
                self.world.at(self.world.now + delayed[0], lambda: reply(delayed[1]))

        self.world.network = send

    def script(self, *replies: Delayed | float) -> None:
        """The requests get these replies in order, and further ones get none. A number is the delay of a success."""
        left = list(replies)

        def respond(effect: Send) -> Delayed:
            reply = left.pop(0) if left else None
            return (reply, self.success(effect)) if isinstance(reply, (int, float)) else reply

        self.network(respond)

    def success(self, effect: Send) -> Response:
        results = [self.results.get(name, {"status": 200, "expires_in": self.ttls[name]}) for name in names_in(effect)]
        return response(200, {"results": results})

    def reply_after(self, delay: float) -> Callable[[Send], Delayed]:
        return lambda effect: (delay, self.success(effect))

    def times(self) -> list[float]:
        return [round(time, 3) for time, effect in self.sent if effect.request.for_keeper]

    def gaps(self) -> list[float]:
        return [round(later - earlier, 3) for earlier, later in itertools.pairwise(self.times())]

    def hosts(self) -> list[str]:
        return [effect.endpoint.host for _, effect in self.sent]


class ScheduleTest(KeeperCase):
    def test_renewals_come_after_a_third_of_the_ttl_less_jitter(self) -> None:
        self.hold()
        self.world.run(300)
        self.assertTrue(all(9 <= gap <= 10 for gap in self.gaps()) and len(set(self.gaps())) > 20, self.gaps())

    def test_first_renewal_of_a_long_lease_comes_within_ten_seconds(self) -> None:
        self.hold(ttl=3600)
        self.world.run(1300)
        first, second = self.times()
        self.assertTrue(9 <= first <= 10, first)
        self.assertGreater(second, 1000)

    def test_maximum_holding_time_is_reported_on_time_even_before_the_first_step(self) -> None:
        validity = Validity(self.world.clock, 0, expires_in=30, margin=0)
        validity.limit(0.3)
        self.keeper.add(Renewal("a", validity, {"lock": "a"}, on_lost=lambda: self.losses.setdefault("a", self.world.now)))
        self.world.run(5)
        self.assertEqual(self.losses, {"a": 0.3})

    def test_older_grant_is_due_sooner(self) -> None:
        self.without_jitter()
        self.ttls["a"] = 30
        self.keeper.add(Renewal("a", Validity(self.world.clock, 0, expires_in=24, margin=0, ttl=30), {"lock": "a"}))
        self.world.run(5)
        self.assertEqual(self.times(), [4])

    def test_lease_joins_a_request_after_three_quarters_of_its_pause(self) -> None:
        self.without_jitter()
        self.hold("first")
        self.world.at(2, lambda: self.hold("joins"))
        self.world.at(3, lambda: self.hold("waits"))
        self.world.run(14)
        self.assertEqual([(time, names_in(effect)) for time, effect in self.sent], [(10, ["first", "joins"]), (13, ["waits"])])

    def test_many_leases_are_split_by_size_and_sent_at_once_with_the_most_urgent_first(self) -> None:
        names = [f"{number}{'é' * 200}" for number in range(200)]
        for number, name in enumerate(names):
            self.hold(name, ttl=30 - number / 100)
        self.world.run(11)

        self.assertEqual(len(set(self.times())), 1)
        self.assertEqual([name for _, effect in self.sent for name in names_in(effect)], names[::-1])
        sizes = [len(effect.request.body or b"") for _, effect in self.sent]
        self.assertTrue(all(30 << 10 < size <= 32 << 10 for size in sizes[:-1]), sizes)

    def test_silence_is_retried_after_the_patience_until_the_lease_expires(self) -> None:
        self.without_jitter()
        self.script()
        renewal = self.hold()
        self.world.run(100)
        self.assertEqual(self.gaps(), [3, 3, 3, 2.675, 2.006, 1.505, 1.5, 1.5, 1.5])
        self.assertEqual(self.losses, {"a": renewal.validity.end})
        self.assertIn("timed out waiting for http://n", renewal.validity.why_lost())

    def test_failures_are_retried_after_a_wait_that_doubles_up_to_half_the_patience(self) -> None:
        self.script(*[(0, REFUSED)] * 8, 0, (0, REFUSED), 0)
        self.hold()
        self.world.run(26)
        self.assertEqual(self.gaps()[:8], [0.025, 0.05, 0.1, 0.2, 0.4, 0.8, 1.5, 1.5])
        self.assertEqual(self.gaps()[9:], [0.025], "a success resets the wait")

    def test_requests_that_were_sent_together_count_as_one_failure(self) -> None:
        self.network(lambda _: (0, REFUSED))
        for number in range(200):
            self.hold(f"{number}{'x' * 400}")
        self.world.run(10.2)
        first, second, third = sorted(set(self.times()))[:3]
        self.assertEqual((round(second - first, 3), round(third - second, 3)), (0.025, 0.05))

    def test_lease_that_has_joined_early_is_retried_without_waiting_for_its_pause(self) -> None:
        self.without_jitter()
        self.results = {"joins": FORBIDDEN, "joins too": FORBIDDEN}
        self.hold("first")
        self.world.at(1, lambda: self.hold("joins"))
        self.world.at(2, lambda: self.hold("joins too"))
        self.world.run(12)
        self.assertEqual((self.times(), names_in(self.sent[1][1])), ([10, 11.5], ["joins", "joins too"]))

    def test_earlier_error_explains_the_expiry_better_than_a_timeout(self) -> None:
        self.script((0, problem(401, "unauthorized")))
        renewals = [self.hold("a"), self.hold("b")]
        self.world.run(40)
        for renewal in renewals:
            self.assertIn("unauthorized", renewal.validity.why_lost())
        self.assertEqual(self.losses, {"a": 29.7, "b": 29.7})

    def test_request_stays_open_for_its_longest_lease_and_for_at_least_one_try_timeout(self) -> None:
        for ttls, open_for in (([30], 19.7), ([1.5], 3), ([9, 10], 6.9)):
            with self.subTest(ttls=ttls):
                self.setUp()
                self.without_jitter()
                for ttl in ttls:
                    self.hold(str(ttl), ttl)
                self.world.run(11)
                self.assertAlmostEqual(self.sent[0][1].timeout + self.sent[0][1].overtime, open_for)

    def test_only_the_oldest_request_stays_open_beyond_five_try_timeouts(self) -> None:
        self.network(self.reply_after(20))
        self.hold(ttl=90)
        self.world.run(500)
        self.assertEqual(self.losses, {})
        self.assertEqual([effect.timeout + effect.overtime > 15 for _, effect in self.sent[:4]], [True, False, False, False])

    def test_one_swallowed_request_does_not_cost_a_lease_at_a_slow_server_later(self) -> None:
        self.script(None, 0)
        self.hold("long", ttl=3600)
        self.world.run(60)
        self.hold("short", ttl=60)
        self.network(self.reply_after(18))
        self.world.run(660)
        self.assertEqual(self.losses, {})

        must_end = self.sent[0][1].request.must_end
        self.assertTrue(must_end and must_end(), "the swallowed request is still open")

    def test_progress_of_a_round_restarts_the_patience(self) -> None:
        """Each round has five requests. The last two numbers bound when the leases of the fifth are sent again."""
        for case, ttl, responses, earliest, latest in (
            ("a slow node", 30, [2, 4, 6, 8, 8.5], 9, 10),
            ("a dead connection", 30, [1, 1, 2, 2], 5, 5),
            ("a node that freezes", 30, [2], 5, 5),
            ("a deadline that nears", 12, [1, 2.8], 3.2, 3.9),
            ("a short lease", 6, [0.5], 0.8, 1),
        ):
            with self.subTest(case):
                self.setUp()
                self.without_jitter()
                self.script(*responses)
                for number in range(320):
                    self.hold(f"{number:0400}", ttl)
                self.world.run(ttl * 3 / 4)

                sent_at, last = self.sent[4]
                again = next(time for time, effect in self.sent[5:] if names_in(last)[0] in names_in(effect))
                self.assertTrue(earliest <= again - sent_at <= latest, again - sent_at)

    def test_requests_beside_32_of_earlier_rounds_end_when_they_are_overdue(self) -> None:
        self.script()
        for number in range(3000):
            self.hold(f"{number}{'x' * 400}")
        self.world.run(14)
        self.assertGreater(len(self.sent), 2 * 32)
        self.assertEqual({(time > 10, effect.overtime > 0) for time, effect in self.sent}, {(False, True), (True, False)})

    def test_discarded_lease_is_in_no_later_request_and_an_idle_keeper_has_no_timer(self) -> None:
        self.script()
        renewal = self.hold()
        self.world.at(11, lambda: self.keeper.discard(renewal))
        self.world.run(1000)
        self.assertEqual((len(self.sent), self.losses), (1, {}))
        self.assertLess(self.world.now, 30)

    def test_suspended_lease_is_renewed_soon_after_its_holder_can_run_again(self) -> None:
        self.hold(ttl=1, is_suspended=lambda: self.world.now < 0.5)
        self.world.run(0.6)
        self.assertEqual(len(self.times()), 1)
        self.assertGreaterEqual(self.times()[0], 0.5)

    def test_renews_without_a_thread_for_the_request(self) -> None:
        self.world.has_threads = False
        self.script(None, 1)
        renewal = self.hold()
        self.world.run(35)
        self.assertEqual((renewal.validity.why_lost(), self.sent[0][1].overtime), ("", 0))


class ResultTest(KeeperCase):
    def test_slow_renewal_counts_from_its_request(self) -> None:
        self.script(None, 7)
        renewal = self.hold()
        self.world.run(21)
        self.assertAlmostEqual(renewal.validity.end, self.sent[1][0] + 29.7)

    def test_lease_survives_slow_responses(self) -> None:
        for delay, silent in ((3.5, ""), (8, ""), (3.5, "n0"), (7, "n0")):
            with self.subTest(delay=delay, silent=silent):
                self.setUp()
                self.network(lambda effect: None if effect.endpoint.host == silent else (delay, self.success(effect)))
                self.hold().validity.limit(300)
                self.world.run(400)
                self.assertEqual(self.losses, {"a": 300})

    def test_short_lease_does_not_cut_off_a_long_one(self) -> None:
        self.network(self.reply_after(2.5))
        self.hold("long")
        self.hold("short", ttl=3, is_claim=True)
        self.world.run(200)
        self.assertEqual(list(self.losses), ["short"])

    def test_only_its_own_result_ends_a_lease(self) -> None:
        self.results["gone"] = NOT_HELD | {"stopping": {"by": "ops"}}
        self.results["gone too"] = NOT_HELD
        gone = self.hold("gone")
        self.hold("kept")
        self.hold("gone too")
        self.world.run(100)
        self.assertEqual(self.losses, dict.fromkeys(("gone", "gone too"), self.sent[0][0]))
        assert gone.validity.problem is not None
        self.assertEqual((gone.validity.problem.code, gone.validity.problem.more["stopping"]), ("not_held", {"by": "ops"}))

    def test_other_result_is_retried_after_half_the_patience_and_renews_nothing(self) -> None:
        invalid = [{"status": 200}, {"status": 200, "expires_in": 0}, {"status": 200, "expires_in": "30"}, {"expires_in": 30}]
        for result in (FORBIDDEN, FORBIDDEN | {"expires_in": 30}, {"status": 409, "code": "new"}, None, [], *invalid):
            with self.subTest(result=result):
                self.setUp()
                self.results["a"] = result
                self.hold("a")
                self.hold("other")
                self.world.run(40)
                self.assertEqual((self.gaps()[0], self.losses), (1.5, {"a": 29.7}))

    def test_failure_of_the_request_ends_no_lease_and_renews_none(self) -> None:
        renewed = {"status": 200, "expires_in": 30}
        wrong_numbers = [response(200, {"results": results}) for results in ([], [renewed, renewed], {"0": renewed})]
        for reply in (problem(404, "not_held"), problem(409, "broken"), Response(200, {}, b"<html>"), *wrong_numbers):
            with self.subTest(reply=reply):
                self.setUp()
                self.network(lambda _: (0, reply))
                self.hold()
                self.world.run(40)
                self.assertEqual(self.losses, {"a": 29.7})

    def test_rejected_route_is_logged_once_and_at_once(self) -> None:
        self.script((0, problem(503, "overloaded")), (0, REFUSED), *[(0, problem(404, "not_found"))] * 5)
        self.hold()
        with self.assertLogs("doubledutch", "WARNING") as logs:
            self.world.run(12)
        [warning] = logs.output
        self.assertRegex(warning, r"POST /v1/renew: http://n0:7333: .*not_found")

    def test_result_that_a_release_a_handover_or_a_report_has_overtaken_is_no_loss(self) -> None:
        self.results = dict.fromkeys(("released", "handed over", "reported"), NOT_HELD)
        self.script(1)
        renewals = [
            self.hold("released", is_releasing=lambda: bool(self.sent)),
            self.hold("handed over", handing_over=True),
            self.hold("reported", is_claim=True, report=protocol.release("k")),
        ]
        self.world.run(20)
        self.assertEqual(([renewal.validity.why_lost() for renewal in renewals], self.losses), (["", "", ""], {}))
        self.assertEqual(names_in(self.sent[-1][1]), ["handed over"])

    def test_on_asked_is_called_once_per_request(self) -> None:
        requests: list[dict[str, Any]] = []
        self.results["a"] = {"status": 200, "expires_in": 30, "asked": {"reason": "disk", "since": "noon"}}
        self.hold(on_asked=requests.append)
        self.world.run(60)
        self.assertEqual([request["reason"] for request in requests], ["disk"])

    def test_claim_that_has_expired_is_renewed_until_the_server_ends_it_and_stays_lost(self) -> None:
        self.network(lambda effect: None if self.world.now < 40 else (0, self.success(effect)))
        claim = self.hold(is_claim=True)
        self.world.at(100, lambda: self.results.update(a=NOT_HELD))
        self.world.run(1000)

        self.assertEqual(self.losses, {"a": 29.7})
        self.assertIn("not renewed in time", claim.validity.why_lost())
        self.assertTrue(all(9 <= gap <= 10 for gap in self.gaps()[-5:]), self.gaps())
        self.assertTrue(100 <= self.times()[-1] <= 110, self.times())

    def test_keeper_that_survives_a_fork_does_not_renew_the_parents_claim(self) -> None:
        """gevent's threads are greenlets, which continue in the child."""
        self.hold(ttl=3, is_claim=True)
        with mock.patch("os.getpid", return_value=-1):
            self.world.run(100)
        self.assertEqual(self.sent, [])


class NodeTest(KeeperCase):
    def setUp(self) -> None:
        super().setUp()
        self.without_jitter()

    def test_stays_at_its_node_when_the_application_moves_on(self) -> None:
        self.hold()
        self.world.at(15, lambda: setattr(self.settings, "preferred", 1))
        self.world.run(45)
        self.assertEqual(self.hosts(), ["n0"] * 4)

    def test_starts_at_the_applications_node_after_45_idle_seconds(self) -> None:
        self.hold(ttl=150)
        self.world.at(15, lambda: setattr(self.settings, "preferred", 1))
        self.world.run(65)
        self.assertEqual(self.hosts(), ["n0", "n1"])

    def test_leaves_a_silent_node_and_closes_its_connections_once(self) -> None:
        self.script(None, 0, 0)
        self.hold()
        self.world.run(30)
        self.assertEqual((self.hosts(), self.world.closed_idle), (["n0", "n1", "n1"], [(13, "n0")]))
        self.assertEqual(self.world.spared_within, [3], "a connection that has had a response since the request works")

    def test_leaves_a_silent_node_after_the_shortest_patience_in_the_request(self) -> None:
        self.script(None, 0)
        self.hold("long")
        self.world.at(8, lambda: self.hold("short", ttl=3))
        self.world.run(9.6)
        self.assertEqual([names_in(effect) for _, effect in self.sent], [["short", "long"], ["short"]])
        self.assertEqual(self.hosts(), ["n0", "n1"])

    def test_keeps_the_connections_only_after_a_temporary_error(self) -> None:
        for reply, closed in ((problem(503, "overloaded"), []), (problem(404, "not_found"), [(11, "n0")])):
            with self.subTest(reply=reply):
                self.setUp()
                self.script((1, reply), 0)
                self.hold()
                self.world.run(15)
                self.assertEqual((self.hosts(), self.world.closed_idle), (["n0", "n1"], closed))
                self.assertFalse(any(self.world.spared_within))

    def test_stays_at_a_node_that_has_renewed_something_since_the_overdue_request_was_sent(self) -> None:
        self.script(2.9, None, 0)
        self.results["gone"] = NOT_HELD
        self.hold("gone")
        self.hold("first")
        self.world.at(2.8, lambda: self.hold("second"))
        self.world.run(16)
        self.assertEqual((self.hosts(), self.world.closed_idle), (["n0"] * 3, []))
        self.assertEqual(self.gaps()[1], 3, "the progress of another round does not restart the patience")

    def test_late_response_does_not_bring_it_back_from_a_newer_node(self) -> None:
        self.script(5, 0, 0)
        self.hold()
        self.world.run(24)
        self.assertEqual(self.hosts(), ["n0", "n1", "n1"])


class SessionTest(KeeperCase):
    def setUp(self) -> None:
        super().setUp()
        self.without_jitter()
        self.listing: list[dict[str, Any]] = []
        self.broken: list[Problem] = []
        self.releases = UnconfirmedReleases()

    def serve(self, delay: float, check_delay: float) -> None:
        """Each probe finds its lock force-released, except for the lock "kept"."""

        def respond(effect: Send) -> Delayed:
            if effect.request.for_keeper:
                return delay, self.success(effect)
            if effect.request.method == "GET":
                return check_delay, response(200, {"locks": self.listing, "key_count": len(self.listing)})
            if "/kept/" in effect.request.path:
                return check_delay, response(200, {"token": 7, "ttl": 30, "expires_in": 30})
            return check_delay, problem(404, "not_held")

        self.network(respond)

    def open_session(self, tokens: list[int], name: str = "s", ttl: float = 30) -> Renewal:
        probe = protocol.renew(protocol.lock_target("db"), "k")
        locks = [SessionLock(token, probe, self.broken.append) for token in tokens]
        session = self.hold(name, ttl, kind="session")
        session.review = SessionReview(session, lambda: locks[len(self.broken) :], self.releases.retry).run
        return session

    def others(self) -> list[str]:
        """Returns the methods of the requests that are not the keeper's."""
        return [effect.request.method for _, effect in self.sent if not effect.request.for_keeper]

    def test_slow_session_notices_a_force_release(self) -> None:
        for delay in (1, 3.5, 8):
            with self.subTest(delay=delay):
                self.setUp()
                self.serve(delay, delay)
                self.open_session([1])
                self.world.run(10 + 3 * delay)  # a renewal, the listing, and a renewal of the lock
                self.assertEqual((len(self.broken), self.losses), (1, {}))

    def test_leases_that_share_a_fencing_token_are_counted(self) -> None:
        for listed, probes in ((2, []), (1, ["POST", "POST"])):
            with self.subTest(listed=listed):
                self.setUp()
                self.serve(0, 0)
                self.listing = [{"token": 7, "held": True}] * listed
                self.open_session([7, 7])
                self.world.run(11)
                self.assertEqual(self.others(), ["GET", *probes])

    def test_lock_that_is_held_does_not_end_the_probes(self) -> None:
        self.serve(0, 0)
        self.listing = [{"token": 7, "held": True}]
        probes = [protocol.renew(protocol.lock_target(name), "k") for name in ("kept", "db")]
        locks = [SessionLock(7, probe, self.broken.append) for probe in probes]
        session = self.hold("s", kind="session")
        session.review = SessionReview(session, lambda: locks, self.releases.retry).run
        self.world.run(11)
        self.assertEqual(len(self.broken), 1)

    def test_long_check_delays_no_renewal_and_is_not_started_twice(self) -> None:
        self.serve(0, 2)
        self.open_session(list(range(50)))
        self.world.run(120)
        self.assertEqual((set(self.gaps()), len(self.broken), len(self.others())), ({10}, 50, 1 + 50))

    def test_at_most_eight_sessions_of_a_response_are_checked_at_a_time(self) -> None:
        self.serve(0, 1)
        self.listing = [{"token": 7, "held": True}]
        self.results["gone"] = NOT_HELD
        self.hold("gone")
        for number in range(20):
            self.open_session([7], str(number))
        for until, checks in ((10.5, 8), (11.5, 16), (15, 20)):
            self.world.run(until)
            self.assertEqual(len(self.others()), checks)

    def test_check_that_never_starts_does_not_prevent_the_next(self) -> None:
        schedules = [Schedule(self.open_session([1], name)) for name in ("s", "t")]
        for case in ("the runner fails, as with a MemoryError", "its task is cancelled before its first step"):
            with self.subTest(case):
                flow = start_reviews(self.settings, schedules, time_without_thread=0)
                next(flow)
                if "cancelled" in case:
                    job: concurrent.futures.Future[None] = concurrent.futures.Future()
                    flow.send(job)
                    self.assertRaises(StopIteration, flow.send, job)
                    self.assertEqual([schedule.is_in_review for schedule in schedules], [True, True])
                    job.cancel()
                flow.close()
                self.assertEqual([schedule.is_in_review for schedule in schedules], [False, False])

    def test_unexpected_error_in_a_check_does_not_skip_the_other_sessions(self) -> None:
        reviews = [mock.Mock(side_effect=KeyError) for _ in range(MAX_REVIEWS + 1)]
        for number, review in enumerate(reviews):
            self.hold(str(number), kind="session").review = review
        with self.assertLogs("doubledutch", "ERROR"):
            self.world.run(11)
        self.assertEqual({review.call_count for review in reviews}, {1})

    def test_check_ends_with_the_session(self) -> None:
        self.serve(0, 1000)
        self.open_session([1]).is_releasing = lambda: self.world.now > 11
        self.world.run(100)
        self.assertEqual(self.others(), ["GET"])

    def test_checks_without_a_thread_but_only_briefly(self) -> None:
        self.world.has_threads = False
        self.serve(0, 1)
        self.open_session(list(range(50)))
        self.world.run(100)
        self.assertEqual((set(self.gaps()), self.losses), ({10}, {}))
        self.assertGreaterEqual(len(self.broken), 9)

    def test_repeated_releases_do_not_cost_a_slow_session_its_lease(self) -> None:
        self.serve(1.6, 1.6)
        for key in "abc":
            self.releases.add(key, protocol.release(key), until=120)
        self.open_session([], ttl=10)
        self.world.run(100)
        self.assertEqual((set(self.others()), self.losses), ({"DELETE"}, {}))
