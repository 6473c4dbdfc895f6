"""Value types for lock state and events, and their parsers."""

from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True)
class Stop:
    """The force-release of a lease that keeps its lock until its holder releases it or it expires."""

    by: str
    """The operator, or "" if that is unknown."""
    reason: str


@dataclass(frozen=True)
class Holder:
    """A holder of a lock. Its lock key is never exposed."""

    token: int
    owner: str
    metadata: str
    shared: bool
    since: str
    expires_in: float
    stopping: Stop | None = None
    """Set if an operator has force-released the lease, which has then ended for its holder."""


@dataclass(frozen=True)
class Blocker:
    """A lease, a waiter or a lock delay that blocks a request from another lock.

    That lock is a subtree lock above the requested name, or a lock below a requested subtree. All
    fields are empty if the client has no permission to read it.
    """

    name: str
    owner: str
    token: int | None
    """The fencing token of a lease; None for a waiter or a lock delay."""
    queued: bool
    """Whether the owner is a waiter that has queued earlier."""


def blocker_of(fields: dict[str, Any]) -> Blocker | None:
    """Returns the blocker that a lock, a waiter or an error response names, if any."""
    by = fields.get("blocked_by")
    return None if by is None else Blocker(by.get("name", ""), by.get("owner", ""), by.get("token"), by.get("queued", False))


@dataclass(frozen=True)
class Waiter:
    """A waiter in a lock's queue. Position 1 is next."""

    position: int
    owner: str
    metadata: str
    shared: bool
    since: str
    head_start: float = 0.0
    """The head start that is in effect, in seconds."""
    blocked_by: Blocker | None = None


@dataclass(frozen=True)
class LockState:
    """The state of a lock. The lists have at most 1000 entries; the counts are always complete."""

    name: str
    held: bool
    holders: list[Holder]
    holder_count: int
    queue: list[Waiter]
    queue_length: int
    raw: dict[str, Any] = field(repr=False)
    """The complete JSON response."""

    @property
    def tree(self) -> bool:
        """Whether the lock is in use as a subtree lock."""
        return bool(self.raw.get("tree"))

    @property
    def blocked_by(self) -> Blocker | None:
        """What blocks a new exclusive request because of a subtree lock, even if not `held`."""
        return blocker_of(self.raw)


def lock_state(fields: dict[str, Any]) -> LockState:
    holders = [_holder(h) for h in fields["holders"]]
    queue = [_waiter(w) for w in fields["queue"]]
    return LockState(fields["name"], fields["held"], holders, fields["holder_count"], queue, fields["queue_length"], fields)


def _holder(h: dict[str, Any]) -> Holder:
    stop = h.get("stopping")
    stopping = None if stop is None else Stop(stop.get("by", ""), stop.get("reason", ""))
    return Holder(
        h["token"], h.get("owner", ""), h.get("metadata", ""), h["mode"] == "shared", h["since"], float(h["expires_in"]), stopping
    )


def _waiter(w: dict[str, Any]) -> Waiter:
    return Waiter(
        w["position"], w.get("owner", ""), w.get("metadata", ""), w["mode"] == "shared", w["since"],
        float(w.get("head_start", 0)), blocker_of(w),
    )  # fmt: skip


MISSED = "missed"


@dataclass(frozen=True)
class Event:
    """A lock or task event.

    `kind` is a value from the OpenAPI document, such as granted, released or task_done. Newer
    servers may add kinds. After `missed`, events were lost: read the current state and continue.
    """

    kind: str
    name: str
    data: dict[str, Any]
    id: str | None

    @property
    def token(self) -> int | None:
        token: int | None = self.data.get("token")
        return token
