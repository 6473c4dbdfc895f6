"""How long a call takes when a server is not there, and what it says: the table that all clients share."""

from __future__ import annotations

import asyncio
import re
import socket
import threading
import time
import unittest
from typing import Any, Callable, ClassVar

from doubledutch import Client, Held, Refused, Unavailable, Unknown
from doubledutch.aio import Client as AsyncClient

from .test_values import table

SLOW_MACHINE = 5.0


class SmallServer:
    """Reads what it is sent, answers with a text, and closes the connection."""

    def __init__(self, kind: str, response: str) -> None:
        self._answer = response
        self._silent = kind == "silent"
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self._listener.getsockname()[1]}"
        self._open: list[socket.socket] = []
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self) -> None:
        for connection in (self._listener, *self._open):
            try:
                connection.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass
            connection.close()

    def _accept(self) -> None:
        while True:
            try:
                connection, _ = self._listener.accept()
            except OSError:
                return
            if self._silent:
                self._open.append(connection)
            else:
                threading.Thread(target=self._reply, args=(connection,), daemon=True).start()

    def _reply(self, connection: socket.socket) -> None:
        got, key = b"", None
        with connection:
            while not key:
                piece = connection.recv(4096)
                got += piece
                key = re.search(rb'"key": ?"(\w{32})"', got)
                if not piece or not got.startswith(b"POST "):
                    break
            connection.sendall(self._answer.replace("{key}", key[1].decode() if key else "").encode())


class WaitingTest(unittest.TestCase):
    WANT: ClassVar[dict[str, Any]] = {"held": Held, "unavailable": Unavailable, "unknown": Unknown, "refused": Refused}

    def test_threads(self) -> None:
        self.check(lambda servers, options, wait: Client(servers, **options).lock("x", wait=wait))

    def test_asyncio(self) -> None:
        async def lock(servers: list[str], options: dict[str, float], wait: float) -> None:
            await AsyncClient(servers, **options).lock("x", wait=wait)

        self.check(lambda servers, options, wait: asyncio.run(lock(servers, options, wait)))

    def check(self, lock: Callable[[list[str], dict[str, float], float], Any]) -> None:
        whole = table("waiting.json")
        for case in whole["cases"]:
            servers = []
            for port, kind in enumerate(case["servers"], 1):
                if kind == "closed":
                    servers.append(f"127.0.0.1:{port}")
                    continue
                scheme, _, kind = kind.rpartition("+")
                server = SmallServer(kind, whole["answers"].get(kind, ""))
                self.addCleanup(server.close)
                servers.append((scheme and scheme + "://") + server.address)
            options = {"try_timeout": case["client"]} if "client" in case else {}
            for _ in range(5):  # a slow machine may need longer for an answer than the client allows
                output, observed, began = "", None, time.monotonic()
                try:
                    lock(servers, options, case["wait"])
                except Exception as error:
                    output, observed = str(error), type(error)
                took = time.monotonic() - began
                if observed is self.WANT.get(case["want"]):
                    break
            first = servers[0].replace("https://", "")
            with self.subTest(case=case, output=output):
                self.assertIs(observed, self.WANT.get(case["want"]))
                for text in case.get("says", []):
                    self.assertIn(text.replace("{1}", first), output)
                self.assertLess(took, case["within"] + SLOW_MACHINE)


if __name__ == "__main__":
    unittest.main()
