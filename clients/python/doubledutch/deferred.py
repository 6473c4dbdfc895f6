"""Releases the leases of interrupted holders once their work has ended.

One daemon thread per process serves all of them, because a shutdown can cancel thousands of holders
at once. If the process exits first, the leases expire.
"""

from __future__ import annotations

import os
import threading
import time
from queue import SimpleQueue
from typing import Callable

from .flow import log
from .interruptions import is_interruption, start_thread

POLL_INTERVAL = 0.2
"""How often to check whether the work has ended, in seconds."""

_Deferred = tuple[Callable[[], bool], Callable[[], object]]
_queues: dict[int, SimpleQueue[_Deferred]] = {}  # by process ID, because threads do not survive a fork


def run_when(is_due: Callable[[], bool], release: Callable[[], object]) -> None:
    """Calls `release` in the background, once `is_due` returns true."""
    new: SimpleQueue[_Deferred] = SimpleQueue()
    queue = _queues.setdefault(os.getpid(), new)
    queue.put((is_due, release))
    if queue is not new:
        return
    try:
        start_thread(threading.Thread(target=_serve, args=(queue,), name="doubledutch-deferred", daemon=True))
    except RuntimeError as error:  # threads cannot be started during interpreter shutdown
        del _queues[os.getpid()]
        if is_interruption(error):
            raise
        log.debug("cannot defer a release, so the lease will expire: %s", error)


def _serve(queue: SimpleQueue[_Deferred]) -> None:
    waiting: list[_Deferred] = []
    while True:
        if not waiting:
            waiting.append(queue.get())
        time.sleep(POLL_INTERVAL)
        while not queue.empty():
            waiting.append(queue.get())
        waiting = [deferred for deferred in waiting if not _try(*deferred)]


def _try(is_due: Callable[[], bool], release: Callable[[], object]) -> bool:
    """Releases a lease if that is due. Returns whether it needs no further attention."""
    try:
        if not is_due():
            return False
        release()
    except Exception as error:
        log.debug("a deferred release failed, so the lease will expire: %s", error)
    return True
