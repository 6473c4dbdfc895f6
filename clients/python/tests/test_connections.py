"""Tests how many connections the two transports open and keep."""

from __future__ import annotations

import asyncio
import ssl
import subprocess
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest import mock

from doubledutch import transport
from doubledutch.aio import transport as aio_transport
from doubledutch.wire import Endpoint, Request, Response

from .common import TIMEOUT, FakeCase, eventually
from .fake import Action, Received, lock_server
from .server import BINARY, needs_server

CALLERS = 64
ACQUIRE, RENEW = Request("POST", "/v1/locks/a", {}), Request("POST", "/v1/holds/renew", {})


class ThreadsTest(FakeCase):
    module = transport.__name__

    def setUp(self) -> None:
        self.renewed = threading.Event()
        self.server = self.serve(self.block_acquires)
        self.endpoint = Endpoint("127.0.0.1", int(self.server.url.rpartition(":")[2]))
        self.threads = ThreadPoolExecutor(CALLERS)
        self.addCleanup(self.threads.shutdown)
        self.open_transport()

    def open_transport(self) -> None:
        self.transport = transport.Transport(mock.Mock())
        self.addCleanup(self.transport.close)

    def send(self, request: Request) -> None:
        self.assertIsInstance(self.transport.send(self.endpoint, request, TIMEOUT), Response)

    def idle(self) -> list[Any]:
        return self.transport._idle[self.endpoint]

    def block_acquires(self, received: Received) -> Action:
        if received.path == ACQUIRE.path:
            self.renewed.wait(TIMEOUT)
        return lock_server(received)

    def burst(self) -> int:
        """Sends a renewal while CALLERS acquires are blocked, and returns the number of new connections."""
        opened, total = self.connections(), len(self.server.received) + CALLERS
        self.renewed.clear()
        acquires = [self.threads.submit(self.send, ACQUIRE) for _ in range(CALLERS)]
        eventually("all acquires have arrived", lambda: len(self.server.received) == total)
        self.send(RENEW)
        self.assertFalse(any(acquire.done() for acquire in acquires))
        self.renewed.set()
        for acquire in acquires:
            acquire.result()
        return self.connections() - opened

    def connections(self) -> int:
        return len({received.connection for received in self.server.received})

    def test_busy_callers_reuse_their_connections(self) -> None:
        self.assertEqual([self.burst(), self.burst()], [CALLERS + 1, 0])

    def test_idle_connections_are_limited(self) -> None:
        with mock.patch(f"{self.module}.MAX_IDLE_CONNECTIONS", 5):
            self.assertEqual([self.burst(), self.burst()], [CALLERS + 1, CALLERS + 1 - 5])

    def test_connections_of_a_burst_expire_while_the_client_is_in_use(self) -> None:
        self.burst()
        idle = self.idle()
        for connection in idle[:-1]:
            connection.idle_since -= transport.MAX_IDLE_TIME
        self.send(RENEW)
        self.assertEqual(len(idle), 1)


class AsyncioTest(ThreadsTest):
    module = aio_transport.__name__

    def open_transport(self) -> None:
        self.loop = asyncio.new_event_loop()
        thread = threading.Thread(target=self.loop.run_forever)
        thread.start()
        self.aio = aio_transport.Transport(mock.Mock())
        self.addCleanup(self.loop.close)
        self.addCleanup(thread.join)
        self.addCleanup(self.loop.call_soon_threadsafe, self.loop.call_soon, self.loop.stop)
        self.addCleanup(self.loop.call_soon_threadsafe, self.aio.close)

    def send(self, request: Request) -> None:
        reply = asyncio.run_coroutine_threadsafe(self.aio.send(self.endpoint, request, TIMEOUT), self.loop)
        self.assertIsInstance(reply.result(), Response)

    def idle(self) -> list[Any]:
        return self.aio._idle[self.endpoint]


@needs_server
class CancelledHandshakeTest(unittest.TestCase):
    def test_cancellation_at_any_step_leaves_the_event_loop_usable(self) -> None:
        """A socket that is closed behind its transport breaks the next one with its descriptor."""
        with tempfile.TemporaryDirectory() as home:
            subprocess.run([BINARY, "cluster", "certs", home, "n1", "--host", "127.0.0.1"], check=True, capture_output=True)
            of_server = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
            of_server.load_cert_chain(f"{home}/n1.pem", f"{home}/n1-key.pem")
            of_client = ssl.create_default_context(cafile=f"{home}/ca.pem")

        async def main() -> None:
            accepted: list[asyncio.StreamWriter] = []
            server = await asyncio.start_server(lambda _, writer: accepted.append(writer), "127.0.0.1", 0, ssl=of_server)
            endpoint = Endpoint("127.0.0.1", server.sockets[0].getsockname()[1], tls=True)
            client = aio_transport.Transport(lambda: of_client)
            for steps in range(40):
                connecting = asyncio.ensure_future(client._connect(endpoint))
                for _ in range(steps):
                    await asyncio.sleep(0)
                if not connecting.cancel():
                    connecting.result().close()
                await asyncio.wait({connecting})
                (await aio_transport.within(TIMEOUT, client._connect(endpoint))).close()
            server.close()
            for writer in accepted:
                writer.transport.abort()

        asyncio.run(main())
