"""Gives a lease of the asyncio client to its two keepers, and reports its loss. backup.py says why there are two.

Both write to the same Validity, so `check` is current without a turn of the application's loop.
Callbacks and cancellations wait for that loop.
"""

import asyncio
import contextlib
import contextvars
from collections.abc import Callable
from typing import Any

from ..call.flow import notify
from ..keeper.renewal import Renewal
from .runner import Runner


class LoopRegistration:
    """One lease's place in both keepers. Its methods are for the application's loop, unless they say otherwise."""

    def __init__(self, runner: Runner, renewal: Renewal, on_lost: Callable[[], object]) -> None:
        """Starts renewing. `on_lost` is called in the running loop if the lease is lost before `stop`."""
        self._renewal = renewal
        self._on_lost = on_lost
        self._stopped = False
        self._has_reported = False
        self._loop = asyncio.get_running_loop()
        self._context = contextvars.copy_context()  # for the callbacks
        self._backup = runner.backup()

        renewal.is_releasing = lambda: self._stopped
        renewal.is_abandoned = self._loop.is_closed
        renewal.on_lost = lambda: self._call_in_loop(self.report_loss)
        on_asked = renewal.on_asked
        if on_asked is not None:
            renewal.on_asked = lambda asked: self._call_in_loop(self._report_request, on_asked, asked)

        self._timer = self._loop.call_later(renewal.validity.remaining(), self._check_expiry)
        self._in_thread = self._backup.add_to_both(renewal)

    def stop(self) -> None:
        """Stops renewing. A renewal in flight is harmless."""
        self._stopped = True
        self._timer.cancel()
        self._in_thread.discard(self._renewal)
        self._backup.discard(self._renewal)

    def report_loss(self) -> None:
        """Calls `on_lost`, at most once. A lost claim may still be renewed, until `stop`."""
        if self._stopped or self._has_reported:
            return

        self._has_reported = True
        if not self._renewal.must_hold_off_retry():
            self.stop()
        if self._renewal.is_loss_to_report():
            notify(lambda _: self._on_lost(), None)

    def _call_in_loop(self, callback: Callable[..., object], *args: Any) -> None:
        """Schedules a callback in the application's loop and the acquirer's context, from any thread."""
        with contextlib.suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(callback, *args, context=self._context)

    def _report_request(self, on_asked: Callable[[dict[str, Any]], object], asked: dict[str, Any]) -> None:
        if not self._stopped:
            notify(on_asked, asked)

    def _check_expiry(self) -> None:
        """Reports an expiry.

        This is a timer callback rather than a task. After the loop has been blocked, it runs all
        overdue timers before the tasks that they wake. The holder is therefore cancelled before it
        continues, even if its own timer was due first.
        """
        if left := self._renewal.validity.remaining():
            self._timer = self._loop.call_later(left, self._check_expiry)
        else:
            self.report_loss()
