"""Finds work that may still be running after the code that holds a lock has been interrupted.

Ctrl-C, `sys.exit`, a cancellation or a timeout unwinds the holder, but not the threads and
child processes to which it has handed work. The lock must not be released while those run.

1. `Baseline` records what is running when the lock is acquired.
2. When the block raises an exception, tracebacks.py decides whether it was interrupted. An ordinary
   exception releases the lock at once.
3. After an interruption, `Baseline.unfinished_after` looks for work that started later. The
   processes of multiprocessing count whatever their age, because a pool's workers take new jobs.

For example, a program starts child process 101 at 0 s, acquires a lock at 5 s, and starts child 102
at 6 s. Ctrl-C interrupts its `time.sleep` at 8 s. Only child 102 can be the lock's work, so the
result is "child process 102", which runs until that child has exited. Had Ctrl-C interrupted
`subprocess.run` instead, the result would be work that never ends, and the lease would expire.

The search cannot be complete, so do not extend it. An application whose work it misses passes
release_on_interrupt=False, which depends on nothing in this module.
"""

import queue
import sys
import threading
import traceback
from collections.abc import Callable
from dataclasses import dataclass
from types import FrameType
from typing import Any

from ..values.imported import if_imported
from ..values.tracebacks import interruptions_in, module_of, was_waiting_for_work
from . import processes
from .processes import since_boot, start_time

_EXECUTOR_MODULE = "concurrent.futures.thread"
_ANYIO_WORKER_NAME = "AnyIO worker thread"


@dataclass(frozen=True)
class Work:
    """Work that may use a lock after its holder has been interrupted."""

    what: str  # for the log, such as "child process 102"
    is_running: Callable[[], bool]  # any thread may call it, repeatedly


class Baseline:
    """What was already running when a lock was acquired."""

    def __init__(self) -> None:
        self._time = since_boot()
        self._threads = threading.enumerate()

    def unfinished_after(self, error: BaseException) -> Work | None:
        """Returns the work that may still be running after a block has raised `error`, if any.

        An ordinary exception leaves none. The result covers all work that was found, although it
        names only one part.
        """
        interruptions = interruptions_in(error)
        if not interruptions:
            return None
        if any(map(was_waiting_for_work, interruptions)):
            # Its end cannot be observed: subprocess.run kills a shell, but not the shell's children.
            return Work("the thread or process that the holder was waiting for", lambda: True)

        workers = _multiprocessing_children()
        # Other children count only if they are new. A test's server would keep each cancelled lock.
        children = [pid for pid, time in processes.children().items() if time >= self._time]
        threads = list(filter(_may_be_working, self._new_threads()))
        jobs = {job for job, time in _executor_jobs().items() if time >= self._time}

        if workers:
            what = f"process {workers[0].name}"
        elif children:
            what = f"child process {children[0]}"
        elif threads:
            what = f"thread {threads[0].name}"
        elif jobs:
            what = "an executor job"
        else:
            return None

        def is_running() -> bool:
            return (
                (bool(workers) and not set(workers).isdisjoint(_multiprocessing_children()))
                or any(start_time(pid) is not None for pid in children)
                or any(map(_may_be_working, threads))
                or (bool(jobs) and not jobs.isdisjoint(_executor_jobs()))
            )

        return Work(what, is_running)

    def _new_threads(self) -> list[threading.Thread]:
        """Returns the threads that have started since, except an executor's workers, which outlive their jobs."""
        old = set(self._threads)
        # A dummy thread stands for a greenlet, or for a thread that C code has started. It never ends.
        threads = [thread for thread in _other_threads() if thread not in old and not thread.name.startswith("Dummy-")]
        stacks = sys._current_frames() if threads else {}
        return [thread for thread in threads if not _executor_frames(stacks.get(thread.ident or 0))]


def _may_be_working(thread: threading.Thread) -> bool:
    """Returns whether a thread is alive, unless it is a worker of anyio that has no job.

    FastAPI starts such workers for its requests, and they outlive their jobs as an executor's do.
    """
    jobs = getattr(thread, "queue", None) if thread.name == _ANYIO_WORKER_NAME else None
    # A job is unfinished from when it is given to the worker, which may not have woken up yet.
    is_idle = isinstance(jobs, queue.Queue) and jobs.unfinished_tasks == 0
    return thread.is_alive() and not is_idle


def _multiprocessing_children() -> list[Any]:
    active_children = if_imported("multiprocessing", "active_children")
    return [] if active_children is None else list(active_children())


def _executor_frames(top: FrameType | None) -> list[FrameType]:
    """Returns ThreadPoolExecutor's frames in a thread's stack.

    A worker has some, even when idle. So does a thread that is inside `submit` or `shutdown`.
    """
    return [] if top is None else [frame for frame, _ in traceback.walk_stack(top) if module_of(frame) == _EXECUTOR_MODULE]


_first_seen: dict[FrameType, float] = {}
"""When each running executor job was first seen, which is the latest that it can have started."""


def _executor_jobs() -> dict[FrameType, float]:
    """Returns a stack frame for each executor job, and when the job was first seen.

    An executor has no API that lists its jobs, or their start times. A job's frame lasts exactly
    as long as the job, and so identifies it. A job that is seen for the first time may have started
    just now, so it counts as the work of every current holder. A lock that is acquired later
    disregards it, so an endless job, such as a queue's consumer, does not delay every release.
    """
    global _first_seen
    threads = _other_threads()
    now = since_boot()
    stacks = sys._current_frames() if threads else {}

    frames = (frame for thread in threads for frame in _executor_frames(stacks.get(thread.ident or 0)))
    # A worker has a frame named "run" only while it runs a job.
    seen = {frame: _first_seen.get(frame, now) for frame in frames if frame.f_code.co_name == "run"}
    _first_seen = seen  # replaced, not changed, because other threads may be reading it
    return seen


def _other_threads() -> list[threading.Thread]:
    """Returns the application's threads, without the current one and the client's own."""
    current = threading.current_thread()
    return [thread for thread in threading.enumerate() if thread is not current and not thread.name.startswith("doubledutch-")]
