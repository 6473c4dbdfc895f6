"""Event streams: the subscription state that both clients share, and the blocking iterator."""

from __future__ import annotations

import threading
from collections import deque
from typing import Any

from . import protocol
from .errors import Refused
from .flow import Flow, Settings, call_established, sleep_until
from .interruptions import is_interruption
from .model import MISSED, Event, EventReader
from .runner import Runner
from .wire import StreamResponse, WireError

IDLE_TIMEOUT = 40.0
"""A stream is considered dead after this many idle seconds. The server sends a keep-alive every 15.
"""
RECONNECT_TIMEOUT = 30.0
"""For how many seconds a stream that has started tries to reconnect."""
RECONNECT_DELAY = 0.3
"""The maximum delay before reconnecting, in seconds."""


class Subscription:
    """An event filter and the position reached in the stream."""

    def __init__(self, prefix: str, of: str | None, lock: str | None, task: str | None) -> None:
        if of not in (None, "locks", "tasks"):
            raise ValueError(f'of must be "locks" or "tasks", got {of!r}')
        if (lock is not None) + (task is not None) + bool(prefix or of) > 1:
            raise ValueError("pass only one of prefix (with `of`), lock and task")
        self._filter: tuple[str, str | None, str | None, str | None] = (prefix, of, lock, task)
        self._last: str | None = None
        self._started = False
        self._reader = EventReader()
        self.ready: deque[Event] = deque()

    def open(self, settings: Settings) -> Flow[Any]:
        """Opens the stream after the last event seen. Raises Unavailable or Refused."""
        request = protocol.events(*self._filter, self._last)
        if self._started:
            yield from sleep_until(settings, settings.clock() + RECONNECT_DELAY * settings.random())
        result = yield from call_established(settings, request, RECONNECT_TIMEOUT if self._started else 0.0, stream=True)
        if result.problem is not None:
            raise Refused(result.problem)
        assert isinstance(result.response, StreamResponse)
        self._reader = EventReader()
        if self._started and self._last is None:
            # The stream broke before its first event, so there is no position to resume from.
            detail = "The connection was lost, so events may be missing. Read the current state and continue."
            self.ready.append(Event(MISSED, "", {"detail": detail}, None))
        self._started = True
        return result.response.stream

    def feed(self, data: bytes) -> None:
        """Parses received bytes and appends complete events to `ready`."""
        for event in self._reader.feed(data):
            self._last = event.id or self._last
            self.ready.append(event)

    @staticmethod
    def fail_over(settings: Settings) -> None:
        """Makes the next connection attempt start with another server."""
        settings.preferred = (settings.preferred + 1) % len(settings.endpoints)


class Events:
    """An iterator over events, for use by one thread. Any thread may call `close` to end it."""

    def __init__(self, runner: Runner, subscription: Subscription) -> None:
        """Returns once the stream is open, so no later event is missed."""
        self._runner = runner
        self._subscription = subscription
        self._closed = threading.Event()
        self._stream = runner.run(subscription.open(runner.settings))

    def __iter__(self) -> Events:
        return self

    def __next__(self) -> Event:
        ready = self._subscription.ready
        while not ready:
            if self._closed.is_set():
                raise StopIteration
            try:
                self._subscription.feed(self._stream.read(IDLE_TIMEOUT))
            except (OSError, WireError, ValueError) as error:
                if is_interruption(error):
                    raise
                self._reopen()
        return ready.popleft()

    def _reopen(self) -> None:
        self._stream.close()
        if self._closed.is_set():
            return
        self._subscription.fail_over(self._runner.settings)
        self._stream = self._runner.run(self._subscription.open(self._runner.settings))
        if self._closed.is_set():
            self._stream.close()

    def close(self) -> None:
        self._closed.set()
        self._stream.close()

    def __enter__(self) -> Events:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()
