"""Runs flows with blocking sockets, and renews leases in background threads."""

from __future__ import annotations

import contextlib
import logging
import os
import threading
import time
from dataclasses import replace
from queue import Empty, SimpleQueue
from typing import Any, Callable, TypeVar

from . import tracing
from .acquiring import Keeping, keep, renewal_due
from .errors import DoubleDutchError
from .flow import GIVE_UP_WITHIN, NAP, Flow, Settings, Sleep, notify
from .interruptions import is_of_program, start_thread
from .leaving import stay_if_over
from .transport import Transport

T = TypeVar("T")
log = logging.getLogger("doubledutch")

TRY_AGAIN = 0.1
"""Seconds to wait before retrying after the system refused to start a thread."""


class Stopped(Exception):
    """The flow was stopped by another thread."""


class Runner:
    """Runs flows in the calling thread."""

    def __init__(self, settings: Settings, transport: Transport) -> None:
        self.settings = settings
        self.transport = transport

    def run(self, flow: Flow[T], going: threading.Lock | None = None) -> T:
        """Runs a flow and returns its result. Raises Stopped soon after `running` is released."""
        reply: Any = None
        try:
            while True:
                try:
                    effect = flow.send(reply)
                except StopIteration as end:
                    value: T = end.value
                    return value
                if not isinstance(effect, Sleep):
                    stay_if_over()
                    reply = self.transport.send(effect.endpoint, effect.request, effect.timeout, effect.stream)
                    stay_if_over()
                    if going is not None and not going.locked():
                        raise Stopped
                    continue
                reply = None
                if going is None:
                    time.sleep(effect.seconds)
                elif going.acquire(timeout=effect.seconds):
                    raise Stopped
        finally:
            flow.close()

    def finish(self, flow: Callable[[Settings], Flow[T]]) -> T:
        """Runs a flow that must not be left half done.

        After an asynchronous exception such as KeyboardInterrupt, it runs the flow once more with a
        short timeout, and then re-raises.
        """
        try:
            return self.run(flow(self.settings))
        except DoubleDutchError:
            raise
        except BaseException:
            try:
                self.run(flow(replace(self.settings, patience=GIVE_UP_WITHIN)))
            except Exception as trouble:
                if is_of_program(trouble):
                    raise
                log.debug("after an interruption: %s", trouble)
            raise


class Keeper:
    """Renews one lease in a daemon thread, which starts only when the first renewal is due."""

    def __init__(self, runner: Runner, keeping: Keeping, on_lost: Callable[[], object], on_left: Callable[[], object]) -> None:
        """`on_lost` is called in the renewal thread if the lease is lost before `stop`."""
        self._runner = runner
        self._keeping = keeping
        self._on_lost = on_lost
        self._on_left = on_left
        self._going = threading.Lock()  # held until `stop`
        self._going.acquire()
        self.thread: threading.Thread | None = None
        self._due = renewal_due(runner.settings, keeping.validity)

    def begin(self) -> None:
        """Schedules the first renewal."""
        _starter.add(self)

    def stop(self) -> None:
        """Stops renewing. It does not wait for a renewal in flight, which is harmless."""
        _starter.discard(self)
        if self._going.locked():
            self._going.release()

    def start_if_due(self) -> float:
        """Starts the thread if the first renewal is due. Returns the seconds until it is due."""
        left = self._due - self._runner.settings.clock()
        if left <= 0 and _starter.discard(self):
            self.thread = threading.Thread(target=self._run, name="doubledutch-keeper", daemon=True)
            try:
                start_thread(self.thread)
            except RuntimeError as error:  # the system has run out of threads for now
                if is_of_program(error):
                    raise
                log.debug("%s is renewed a little later: %s", self._keeping.what, error)
                _starter.put_back(self)
                return TRY_AGAIN
        return left

    def _run(self) -> None:
        tracing.leave()
        validity = self._keeping.validity
        if not self._going.locked():
            return
        try:
            self._runner.run(keep(self._runner.settings, self._keeping, self._due), self._going)
        except Stopped:
            return
        except Exception as error:
            log.exception("renewing stopped")
            validity.lose(f"renewing failed: {error}")
        if self._going.locked():
            notify(lambda _: self._on_lost() if validity.why_lost() else self._on_left(), None)


class _Starter:
    """One thread that starts renewal threads when they are due, and exits when none is waiting.

    Most leases are released before their first renewal and never need a thread. The class uses no
    mutex, because a signal handler that uses a client would deadlock on it.
    """

    def __init__(self) -> None:
        self._waiting: set[Keeper] = set()
        self._runs = False  # racy, but a second scheduler thread is harmless
        self._bell: SimpleQueue[None] = SimpleQueue()

    def add(self, keeper: Keeper) -> None:
        self._waiting.add(keeper)
        if not self._runs:
            start_thread(threading.Thread(target=self._run, name="doubledutch-starter", daemon=True))
        if keeper.start_if_due() < NAP:
            self._bell.put(None)

    def put_back(self, keeper: Keeper) -> None:
        """Reschedules a renewer whose thread could not be started."""
        self._waiting.add(keeper)

    def discard(self, keeper: Keeper) -> bool:
        """Removes a renewer. Returns True, to exactly one caller, if it was waiting."""
        try:
            self._waiting.remove(keeper)
        except KeyError:
            return False
        return True

    def _run(self) -> None:
        self._runs = True
        while self._waiting or self._is_needed():
            left = min((keeper.start_if_due() for keeper in self._waiting.copy()), default=NAP)
            with contextlib.suppress(Empty):
                self._bell.get(timeout=min(max(left, 0), NAP))

    def _is_needed(self) -> bool:
        """Marks the thread as stopped, unless a renewer was added concurrently."""
        self._runs = False
        self._runs = bool(self._waiting)
        return self._runs


_starter = _Starter()


def _after_fork() -> None:
    _starter.__init__()  # type: ignore[misc]


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
