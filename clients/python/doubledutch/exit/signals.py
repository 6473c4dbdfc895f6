"""Stops the main thread's work when the process receives SIGTERM or SIGHUP.

By default, these signals terminate Python without unwinding it, so the child of a `subprocess.run`
would keep working after its lease had expired. This module changes that in three steps:

1. While the main thread holds or waits for a lock, it installs a signal handler.
2. The handler raises SystemExit, or cancels the asyncio tasks concerned. Blocks unwind as they do
   for Ctrl-C, but leave their leases to expire, because their work may continue elsewhere.
3. After the last block, it does what an exit does (see cleanup.py), and raises the signal again, so
   the exit status is unchanged.

Handlers that the application has installed are never replaced.
"""

import contextlib
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from ..values.interruptions import is_interruption

if TYPE_CHECKING:
    import asyncio

# These are called for every lock. The public `signal` module converts numbers to enums, which costs
# more than the rest of this module, so use the underlying C module if it is loaded.
_c: Any = sys.modules.get("_signal", signal)
_get_handler, _set_handler, _default = _c.getsignal, _c.signal, _c.SIG_DFL
_SIGNALS = [getattr(signal, name) for name in ("SIGTERM", "SIGHUP") if hasattr(signal, name)]


@dataclass(eq=False)
class Mark:
    """Records that the main thread holds or waits for a lock."""

    task: asyncio.Task[Any] | None
    """The asyncio task that holds or waits for it, if any."""
    pid: int = field(default_factory=os.getpid)
    """Lets a forked child ignore the marks that it inherits, even if no fork hook clears them."""


_open: set[Mark] = set()  # the marks between `begin` and `end`
_received: list[int] = []  # the signal that will terminate the process, once it has arrived
_exit_hooks: list[Callable[[], None]] = []
wakers: set[Callable[[], None]] = set()
"""The signal handler calls these as soon as `is_terminating` is true."""


def begin(task: asyncio.Task[Any] | None = None) -> Mark | None:
    """Call before acquiring, and pass the result to `end`."""
    if threading.current_thread() is not threading.main_thread():
        return None

    mark = Mark(task)
    _open.add(mark)
    _install()
    return mark


def end(mark: Mark | None) -> None:
    """Call after the release, or after a failed acquire. Further calls do nothing."""
    if mark not in _open:
        return
    _open.discard(mark)
    if _open:
        return

    _restore()
    if _received:
        _terminate()


def before_exit(hook: Callable[[], None]) -> None:
    """Registers a function that runs just before a signal terminates the process."""
    _exit_hooks.append(hook)


def is_terminating() -> bool:
    """Returns whether a signal has arrived, and will terminate the process after the unwinding."""
    return bool(_received)


def may_have_ended_block(error: BaseException | None) -> bool:
    """Returns whether a signal may be why the caller is ending a lease, with `error` if there is one.

    In the main thread, the exception proves nothing: the unwinding also runs a `finally` clause that
    calls `release`, and a block may swallow the handler's SystemExit. Another thread is not
    interrupted, but its work can fail because the main thread has torn something down.
    """
    if not is_terminating():
        return False
    return error is not None or threading.current_thread() is threading.main_thread()


def raise_swallowed_exit() -> None:
    """Repeats the handler's SystemExit, for a caller that has outlived it."""
    if may_have_ended_block(None):
        raise SystemExit(128 + _received[0])


@contextlib.contextmanager
def on_sigterm(callback: Callable[[], object]) -> Iterator[None]:
    """Makes SIGTERM call `callback` during the block, unless the application handles that signal."""
    pid = os.getpid()

    def handle(number: int, _: Any) -> None:
        if os.getpid() == pid:
            callback()
        else:  # a forked child has inherited the handler, and must terminate as the sender expects
            _set_handler(number, _default)
            os.kill(os.getpid(), number)

    if threading.current_thread() is threading.main_thread() and _get_handler(signal.SIGTERM) in (_default, _on_signal):
        _try_to_handle(signal.SIGTERM, handle)

    try:
        yield
    finally:
        if _get_handler(signal.SIGTERM) is handle:
            _set_handler(signal.SIGTERM, _default)
            _install()


def _install() -> None:
    """Installs the handler, while something is held, for signals that have their default action."""
    if threading.current_thread() is threading.main_thread() and _open and not _received:
        for number in _SIGNALS:
            if _get_handler(number) == _default:
                _try_to_handle(number, _on_signal)


def _try_to_handle(number: int, handler: Callable[[int, Any], None]) -> None:
    """Installs a handler, except in an embedded Python whose host owns the signals, as in mod_wsgi."""
    try:
        _set_handler(number, handler)
    except ValueError as error:
        if is_interruption(error):
            raise


def _restore() -> None:
    if threading.current_thread() is threading.main_thread():
        for number in _SIGNALS:
            if _get_handler(number) is _on_signal:
                _set_handler(number, _default)


def _on_signal(number: int, _: Any) -> None:
    _restore()  # a second signal terminates the process immediately
    held = [mark for mark in list(_open) if mark.pid == os.getpid()]
    if not held:  # another thread released the last lease, or this is a forked child
        os.kill(os.getpid(), number)
        return

    _received.append(number)
    for wake in wakers.copy():
        wake()

    # Not a daemon thread, so that the interpreter waits for it.
    threading.Thread(target=_exit_after_main, name="doubledutch-exit", daemon=False).start()

    tasks = {mark.task for mark in held if mark.task is not None and not mark.task.done() and mark.task.get_loop().is_running()}
    if not tasks:
        raise SystemExit(128 + number)

    # Cancel the tasks rather than raise: an asynchronous exception could arrive between a task's
    # acquire and the start of its block.
    loop = next(iter(tasks)).get_loop()
    loop.call_soon_threadsafe(lambda: _unwinding.append(loop.create_task(_unwind_blocks(tasks, number))))


_unwinding: list[asyncio.Task[None]] = []  # keeps the task from being garbage collected


async def _unwind_blocks(tasks: set[asyncio.Task[Any]], number: int) -> None:
    import asyncio

    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)
    raise SystemExit(128 + number)  # a lease is still held outside asyncio or outside any block


def _exit_after_main() -> None:
    """Terminates the process once the main thread has finished, even if other threads still run."""
    threading.main_thread().join()
    for stream in (sys.stdout, sys.stderr):
        with contextlib.suppress(Exception):  # the stream may be None, closed, or a broken pipe
            stream.flush()
    _terminate()


def _terminate() -> None:
    for hook in _exit_hooks:
        hook()
    os.kill(os.getpid(), _received[0])
    os._exit(128 + _received[0])  # PID 1 of a container is not killed by its own signal


if hasattr(os, "register_at_fork"):
    # Python discards signals that a child receives before it has reinitialized. With the default
    # action, the child terminates as the sender expects.
    os.register_at_fork(before=_restore, after_in_parent=_install, after_in_child=_open.clear)
    os.register_at_fork(after_in_child=wakers.clear)
