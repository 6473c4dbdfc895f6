"""Releases leases and queue positions that remain when the process exits."""

from __future__ import annotations

import atexit
import os
import sys
import threading
import time
from typing import Any

from . import signals
from .flow import CLEANUP_TIMEOUT


class Resource:
    """A lease, or an acquire in progress, that must be released at exit."""

    _mark: signals.Mark | None = None  # set if it belongs to the main thread
    _is_held = True
    _runner: Any
    _thread: threading.Thread  # the thread that acquired it

    def _abandon(self, within: float) -> None:
        """Makes a best-effort release, for at most `within` seconds."""
        raise NotImplementedError

    def _is_in_use(self) -> bool:
        """Returns whether work may continue after the exit, in which case the lease must expire."""
        return False

    def __reduce__(self) -> tuple[Any, ...]:
        raise TypeError(
            f"{type(self).__name__} cannot be pickled: pass its lock key or fencing token to the other process instead"
        )


_resources: set[Resource] = set()
_exiting = False  # the process is exiting, so daemon threads must not acquire anything
_hooked_pid = 0  # the ID of the process in which the exit hooks were installed


def register(resource: Resource) -> None:
    """Tracks a resource until `unregister` is called."""
    resource._thread = threading.current_thread()
    _resources.add(resource)
    if _hooked_pid != os.getpid():
        _install_hooks()


def unregister(resource: Resource) -> None:
    _resources.discard(resource)


def of_runner(runner: object) -> list[Any]:
    """Returns the tracked resources of one client's runner."""
    return [resource for resource in _resources.copy() if resource._runner is runner]


def block_if_exiting() -> None:
    """Blocks a daemon thread forever once the process is exiting. Called around each request."""
    if _exiting and threading.current_thread().daemon:
        threading.Event().wait()


def _install_hooks() -> None:
    """Hooks into multiprocessing children and Celery workers, which exit without running atexit."""
    global _hooked_pid
    _hooked_pid = os.getpid()
    for name in ("multiprocessing.util", "billiard.util"):
        util: Any = sys.modules.get(name)
        if util is not None:
            util.Finalize(None, _on_exit, exitpriority=100)
    celery: Any = sys.modules.get("celery.signals")
    if celery is not None:
        celery.worker_process_shutdown.connect(lambda **_: _on_exit(), weak=False)


def _on_exit() -> None:
    global _exiting
    _exiting = True
    _release_all({resource for resource in _resources.copy() if not _delays_exit(resource._thread)})


def _delays_exit(thread: threading.Thread) -> bool:
    """Returns whether the interpreter will wait for this thread before exiting."""
    return thread.is_alive() and not thread.daemon and thread is not threading.current_thread()


def _on_signal_exit() -> None:
    """Releases the main thread's leases and all queue positions.

    Other threads keep their leases, because they may still be using the protected resources.
    """
    global _exiting
    _exiting = True
    _release_all({resource for resource in _resources.copy() if resource._mark is not None or not resource._is_held})


def _release_all(resources: set[Resource]) -> None:
    """Releases the resources within CLEANUP_TIMEOUT in total, so that exit is not delayed."""
    end = time.monotonic() + CLEANUP_TIMEOUT
    while resources:
        resource = next(iter(resources))
        try:
            if not resource._is_in_use():
                resource._abandon(max(end - time.monotonic(), 0.01))
        except BaseException:  # a process pool sends SIGTERM to workers that are already exiting
            _release_all(resources)
            raise
        resources.discard(resource)


def _forget_in_child() -> None:
    global _exiting
    _exiting = False
    _resources.clear()


atexit.register(_on_exit)
signals.before_exit(_on_signal_exit)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_in_child)
