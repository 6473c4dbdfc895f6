"""Distinguishes asynchronous exceptions from I/O errors.

A timeout based on signal.alarm, or a task queue's time limit, can raise any exception at any point,
such as TimeoutError while the client waits for a response. The client must propagate such an
exception rather than treat it as a network error and retry.
"""

import signal
import threading
from types import CodeType, FrameType, TracebackType
from typing import Any

_CLIENT_PACKAGE = __name__.removesuffix(".values.interruptions")  # an application may have vendored it


def is_interruption(error: BaseException) -> bool:
    """Returns whether a signal handler raised the exception or another thread injected it."""
    frames = _frames(error.__traceback__)
    if len(before_handler(frames)) < len(frames):
        return True

    # PyThreadState_SetAsyncExc raises an exception without arguments, whereas socket errors always
    # have a message.
    modules = [str(frame.f_globals.get("__name__")) for frame in frames]
    while modules and modules[-1] in _WAITING:
        modules.pop()
    return not error.args and bool(modules) and modules[-1].startswith(_CLIENT_PACKAGE)


def before_handler(frames: list[FrameType]) -> list[FrameType]:
    """Returns the frames of a traceback without those of the signal handler that raised, if any."""
    handlers = _handlers()
    for depth in range(len(frames) - 1, 0, -1):
        if frames[depth].f_code in handlers or _was_passed(frames[depth], frames[depth - 1]):
            return frames[:depth]
    return frames


_WAITING = frozenset(("socket", "ssl", "threading", "concurrent.futures._base"))
"""Standard library modules in which a thread can block on behalf of the client."""


def start_thread(thread: threading.Thread) -> None:
    """Starts a thread.

    If Thread.start is interrupted just after the thread has started, it raises a KeyError that
    hides the interruption. This function raises the original exception.
    """
    try:
        thread.start()
        return
    except KeyError as error:
        interruption = error.__context__
        if error.args != (thread,) or interruption is None:
            raise

    # Outside the except clause, so that the KeyError does not become its context.
    raise interruption


def _frames(trace: TracebackType | None) -> list[FrameType]:
    frames = []
    while trace is not None:
        frames.append(trace.tb_frame)
        trace = trace.tb_next
    return frames


def _was_passed(frame: FrameType, interrupted: FrameType) -> bool:
    """Returns whether `frame` received `interrupted` as an argument, as only signal handlers do."""
    return any(
        value is interrupted or (type(value) is tuple and any(item is interrupted for item in value))
        for value in frame.f_locals.values()
    )


def _handlers() -> set[CodeType]:
    """Returns the code objects of the installed signal handlers.

    This detects handlers that delete their unused frame argument, as some linters recommend.
    """
    codes = set()
    for number in signal.valid_signals():
        handler: Any = signal.getsignal(number)
        handler = getattr(handler, "func", handler)  # unwrap functools.partial
        for function in (handler, getattr(handler, "__call__", None)):  # noqa: B004
            code = getattr(function, "__code__", None)
            if isinstance(code, CodeType):
                codes.add(code)

    return codes
