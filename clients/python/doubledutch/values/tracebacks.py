"""Reads from an exception whether a holder was interrupted, and what it was waiting for.

unfinished.py cannot see all work. Suppose that Ctrl-C interrupts a `subprocess.run` of the shell
command "a | b". That call kills the shell, but a and b may live on, and are not children of this
process. The only evidence is the exception's traceback, which lists the outermost frame first:

    app.main -> subprocess.run -> subprocess.communicate -> subprocess.wait

`interruptions_in` returns this KeyboardInterrupt, and `was_waiting_for_work` finds the frames of
subprocess. For a ValueError, the first would return nothing. For Ctrl-C during `time.sleep`, the
second would return False.
"""

import traceback
from types import FrameType

from .interruptions import before_handler, is_interruption

_WAITING_MODULES = ("subprocess", "asyncio.subprocess", "billiard", "multiprocessing", "concurrent.futures", "anyio.to_thread")
"""A frame in one of these packages is taken for a wait for another thread or process."""


def was_waiting_for_work(interruption: BaseException) -> bool:
    """Returns whether an interruption arrived during a wait for another thread or process."""
    if _is_timeout_of_wait(interruption):
        # Applications retry after `future.result(timeout=1)`, so only visible work counts.
        return False

    frames = _holders_frames(interruption)
    joins_thread = any((module_of(frame), frame.f_code.co_name) == ("threading", "join") for frame in frames)
    return joins_thread or any(_is_in(module_of(frame), _WAITING_MODULES) for frame in frames)


def _holders_frames(interruption: BaseException) -> list[FrameType]:
    """Returns the traceback without Celery's signal handlers, which are in billiard but wait for nothing.

    No other handler is dropped, because it may wait, and because an ordinary function that waits
    can look like a handler.
    """
    frames = _frames(interruption)
    outside_handler = before_handler(frames)
    in_handler = frames[len(outside_handler) :]
    if all(_is_in(module_of(frame), ("billiard",)) for frame in in_handler):
        return outside_handler
    return frames


def interruptions_in(outermost: BaseException) -> list[BaseException]:
    """Returns the interruptions among an exception and all that it wraps.

    An interruption comes from outside the block's own code: from a signal handler, an exit, a
    cancellation or the timeout of a wait. A TaskGroup or an `except` clause may have wrapped it.
    """
    found = []
    seen = set()
    pending: list[object] = [outermost]

    while pending:
        error = pending.pop()
        if not isinstance(error, BaseException) or id(error) in seen:
            continue
        seen.add(id(error))

        if _is_timeout_of_wait(error):
            found.append(error)
            continue  # the cancellation that it wraps is only how asyncio implements it
        if _is_asynchronous(error):
            found.append(error)

        members = getattr(error, "exceptions", None)  # of an exception group
        pending += [error.__cause__, error.__context__, *(members if isinstance(members, tuple) else ())]

    return found


def _is_asynchronous(error: BaseException) -> bool:
    """Returns whether it is Ctrl-C, an exit, a cancellation or a signal handler's exception."""
    return not isinstance(error, Exception) or is_interruption(error)


def _is_timeout_of_wait(error: BaseException) -> bool:
    """Returns whether a wait for a task, thread or process gave up before that work had ended.

    Examples are the timeouts of `asyncio.wait_for`, `Future.result` and `Popen.wait`.
    """
    modules = ("asyncio", *_WAITING_MODULES)
    frames = _frames(error)
    is_from_wait = bool(frames) and _is_in(module_of(frames[-1]), modules)
    if not is_from_wait or _is_asynchronous(error):
        return False

    # A wait also passes on the outcome of finished work: an exception of the application's own
    # type, or an exit status in CalledProcessError. Neither is a timeout.
    is_raised_by_wait = isinstance(error, TimeoutError) or _is_in(type(error).__module__, modules)
    return is_raised_by_wait and not hasattr(error, "returncode")


def module_of(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__"))


def _is_in(module: str, packages: tuple[str, ...]) -> bool:
    """Returns whether a module is one of the packages, or inside one."""
    return any(f"{module}.".startswith(f"{package}.") for package in packages)


def _frames(error: BaseException) -> list[FrameType]:
    """Returns the frames of a traceback. The last one has raised the exception."""
    return [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
