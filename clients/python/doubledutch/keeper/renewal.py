"""What the keeper and a holder share about one lease, and what the result of a renewal does to it."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from ..call import protocol
from ..call.flow import Flow, Settings, notify
from ..errors import Problem
from ..transport.wire import Request
from .validity import Validity


def _never() -> bool:
    return False


@dataclass(eq=False)
class Renewal:
    """A lease, session or task claim to renew. Any thread may call its methods and its callbacks."""

    what: str
    validity: Validity
    subject: dict[str, str] = field(repr=False)  # its element of POST /v1/renew
    on_asked: Callable[[dict[str, Any]], object] | None = None
    is_claim: bool = False
    is_reserved: bool = False  # a claim whose work has not started

    # Passes a loss on to another thread or to the event loop. The keeper may call it more than once.
    on_lost: Callable[[], object] = lambda: None
    # Only for a session: what follows each renewal, until the given clock time. See sessions.py.
    review: Callable[[Settings, float], Flow[None]] | None = None
    # Whether a release has started. If that release is interrupted, the lease expires.
    is_releasing: Callable[[], bool] = _never
    # Whether its holder cannot run now, and may never run again. It is not renewed meanwhile.
    is_suspended: Callable[[], bool] = _never
    # Whether its holder is gone for good. The lease then expires unreported.
    is_abandoned: Callable[[], bool] = _never

    # A handover is in progress, so a renewal that finds no lease does not mean that it was lost.
    handing_over: bool = False
    # A task's final report, once begun. A renewal that finds the claim ended may have overtaken the
    # report's response, and only that response says whether the claim was lost.
    report: Request | None = None

    # What the renewals have found.
    renewed_at: float = field(init=False)  # when the current TTL started; it moves even for a lost claim
    has_been_renewed: bool = False
    asked: dict[str, Any] | None = None
    has_ended_on_server: bool = False
    ended_during_report: Problem | None = None
    was_lost_while_held: bool = False  # a release may overtake the report of that loss

    def __post_init__(self) -> None:
        self.renewed_at = self.validity.started

    def extend(self, sent: float, fields: protocol.Json) -> bool:
        """Applies a successful renewal whose request was sent at `sent`. Returns whether the lease is valid."""
        is_valid = self.validity.extend(sent, fields["expires_in"])
        self.has_been_renewed = True
        if sent < self.renewed_at:  # a late response has old news
            return is_valid
        self.renewed_at = sent

        before = self.asked
        asked = self.asked = fields.get("asked")
        if asked is None or not is_valid or self.is_releasing():
            return is_valid

        # Every renewal repeats a pending request to release. Its "since" tells a new one apart.
        if asked != before and (before or {}).get("since") != asked.get("since"):
            notify(self.on_asked, asked)
        return True

    def lose(self, problem: Problem) -> None:
        """Applies a result that says that the lease has ended."""
        self.has_ended_on_server = True
        if self.report is not None:
            self.ended_during_report = problem
        else:
            self.note_loss()
            self.validity.lose(str(problem), problem)

    def note_loss(self) -> None:
        """Records whether the application still held the lease when its loss was found."""
        if not self.is_releasing():
            self.was_lost_while_held = True

    def is_loss_to_report(self) -> bool:
        """Returns whether the end of its renewals concerns the application, which is working under it."""
        return not self.is_reserved and self.ended_during_report is None

    def must_hold_off_retry(self) -> bool:
        """Returns whether it is a claim that only this client has given up, and whose function still runs.

        For example, the server is down for 40 s, and a claim with a TTL of 30 s is lost meanwhile.
        The server's clock has stopped too, so it still has the claim. If the renewals ended, the
        claim would expire, and a retry would start beside a function that nothing can stop. They do
        not make the claim valid again.
        """
        is_working = self.is_claim and not self.is_reserved and self.report is None and not self.is_releasing()
        return is_working and not self.has_ended_on_server and self.validity.is_lost_only_by_expiry()
