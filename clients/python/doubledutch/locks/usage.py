"""Collects the actual usage of a lease's rate limits, which is reported with its release."""

from ..call.protocol import Json

MAX_USED = 1_000_000_000


class Usage:
    """The usage reports of one lease: at most one for each of its locks."""

    def __init__(self, locks: dict[str, Json]) -> None:
        """`locks` has the grant's fields for each lock."""
        self._locks = locks
        self._rate_limits = [name for name, lock in locks.items() if "per" in lock]
        self.amounts: dict[str, int] = {}

    def report(self, amount: int, name: str | None) -> None:
        """Records the usage of one lock. Raises ValueError if the report is invalid."""
        name = self._default_lock() if name is None else name
        if name not in self._locks:
            raise ValueError(f"cannot report usage of {name!r}: the locks of this lease are {self._names()}")
        if name not in self._rate_limits:
            raise ValueError(f"cannot report usage of {name!r}: it is not a rate limit")
        if isinstance(amount, bool) or not isinstance(amount, int) or not 0 <= amount <= MAX_USED:
            raise ValueError(f"the usage of {name!r} must be an integer from 0 to {MAX_USED}, got {amount!r}")

        self.amounts[name] = amount

    def _default_lock(self) -> str:
        """Returns the only lock that a report without a name can refer to."""
        candidates = list(self._locks)
        if len(candidates) > 1:
            # A request for several permits is probably the estimate to correct.
            weighted = [name for name in self._rate_limits if self._locks[name].get("take", 1) > 1]
            candidates = weighted or self._rate_limits

        if len(candidates) != 1:
            raise ValueError(f"pass the name of the rate limit to used(): the locks of this lease are {self._names()}")
        return candidates[0]

    def _names(self) -> str:
        return ", ".join(map(repr, self._locks))
