"""The keeper, which renews all leases of one client by the rules in docs/contribute/client-rules.md.

This package calls sessions and task claims leases too. One renewal takes this path:

1. `Keeper.step` runs on a timer, and finds the leases that are due (schedule.py).
2. It puts them into one POST /v1/renew (request.py), for the node that has renewed last (nodes.py).
3. Each result extends or ends the validity of its lease (renewal.py).

Leases share requests, but never a time limit. A request is one attempt, and is never retried. A
lease is simply due again if no response has renewed it in time.

For example, two leases have TTLs of 30 s and 3 s, and responses take 2.5 s. Both are due, and share
a request. The short lease is sent again after 0.5 s, and is lost after 2 s. The request stays open,
and its response renews the long lease.

There is no mutex, because a signal handler that uses the client would deadlock on it. Instead, only
`step` changes the schedules and the choice of node. A request runs beside it, applies its results
to the leases, and leaves the rest of its outcome for the next step.
"""

import math
from collections import deque

from ..call.flow import MAX_SLEEP, CloseIdle, Flow, Settings, Spawn
from ..call.outcomes import Outcome
from ..values.safe_log import log
from .nodes import NodeChoice
from .renewal import Renewal
from .request import RenewRequest, split
from .schedule import JOIN_SHARE, Progress, Schedule, usual_pause
from .sessions import start_reviews

MAX_JITTER = 0.1
"""The share by which the pauses may be shortened, so that clients drift apart."""
OPEN_FOR_TIMEOUTS = 5
"""A request stays open for at most this many try timeouts, unless it is the oldest that would stay open for longer."""
MAX_OPEN_REQUESTS = 32
"""Beside this many of earlier steps, a request ends when it is overdue. An outage would otherwise use
up threads and file descriptors.
"""
FIRST_RETRY_WAIT = 0.025
"""The wait after a failed request, in seconds. It doubles with each failure in a row."""
MAX_DOUBLINGS = 32


