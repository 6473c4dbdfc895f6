"""Decides when the keeper sends one lease.

A lease has two times:

- Its pause is a third of its TTL, from when its last successful request was sent.
- Its wait is its patience, from when its last request was sent. A failure of that request replaces
  the wait with a shorter one. The `Progress` of its round restarts the wait.

From a request until the next success, only the wait counts, because the lease may have been sent
before the end of its pause.

For example, a lease has 20 s left when it is due, and the try timeout is 3 s. If no response
arrives, it is sent after 0, 3, 6, 9, 11.75 and 13.8 s, and in the end every 1.5 s.
"""

import math
from dataclasses import dataclass, field

from .renewal import Renewal

RENEW_AFTER = 1 / 3
"""A lease's pause, as a share of its TTL."""
MAX_FIRST_DELAY = 10.0
"""The longest first pause, in seconds. The server takes a holder that has never renewed for one that
does not renew at all, and its findings then advise a force-release.
"""
JOIN_SHARE = 3 / 4
"""The share of its pause or its wait after which a lease joins the request of another."""


def usual_pause(renewal: Renewal) -> float:
    """Returns the seconds between a lease's renewals, without jitter."""
    pause = renewal.validity.ttl * RENEW_AFTER
    return pause if renewal.has_been_renewed else min(pause, MAX_FIRST_DELAY)


@dataclass(eq=False, slots=True)
class Progress:
    """When a request that was sent together with an open one last renewed something.

    The node is then working through that round, and sending the open request's leases again would only slow it.
    """

    at: float = -math.inf


@dataclass(eq=False, slots=True)
class Schedule:
    """What one keeper knows about one lease."""

    renewal: Renewal
    element: bytes = field(default=b"", repr=False)  # its part of a request, once it has been sent
    time_left: float = 0.0  # at the latest step
    has_reported_loss: bool = False
    is_in_review: bool = False  # a session whose review is running, or is waiting for its turn

    sent_at: float = -math.inf  # of its last request
    patience: float = 0.0  # for that request
    renewed_before: float = -math.inf  # when its TTL had started at that time

    waits_since: float = -math.inf
    wait: float = 0.0

    progress: Progress = field(default_factory=Progress)  # of its last request
    latest_restart: float = -math.inf  # of its wait; it leaves the next request at least one try timeout

    def due_at(self, pause: float, share: float = 1.0) -> float:
        """Returns when this share of its pause and of its wait is over."""
        renewed_at = self.renewal.renewed_at
        wait_ends = max(self.waits_since, min(self.progress.at, self.latest_restart)) + self.wait * share
        if renewed_at == self.renewed_before:
            return wait_ends

        pause_ends = renewed_at + pause * share
        if renewed_at >= self.sent_at:
            return pause_ends
        return max(pause_ends, wait_ends)  # an older request has succeeded, and the last one still may

    def note_sent(self, now: float, try_timeout: float, progress: Progress) -> None:
        """Makes the lease due again after its patience, unless a response renews it."""
        self.sent_at = now
        self.patience = min(max(self.time_left / 4, self.renewal.validity.ttl / 20), try_timeout)
        self.renewed_before = self.renewal.renewed_at
        self.waits_since = now
        self.wait = self.patience
        self.progress = progress
        self.latest_restart = now + self.time_left - 2 * try_timeout

    def retry_soon(self, sent: float, now: float, wait: float) -> None:
        """Makes the lease due after `wait`, or after half its patience if that is less.

        It does nothing if the lease has been in a later request than the one that was sent at `sent`.
        """
        if self.sent_at == sent:
            self.waits_since = now
            self.wait = min(wait, self.patience / 2)
