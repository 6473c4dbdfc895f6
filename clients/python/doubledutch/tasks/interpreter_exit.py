"""Tells the jobs of the blocking client when the program has ended, and makes the exit wait for them."""

import contextlib
import functools
import os
import threading
import time
import weakref
from collections.abc import Callable, Iterator

from ..call.runner import threads_are_greenlets
from ..exit import signals
from .lifecycle import STOP_POLL_INTERVAL

MAX_JOIN = 1.0
"""How soon the watch notices what ends no thread, in seconds: a signal, or an exit that waits for a thread pool."""

attempt_threads: weakref.WeakSet[threading.Thread] = weakref.WeakSet()
"""The threads by which attempts make the interpreter's exit wait for them."""


class ExitWatch:
    """One thread for all the terms of a process. It is no daemon, and ends after the last term.

    It waits for the end of the application's threads, so that no term has to poll for the exit.
    """

    def __init__(self) -> None:
        self._mutex = threading.Lock()  # the main thread never takes it, so a signal handler cannot deadlock
        self._is_running = False
        self._wakers: set[Callable[[], None]] = set()

    @contextlib.contextmanager
    def delaying_exit(self, wake: Callable[[], None]) -> Iterator[None]:
        """Makes the exit wait for a daemon thread's block, and calls `wake` while it may be waiting.

        Raises RuntimeError if the system has run out of threads.
        """
        with self._mutex:
            if not self._is_running:
                thread = threading.Thread(target=self._run, name="doubledutch-terms", daemon=False)
                attempt_threads.add(thread)
                thread.start()
                self._is_running = True
            self._wakers.add(wake)

        try:
            yield
        finally:
            self._wakers.discard(wake)

    def _run(self) -> None:
        while self._has_terms():
            thread = _application_thread()
            if thread is None or signals.is_terminating():
                for wake in self._wakers.copy():
                    wake()
                time.sleep(STOP_POLL_INTERVAL)
            elif threads_are_greenlets():  # gevent's join of the main thread polls far more often
                time.sleep(STOP_POLL_INTERVAL)
            else:
                thread.join(MAX_JOIN)

    def _has_terms(self) -> bool:
        """If it returns False, the next term starts a new thread."""
        with self._mutex:
            self._is_running = bool(self._wakers)
            return self._is_running


@functools.cache
def watch_of(pid: int) -> ExitWatch:
    """Returns the watch of a process. It goes by `pid`, because uWSGI runs no fork hooks."""
    return ExitWatch()


def is_exiting(was_shutting_down: bool = False) -> bool:
    """Returns whether only attempts keep the process alive. Overlapping jobs could do so for ever.

    `was_shutting_down` is what `is_shutting_down` returned at the job's start, because a fork inherits that.
    """
    return _application_thread(was_shutting_down) is None


def _application_thread(was_shutting_down: bool = False) -> threading.Thread | None:
    """Returns one of the threads by which the application keeps the process alive."""
    main = threading.main_thread()
    if main.is_alive() and (was_shutting_down or not is_shutting_down()):  # after a fork, it may be a daemon
        return main

    others = [thread for thread in threading.enumerate() if thread is not main and thread not in attempt_threads]
    return next((thread for thread in others if thread.is_alive() and not thread.daemon), None)


def is_shutting_down() -> bool:
    """Returns whether the main thread has finished the program. There is no public API for this state.

    That thread still counts as alive while it waits for thread pools, and under gevent until the very end.
    """
    return bool(getattr(threading, "_SHUTTING_DOWN", False))


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=watch_of.cache_clear)  # a descendant may reuse a process ID
