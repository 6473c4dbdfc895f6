"""Builds and sends one POST /v1/renew, and passes its results to the leases.

It does not go through `call`: a retry would repeat leases that have since been released or lost.
"""

import math
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from ..call import protocol
from ..call.flow import Flow, Job, Settings, describe_attempt, leave_unready_node, send
from ..call.outcomes import Outcome, classify
from ..transport.wire import Endpoint, Response
from ..values.safe_log import log
from .schedule import Progress, Schedule

MAX_BODY_SIZE = 32 << 10
"""Half of what a server accepts. That is also fewer than its 1,000 elements."""


def split(due: list[Schedule]) -> Iterator[list[Schedule]]:
    """Divides the leases among requests, the most urgent ones first."""
    part: list[Schedule] = []
    size = empty_size = len(protocol.renew_many([]).body or b"")

    for schedule in sorted(due, key=lambda schedule: schedule.time_left):
        schedule.element = schedule.element or protocol.encode_subject(schedule.renewal.subject)
        own_size = len(schedule.element) + len(",")
        if part and size + own_size > MAX_BODY_SIZE:
            yield part
            part = []
            size = empty_size

        part.append(schedule)
        size += own_size

    if part:
        yield part


@dataclass(eq=False)
class RenewRequest:
    """One attempt to renew some leases. The keeper reads its outcome after `send` has returned."""

    schedules: list[Schedule] = field(repr=False)
    node: int
    sent: float
    patience: float  # the shortest among its leases; after that time, it is overdue
    open_for: float
    earlier_failures: int  # how often the keeper's requests had failed in a row
    progress: Progress  # shared with its leases
    is_judged: bool = False  # the keeper has decided whether to leave its node
    job: Job | None = field(default=None, repr=False)  # which runs `send`
    is_abandoned: bool = False

    # The outcome.
    ended_at: float = math.inf
    renewed: list[Schedule] = field(default_factory=list, repr=False)
    not_renewed: list[Schedule] = field(default_factory=list, repr=False)
    failure: str = ""  # why it has no results
    outcome: Outcome | None = None  # of the HTTP response, if there was one
    code: str = ""  # of that response's error

    def send(self, settings: Settings, overtime: float) -> Flow[None]:
        """Sends the request, and applies its results. It stays open for `overtime` after it is overdue."""
        endpoint = settings.endpoints[self.node]
        request = protocol.renew_many([schedule.element for schedule in self.schedules])
        request.must_end = lambda: self.is_abandoned
        reply = yield from send(settings, endpoint, request, self.patience, overtime=overtime)
        self.ended_at = settings.clock()

        outcome, fields, problem = classify(request, reply)
        results = fields.get("results")
        if outcome is Outcome.SUCCESS and isinstance(results, list) and len(results) == len(self.schedules):
            self._apply(endpoint, results)
            return

        # This says nothing about any lease, whatever the code is. An older server responds with "not_found".
        self.failure = describe_attempt(settings, endpoint, reply, outcome, problem)
        self.not_renewed = self.schedules
        if isinstance(reply, Response):
            self.outcome = Outcome.FOREIGN if problem is None else outcome
            self.code = "" if problem is None else problem.code

        is_timeout = self.outcome is None and self.ended_at >= self.sent + self.patience
        self.record_error(self.failure, is_timeout)

    def abandon(self) -> None:
        """Stops waiting for the response, which closes the connection. The request then has no outcome."""
        self.is_abandoned = True
        if self.job is not None:
            self.job.cancel()

    def record_error(self, why: str, is_timeout: bool) -> None:
        """Gives its leases a cause for the error of their expiry."""
        for schedule in self.schedules:
            if schedule.renewal.renewed_at < self.sent:
                # An earlier error explains more than the last requests, which have had little time.
                schedule.renewal.validity.record_error(why, replace=not is_timeout)

    def react_to_failure(self, settings: Settings) -> Flow[None]:
        """Does the part that may block, and that the keeper therefore does not wait for."""
        if self.code == "unavailable":
            yield from leave_unready_node(settings, settings.endpoints[self.node])

        is_route_rejected = self.outcome in (Outcome.FINAL, Outcome.FOREIGN)
        if is_route_rejected and settings.route_warning.acquire(blocking=False):
            log.warning("cannot renew leases; every server and proxy must accept POST /v1/renew: %s", self.failure)
        else:
            log.debug("a renewal failed: %s", self.failure)

    def _apply(self, endpoint: Endpoint, results: list[Any]) -> None:
        """Passes each result to its lease. A result counts however late it is."""
        for schedule, result in zip(self.schedules, results, strict=True):
            renewal = schedule.renewal
            if protocol.is_renewed(result):
                renewal.extend(self.sent, result)
                self.renewed.append(schedule)
                continue

            self.not_renewed.append(schedule)
            problem = protocol.problem_in(result)
            if problem is None:
                renewal.validity.record_error(f"{endpoint} responded with a result that is not from DoubleDutch")
            elif not protocol.means_ended(problem) or renewal.handing_over:
                renewal.validity.record_error(f"{endpoint}: {problem}")
            elif not renewal.is_releasing():  # a release can overtake a renewal
                renewal.lose(problem)
