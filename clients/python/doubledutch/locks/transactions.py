"""Rejects a lock or a task that would end before Django commits the work done under it.

For example, a view under ATOMIC_REQUESTS acquires a lock, increments a counter and releases the
lock. Django commits only after the view has returned, so the next holder can read the old value.

Keeping the lock until the commit would not help. Django has no hook for a rollback, a second block
in the same transaction would wait for the first, and an older snapshot still loses updates.
"""

from ..call.protocol import Json, Target
from ..values.imported import if_imported

MIN_DJANGO = (4, 1)
"""The first version that lists a connection's atomic blocks, and the connections that are in use."""


def reject_in_transaction(target: Target) -> None:
    """Raises RuntimeError inside a transaction, unless the target only limits a rate or concurrency."""
    remedy = _remedy_if_in_transaction()
    if remedy is None:
        return

    locks = target.fields.get("names") or target.fields.get("any") or [target.fields]
    if all(map(_is_limit, locks)):
        return

    kind = "task" if target.is_task else "lock"
    raise RuntimeError(
        f"the {kind} {', '.join(map(repr, target.names))} would end before Django commits the open transaction: "
        f"begin the transaction inside the {kind}, and {remedy}; "
        f"if the {kind} protects nothing in the database, pass allow_in_transaction=True"
    )


def _is_limit(lock: Json) -> bool:
    """Returns whether it is a rate limit or a semaphore, neither of which protects an update."""
    return bool(lock.get("per")) or lock.get("slots", 1) > 1


def _remedy_if_in_transaction() -> str | None:
    """Returns how to leave the transaction that a write of the calling thread would join, if there is one.

    The transaction around a TestCase does not count.
    """
    connections = if_imported("django.db", "connections")
    if connections is None or if_imported("django", "VERSION") < MIN_DJANGO:
        return None
    if not if_imported("django.conf", "settings").configured:
        return None

    # Without autocommit, the first query begins a transaction. That includes a database to which
    # this thread has not connected yet.
    autocommits = {alias: settings["AUTOCOMMIT"] for alias, settings in connections.settings.items()}
    for connection in connections.all(initialized_only=True):
        if not all(getattr(block, "_from_testcase", False) for block in connection.atomic_blocks):
            return "exempt a view from ATOMIC_REQUESTS with transaction.non_atomic_requests"

        if connection.atomic_blocks:
            autocommits[connection.alias] = True  # the TestCase has turned it off
        elif connection.connection is not None:
            autocommits[connection.alias] = connection.autocommit

    for alias, has_autocommit in autocommits.items():
        if not has_autocommit:
            return f"turn on autocommit for the database {alias!r}"
    return None
