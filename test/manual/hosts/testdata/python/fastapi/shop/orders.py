import asyncio

from doubledutch.aio import Lease


async def consume(lease: Lease, stop: asyncio.Event) -> None:
    print("leading", flush=True)
    await stop.wait()