class Keeper:
    """Any thread may add and discard leases. A subclass supplies the timer, which runs one step at a time."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._schedules: dict[Renewal, Schedule] = {}
        self._open: set[RenewRequest] = set()
        self._ended: deque[RenewRequest] = deque()  # requests whose outcome the next step must read
        self._nodes = NodeChoice(settings)
        self._jitter = self._draw_jitter()  # all leases share it, so that they stay together
        self._failures = 0  # how often requests have failed in a row

        self.first_success = math.inf  # when a response first renewed something
        self.last_failure = -math.inf  # when the newest request that has failed or is overdue was sent

    def add(self, renewal: Renewal) -> None:
        """Renews a lease until it is discarded or lost."""
        self._schedules[renewal] = Schedule(renewal)
        self._step_by(min(renewal.renewed_at + self._pause_of(renewal), renewal.validity.end))  # max_hold may come first

    def discard(self, renewal: Renewal) -> None:
        """Leaves its open requests alone, because ending one would close a connection that other leases need."""
        self._schedules.pop(renewal, None)

    def step(self) -> Flow[float]:
        """Sends the leases that are due, and reports those that have expired. It waits for neither.

        Returns the time for the next step, or infinity if the keeper is idle.
        """
        now = self._settings.clock()
        while self._ended:
            yield from self._read_outcome(self._ended.popleft())
        for request in self._open:  # first, so that no new request takes a dead connection
            if not request.is_judged and request.sent + request.patience <= now:
                yield from self._give_up_waiting(request)
        self._abandon_overtaken(now)

        active, lost, next_look = self._sort_leases(now)
        next_due = self._next_due(active)
        if next_due <= now:
            yield from self._send_due(active, now)
            next_due = self._next_due(active)
        if lost:
            yield from self._report_expiries(lost)

        overdue_at = [request.sent + request.patience for request in self._open if not request.is_judged]
        if not self._schedules and not overdue_at:
            return math.inf
        # Timers stop during a system suspend, so only a look at the clock shows that leases have become due.
        return min(next_due, next_look, now + MAX_SLEEP, *overdue_at)

    def _step_by(self, moment: float) -> None:
        """Has the timer run a step no later than `moment`, and within MAX_SLEEP."""
        raise NotImplementedError

    def _pause_of(self, renewal: Renewal) -> float:
        return usual_pause(renewal) * self._jitter

    def _draw_jitter(self) -> float:
        return 1 - MAX_JITTER * self._settings.random()

    def _sort_leases(self, now: float) -> tuple[list[Schedule], list[Schedule], float]:
        """Returns the leases that may be sent, those whose loss is not reported yet, and when that can next change."""
        active: list[Schedule] = []
        lost: list[Schedule] = []
        next_look = math.inf

        for renewal, schedule in self._schedules.copy().items():
            schedule.time_left = renewal.validity.remaining_without_max_hold()
            if renewal.ended_during_report is not None or renewal.is_abandoned():
                self.discard(renewal)
                continue

            if schedule.time_left:
                next_look = min(next_look, renewal.validity.end)
            else:
                if not schedule.has_reported_loss:
                    renewal.note_loss()
                    lost.append(schedule)
                if not renewal.must_hold_off_retry():
                    if schedule.has_reported_loss:
                        self.discard(renewal)
                    continue
                schedule.time_left = renewal.validity.ttl

            if renewal.is_suspended():
                next_look = min(next_look, now + renewal.validity.ttl / 20)
            elif not renewal.is_releasing():
                active.append(schedule)

        return active, lost, next_look

    def _next_due(self, active: list[Schedule]) -> float:
        return min((schedule.due_at(self._pause_of(schedule.renewal)) for schedule in active), default=math.inf)

    def _send_due(self, active: list[Schedule], now: float) -> Flow[None]:
        """Sends the leases that are due, together with those that soon will be."""
        due = [schedule for schedule in active if schedule.due_at(self._pause_of(schedule.renewal), JOIN_SHARE) <= now]
        self._jitter = self._draw_jitter()
        for part in split(due):
            yield from self._start_request(part, now)

    def _start_request(self, schedules: list[Schedule], now: float) -> Flow[None]:
        try_timeout = self._settings.try_timeout
        progress = Progress()
        for schedule in schedules:
            schedule.note_sent(now, try_timeout, progress)
        patience = min(schedule.patience for schedule in schedules)
        open_for = self._open_for(max(schedule.time_left for schedule in schedules), now)
        request = RenewRequest(schedules, self._nodes.choose(now), now, patience, open_for, self._failures, progress)
        older_requests = sum(other.sent < now for other in self._open)
        overtime = open_for - patience if older_requests < MAX_OPEN_REQUESTS else 0.0

        request.job = yield Spawn(self._run_request(request, overtime), is_detached=True)
        self._open.add(request)
        if request.job is None:  # with no thread available, a short wait is the only way to renew anything
            yield from self._run_request(request, overtime=0.0)

    def _open_for(self, longest_time_left: float, now: float) -> float:
        """Returns how long a request stays open. Its end closes its connection, which an overloaded server may not replace."""
        open_for = max(longest_time_left, self._settings.try_timeout)
        limit = OPEN_FOR_TIMEOUTS * self._settings.try_timeout

        # One request is enough to await a very slow server.
        has_older_long_request = any(request.sent < now and request.open_for > limit for request in self._open)
        return min(open_for, limit) if has_older_long_request else open_for

    def _abandon_overtaken(self, now: float) -> None:
        """Ends the requests that have outlasted the usual limit, if a newer one has renewed something.

        A request that the network has swallowed would otherwise keep all others short for as long as
        its longest lease lasts.
        """
        sent_before = min(self._nodes.newest_renewal, now - OPEN_FOR_TIMEOUTS * self._settings.try_timeout)
        for request in [request for request in self._open if request.sent < sent_before]:
            self._open.discard(request)
            request.abandon()

    def _run_request(self, request: RenewRequest, overtime: float) -> Flow[None]:
        """Runs beside the steps. After an unexpected error, its leases are due again as after a timeout."""
        try:
            try:
                yield from request.send(self._settings, overtime)
            finally:
                if not request.is_abandoned:  # no step may follow, and the queue would keep its leases alive
                    self._ended.append(request)
            self._step_by(request.ended_at if request.not_renewed else self._next_due(request.renewed))

            for schedule in request.not_renewed:
                if schedule.renewal.was_lost_while_held:
                    schedule.renewal.on_lost()
            if request.failure:
                yield from request.react_to_failure(self._settings)
            yield from start_reviews(self._settings, request.renewed, time_without_thread=request.patience)
        except Exception:
            log.exception("a renewal failed with an unexpected error")

    def _read_outcome(self, request: RenewRequest) -> Flow[None]:
        self._open.discard(request)
        request.progress.at = -math.inf  # it must not delay the next request
        if request.renewed:
            self._nodes.note_renewal(request.node, request.sent, request.ended_at)
            self.first_success = min(self.first_success, request.ended_at)
            for other in self._open:
                if other.sent == request.sent:
                    other.progress.at = request.ended_at

        wait = math.inf
        if request.failure:
            wait = FIRST_RETRY_WAIT * 2 ** min(request.earlier_failures, MAX_DOUBLINGS)
            if self._failures == request.earlier_failures:  # requests that were sent together count as one failure
                self._failures += 1
        elif request.renewed or request.not_renewed:
            self._failures = 0

        for schedule in request.not_renewed:
            schedule.retry_soon(request.sent, request.ended_at, wait)
        if request.failure:
            yield from self._judge(request, request.outcome)

    def _give_up_waiting(self, request: RenewRequest) -> Flow[None]:
        """Treats an overdue request as a failure of its node, but leaves it open."""
        request.record_error(f"timed out waiting for {self._settings.endpoints[request.node]}", is_timeout=True)
        yield from self._judge(request, outcome=None)

    def _judge(self, request: RenewRequest, outcome: Outcome | None) -> Flow[None]:
        """Decides whether to leave the node of a request that has failed or is overdue. Each request has one say.

        `outcome` comes from its response, if it has had one.
        """
        if request.is_judged:
            return
        request.is_judged = True
        self.last_failure = max(self.last_failure, request.sent)

        # After a temporary error, the connections work, and are the first to serve a renewal when an
        # overload or an election is over.
        if not self._nodes.leave(request.node, request.sent) or outcome is Outcome.TEMPORARY:
            return

        # After any other response, a new connection lets a load balancer choose another node. Without
        # a response, only the connections that were idle all along are suspect. So a request that
        # found none idle, and never got a new one, closes nothing.
        spare_within = self._settings.clock() - request.sent if outcome is None else 0.0
        endpoint = self._settings.endpoints[request.node]
        yield CloseIdle(self._settings.routes.get(endpoint, endpoint), with_keepers=True, spare_within=spare_within)

    def _report_expiries(self, lost: list[Schedule]) -> Flow[None]:
        """Reports them beside the steps, because an outage can end thousands of leases at once."""
        if (yield Spawn(_report(lost))) is None:
            yield from _report(lost)

        for schedule in lost:
            schedule.has_reported_loss = True


def _report(lost: list[Schedule]) -> Flow[None]:
    yield from ()  # a flow without effects
    for schedule in lost:
        schedule.renewal.on_lost()
