"""python-redis-lock, which waits for a signal instead of polling."""

import threading

from check import check, missing

try:
    import redis
    import redis_lock
except ImportError:
    missing("python-redis-lock: run tools/install protocol-clients")


def lock(host, port):
    r = redis.Redis(host, port)
    with redis_lock.Lock(r, "lock", expire=60) as mine:
        assert mine.locked() and mine.get_owner_id() == mine.id
        assert not redis_lock.Lock(r, "lock", expire=60).acquire(blocking=False)
    assert not mine.locked()
    try:
        mine.release()
    except redis_lock.NotAcquired:
        return
    raise AssertionError("a lock was released twice")


def wait(host, port):
    r = redis.Redis(host, port)
    first, second = redis_lock.Lock(r, "wait", expire=600), redis_lock.Lock(r, "wait", expire=600)
    assert first.acquire()
    assert not second.acquire(timeout=1)
    threading.Timer(0.3, first.release).start()
    assert second.acquire(timeout=60)
    second.release()


def renew(host, port):
    r = redis.Redis(host, port)
    mine = redis_lock.Lock(r, "renew", expire=60)
    assert mine.acquire()
    mine.extend(900)
    assert r.ttl("lock:renew") > 600
    mine.release()


def reset(host, port):
    r = redis.Redis(host, port)
    assert redis_lock.Lock(r, "reset").acquire()
    redis_lock.Lock(r, "reset").reset()
    with redis_lock.Lock(r, "reset", expire=60):
        pass


check(redis_lock.__version__, [lock, wait, renew, reset])
