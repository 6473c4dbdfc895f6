"""OpenStack's Tooz, with its MySQL driver or, given the argument redis, its Redis driver."""

import importlib.metadata
import sys
import threading

from check import check, missing

try:
    from tooz import coordination
except ImportError:
    missing("tooz: run tools/install protocol-clients")


REDIS = sys.argv[1] == "redis"


def start(host, port):
    url = f"redis://{host}:{port}" if REDIS else f"mysql://worker@{host}:{port}/app"
    coordinator = coordination.get_coordinator(url, b"member")
    coordinator.start()
    return coordinator


def lock(host, port):
    mine, other = start(host, port).get_lock(b"tooz:lock"), start(host, port).get_lock(b"tooz:lock")
    with mine:
        assert mine.acquired
        assert not other.acquire(blocking=False)
    assert other.acquire(blocking=False)
    assert other.release()


def wait(host, port):
    mine, other = start(host, port).get_lock(b"tooz:wait"), start(host, port).get_lock(b"tooz:wait")
    assert mine.acquire()
    threading.Timer(0.3, mine.release).start()
    assert other.acquire(timeout=60)
    assert other.release()


def renew(host, port):
    coordinator = start(host, port)
    mine = coordinator.get_lock(b"tooz:renew")
    assert mine.acquire()
    coordinator.heartbeat()
    assert mine.heartbeat() and mine.release()


check(importlib.metadata.version("tooz"), [lock, wait, renew] if REDIS else [lock, wait])
