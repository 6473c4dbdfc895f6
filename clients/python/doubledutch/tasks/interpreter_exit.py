"""Tells the jobs of the blocking client when the program has ended, and makes the exit wait for them."""

import contextlib
import threading
import weakref
from collections.abc import Iterator

attempt_threads: weakref.WeakSet[threading.Thread] = weakref.WeakSet()
"""The threads by which attempts make the interpreter's exit wait for them."""


@contextlib.contextmanager
def delaying_exit() -> Iterator[None]:
    """Makes the interpreter's exit wait for a daemon thread's block, as for an attempt. Raises RuntimeError."""
    has_ended = threading.Event()
    thread = threading.Thread(target=has_ended.wait, name="doubledutch-term", daemon=False)
    attempt_threads.add(thread)
    thread.start()
    try:
        yield
    finally:
        has_ended.set()


def is_exiting(was_shutting_down: bool = False) -> bool:
    """Returns whether only attempts keep the process alive. Overlapping jobs could do so for ever.

    `was_shutting_down` is what `is_shutting_down` returned at the job's start, because a fork inherits that.
    """
    main = threading.main_thread()
    if main.is_alive() and (was_shutting_down or not is_shutting_down()):  # after a fork, it may be a daemon
        return False

    others = [thread for thread in threading.enumerate() if thread is not main and thread not in attempt_threads]
    return not any(thread.is_alive() and not thread.daemon for thread in others)


def is_shutting_down() -> bool:
    """Returns whether the main thread has finished the program. There is no public API for this state.

    That thread still counts as alive while it waits for thread pools, and under gevent until the very end.
    """
    return bool(getattr(threading, "_SHUTTING_DOWN", False))
