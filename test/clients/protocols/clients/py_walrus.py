"""walrus, which wakes its waiters through a list."""

import threading

from check import check, missing

try:
    import walrus
except ImportError:
    missing("walrus: run tools/install protocol-clients")


def lock(host: str, port: int) -> None:
    db = walrus.Database(host, port)
    other = db.lock("walrus", ttl=600_000)
    with db.lock("walrus", ttl=600_000):
        assert not other.acquire(block=False)
        assert not other.release()
    assert other.acquire(block=False) and other.release()


def wait(host: str, port: int) -> None:
    db = walrus.Database(host, port)
    first, second = db.lock("walrus-wait", ttl=600_000), db.lock("walrus-wait", ttl=600_000)
    assert first.acquire()
    threading.Timer(0.3, first.release).start()
    assert second.acquire() and second.release()


check(walrus.__version__, [lock, wait])
