"""Tests the keeper's own pool of connections. The conformance suite has the rest of the rule."""

import asyncio
import contextlib
from dataclasses import replace
from unittest import mock

from doubledutch.aio import transport as aio_transport
from doubledutch.call import protocol
from doubledutch.transport import transport
from doubledutch.transport.wire import Endpoint, Request, TransportFailure

from .cases import Background
from .common import TIMEOUT, FakeCase
from .fake import DROP, HANG, respond

RENEW = protocol.renew_many([protocol.encode_subject({"session": "id"})])
OTHER = Request("GET", "/other")


class PoolTest(FakeCase):
    def setUp(self) -> None:
        actions = {"/unauthorized": respond(401, {}), "/broken": DROP}
        self.server = self.serve(lambda received: actions.get(received.path, respond(200, {})))
        self.endpoint = Endpoint("127.0.0.1", int(self.server.url.rpartition(":")[2]))
        self.transport = transport.Transport(mock.Mock())
        self.addCleanup(self.transport.close)

    def send(self, request: Request) -> int:
        """Returns the number of the request's connection."""
        self.transport.send(self.endpoint, request, TIMEOUT)
        return self.server.received[-1].connection

    def idle_for(self, seconds: float) -> None:
        for connections in self.transport._idle.values():
            for connection in connections:
                connection.idle_since -= seconds

    def test_keeper_takes_over_a_connection_and_does_not_give_it_back(self) -> None:
        self.assertEqual([self.send(request) for request in (OTHER, RENEW, OTHER, RENEW)], [1, 1, 2, 1])

    def test_keeper_uses_a_connection_that_has_been_idle_for_less_than_45_seconds(self) -> None:
        self.send(OTHER)
        for seconds, connection in ((21, 1), (21, 1), (45, 2)):
            self.idle_for(seconds)
            self.assertEqual(self.send(RENEW), connection)

    def test_request_that_the_keeper_has_ended_stops_waiting_and_is_not_sent_again(self) -> None:
        self.send(RENEW)
        self.server.act = lambda _: HANG
        request = replace(RENEW, must_end=lambda: len(self.server.received) > 1)
        with mock.patch.object(transport, "END_POLL_INTERVAL", 0.01):
            reply = Background(lambda: self.transport.send(self.endpoint, request, 10 * TIMEOUT)).result()
        self.assertIsInstance(reply, TransportFailure)
        self.assertEqual((len(self.server.received), any(self.transport._idle.values())), (2, False))

    def test_only_the_application_resends_after_a_connection_breaks(self) -> None:
        async def send_in_loop(request: Request) -> None:
            with contextlib.closing(aio_transport.Transport(mock.Mock())) as in_loop:
                await in_loop.send(self.endpoint, OTHER, TIMEOUT)
                await in_loop.send(self.endpoint, request, TIMEOUT)

        def send_in_thread(request: Request) -> None:
            self.send(OTHER)
            self.send(request)

        for client, send in ("threads", send_in_thread), ("asyncio", lambda request: asyncio.run(send_in_loop(request))):
            for for_keeper, copies in (True, 1), (False, 2):
                with self.subTest(client, for_keeper=for_keeper):
                    self.server.received.clear()
                    send(replace(RENEW, path="/broken", for_keeper=for_keeper))
                    self.assertEqual([received.path for received in self.server.received], ["/other"] + ["/broken"] * copies)

    def test_failure_of_another_request_spares_it(self) -> None:
        first = self.send(RENEW)
        self.send(Request("GET", "/broken"))
        self.assertEqual(self.send(RENEW), first)

    def test_401_of_another_request_closes_it(self) -> None:
        first = self.send(RENEW)
        self.send(Request("GET", "/unauthorized"))
        self.assertNotEqual(self.send(RENEW), first)

    def test_keeper_closes_both_pools_except_for_connections_with_a_recent_response(self) -> None:
        self.send(RENEW)
        self.send(OTHER)
        for spare_within, connections in ((10 * TIMEOUT, [1, 2]), (0, [3, 4])):
            self.transport.close_idle(self.endpoint, with_keepers=True, spare_within=spare_within)
            self.assertEqual([self.send(RENEW), self.send(OTHER)], connections)
