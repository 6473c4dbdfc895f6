"""Releases leases and queue positions that remain when the process exits."""

from __future__ import annotations

import atexit
import os
import sys
import threading
import time
from typing import Any

from . import ending
from .flow import GIVE_UP_WITHIN


class Possession:
    """A lease, or an acquire in progress, that must be released at exit."""

    _mark: ending.Mark | None = None  # set if it belongs to the main thread
    _is_held = True
    _runner: Any
    _thread: threading.Thread  # the thread that acquired it

    def _abandon(self, within: float) -> None:
        """Makes a best-effort release, for at most `within` seconds."""
        raise NotImplementedError

    def __reduce__(self) -> tuple[Any, ...]:
        raise TypeError(f"{type(self).__name__} belongs to its process. Send its key or its token to the other one")


_all: set[Possession] = set()
_over = False  # the process is exiting, so daemon threads must not acquire anything
_prepared = 0  # the ID of the process in which the exit hooks were installed


def note(what: Possession) -> None:
    """Tracks a resource until `unregister` is called."""
    what._thread = threading.current_thread()
    _all.add(what)
    if _prepared != os.getpid():
        _prepare()


def forget(what: Possession) -> None:
    _all.discard(what)


def of(runner: object) -> list[Any]:
    """Returns the tracked resources of one client's runner."""
    return [what for what in _all.copy() if what._runner is runner]


def stay_if_over() -> None:
    """Blocks a daemon thread forever once the process is exiting. Called around each request."""
    if _over and threading.current_thread().daemon:
        threading.Event().wait()


def _prepare() -> None:
    """Hooks into multiprocessing children and Celery workers, which exit without running atexit."""
    global _prepared
    _prepared = os.getpid()
    for name in ("multiprocessing.util", "billiard.util"):
        util: Any = sys.modules.get(name)
        if util is not None:
            util.Finalize(None, _end_process, exitpriority=100)
    celery: Any = sys.modules.get("celery.signals")
    if celery is not None:
        celery.worker_process_shutdown.connect(lambda **_: _end_process(), weak=False)


def _end_process() -> None:
    global _over
    _over = True
    _give_back({what for what in _all.copy() if not _is_at_work(what._thread)})


def _is_at_work(thread: threading.Thread) -> bool:
    """Returns whether the interpreter will wait for this thread before exiting."""
    return thread.is_alive() and not thread.daemon and thread is not threading.current_thread()


def _end_by_signal() -> None:
    """Releases the main thread's leases and all queue positions.

    Other threads keep their leases, because they may still be using the protected resources.
    """
    global _over
    _over = True
    _give_back({what for what in _all.copy() if what._mark is not None or not what._is_held})


def _give_back(left_behind: set[Possession]) -> None:
    """Releases the resources within CLEANUP_TIMEOUT in total, so that exit is not delayed."""
    end = time.monotonic() + GIVE_UP_WITHIN
    while left_behind:
        what = next(iter(left_behind))
        try:
            what._abandon(max(end - time.monotonic(), 0.01))
        except BaseException:  # a process pool sends SIGTERM to workers that are already exiting
            _give_back(left_behind)
            raise
        left_behind.discard(what)


def _forget_in_child() -> None:
    global _over
    _over = False
    _all.clear()


atexit.register(_end_process)
ending.at_last(_end_by_signal)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_in_child)
