"""Finds work that may still be running after the code that holds a lock has been interrupted.

A signal, Ctrl-C, a cancellation or a timeout unwinds the holder, but not the threads and child
processes to which it has handed work. The lock must not be released while those run. The client
cannot know which of them use the lock, so it counts:

- whatever the holder was waiting for, if its traceback shows a wait for a thread or process,
  unless it is certain that there is none;
- child processes that started after the acquire, on Linux. If a signal is terminating this process,
  older ones count too, such as the workers of a pool;
- non-daemon threads that started after an acquire in the main thread;
- the functions that a ThreadPoolExecutor is running, which includes asyncio.to_thread.

No such list can be complete, so do not extend it. An application whose work is not on it passes
release_on_interrupt=False.
"""

from __future__ import annotations

import functools
import itertools
import sys
import threading
import traceback
from dataclasses import dataclass
from types import FrameType
from typing import Callable

from . import signals
from .interruptions import is_interruption
from .processes import children as _children
from .processes import is_alone, reaped_children, since_boot, start_time

_EXECUTOR_MODULE = "concurrent.futures.thread"
_WAITING_MODULES = ("subprocess", "asyncio.subprocess", "billiard", "multiprocessing", "concurrent.futures")
_INHERITED_MODULES = ("multiprocessing.queues", "multiprocessing.synchronize")
"""Only related processes share these objects. A connection or a manager can lead anywhere."""


@dataclass(frozen=True)
class Work:
    """Work that may use a lock after its holder has been interrupted."""

    what: str
    is_running: Callable[[], bool]


class Activity:
    """What is running now. Each part is read on first use, so many holders can share one scan."""

    @functools.cached_property
    def children(self) -> dict[int, float]:
        """The start time of each child process."""
        return _children()

    @functools.cached_property
    def threads(self) -> list[threading.Thread]:
        """The non-daemon threads, except an executor's workers, which outlive their jobs."""
        threads = [thread for thread in _other_threads() if not thread.daemon]
        stacks = sys._current_frames() if threads else {}
        return [thread for thread in threads if not _executor_frames(stacks.get(thread.ident or 0))]

    @functools.cached_property
    def jobs(self) -> dict[FrameType, float]:
        """The latest time at which each executor job can have started."""
        return _executor_jobs()


class Baseline:
    """What was already running when a lock was acquired."""

    def __init__(self) -> None:
        self._time = since_boot()
        self._reaped = reaped_children()
        # Outside the main thread, new threads are mostly the holder's siblings in a server.
        self._threads = threading.enumerate() if threading.current_thread() is threading.main_thread() else None

    def unfinished_after(self, error: BaseException) -> Work | None:
        """Like `unfinished`, for a block that raised `error`. An ordinary exception leaves none."""
        if _is_asynchronous(error):
            return self.unfinished(Activity(), error)
        # Applications retry after a timeout, so only work that is seen running delays the release.
        return self.unfinished(Activity()) if _is_abandoned_wait(error) else None

    def unfinished(self, now: Activity, interruption: BaseException | None = None) -> Work | None:
        """Returns the work that may have started since the acquire and is still running, if any."""
        if any(waits and not self._waited_for_nobody(waits) for waits in (_waits(interruption), _waits(signals.raised()))):
            # Its end cannot be observed: subprocess.run kills a shell, but not the shell's children.
            return Work("the thread or process that the holder was waiting for", lambda: True)
        children = [pid for pid, time in now.children.items() if time >= self._time or signals.is_terminating()]
        threads = [thread for thread in now.threads if self._threads is not None and thread not in self._threads]
        jobs = {job for job, time in now.jobs.items() if time >= self._time}
        if not (children or threads or jobs):
            return None
        what = f"child process {children[0]}" if children else f"thread {threads[0].name}" if threads else "an executor job"
        return Work(
            what,
            lambda: (
                any(start_time(pid) is not None for pid in children)
                or any(thread.is_alive() for thread in threads)
                or (bool(jobs) and not jobs.isdisjoint(_executor_jobs()))
            ),
        )

    def _waited_for_nobody(self, waits: list[FrameType]) -> bool:
        """Returns whether it is certain that no other thread or process could have ended the wait."""
        is_private = any(_is_in(frame, _INHERITED_MODULES) for frame in waits)
        return is_private and not _other_threads() and is_alone(self._reaped)


def _module(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__"))


def _is_in(frame: FrameType, packages: tuple[str, ...]) -> bool:
    return any(f"{_module(frame)}.".startswith(f"{package}.") for package in packages)


def _frames(error: BaseException) -> list[FrameType]:
    return [frame for frame, _ in traceback.walk_tb(error.__traceback__)]


def interrupts_block(error: BaseException) -> bool:
    """Returns whether an exception is a cancellation, a signal, an exit or any kind of timeout.

    A group of exceptions, as from a TaskGroup, counts if any of its members does.
    """
    is_group = any(kind.__name__ == "BaseExceptionGroup" for kind in type(error).__mro__)  # built in, or its backport
    members = getattr(error, "exceptions", ()) if is_group else ()
    return _is_asynchronous(error) or _is_timeout(error) or any(map(interrupts_block, members))


def _is_asynchronous(error: BaseException) -> bool:
    return not isinstance(error, Exception) or is_interruption(error)


def _is_timeout(error: BaseException) -> bool:
    return any(kind.__name__ in ("TimeoutError", "TimeoutExpired") for kind in type(error).__mro__)  # each module has its own


def _is_abandoned_wait(error: BaseException) -> bool:
    """Returns whether the exception is the timeout of a wait for a task, thread or process."""
    return _is_timeout(error) and any(_is_in(frame, ("asyncio", *_WAITING_MODULES)) for frame in _frames(error)[-1:])


def _waits(interruption: BaseException | None) -> list[FrameType]:
    """Returns the frames in which the exception interrupted a wait for another thread or process."""
    if interruption is None:
        return []
    frames = _frames(interruption)
    if frames and frames[0].f_code.co_name == "_bootstrap":  # multiprocessing has called the holder, not the reverse
        frames = list(itertools.dropwhile(lambda frame: _is_in(frame, _WAITING_MODULES), frames))
    return [f for f in frames if (_module(f), f.f_code.co_name) == ("threading", "join") or _is_in(f, _WAITING_MODULES)]


def _executor_frames(top: FrameType | None) -> list[FrameType]:
    return [] if top is None else [frame for frame, _ in traceback.walk_stack(top) if _module(frame) == _EXECUTOR_MODULE]


_first_seen: dict[FrameType, float] = {}
"""When each running executor job was first seen, which is the latest that it can have started."""


def _executor_jobs() -> dict[FrameType, float]:
    """Returns a stack frame for each executor job, and when the job was first seen.

    An endless job, such as a queue's consumer, thus delays only the first interrupted holder.
    """
    global _first_seen
    threads, now = _other_threads(), since_boot()
    stacks = sys._current_frames() if threads else {}
    frames = (frame for thread in threads for frame in _executor_frames(stacks.get(thread.ident or 0)))
    seen = _first_seen = {frame: _first_seen.get(frame, now) for frame in frames if frame.f_code.co_name == "run"}
    return seen


def _other_threads() -> list[threading.Thread]:
    """Returns the application's threads, except the current one."""
    current = threading.current_thread()
    return [thread for thread in threading.enumerate() if thread is not current and not thread.name.startswith("doubledutch-")]
