"""Chooses the node for the keeper's requests, and decides when to leave it.

An overloaded node serves renewals on open connections first, and accepts new connections last. The
keeper therefore stays at the node that has renewed last, even if the application's requests time
out there and move on.

For example, two requests overlap at such a node. The first has the keeper's only connection, and
gets its response. The second waits for a new connection, and becomes overdue. But the node has
renewed something since that one was sent, so its leases go to the same node again, on the
connection that works.
"""

import math

from ..call.flow import Settings
from ..transport.transport import MAX_KEEPER_IDLE_TIME


class NodeChoice:
    """The node for the keeper's next request. A node is an index into the client's endpoints."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._current = 0
        self._idle_at = -math.inf  # from then on, the keeper has no connection to the current node
        self._renewed_at: dict[int, float] = {}  # when each node's last renewal arrived
        self.newest_renewal = -math.inf  # when the newest request that has renewed something was sent

    def choose(self, now: float) -> int:
        """Returns the node for a request that is sent now."""
        if now >= self._idle_at:
            self._current = self._settings.preferred % len(self._settings.endpoints)
        self._idle_at = now + MAX_KEEPER_IDLE_TIME
        return self._current

    def note_renewal(self, node: int, sent: float, arrived: float) -> None:
        """Records a success. A late one does not bring the keeper back from a node that has served a newer request."""
        self._renewed_at[node] = arrived
        if sent >= self.newest_renewal:
            self.newest_renewal = sent
            self._current = node

    def leave(self, node: int, sent: float) -> bool:
        """Moves on after a request has failed or is overdue.

        Returns False, and stays, if its node has renewed something since the request was sent.
        """
        if self._renewed_at.get(node, -math.inf) >= sent:
            return False

        if self._current == node:
            self._current = (node + 1) % len(self._settings.endpoints)
        return True
