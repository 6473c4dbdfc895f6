# Best-effort locking with independent servers, which every client tries in the same order.
#
# This is NOT mutual exclusion: if two clients disagree about which servers are reachable, both get
# the lock. Choosing a server by hashing the lock name has the same flaw. Use this only where
# duplicate work is harmless, and run a cluster otherwise. See docs/reference/text-api.md.
import requests

SERVERS = ["http://127.0.0.1:7331", "http://127.0.0.1:7332", "http://127.0.0.1:7333"]

session = requests.Session()  # reuses connections, which cost a server far more than requests do


def get_lock(name, ttl=30, wait=0):
    """Return the server and the lock key, or None if the lock is still held there after `wait` seconds."""
    for server in SERVERS:
        try:
            response = session.get(f"{server}/getLock/{name}/{ttl}?timeout={wait}", timeout=wait + 5)
            response.raise_for_status()
        except requests.RequestException:
            continue  # unreachable or failing: try the next server
        return None if response.text == "false" else (server, response.text)
    raise RuntimeError("no server is reachable")


def release_lock(name, server, key):
    """Return whether the lock was released. An unreachable server counts as a lost lock."""
    try:
        return session.get(f"{server}/releaseLock/{name}/{key}", timeout=5).text == "released"
    except requests.RequestException:
        return False
