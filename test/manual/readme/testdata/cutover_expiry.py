"""Checks one call from the cutover page's table. The arguments are the check's name and the call.

What must not happen within the period is checked with the page's ten minutes, and what must happen
after it with a period of one second. So no check has to finish before a period ends.
"""

import sys
import threading
import time
from collections.abc import Callable
from queue import Queue
from typing import Any
from unittest import TestCase
from unittest.mock import Mock

from doubledutch import Client, Held, Lease, LeaseLost

PAGE_PERIOD = "600"
SHORT_PERIOD = "1"
SHORT_TTL = 4
TIMEOUT = 30

check, page_call = sys.argv[1:]
short_call = page_call.replace(PAGE_PERIOD, SHORT_PERIOD).replace('("', '("short/')

expect = TestCase()
dd = Client("http://127.0.0.1:7333")


def evaluate(call: str, client: Client = dd, work: Callable[..., object] = lambda: None) -> Any:
    return eval(call, {"dd": client, "work": work, "function": work})


def wait_until(description: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting until {description}"
        time.sleep(0.05)


def wait_for_renewal(lease: Lease) -> None:
    first_expiry = time.monotonic() + lease.remaining()
    wait_until("the lease is renewed", lambda: lease.remaining() + time.monotonic() > first_expiry + 1)


def ends_a_hung_hold() -> None:
    with evaluate(page_call) as lease:
        expect.assertLessEqual(lease.remaining(), 30, "a crash would block others beyond the default TTL")

    hung = evaluate(short_call, client=Client("http://127.0.0.1:7333", ttl=SHORT_TTL))

    with dd.lock(hung.name, wait=TIMEOUT), expect.assertRaisesRegex(LeaseLost, "maximum holding time"):
        hung.check()


def succeeds_once_per_period() -> None:
    with expect.assertRaises(ZeroDivisionError):
        evaluate(page_call, work=Mock(side_effect=ZeroDivisionError))

    work = Mock(return_value=None)
    evaluate(page_call, work=work)
    expect.assertEqual(work.call_count, 1, "the next caller did not retry the failed work")

    evaluate(page_call, work=work)
    expect.assertEqual(work.call_count, 1, "the work ran again within the period")

    short_keep = short_call.replace(f"max_hold={SHORT_PERIOD}", f"max_hold={PAGE_PERIOD}")
    evaluate(short_keep)
    wait_until("the work runs in the next period", lambda: evaluate(short_keep).mine)

    ends_a_hung_attempt()


def ends_a_hung_attempt() -> None:
    started = threading.Event()

    def hang() -> None:
        started.set()
        threading.Event().wait()

    call = short_call.replace("short/digest", "hung")
    client = Client("http://127.0.0.1:7333", ttl=SHORT_TTL)
    threading.Thread(target=evaluate, args=(call, client, hang), daemon=True).start()
    expect.assertTrue(started.wait(TIMEOUT), "the work did not start")

    expect.assertEqual(dd.once("hung", wait=TIMEOUT).run(lambda: None).attempt, 2)


def starts_once_per_period() -> None:
    with expect.assertRaises(ZeroDivisionError), evaluate(page_call):
        raise ZeroDivisionError

    with expect.assertRaises(Held):
        evaluate(page_call)

    def is_granted() -> bool:
        try:
            evaluate(short_call).release()
        except Held:
            return False
        return True

    with evaluate(short_call):
        wait_until("the next period starts, although the first holder still works", is_granted)


def leads_until_it_resigns() -> None:
    terms: Queue[Lease] = Queue()

    def function(lease: Lease, stop: threading.Event) -> None:
        terms.put(lease)
        stop.wait()

    with evaluate(page_call, work=function) as job:
        leader = terms.get(timeout=TIMEOUT)
        with evaluate(page_call, client=Client("http://127.0.0.1:7333"), work=function):
            wait_until("the standby is queued", lambda: dd.show(leader.name).queue)

            wait_for_renewal(leader)
            expect.assertTrue(terms.empty(), "the standby stopped waiting")

            job.stop()
            expect.assertGreater(terms.get(timeout=TIMEOUT).token, leader.token)


def holds_until_it_releases() -> None:
    with evaluate(page_call, client=Client("http://127.0.0.1:7333", ttl=10)) as lease:
        wait_for_renewal(lease)
        expect.assertIsNone(dd.try_lock(lease.name))

    expect.assertIsNotNone(dd.try_lock(lease.name))


globals()[check]()
