"""The example's application, with a response that lasts until the caller disconnects."""

import asyncio
from collections.abc import AsyncIterator

from fastapi.responses import StreamingResponse
from main import app


async def ticks() -> AsyncIterator[str]:
    while True:
        yield "tick\n"
        await asyncio.sleep(0.2)


@app.get("/stream")
async def stream() -> StreamingResponse:
    return StreamingResponse(ticks())
