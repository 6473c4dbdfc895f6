"""Run-once tasks: the options and flows that both clients share."""

from __future__ import annotations

import contextvars
import json
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Callable, TypeVar, Union

from . import protocol, values
from .acquiring import Ask, Keeping, Place, renew_once
from .errors import LeaseLost, NotDone, Refused, ResultNotKept, TaskBusy, TaskFailed, TaskUnknown, Unavailable
from .flow import Bound, Flow, Settings, call, log
from .interruptions import is_of_program
from .protocol import Target

Function = TypeVar("Function", bound=Callable[..., Any])
NameOf = Union[str, Callable[..., str]]
"""A task name, or a function that derives it from the arguments of the call."""


@dataclass(frozen=True)
class Plan:
    """A task's schedule, retry and retention settings. Times are in seconds."""

    keep: float | None = None
    max_attempts: int | None = None
    retry_delay: float | None = None
    at_most_once: bool = False
    every: float | None = None
    cron: str | None = None
    zone: str | None = None
    at_least: float | None = None
    start_within: float | None = None

    def __post_init__(self) -> None:
        times = {name: getattr(self, name) for name in ("keep", "retry_delay", "every", "at_least", "start_within")}
        values.check_seconds(**times)
        if self.start_within is not None and self.every is None and self.cron is None:
            raise ValueError("start_within needs a schedule: every or cron")
        if self.start_within is not None and not self.start_within >= 0:
            raise ValueError(f"start_within must be 0 or more, and not {self.start_within}")

    def members(self) -> dict[str, Any]:
        members: dict[str, Any] = {
            "keep": self.keep, "max_attempts": self.max_attempts, "retry_delay": self.retry_delay, "every": self.every,
            "cron": self.cron, "zone": self.zone, "at_least": self.at_least,
        }  # fmt: skip
        if self.at_most_once:
            members["at_most_once"] = True
        return members


@dataclass(frozen=True)
class Done:
    """The outcome of a task."""

    result: Any
    mine: bool
    """Whether this call ran the function."""
    attempt: int
    owner: str
    """The owner of the claim that completed the task."""
    token: int
    left_out: str = ""
    """Why this scheduled run was skipped, or "" if it was not. See `start_within`."""


LEFT_OUT = "not run: the run of "
"""The prefix of a skipped run's result, the same in all clients. No JSON result starts with it."""
FIRST_START = 60.0
"""How late the first run of a cron task may start, in seconds."""


def start_bound(s: Settings, name: str, plan: Plan) -> Flow[float | None]:
    """Returns how late a run may start, or None if there is no limit.

    A cron task without a record was deployed after its last scheduled time, so a default limit
    applies. With `keep`, the record may simply have expired, so it does not.
    """
    if plan.start_within is not None or plan.cron is None or (plan.keep is not None and plan.keep >= 0):
        return plan.start_within
    now = s.clock()
    try:
        answered = yield from call(s, protocol.show_task(name), s.patience, s.try_timeout, bound=Bound(now, now))
    except Unavailable:
        return None
    return FIRST_START if answered.problem is not None and answered.problem.code == "no_task" else None


def leave_out_if_late(
    s: Settings, target: Target, key: str, members: dict[str, Any], plan: Plan, bound: float | None, k: Keeping
) -> Flow[Done | None]:
    """Completes the run as skipped, for all callers, if it would start too late.

    If no server reports the delay, the run proceeds: the limit is for missed runs, not for slow
    servers.
    """
    start = (members.get("slot") or {}).get("start")
    if bound is None or start is None:
        return None
    if plan.start_within is None and members["attempt"] > 1:
        return None  # the default limit is only for a new task's first attempt
    try:
        answered = yield from call(s, protocol.show_task(target.names[0]), s.patience, s.try_timeout)
    except Unavailable:
        return None
    since = answered.members.get("since")
    late = _moment(since) - _moment(start) if since else 0.0
    if late <= bound:
        return None
    why = f"{LEFT_OUT}{start[:16].replace('T', ' ')} UTC would begin {late:.0f} s late, and may be {bound:g} s late"
    log.info("%s: %s", target.names[0], why)
    yield from complete(s, target, key, why, None, k)
    return Done(None, False, members["attempt"], "", members["token"], why)


def _moment(text: str) -> float:
    """Parses a server timestamp, which is in UTC."""
    return datetime.strptime(text[:19] + "+0000", "%Y-%m-%dT%H:%M:%S%z").timestamp() + float("0" + text[19:].rstrip("Z"))


