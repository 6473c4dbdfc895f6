"""Gives a lease of the threaded client to its keeper, and reports its loss."""

import functools
import threading
from collections.abc import Callable

from ..call.runner import Runner, notify_in_thread, sockets_are_thread_bound
from ..values.safe_log import log
from .renewal import Renewal
from .thread import keeper_of


class ThreadRegistration:
    """One lease's place in the keeper of the timer thread, from `start` to `stop`."""

    def __init__(self, runner: Runner, renewal: Renewal, on_lost: Callable[[], object]) -> None:
        """`on_lost` is called in another thread if the lease is lost before `stop`."""
        self._keeper = keeper_of(runner)
        self._renewal = renewal
        self._on_lost = on_lost
        self._is_reported = threading.Lock()  # acquired by the one thread that has `on_lost` called
        self._is_unfinished = threading.Lock()  # held until `on_lost` has returned
        self._is_unfinished.acquire()
        renewal.on_lost = self.report_loss

    def start(self) -> None:
        """Raises RuntimeError if the timer thread cannot start."""
        if sockets_are_thread_bound():
            _warn_of_gevent()
        self._keeper.add(self._renewal)

    def stop(self) -> None:
        """Stops renewing. It does not wait for a renewal in flight, which is harmless."""
        self._keeper.discard(self._renewal)

    def report_loss(self, timeout: float = 0.0) -> None:
        """Calls `on_lost` in another thread, at most once, and waits up to `timeout` for it to return."""
        if not self._renewal.is_loss_to_report():
            return

        if self._is_reported.acquire(blocking=False):
            notify_in_thread(ThreadRegistration._call_on_lost, self)
        if timeout and self._is_unfinished.acquire(timeout=timeout):
            self._is_unfinished.release()

    def _call_on_lost(self) -> None:
        try:
            self._on_lost()
        finally:
            self._is_unfinished.release()


@functools.cache
def _warn_of_gevent() -> None:
    log.warning("leases cannot be renewed: gevent has patched sockets but not threads; call monkey.patch_all() first")
