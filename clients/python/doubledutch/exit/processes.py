"""Finds the child processes of this process, on Linux."""

import contextlib
import functools
import os

from ..values.clock import best_clock

# Indexes into the result of _stat.
_STATE = 0
_PARENT_ID = 1
_START_TICK = 19

since_boot = best_clock()
"""The clock of the processes' start times."""


def children() -> dict[int, float]:
    """Returns the running child processes, and when each started."""
    # This call spares a process without children the scan of /proc. It neither waits nor reaps.
    try:
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except AttributeError, ChildProcessError:  # not Linux, or no children
        return {}

    try:
        pids = {int(name) for name in os.listdir("/proc") if name.isdigit()}
    except FileNotFoundError:
        return {}

    others = _other_processes(int(since_boot()))
    started = {pid: start_time(pid) for pid in pids - others}
    others.update(pid for pid, time in started.items() if time is None)
    return {pid: time for pid, time in started.items() if time is not None}


@functools.lru_cache(maxsize=1)
def _other_processes(second: int) -> set[int]:
    """Returns a cache of the processes that are not children, which lasts for one second.

    It spares each of many cancelled holders a scan of all processes. No ID is reused that quickly.
    """
    return set()


def start_time(pid: int) -> float | None:
    """Returns the latest time since boot at which a running child can have started.

    Returns None for any other process.
    """
    fields = _stat(pid)
    is_running = len(fields) > _START_TICK and fields[_STATE] != b"Z"
    if not is_running or int(fields[_PARENT_ID]) != os.getpid():
        return None

    # The kernel rounds the time down to a clock tick.
    return (int(fields[_START_TICK]) + 1) / os.sysconf("SC_CLK_TCK")


def _stat(pid: int) -> list[bytes]:
    """Returns the fields of proc(5) after the name, or none if they cannot be read."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError, PermissionError), open(f"/proc/{pid}/stat", "rb") as file:
        # The name is in parentheses, and may itself contain parentheses and spaces.
        return file.read().rpartition(b")")[2].split()
    return []
