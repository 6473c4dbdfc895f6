"""The redis-py client of TestClientThatComparesValues. It runs one command per line of input."""

import os
import sys
import uuid

import redis
from redis.backoff import ConstantBackoff
from redis.retry import Retry


def main(host: str, ca: str, name: str) -> None:
    client = redis.Redis(
        host,
        password=os.environ["ACCESS_TOKEN"],
        ssl=True,
        ssl_ca_certs=ca,
        socket_timeout=60,
        retry=Retry(ConstantBackoff(0.1), 100),
    )
    lock, value = client.lock(name, timeout=600), uuid.uuid4().hex
    client.ping()
    print(value, flush=True)
    for line in sys.stdin:
        if line.strip() == "unlock":
            lock.do_release(value)
            print("unlocked", flush=True)
        elif lock.acquire(blocking=False, token=value):
            print("locked", flush=True)
        else:  # redis-py retries silently, and the retry is rejected if the first attempt has set the key
            print("found its value" if client.get(name) == value.encode() else "taken", flush=True)


main(*sys.argv[1:])
