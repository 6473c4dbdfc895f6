"""Releases the leases of interrupted holders once their work has ended.

One daemon thread per process serves all of them, because a shutdown can cancel thousands of holders
at once. The exit hooks release those whose work ends just before the process does.
"""

import os
import queue
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from ..call.flow import Flow, Settings
from ..values.interruptions import is_interruption, start_thread
from ..values.safe_log import log
from . import cleanup

POLL_INTERVAL = 0.2
"""How often to check whether the work has ended, in seconds."""

Release = Callable[[Settings], Flow[Any]]
"""Creates the flow that releases a lease, or that reports the failure of a task."""


@dataclass(eq=False)
class _Deferred(cleanup.Resource):
    runner: Any
    is_running: Callable[[], bool]
    release: Release
    name_in_warning: str | None

    _runner = None  # unlike `runner`, this would make it end with that runner's event loop

    def _servers(self) -> str:
        return str(self.runner.settings.endpoints)

    def _is_in_use(self) -> bool:
        return self.is_running()

    def _name_in_warning(self) -> str | None:
        return self.name_in_warning

    def _abandon(self, within: float) -> bool:
        hurried = replace(
            self.runner.settings,
            retry_timeout=within,
            try_timeout=within,
            retry_timeout_is_explicit=True,
        )
        return self.send(hurried)

    def send(self, settings: Settings) -> bool:
        sent = False
        try:
            self.runner.run_blocking(self.release(settings))
            sent = True
        except Exception as error:
            log.debug("a deferred release failed, so the lease will expire: %s", error)

        cleanup.unregister(self)
        return sent


# By process ID, because threads do not survive a fork.
_queues: dict[int, queue.SimpleQueue[_Deferred]] = {}


def release_after(runner: Any, is_running: Callable[[], bool], release: Release, name_in_warning: str | None) -> None:
    """Runs `release` in the background or at exit, once `is_running` returns false."""
    deferred = _Deferred(runner, is_running, release, name_in_warning)
    cleanup.register(deferred)

    # Only the caller that installs the queue starts the thread.
    new_queue: queue.SimpleQueue[_Deferred] = queue.SimpleQueue()
    incoming = _queues.setdefault(os.getpid(), new_queue)
    incoming.put(deferred)
    if incoming is not new_queue:
        return

    try:
        thread = threading.Thread(
            target=_serve,
            args=(incoming,),
            name="doubledutch-deferred",
            daemon=True,
        )
        start_thread(thread)
    except RuntimeError as error:  # threads cannot be started during interpreter shutdown
        del _queues[os.getpid()]
        if is_interruption(error):
            raise
        log.debug("cannot defer a release, so the lease will expire: %s", error)


def _serve(incoming: queue.SimpleQueue[_Deferred]) -> None:
    waiting: list[_Deferred] = []
    while True:
        if not waiting:
            waiting.append(incoming.get())
        time.sleep(POLL_INTERVAL)

        while not incoming.empty():
            waiting.append(incoming.get())
        waiting = [deferred for deferred in waiting if not _try(deferred)]


def _try(deferred: _Deferred) -> bool:
    """Releases a lease if its work has ended. Returns whether it did."""
    try:
        if deferred.is_running():
            return False
    except OSError as error:  # such as too many open files to read /proc
        log.debug("cannot tell whether the work under a lease has ended: %s", error)
        return False

    deferred.send(deferred.runner.settings)
    return True
