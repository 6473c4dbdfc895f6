"""Rejects a job that could not work, when it is started rather than when its function is first called."""

import functools
import inspect
import os
import sys
import traceback
from annotationlib import Format
from typing import Any

from ..values.imported import if_imported
from ..values.safe_log import log
from .tasks import ONCE_MARK


def check_function(function: object, is_asyncio: bool) -> None:
    """Raises TypeError unless the client can run `function` by calling it without arguments."""
    _check_kind("schedule", function, is_asyncio)

    inner = function.func if isinstance(function, functools.partial) else function
    if getattr(inner, ONCE_MARK, False) is True:  # a mock has every attribute
        raise TypeError("schedule claims the task itself: remove the decorator once from the function")

    if why := _why_not_callable_with(function):
        raise TypeError(f"schedule calls the function without arguments ({why}): bind them with functools.partial")


def check_leader(function: object, is_asyncio: bool) -> None:
    """Raises TypeError unless the client can run `function` by calling it with a lease and a stop signal."""
    _check_kind("lead", function, is_asyncio)

    if why := _why_not_callable_with(function, "lease", "stop"):
        raise TypeError(f"lead calls function(lease, stop), which must return once the event stop is set ({why})")


def _check_kind(call: str, function: object, is_asyncio: bool) -> None:
    if not callable(function):
        raise TypeError(f"{call} needs a function, got {type(function).__name__}: pass the function without calling it")
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError(f"{call} cannot run a generator function: pass a function that iterates over it")

    is_coroutine_function = inspect.iscoroutinefunction(function)
    if is_coroutine_function and not is_asyncio:
        raise TypeError(f"this client's {call} cannot run a coroutine function: use doubledutch.aio.Client")
    if is_asyncio and not is_coroutine_function:
        raise TypeError(f"doubledutch.aio.Client's {call} runs only coroutine functions: define the function with async def")


def _why_not_callable_with(function: Any, *args: object) -> str:
    """Returns why the function's signature does not accept these arguments, or "" if it does or is unknown."""
    try:
        # A decorator may supply the arguments of the function that it wraps. An annotation may use a name
        # that exists only for type checkers.
        signature = inspect.signature(function, follow_wrapped=False, annotation_format=Format.FORWARDREF)
    except TypeError, ValueError:  # some built-in functions have no signature
        return ""

    try:
        signature.bind(*args)
    except TypeError as error:
        return str(error)
    return ""


def check_process() -> None:
    """Raises RuntimeError in a web server's process that cannot run a job.

    A master process reaps a job's child processes, and leaks their pipes to its workers. A failed
    command then counts as a success, or never ends. A child of multiprocessing gets only a warning.
    """
    if _is_importing_main():
        _warn_of_import()

    fix = "run it in a process of its own, beside the web server"
    if _is_gunicorn_master():
        raise RuntimeError(f"a job cannot run in gunicorn's master process: {fix}")

    uwsgi: Any = sys.modules.get("uwsgi")
    if not hasattr(uwsgi, "masterpid"):
        return

    if uwsgi.masterpid() == os.getpid():
        raise RuntimeError(f"a job cannot run in uWSGI's master process: {fix}")
    if not getattr(uwsgi, "has_threads", False):
        raise RuntimeError(f"a job cannot run while uWSGI has threads turned off: {fix}")


def _is_importing_main() -> bool:
    """Returns whether this is a child of multiprocessing that is still importing the program.

    Unless it is a plain fork, a pool's worker starts by importing the main script. If that script
    calls `run_forever` at its top level, the worker never takes any work, and the job that waits
    for it hangs. There is no public API for this state.
    """
    current_process = if_imported("multiprocessing", "current_process")
    return current_process is not None and bool(getattr(current_process(), "_inheriting", False))


@functools.cache
def _warn_of_import() -> None:
    """Logs once. An exception would be no better: `multiprocessing.Pool` would replace its workers without end."""
    log.warning(
        "a job was started while a child process of multiprocessing imported the program, so that process runs the "
        "job too, and run_forever would block it; in a web application, start it in a start-up hook; in a script, "
        'start it and call run_forever under `if __name__ == "__main__":`'
    )


def _is_gunicorn_master() -> bool:
    """gunicorn has no API for this. Its arbiter forks each worker in `spawn_worker`."""
    stack = traceback.walk_stack(inspect.currentframe())
    callers = {frame.f_code.co_name for frame, _ in stack if frame.f_globals.get("__name__") == "gunicorn.arbiter"}
    return bool(callers) and "spawn_worker" not in callers
