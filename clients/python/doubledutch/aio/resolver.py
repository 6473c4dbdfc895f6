"""Resolves host names in threads of the client's own.

asyncio would use the default executor, where a renewal that needs a new connection would wait
behind all of the application's `to_thread` calls.
"""

from __future__ import annotations

import asyncio
import os
import socket
import threading
from concurrent.futures import Future
from typing import Any

from ..interruptions import start_thread

Addresses = list[tuple[Any, ...]]

_lookups: dict[tuple[int, str, int], Future[Addresses]] = {}
"""The latest lookup by process ID, host and port. Concurrent connections share it and its thread."""


async def resolve(host: str, port: int) -> Addresses:
    """Returns the result of getaddrinfo. Raises OSError."""
    try:
        return list(socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST))
    except socket.gaierror:
        pass  # not an IP address
    key = (os.getpid(), host, port)
    lookup = _lookups.get(key)
    if lookup is None or lookup.done():
        lookup = _lookups[key] = _start_lookup(host, port)
    return await asyncio.wrap_future(lookup)


def _start_lookup(host: str, port: int) -> Future[Addresses]:
    lookup: Future[Addresses] = Future()
    lookup.set_running_or_notify_cancel()  # so that one caller's timeout does not cancel it for all

    def look_up() -> None:
        try:
            lookup.set_result(list(socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)))
        except Exception as error:
            lookup.set_exception(error)

    try:
        start_thread(threading.Thread(target=look_up, name="doubledutch-resolve", daemon=True))
    except RuntimeError:  # the system has run out of threads for now
        look_up()
    return lookup
