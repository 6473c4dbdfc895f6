"""Runs test/cases/limits.json: semaphores, rate limits and pools."""

from __future__ import annotations

import asyncio
import unittest
from typing import Any, Callable

from doubledutch import Client, Held, Refused, Want
from doubledutch.aio import Client as AsyncClient

from .server import Server, needs_server
from .test_values import Case, table


def named(names: list[Any]) -> list[Any]:
    return [Want(**name) if isinstance(name, dict) else name for name in names]


def attempt(dd: Any, step: Case) -> Any:
    """Makes the acquire call that a step describes."""
    options = {name: step[name] for name in ("slots", "take", "per") if name in step}
    if "any" in step:
        return dd.lock_any(named(step["any"]), step.get("count", 1), wait=0, **options)
    return dd.lock(named(step["all"]) if "all" in step else step["lock"], wait=0, **options)


@needs_server
class LimitsTest(unittest.TestCase):
    def check(self, dd: Any, do: Callable[[Any], Any]) -> None:
        """Runs the table with one client. `do` runs a call and returns its result."""
        leases: dict[str | None, Any] = {}
        held = []

        def act(step: Case) -> Any:
            if "release" in step:
                lease = leases[step["release"]]
                if "used" in step:
                    lease.used(step["used"])
                return do(lease.release)
            lease = leases[step.get("as")] = do(lambda: attempt(dd, step))
            held.append(lease)
            self.assertEqual(lease.permits, lease.permits_of(lease.name))
            return {name: list(lease.permits_of(name)) for name in lease.names}

        for case in table("limits.json", 4)["cases"]:
            for step in case["steps"]:
                with self.subTest(case=case["about"], step=step):
                    try:
                        got = act(step)
                    except Held:
                        got = "held"
                    except (Refused, ValueError):
                        got = "refused"
                    self.assertEqual(got, step.get("want"))
        for lease in held:
            do(lease.release)

    def setUp(self) -> None:
        server = Server().start().await_ready()
        self.addCleanup(server.clean)
        self.url = server.url

    def test_threads(self) -> None:
        self.check(Client(self.url, ttl=600), lambda call: call())

    @unittest.skipUnless(hasattr(asyncio, "Runner"), "Python 3.11 can leave an event loop and come back")
    def test_asyncio(self) -> None:
        async def resolve(call: Callable[[], Any]) -> Any:
            return await call()

        with asyncio.Runner() as runner:
            self.check(AsyncClient(self.url, ttl=600), lambda call: runner.run(resolve(call)))


if __name__ == "__main__":
    unittest.main()
