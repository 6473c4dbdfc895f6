"""Tests calls whose responses are slow, and what their errors advise."""

from __future__ import annotations

import asyncio
import socket
import ssl
import unittest
from typing import Any, Callable
from unittest import mock

from doubledutch import protocol, transport
from doubledutch.acquiring import Acquisition, acquire
from doubledutch.aio import transport as aio_transport
from doubledutch.errors import Unavailable, Unknown
from doubledutch.flow import Send, WaitWindow, call
from doubledutch.wire import Endpoint, Reply, TransportFailure

from .sim import World, problem, settings

SLOW = TransportFailure("timed out", sent=True, is_slow=True)
SLOW_HANDSHAKE = TransportFailure("timed out", sent=False, is_slow=True)
UNREACHABLE = TransportFailure("timed out", sent=False)
REFUSED = TransportFailure("refused", sent=False)
BUSY = problem(503, "unavailable")


def world_with(replies: list[Reply]) -> World:
    """Returns a world whose network gives these replies in order, and then repeats the last one."""
    world = World(1)
    remaining = list(replies)

    def network(effect: Send, deliver: Callable[[Any], None]) -> None:
        reply = remaining.pop(0) if len(remaining) > 1 else remaining[0]
        is_timeout = reply in (SLOW, SLOW_HANDSHAKE, UNREACHABLE)
        delay = effect.timeout - 1e-6 if is_timeout else 0.001  # just before the simulation's own timeout
        world.at(world.now + delay, lambda: deliver(reply))

    world.network = network
    return world


class RemedyTest(unittest.TestCase):
    def error_of(self, replies: list[Reply], nodes: int = 3, wait: float = 0, **options: Any) -> Unavailable:
        world = world_with(replies)
        acquisition = Acquisition(protocol.lock_target("db"), 30.0, wait, {})

        with self.assertRaises(Unavailable) as caught:
            world.result(acquire(settings(world.clock, world.rng, nodes, **options), acquisition))
        return caught.exception

    def test_try_names_the_share_and_the_setting(self) -> None:
        for nodes, share in ((2, "1.5"), (3, "1"), (5, "0.6")):
            with self.subTest(nodes=nodes):
                error = self.error_of([SLOW], nodes)

                self.assertIs(type(error), Unknown)
                self.assertEqual(
                    str(error).partition("timed out; ")[2],
                    f"each address had only {share} s to respond: "
                    "set retry_timeout on the client to give each the whole try timeout of 3 s",
                )

    def test_slow_handshake_gets_the_remedy_and_had_no_effect(self) -> None:
        error = self.error_of([SLOW_HANDSHAKE])

        self.assertIs(type(error), Unavailable)
        self.assertIn("retry_timeout", str(error))

    def test_one_slow_server_is_enough(self) -> None:
        self.assertIn("retry_timeout", str(self.error_of([UNREACHABLE, UNREACHABLE, SLOW])))

    def test_no_remedy_where_the_setting_would_not_help(self) -> None:
        errors = {
            "one address": self.error_of([SLOW], nodes=1),
            "a limited wait": self.error_of([SLOW], wait=2),
            "the retry timeout is set": self.error_of([SLOW], retry_timeout=2, retry_timeout_is_explicit=True),
            "each address had the whole try timeout": self.error_of([SLOW], try_timeout=0.2),
            "the slow address had nearly all of it": self.error_of([REFUSED, REFUSED, SLOW]),
            "no connection was accepted": self.error_of([UNREACHABLE]),
            "only a retry timed out": self.error_of([BUSY] * 12 + [SLOW]),
        }
        for case, error in errors.items():
            with self.subTest(case):
                self.assertNotIn("retry_timeout", str(error))

    def test_no_remedy_for_the_fixed_window_of_a_job(self) -> None:
        world = world_with([SLOW])

        with self.assertRaises(Unavailable) as caught:
            world.result(call(settings(world.clock, world.rng, 3), protocol.show("db"), 3, 3, window=WaitWindow(0, 0)))

        self.assertNotIn("retry_timeout", str(caught.exception))


class ThreadsTest(unittest.TestCase):
    """Tests which timeouts a transport attributes to a slow server."""

    handshake = "ssl.SSLSocket.do_handshake"
    read = "socket.socket.recv"

    def setUp(self) -> None:
        silent = socket.create_server(("127.0.0.1", 0))  # the kernel accepts its connections
        self.addCleanup(silent.close)
        self.port = silent.getsockname()[1]
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)

    def send(self, endpoint: Endpoint) -> Reply:
        return transport.Transport(lambda: self.context).send(endpoint, protocol.show("db"), 3600)

    def assert_timeout(self, tls: bool, step: str, sent: bool, is_slow: bool) -> None:
        """Lets the function `step` time out, and checks how the transport describes that."""
        endpoint = Endpoint("127.0.0.1", self.port, tls=tls)

        def time_out(*args: Any, sock: socket.socket | None = None, **kwargs: Any) -> None:
            if sock is not None:  # asyncio.open_connection owns its socket
                sock.close()
            raise socket.timeout

        with mock.patch(step, time_out):
            reply = self.send(endpoint)

        self.assertEqual(reply, TransportFailure(f"timed out waiting for {endpoint}", sent, is_slow=is_slow))

    def test_timeout_of_the_connection(self) -> None:
        self.assert_timeout(tls=True, step="socket.socket.connect", sent=False, is_slow=False)

    def test_timeout_of_the_handshake(self) -> None:
        self.assert_timeout(tls=True, step=self.handshake, sent=False, is_slow=True)

    def test_timeout_of_the_response(self) -> None:
        self.assert_timeout(tls=False, step=self.read, sent=True, is_slow=True)


class AsyncioTest(ThreadsTest):
    handshake = "asyncio.open_connection"
    read = "asyncio.StreamReader.read"

    def send(self, endpoint: Endpoint) -> Reply:
        return asyncio.run(aio_transport.Transport(lambda: self.context).send(endpoint, protocol.show("db"), 3600))
