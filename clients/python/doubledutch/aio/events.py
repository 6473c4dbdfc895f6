"""The asyncio event iterator."""

from __future__ import annotations

from typing import Any

from ..events import IDLE_TIMEOUT, Subscription
from ..interruptions import is_interruption
from ..model import Event
from ..wire import WireError
from .runner import Runner


class Events:
    """An asynchronous iterator over events, for use by one task.

    The stream opens on entering `async with`, or when the first event is requested.
    """

    def __init__(self, runner: Runner, subscription: Subscription) -> None:
        self._runner = runner
        self._subscription = subscription
        self._stream: Any | None = None
        self._closed = False

    def __aiter__(self) -> Events:
        return self

    async def __anext__(self) -> Event:
        ready = self._subscription.ready
        while not ready:
            if self._closed:
                raise StopAsyncIteration
            if self._stream is None:
                await self._open()
                continue
            try:
                self._subscription.feed(await self._stream.read(IDLE_TIMEOUT))
            except (OSError, TimeoutError, WireError) as error:
                if is_interruption(error):
                    raise
                self._drop()
                self._subscription.fail_over(self._runner.settings)
        return ready.popleft()

    async def _open(self) -> None:
        self._stream = await self._runner.run(self._subscription.open(self._runner.settings))

    def _drop(self) -> None:
        if self._stream is not None:
            self._stream.close()
        self._stream = None

    async def close(self) -> None:
        """Ends the iteration."""
        self._closed = True
        self._drop()

    async def __aenter__(self) -> Events:
        if self._stream is None:
            await self._open()
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.close()
