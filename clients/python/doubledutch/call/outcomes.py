"""Classifies the result of an attempt, as docs/contribute/client-rules.md defines it."""

import enum

from ..errors import Problem
from ..transport.wire import Reply, Request, Response, StreamResponse
from . import protocol


class Outcome(enum.Enum):
    SUCCESS = enum.auto()
    TEMPORARY = enum.auto()
    """A retry may succeed."""
    DENIED = enum.auto()
    """The server rejected the credential, which may be in the middle of a rotation."""
    FINAL = enum.auto()
    """A retry would be rejected too."""
    FOREIGN = enum.auto()
    """Something else responded: the address is wrong, or a proxy has no route for the moment."""


def classify(request: Request, reply: Reply) -> tuple[Outcome, protocol.Json, Problem | None]:
    """Returns the class of a reply, the fields of its body, and its error if it has one."""
    if not isinstance(reply, Response):
        outcome = Outcome.FOREIGN if reply.permanent else Outcome.TEMPORARY
        return outcome, {}, None
    if isinstance(reply, StreamResponse):
        return Outcome.SUCCESS, {}, None

    if reply.status < 300:
        fields = protocol.json_object(reply)
        outcome = Outcome.SUCCESS if protocol.is_success(request, fields) else Outcome.TEMPORARY
        return outcome, fields or {}, None

    problem = protocol.problem_of(reply)
    return _classify_error(problem), problem.more, problem


def _classify_error(problem: Problem) -> Outcome:
    # Request Timeout, Too Early, Too Many Requests, and all server errors but Not Implemented.
    if problem.status in (408, 425, 429) or (problem.status >= 500 and problem.status != 501):
        return Outcome.TEMPORARY
    if problem.code in ("unauthorized", "forbidden"):
        return Outcome.DENIED

    # An error without a code is probably not DoubleDutch's, but a size limit is final whoever set it.
    is_too_large = problem.status in (413, 414, 431)
    return Outcome.FINAL if problem.code or is_too_large else Outcome.FOREIGN
