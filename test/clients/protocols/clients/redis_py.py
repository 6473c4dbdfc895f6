"""redis-py's lock."""

import threading
import time

from check import check, missing

try:
    import redis
    from redis.exceptions import LockError, LockNotOwnedError
except ImportError:
    missing("redis: run tools/install protocol-clients")


def lock(host, port):
    r = redis.Redis(host, port)
    with r.lock("redis-py:lock", timeout=30) as mine:
        assert mine.owned() and mine.locked()
        assert not r.lock("redis-py:lock", timeout=30).acquire(blocking=False)
    assert not mine.locked()


def wait(host, port):
    r = redis.Redis(host, port)
    first, second = r.lock("redis-py:wait", timeout=30, thread_local=False), r.lock("redis-py:wait", timeout=30)
    assert first.acquire()
    assert not second.acquire(blocking_timeout=0.3)
    threading.Timer(0.3, first.release).start()
    assert second.acquire(blocking_timeout=60)
    second.release()


def renew(host, port):
    r = redis.Redis(host, port)
    mine = r.lock("redis-py:renew", timeout=30)
    assert mine.acquire()
    assert mine.extend(900) and r.ttl("redis-py:renew") > 600
    assert mine.reacquire() and 0 < r.ttl("redis-py:renew") <= 30
    mine.release()


def expiry(host, port):
    r = redis.Redis(host, port)
    mine = r.lock("redis-py:expiry", timeout=0.1)
    assert mine.acquire()
    end = time.monotonic() + 60
    while mine.locked() and time.monotonic() < end:
        time.sleep(0.01)
    try:
        mine.release()
    except LockNotOwnedError:
        return
    raise AssertionError("an expired lock was released")


def no_ttl(host, port):
    r = redis.Redis(host, port)
    mine = r.lock("redis-py:no-ttl")
    assert mine.acquire() and not r.lock("redis-py:no-ttl").acquire(blocking=False)
    mine.release()
    try:
        mine.release()
    except LockError:
        return
    raise AssertionError("a lock was released twice")


check(redis.__version__, [lock, wait, renew, expiry, no_ttl])
