"""Calls the endpoint through FastAPI's request handler, in one event loop.

With the argument "background", each request gets a background task that needs the same lock. With
"no-retry", a busy lock fails the call.
"""

import asyncio
import sys
import threading
from collections.abc import AsyncIterator

import httpx
from driver import serve
from fastapi import BackgroundTasks
from sqlalchemy import text
from sqlalchemy.ext.asyncio import AsyncSession

from .database import engine, get_session
from .example import app, dd


async def multiply_by_ten() -> None:
    async with dd.lock("counter", wait=0), engine.begin() as connection:
        await connection.execute(text("UPDATE counter SET value = 10 * value"))


async def get_session_and_add_task(tasks: BackgroundTasks) -> AsyncIterator[AsyncSession]:
    tasks.add_task(multiply_by_ten)
    async with AsyncSession(engine) as session:
        yield session


if "background" in sys.argv:
    app.dependency_overrides[get_session] = get_session_and_add_task

client = httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://localhost")
loop = asyncio.new_event_loop()
threading.Thread(target=loop.run_forever, daemon=True).start()


def post() -> None:
    while True:
        response = asyncio.run_coroutine_threadsafe(client.post("/increment"), loop).result()
        if response.status_code != 503 or "no-retry" in sys.argv:
            break
    response.raise_for_status()


serve(post)