@dataclass(frozen=True)
class Order:
    """The arguments of `once`."""

    name: NameOf
    plan: Plan
    ttl: float | None
    wait: float | None
    metadata: str | None
    on_lost: Callable[[Any], object] | None
    on_wait: Callable[[Place], object] | None

    def ask(self, s: Settings, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Ask:
        """Returns the acquisition that claims the task for a call with these arguments."""
        values.check_seconds(ttl=self.ttl, wait=self.wait)
        name = self.name(*args, **kwargs) if callable(self.name) else self.name
        ttl = s.ttl if self.ttl is None else self.ttl
        common = {"ttl": ttl, "owner": s.owner_now(), "metadata": self.metadata}
        return Ask(protocol.task_target(name, self.plan.members()), ttl, self.wait, common, self.on_wait)


def outcome(name: str, members: dict[str, Any]) -> Done:
    """Returns the outcome of a task that this client did not claim, or raises if it is not done."""
    status, who = members.get("status"), members.get("owner") or "somebody"
    if status == "done":
        text = members.get("result", "")
        late = text if text.startswith(LEFT_OUT) else ""
        result = None if late else decode_result(text)
        return Done(result, False, members.get("attempt", 0), members.get("owner", ""), members.get("token", 0), late)
    if status == "failed":
        error = str(members.get("error", ""))
        raise TaskFailed(f"the task {name!r} has failed, with no attempts left: {error}", error)
    if status == "unknown":
        raise TaskUnknown(f"the task {name!r} may be done only once, and {who} was lost while doing it")
    if status == "running":
        raise TaskBusy(f"the task {name!r} is being done by {who}")
    raise TaskBusy(f"the task {name!r} cannot be claimed before {members.get('claimable_in', 0)} s have passed")


def try_encode(value: Any) -> tuple[str, ResultNotKept | None]:
    """Encodes a result as JSON. On failure, returns "" and the error to raise.

    The task must be reported as done even if its result cannot be stored.
    """
    if value is None:
        return "", None
    try:
        text = json.dumps(value, allow_nan=False)
    except (TypeError, ValueError, RecursionError) as error:
        if is_of_program(error):
            raise
        return "", ResultNotKept(f"the task is done, but its result is not JSON: {error}")
    if len(text) > protocol.MAX_TASK_TEXT:
        most = protocol.MAX_TASK_TEXT
        return "", ResultNotKept(f"the task is done, but its result has {len(text)} bytes as JSON; at most {most} are kept")
    return text, None


def decode_result(text: str) -> Any:
    """Decodes a result. Text that is not JSON came from another client and is returned unchanged.
    """
    if not text:
        return None
    try:
        return json.loads(text)
    except ValueError as error:
        if is_of_program(error):
            raise
        return text


def complete(s: Settings, target: Target, key: str, text: str, keep: float | None, k: Keeping) -> Flow[None]:
    """Reports success. Raises LeaseLost if the claim was lost, so the task may run twice."""
    answered = yield from call(s, protocol.complete(target, key, text), s.patience, s.try_timeout)
    problem = answered.problem
    if problem is None:
        return
    if problem.code == "not_claimant" and answered.repeated and keep == 0:
        return  # an earlier attempt succeeded, and keep=0 deleted the record
    if problem.status in (404, 409):
        k.validity.lose(str(problem), problem)
        raise LeaseLost(f"{k.what} was lost before it was reported as done: {problem}", problem)
    raise Refused(problem)


def report_failure(s: Settings, target: Target, key: str, error: BaseException, at_most_once: bool) -> Flow[None]:
    """Reports a failed attempt.

    An at-most-once task that may have had an effect is released instead. That makes its outcome
    unknown, so it is not retried until an operator settles it.
    """
    if at_most_once and not isinstance(error, NotDone):
        request = protocol.release(key)
    else:
        request = protocol.fail(target, key, f"{type(error).__name__}: {error}")
    yield from call(s, request, s.patience, s.try_timeout)


def report_progress(s: Settings, target: Target, key: str, text: str, k: Keeping) -> Flow[None]:
    """Publishes a progress message, which also renews the claim. Raises LeaseLost."""
    yield from renew_once(s, k, protocol.renew(target, key, protocol.clip(text)))
    k.validity.check(k.what)


current: contextvars.ContextVar[Any] = contextvars.ContextVar("doubledutch-claim")
"""The claim of the running task. Outside a task, it is unset, None, or a claim that has ended."""


def current_claim() -> Any:
    """Returns the claim of the running task, or raises LookupError."""
    claim = current.get(None)
    if claim is None or claim._ended:
        raise LookupError("no function of once is running here")
    return claim
