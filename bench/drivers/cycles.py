"""Runs acquire/release cycles with the Python client. See libraries.go for the protocol."""

from __future__ import annotations

import os
import sys
import threading
import traceback

from doubledutch import Client

workers = int(sys.argv[1])
client = Client(sys.argv[2])
counts = [0] * workers
stopping = threading.Event()


def work(worker: int) -> None:
    try:
        while not stopping.is_set():
            with client.lock(f"python/{worker}-{counts[worker] % 100}"):
                pass
            counts[worker] += 1
    except Exception:
        traceback.print_exc()
        os._exit(1)


threads = [threading.Thread(target=work, args=(worker,)) for worker in range(workers)]
for thread in threads:
    thread.start()
for _ in sys.stdin:
    print(sum(counts), flush=True)
stopping.set()
for thread in threads:
    thread.join()
