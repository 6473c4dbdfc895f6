# What a client must do that has nothing but HTTP. docs/reference/http-api.md has the rules.
import secrets
import string
import time
import urllib.parse

import requests

server = "http://127.0.0.1:7333"


class Hold:
    def __init__(self, name, ttl=30.0):
        self.url = f"{server}/v1/locks/{urllib.parse.quote(name, safe='')}"
        self.key = "".join(secrets.choice(string.ascii_letters + string.digits) for _ in range(32))
        self.ttl, self.token, self.valid_until = ttl, None, 0.0

    def post(self, path, body, timeout):
        sent = time.monotonic()
        answer = requests.post(self.url + path, json={"key": self.key, **body}, timeout=timeout)
        if answer.ok:
            self.valid_until = sent + answer.json()["expires_in"]
        return answer

    def acquire(self, wait):
        """True when the lock is ours; False when it was held until the wait ran out."""
        until = time.monotonic() + wait
        while True:
            left = max(until - time.monotonic(), 0.0)
            try:
                answer = self.post("", {"ttl": self.ttl, "wait": left}, timeout=left + 10)
                if answer.status_code not in (429, 503, 507):
                    break
            except (requests.ConnectionError, requests.Timeout):
                pass  # it may have been granted all the same: the same key asks the same again
            if left == 0.0:
                self.release()
                return False
            time.sleep(0.5)
        if answer.status_code == 409 and answer.json()["code"] == "held":
            return False
        answer.raise_for_status()
        self.token = answer.json()["token"]
        return self.valid_until - time.monotonic() > self.ttl / 2 or self.renew()

    def renew(self):
        return self.post("/renew", {}, timeout=self.ttl / 3).ok

    def release(self):
        requests.delete(self.url, headers={"Lock-Key": self.key}, timeout=10)


mine, yours = Hold("report"), Hold("report")
print(mine.acquire(wait=5), yours.acquire(wait=0.2))  # → True False
mine.release()
print(yours.acquire(wait=5), yours.token > mine.token)  # → True True
yours.release()
