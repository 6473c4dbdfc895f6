"""Gives up queue positions, and sends the releases and reports of finished work, when the process exits.

An exit releases nothing that is still held, because it proves nothing about the work: a daemon
thread, a database or a later exit hook may still be using the lock. Such a lease is renewed for as
long as the process lives, and then expires. The exit only warns of it.
"""

import atexit
import os
import threading
import time
from typing import Any

from ..call.flow import CLEANUP_TIMEOUT
from ..values.imported import if_imported
from ..values.safe_log import log
from . import signals

EXIT_TIMEOUT = 5.0
"""For how many seconds an exit starts releases. See ExitDeadline."""


class Resource:
    """A lease, an acquire in progress or an outstanding release, which an exit must deal with."""

    _mark: signals.Mark | None = None  # set if it belongs to the main thread
    _is_unsent = False  # its work has finished, so it goes first in case time runs out
    _runner: Any
    _loop: object = None  # the event loop that acquired it, if any
    _thread: threading.Thread  # the thread that acquired it
    _pid: int  # the process that acquired it

    def _abandon(self, within: float) -> bool:
        """Tries to release it for about `within` seconds. Returns False if no server responded.

        `Unsent` can take longer. It first sends all of its client's unsent requests, with an
        ExitDeadline of their own, and it gets `within` seconds again to fail over.
        """
        raise NotImplementedError

    def _servers(self) -> str:
        """Identifies its servers, which several clients may share."""
        return str(self._runner.settings.endpoints)

    def _is_in_use(self) -> bool:
        """Returns whether its work may continue, in which case an exit must leave it to expire."""
        return False

    def _name_in_warning(self) -> str | None:
        """Returns how the warning about leases that stay held names it, or None to leave it out."""
        return None

    def __reduce__(self) -> tuple[Any, ...]:
        raise TypeError(
            f"{type(self).__name__} cannot be pickled: pass its lock key or fencing token to the other process instead"
        )


class ExitDeadline:
    """Limits the releases at the end of a process or of an event loop.

    No release, or round of releases, starts after EXIT_TIMEOUT. The time is checked only between
    them, so the last one can end later, as when it waits in a moving connection queue. Servers that
    have not responded to one release within CLEANUP_TIMEOUT are sent no more.
    """

    def __init__(self) -> None:
        self._end = time.monotonic() + EXIT_TIMEOUT
        self._unresponsive: set[str] = set()

    def time_for(self, resource: Resource) -> float:
        """Returns how many seconds a release may take, or 0 if the resource is left to expire."""
        if resource._servers() in self._unresponsive:
            return 0.0
        return self.time_for_one()

    def time_for_one(self) -> float:
        """Like `time_for`, but even if the servers have not responded."""
        return min(max(self._end - time.monotonic(), 0.0), CLEANUP_TIMEOUT)

    def record_silence(self, resource: Resource) -> None:
        self._unresponsive.add(resource._servers())


_resources: set[Resource] = set()
_left_by_signal: list[str] = []  # for the warning: the leases whose blocks a signal has ended
_exiting = False  # the process is exiting, so daemon threads must not acquire anything
_hooked_pid = 0  # the ID of the process in which the exit hooks were installed


def register(resource: Resource) -> None:
    """Tracks a resource until `unregister` is called."""
    resource._thread = threading.current_thread()
    resource._pid = os.getpid()
    _resources.add(resource)
    if _hooked_pid != resource._pid:
        _install_hooks()


def unregister(resource: Resource) -> None:
    _resources.discard(resource)


def is_registered(resource: Resource) -> bool:
    return resource in _resources


def of_runner(runner: object) -> list[Any]:
    """Returns the tracked resources of one client's runner."""
    return [resource for resource in _own_resources() if resource._runner is runner]


def of_loop(loop: object) -> list[Any]:
    """Returns the tracked resources of one event loop, for all clients."""
    return [resource for resource in _own_resources() if resource._loop is loop]


def _own_resources() -> list[Resource]:
    """Leaves out a parent's resources, which remain under uWSGI, because it runs no fork hooks."""
    pid = os.getpid()
    return [resource for resource in _resources.copy() if resource._pid == pid]


def block_if_exiting() -> None:
    """Blocks a daemon thread forever once the process is exiting.

    It is called around each request of an acquire, which would otherwise rejoin the queue that the
    exit has left. A holder is never blocked, because an exit hook may be waiting for its release.
    """
    if _exiting and threading.current_thread().daemon:
        threading.Event().wait()


def _install_hooks() -> None:
    """Hooks into multiprocessing children and Celery workers, which exit without running atexit."""
    global _hooked_pid
    _hooked_pid = os.getpid()

    for module in ("multiprocessing.util", "billiard.util"):
        finalize = if_imported(module, "Finalize")
        if finalize is not None:
            finalize(None, _on_exit, exitpriority=100)

    worker_shutdown = if_imported("celery.signals", "worker_process_shutdown")
    if worker_shutdown is not None:
        worker_shutdown.connect(lambda **_: _on_exit(), weak=False)


def _on_exit() -> None:
    global _exiting
    _exiting = True
    _clean_up([resource for resource in _own_resources() if not _delays_exit(resource._thread)])


def _delays_exit(thread: threading.Thread) -> bool:
    """Returns whether the interpreter will wait for this thread before exiting."""
    return thread.is_alive() and not thread.daemon and thread is not threading.current_thread()


def _on_signal_exit() -> None:
    """Like `_on_exit`, but for all threads, because a signal waits for none."""
    global _exiting
    _exiting = True
    _clean_up(_own_resources())


def _clean_up(resources: list[Resource]) -> None:
    try:
        held = [resource for resource in resources if resource._is_in_use()]
        names = _left_by_signal.copy()
        _left_by_signal.clear()
        warn_of_held("the process", names + names_in_warning(held))
        _resources.difference_update(held)  # the hooks can run twice
    finally:  # a signal may interrupt the warning
        _release_all(set(resources))


def record_left_by_signal(resource: Resource) -> None:
    """Has the exit warn of a lease that a signal leaves to expire. Call it before ending the lease."""
    _left_by_signal.extend(names_in_warning([resource]))


def names_in_warning(resources: list[Resource]) -> list[str]:
    names = [resource._name_in_warning() for resource in resources]
    return [name for name in names if name is not None]


def warn_of_held(what_ends: str, names: list[str]) -> None:
    """Logs one warning for all the leases that a process or an event loop leaves held."""
    if not names:
        return

    others = f" and {len(names) - 1} more" if len(names) > 1 else ""
    message = "%s is ending without releasing %s%s; a lease that is not released stays held until its TTL expires"
    log.warning(message, what_ends, min(names), others)


def _release_all(resources: set[Resource], deadline: ExitDeadline | None = None) -> None:
    """Releases the resources that are not in use, as far as the deadline allows."""
    deadline = deadline or ExitDeadline()

    try:
        for resource in sorted(resources, key=lambda resource: not resource._is_unsent):
            if not resource._is_in_use():
                within = deadline.time_for(resource)
                if within and not resource._abandon(within):
                    deadline.record_silence(resource)
                unregister(resource)
            # After an interruption, the call below continues with what is left in the set.
            resources.discard(resource)
    except BaseException:  # a process pool sends SIGTERM to workers that are already exiting
        _release_all(resources, deadline)
        raise


def _forget_in_child() -> None:
    global _exiting
    _exiting = False
    _resources.clear()
    _left_by_signal.clear()


atexit.register(_on_exit)
signals.before_exit(_on_signal_exit)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_in_child)
