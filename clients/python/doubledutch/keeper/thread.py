"""The timer thread that runs the keepers of all clients. Each open request has a thread of its own."""

import contextlib
import functools
import math
import os
import queue
import threading
import time
import weakref

from ..call.flow import MAX_SLEEP
from ..call.runner import Runner, notify_in_thread, sockets_are_thread_bound, threads_are_greenlets
from ..values import tracing
from ..values.imported import if_imported
from ..values.interruptions import start_thread
from ..values.safe_log import log
from .keeper import Keeper

PAUSE_AFTER_ERROR = 0.1
"""Seconds until a step is repeated after an unexpected error, such as a MemoryError."""
WAKEUP_POLL_INTERVAL = 0.1
"""How often a timer that runs greenlets looks for wakeups, in seconds."""


class ThreadKeeper(Keeper):
    """A client's keeper in the timer thread. Its `add` raises RuntimeError if that thread cannot start."""

    def __init__(self, application: Runner, timer: _Timer) -> None:
        super().__init__(application.settings)
        self._runner = Runner(application.settings, application.transport)  # the timer's key must stay collectable
        self._timer = timer
        self._next_step = math.inf  # only the timer thread sets it

    def _step_by(self, moment: float) -> None:
        # Most leases are due long after the next step, so a short lock does not wake the thread.
        self._timer.keep_running()
        if moment < self._next_step:
            self._timer.wake(self, moment)

    def plan_step(self, moment: float) -> None:
        self._next_step = min(self._next_step, moment, self._settings.clock() + MAX_SLEEP)

    def step_if_due(self) -> float:
        """Returns the seconds until the next step, or infinity if the keeper is idle."""
        clock = self._settings.clock
        if clock() >= self._next_step:
            self._next_step = math.inf  # a lease that is added during the step must ask for the next one
            try:
                self._next_step = self._run_step()
            except Exception as error:
                self._next_step = clock() + PAUSE_AFTER_ERROR
                notify_in_thread(_log_error, error)
        return self._next_step - clock()

    def _run_step(self) -> float:
        if not self._timer.predates_patch():
            return self._runner.run(self.step())

        # A patched socket works only in the thread that opened it. These close when the step's requests have ended.
        runner = Runner(self._settings, self._runner.transport.with_own_pool())
        return runner.run(self.step(), gate=self._timer.run_greenlets)


class _Timer:
    """One thread, which runs for as long as a keeper has work. Any thread may call the public methods."""

    def __init__(self, wakeups: queue.SimpleQueue[tuple[ThreadKeeper, float]]) -> None:
        self._wakeups = wakeups
        self._keepers: weakref.WeakKeyDictionary[Runner, ThreadKeeper] = weakref.WeakKeyDictionary()
        self._busy: set[ThreadKeeper] = set()  # only the thread uses it
        # Held by the thread itself. If its starter took it, an interruption could leave it held without a thread.
        self._running = threading.Lock()
        self._is_native = not threads_are_greenlets()
        self._runs_greenlets = False

    def predates_patch(self) -> bool:
        """Returns whether gevent or eventlet has patched threads since this timer was created."""
        return self._is_native and threads_are_greenlets()

    def run_greenlets(self) -> None:
        """Keeps the thread from blocking on its queue, and from ending.

        After a patch, the requests and callbacks that this native thread starts are greenlets inside
        it, which run only while it sleeps. Call this only once there is one: the first patched sleep
        imports modules, and gevent fails if the application's thread is importing them too.
        """
        self._runs_greenlets = True

    def keeper_of(self, application: Runner) -> ThreadKeeper:
        return self._keepers.get(application) or self._keepers.setdefault(application, ThreadKeeper(application, self))

    def keep_running(self) -> None:
        """Starts the thread, unless it is running. Raises RuntimeError."""
        if not self._running.locked():
            start_thread(threading.Thread(target=self._run, name="doubledutch-keeper", daemon=True))

    def wake(self, keeper: ThreadKeeper, moment: float) -> None:
        """Asks for a step no later than `moment`. Raises RuntimeError."""
        self._wakeups.put((keeper, moment))
        self.keep_running()  # it may have ended just before

    def _run(self) -> None:
        tracing.detach()
        while self._running.acquire(blocking=False):  # a second thread, from concurrent callers, ends here
            try:
                self._serve()
            finally:
                self._running.release()

            if self._wakeups.empty():  # otherwise, the sender may have found this thread still running
                return

    def _serve(self) -> None:
        """Returns once all keepers are idle."""
        pause = MAX_SLEEP
        while True:
            try:
                self._receive_wakeups(pause)
                pause = self._step_keepers()
            except Exception:  # such as a MemoryError; the leases of all clients depend on this thread
                pause = PAUSE_AFTER_ERROR
            if not self._busy and not self._runs_greenlets:
                return

    def _receive_wakeups(self, timeout: float) -> None:
        """Waits for the first wakeup, and then takes those that have piled up."""
        if self._runs_greenlets:
            time.sleep(min(timeout, WAKEUP_POLL_INTERVAL))
            timeout = 0.0

        with contextlib.suppress(queue.Empty):
            while True:
                keeper, moment = self._wakeups.get(timeout=timeout)
                self._busy.add(keeper)
                keeper.plan_step(moment)
                if self._wakeups.empty():
                    return

    def _step_keepers(self) -> float:
        """Returns the seconds until the next step."""
        pause = MAX_SLEEP
        for keeper in self._busy.copy():
            until_step = keeper.step_if_due()
            if until_step == math.inf:
                self._busy.discard(keeper)
            pause = min(pause, until_step)
        return max(pause, 0.0)


def keeper_of(application: Runner) -> ThreadKeeper:
    """Returns a client's keeper in this process."""
    queue_class = queue.SimpleQueue
    if sockets_are_thread_bound():  # so is gevent's queue
        queue_class = if_imported("gevent.monkey", "get_original")("queue", "SimpleQueue")
    return _timer_of(os.getpid(), queue_class).keeper_of(application)


@functools.cache
def _timer_of(pid: int, queue_class: type[queue.SimpleQueue[tuple[ThreadKeeper, float]]]) -> _Timer:
    """Returns the timer of a process. It goes by `pid`, because uWSGI runs no fork hooks.

    gevent may replace the queue class at any time after the import, and a wait on the original
    would then block all greenlets.
    """
    return _Timer(queue_class())


def _log_error(error: Exception) -> None:
    log.error("lease renewal failed with an unexpected error", exc_info=error)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_timer_of.cache_clear)  # a descendant may reuse a process ID
