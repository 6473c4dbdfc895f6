"""Tests the cluster ID check. Two independent clusters would both grant the same lock."""

from __future__ import annotations

import asyncio
import unittest
from typing import Any, Callable
from unittest import mock

from doubledutch import Client, Refused
from doubledutch.aio import Client as AsyncClient

from .common import SOON, FakeCase, eventually
from .fake import Action, FakeServer, Heard, lock_server, say


class Node:
    """A fake server that reports a cluster ID, unless `cluster` is None."""

    def __init__(self, cluster: str | None) -> None:
        self.cluster = cluster
        self.works = True

    def __call__(self, h: Heard) -> Action:
        if not self.works:
            return say(503, {"code": "unavailable"})
        if h.path == "/v1/cluster/id":
            return say(200, {"cluster_id": self.cluster}) if self.cluster else say(404, {"code": "not_found"})
        _, (status, members) = lock_server(h)
        return say(status, {**members, "status": "claimed", "attempt": 1})


# Every server responds, so a slow machine must not make the check time out.
@mock.patch("doubledutch.belonging.MEET_FOR", SOON)
class ClusterTest(FakeCase):
    def nodes(self, *clusters: str | None) -> tuple[list[Node], list[FakeServer]]:
        nodes = [Node(cluster) for cluster in clusters]
        return nodes, [self.serve(node) for node in nodes]

    def refuses(self, call: Callable[[], Any]) -> None:
        with self.assertRaisesRegex(Refused, "^http.* and http.* do not belong to one cluster"):
            call()

    def test_different_clusters_are_refused(self) -> None:
        _, servers = self.nodes("a", "b")
        urls = [server.url for server in servers]

        async def lock() -> None:
            await AsyncClient(urls).lock("x")

        async def session() -> None:
            await AsyncClient(urls).session()

        calls: list[Callable[[], Any]] = [
            lambda: Client(urls).try_lock("x"),
            lambda: Client(urls).session(),
            lambda: Client(urls).once("t")(lambda: self.fail("it runs"))(),
            lambda: asyncio.run(lock()),
            lambda: asyncio.run(session()),
        ]
        for call in calls:
            del servers[0].heard[:]
            self.refuses(call)
            eventually(
                "it is given back", lambda: servers[0].paths()[-1].startswith("DELETE") or "/fail" in servers[0].paths()[-1]
            )

    def test_one_that_comes_later(self) -> None:
        (first, second), servers = self.nodes("a", "b")
        second.works = False
        dd = Client([server.url for server in servers])
        dd.lock("x").release()
        first.works, second.works = False, True
        self.refuses(lambda: dd.lock("x"))

    def test_those_of_one_cluster_are_asked_once(self) -> None:
        for clusters in (("a", "a"), ("a", None), (None, None)):
            _, servers = self.nodes(*clusters)
            dd = Client([server.url for server in servers])
            for _ in range(3):
                dd.lock("x").release()
            self.assertEqual([server.paths().count("GET /v1/cluster/id") for server in servers], [1, 1])

    def test_a_cluster_that_was_made_anew(self) -> None:
        nodes, servers = self.nodes("a", "a")
        nodes[1].works = False
        dd = Client([server.url for server in servers])
        dd.lock("x").release()
        for node in nodes:
            node.cluster, node.works = "b", node is nodes[1]
        nodes[0].works = True
        dd._settings.first = 1
        dd.lock("x").release()


if __name__ == "__main__":
    unittest.main()
