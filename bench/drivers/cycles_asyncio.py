"""Runs acquire/release cycles with the asyncio client. See libraries.go for the protocol."""

from __future__ import annotations

import asyncio
import sys
import threading

from doubledutch.aio import Client

counts = [0] * int(sys.argv[1])
stopping = threading.Event()


def report() -> None:
    for _ in sys.stdin:
        print(sum(counts), flush=True)
    stopping.set()


async def work(client: Client, worker: int) -> None:
    while not stopping.is_set():
        async with client.lock(f"asyncio/{worker}-{counts[worker] % 100}"):
            pass
        counts[worker] += 1


async def main() -> None:
    client = Client(sys.argv[2])
    await asyncio.gather(*(work(client, worker) for worker in range(len(counts))))


threading.Thread(target=report, daemon=True).start()
asyncio.run(main())
