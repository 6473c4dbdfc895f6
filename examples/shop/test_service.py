"""Tests the service with a lock server and a database of its own."""

import os
import subprocess
import sys
import time
from collections.abc import Iterator

import psycopg
import pytest
from doubledutch.testing import Server
from fastapi.testclient import TestClient
from service import app


@pytest.fixture
def db(monkeypatch: pytest.MonkeyPatch) -> Iterator[psycopg.Connection]:
    """A new database. The test server's fencing tokens would make a running shop's tokens stale."""
    with psycopg.connect(dbname="postgres", autocommit=True) as admin:
        admin.execute("DROP DATABASE IF EXISTS shop_test")
        admin.execute("CREATE DATABASE shop_test")

    monkeypatch.setenv("PGDATABASE", "shop_test")
    subprocess.run([sys.executable, "-m", "alembic", "upgrade", "head"], cwd=os.path.dirname(__file__), check=True)
    with psycopg.connect(autocommit=True) as connection:
        yield connection


def await_invoice(db: psycopg.Connection, order_id: str) -> int:
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        [(invoice,)] = db.execute("SELECT invoice FROM orders WHERE id = %s", (order_id,)).fetchall()
        if invoice is not None:
            return int(invoice)
        time.sleep(0.05)
    pytest.fail(f"the order {order_id} has no invoice")


def await_health(shop: TestClient, state: str) -> int:
    """Returns the HTTP status, once the endpoint shows this state and nothing else."""
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        response = shop.get("/health")
        if response.json() == {"shop/invoices": {"state": state}}:
            return response.status_code
        time.sleep(0.05)
    pytest.fail(f"the job is never {state}")


def test_invoicing_survives_a_lost_lease_and_shows_a_failure(db: psycopg.Connection, dd_server: Server) -> None:
    with TestClient(app) as shop:
        shop.put("/customers/alice/orders/first", json={"amount": 30}).raise_for_status()
        assert await_invoice(db, "first") == 1

        dd_server.break_hold("shop/invoices")

        shop.put("/customers/alice/orders/second", json={"amount": 12}).raise_for_status()
        assert await_invoice(db, "second") == 2
        assert await_health(shop, "leading") == 200

        db.execute("ALTER TABLE orders RENAME TO old_orders")

        assert await_health(shop, "failing") == 503
