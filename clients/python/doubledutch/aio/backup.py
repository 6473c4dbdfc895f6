"""The second keeper of an asyncio client, which runs in the application's event loop.

The keeper in the timer thread renews after each third of the TTL, so a blocking call costs no lease.
But a busy loop can keep the GIL from that thread, and some processes cannot start a thread at all.

For example, a lease with a TTL of 30 s is granted at 0 s. The thread renews it at 10 s, so the backup
finds nothing to do at 15 s. Had that renewal not succeeded, the backup would send its own, on the
application's connections.
"""

import asyncio
import contextvars
import math
import weakref
from collections.abc import Callable

from ..call.flow import MAX_SLEEP, Flow
from ..call.runner import Runner as BlockingRunner
from ..call.runner import threads_are_greenlets
from ..keeper.keeper import Keeper
from ..keeper.renewal import Renewal
from ..keeper.schedule import usual_pause
from ..keeper.thread import keeper_of
from ..values.interruptions import is_interruption
from ..values.safe_log import log

BACKUP_AFTER = 1 / 2
"""The share of the TTL after which the backup renews a lease, as long as the thread works."""
MIN_TIMER = 0.001
"""uvloop rounds shorter timers down to nothing, and the steps would spin until their time has come."""


class Backup(Keeper):
    """The keeper of one client in one event loop. Only that loop may add leases."""

    def __init__(self, blocking: BlockingRunner, run_now: Callable[[Flow[float]], float]) -> None:
        """`run_now` runs a flow that does not wait."""
        super().__init__(blocking.settings)
        self._blocking = blocking
        self._in_thread = keeper_of(blocking)
        self._run_now = run_now
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        self._timer_at = math.inf  # on the loop's clock
        self._has_thread = True
        self._has_warned = False

    def add_to_both(self, renewal: Renewal) -> Keeper:
        """Gives a lease to this keeper and to the thread's, which it returns."""
        self._in_thread = keeper_of(self._blocking)  # a fork replaces it
        try:
            self._in_thread.add(renewal)
            obstacle = "gevent or eventlet has replaced threads with greenlets" if threads_are_greenlets() else None
        except RuntimeError as error:
            if is_interruption(error):
                raise
            obstacle = str(error)

        self._has_thread = obstacle is None
        if not self._has_thread:
            self._warn_once("cannot start the renewal thread, so a blocked event loop can cost a lease: %s", obstacle)

        self.add(renewal)
        return self._in_thread

    def _pause_of(self, renewal: Renewal) -> float:
        if not self._has_thread:
            return super()._pause_of(renewal)
        if self._in_thread.first_success == math.inf and self._in_thread.last_failure > -math.inf:
            return usual_pause(renewal)  # without jitter, so that the thread gets its turn first, and can recover
        return renewal.validity.ttl * BACKUP_AFTER

    def _step_by(self, moment: float) -> None:
        delay = min(max(moment - self._settings.clock(), MIN_TIMER), MAX_SLEEP)
        timer_at = self._loop.time() + delay
        if timer_at >= self._timer_at:
            return

        if self._timer is not None:
            self._timer.cancel()
        # The timer belongs to no trace, and does not keep a client alive that the application has dropped.
        self._timer = self._loop.call_later(delay, _on_timer, weakref.ref(self), context=contextvars.Context())
        self._timer_at = timer_at

    def _step_now(self) -> None:
        self._timer = None
        self._timer_at = math.inf

        next_step = self._settings.clock() + MAX_SLEEP  # if this one raises, which the loop logs
        try:
            next_step = self._run_now(self.step())
        finally:
            if next_step < math.inf:
                self._step_by(next_step)

        # After an outage, both keepers succeed. Here the thread has still failed after the backup's success.
        if self._in_thread.first_success == math.inf and self._in_thread.last_failure > self.first_success:
            self._warn_once("the renewal thread reaches no server, so a blocked event loop can cost a lease")

    def _warn_once(self, message: str, *args: object) -> None:
        if not self._has_warned:
            self._has_warned = True
            log.warning(message, *args)


def _on_timer(reference: weakref.ref[Backup]) -> None:
    if (backup := reference()) is not None:
        backup._step_now()
