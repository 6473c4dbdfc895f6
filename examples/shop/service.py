"""The shop's web service. Every replica takes orders, and one of them numbers the invoices."""

import asyncio
import logging
import signal
import threading
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from types import FrameType
from typing import Annotated

from doubledutch import DoubleDutchError, fence
from doubledutch.aio import Client, Job, Lease
from fastapi import FastAPI, HTTPException, Path, Request
from fastapi.responses import JSONResponse
from psycopg import AsyncConnection
from psycopg_pool import AsyncConnectionPool
from pydantic import BaseModel, Field

CREDIT_LIMIT = 1_000_000
BATCH_SIZE = 100
IDLE_SECONDS = 0.25

Name = Annotated[str, Path(pattern=r"^[a-z0-9-]{1,64}$")]

log = logging.getLogger(__name__)
dd = Client()
pool = AsyncConnectionPool(open=False, kwargs={"options": "-c idle_in_transaction_session_timeout=1min"})


def stop_at_sigterm(job: Job) -> None:
    """Stops the job while the requests drain, because the lifespan ends only after the last request."""
    loop = asyncio.get_running_loop()
    stop_server = signal.getsignal(signal.SIGTERM)
    if not callable(stop_server) or threading.current_thread() is not threading.main_thread():
        return  # a test has no web server that handles signals

    def handle(signum: int, frame: FrameType | None) -> None:
        asyncio.run_coroutine_threadsafe(job.stop(), loop)
        stop_server(signum, frame)

    signal.signal(signal.SIGTERM, handle)


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    # At shutdown, the leader finishes its batch and resigns. The pool closes after that.
    async with pool, await dd.lead("shop/invoices", number_invoices) as job:
        stop_at_sigterm(job)
        app.state.invoicing = job
        yield


app = FastAPI(lifespan=lifespan)


@app.exception_handler(DoubleDutchError)
async def try_again(request: Request, error: Exception) -> JSONResponse:
    """Responds if the lock is busy, unavailable or lost. The caller repeats its request."""
    log.warning("cannot store an order: %s", error)  # it can name internal hosts, so it stays out of the response
    return JSONResponse({"detail": "The shop is busy. Repeat the request."}, status_code=503)


@app.get("/health")
async def health() -> JSONResponse:
    """Tells the monitoring what this replica's job is doing. A standby is healthy.

    The job's last error can contain secrets, so it appears only in the log.
    """
    job: Job = app.state.invoicing
    state = job.state
    return JSONResponse({job.name: {"state": state}}, status_code=503 if state in ("failing", "stopped") else 200)


@asynccontextmanager
async def fenced_transaction(lease: Lease) -> AsyncIterator[AsyncConnection]:
    """Runs the block in a transaction, unless the lock has had a newer holder."""
    async with pool.connection() as db, db.transaction():
        await fence.POSTGRESQL.take_async(db.cursor(), lease.name, lease.token)
        yield db


class Order(BaseModel):
    amount: int = Field(gt=0, le=CREDIT_LIMIT)


@app.put("/customers/{customer}/orders/{order_id}")
async def place_order(customer: Name, order_id: Name, order: Order) -> dict[str, int]:
    """Stores an order within the customer's credit limit. Repeating the request changes nothing."""
    async with dd.lock(f"shop/customers/{customer}", wait=10) as lease, fenced_transaction(lease) as db:
        await db.execute("INSERT INTO customers VALUES (%s, 0) ON CONFLICT DO NOTHING", (customer,))
        cursor = await db.execute("SELECT spent FROM customers WHERE name = %s", (customer,))
        [(spent,)] = await cursor.fetchall()

        cursor = await db.execute(
            "INSERT INTO orders (customer, id, amount) VALUES (%s, %s, %s) ON CONFLICT DO NOTHING",
            (customer, order_id, order.amount),
        )
        if cursor.rowcount == 1:
            spent += order.amount
            if spent > CREDIT_LIMIT:
                raise HTTPException(409, "The order exceeds the customer's credit limit.")
            await db.execute("UPDATE customers SET spent = %s WHERE name = %s", (spent, customer))

    return {"spent": spent}


async def number_invoices(lease: Lease, stop: asyncio.Event) -> None:
    """Numbers the invoices of new orders, for as long as this replica leads."""
    while not stop.is_set():
        if await number_one_batch(lease) < BATCH_SIZE:
            with suppress(TimeoutError):
                await asyncio.wait_for(stop.wait(), IDLE_SECONDS)


async def number_one_batch(lease: Lease) -> int:
    """Gives the oldest orders the next invoice numbers, without a gap, and returns how many."""
    async with fenced_transaction(lease) as db:
        cursor = await db.execute("SELECT coalesce(max(invoice), 0) FROM orders")
        [(last,)] = await cursor.fetchall()

        cursor = await db.execute(
            "SELECT customer, id FROM orders WHERE invoice IS NULL ORDER BY placed_at LIMIT %s", (BATCH_SIZE,)
        )
        orders = await cursor.fetchall()
        await cursor.executemany(
            "UPDATE orders SET invoice = %s WHERE customer = %s AND id = %s",
            [(invoice, *order) for invoice, order in enumerate(orders, last + 1)],
        )
    return len(orders)
