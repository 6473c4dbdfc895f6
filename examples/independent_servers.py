# A client of several independent servers: see docs/reference/text-api.md.
import requests

SERVERS = ["http://127.0.0.1:7331", "http://127.0.0.1:7332", "http://127.0.0.1:7333"]


def get_lock(name, lifetime=30):
    """Returns the server and the key, or None if somebody has the lock there."""
    for server in SERVERS:
        try:
            answer = requests.get(f"{server}/getLock/{name}/{lifetime}", timeout=5)
            answer.raise_for_status()
        except requests.RequestException:
            continue  # down, or not willing: the next one
        return None if answer.text == "false" else (server, answer.text)
    raise RuntimeError("no server answers")


def release_lock(name, server, key):
    """Returns whether the lock was still held. If its server is gone, so is the lock."""
    try:
        return requests.get(f"{server}/releaseLock/{name}/{key}", timeout=5).text == "released"
    except requests.RequestException:
        return False
