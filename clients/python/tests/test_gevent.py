"""Tests applications that gevent patches after the import, as `gunicorn --preload` does."""

from __future__ import annotations

import os
import subprocess
import tempfile
import unittest
from unittest import mock

from .common import has, run_script
from .server import BINARY, Server, needs_server

# A wait that blocks the whole process instead of one greenlet prevents the renewals, and the release
# for which the second greenlet waits.
APPLICATION = """
import subprocess, warnings
warnings.simplefilter("ignore")  # gevent warns that ssl is already imported
dd.show("a")  # leaves an idle connection
import gevent.monkey
gevent.monkey.patch_all()
doubledutch.renewing.RENEW_AFTER = 0.001
try:
    with dd.lock("a") as lease:
        waiter = gevent.spawn(dd.lock, "a")
        while not dd.show("a").queue_length:
            gevent.sleep(0.01)
        end = lease._validity.end
        while lease._validity.end == end:
            gevent.sleep(0.01)
        child = subprocess.Popen(["cat"], stdin=subprocess.PIPE)
        raise KeyboardInterrupt
except KeyboardInterrupt:
    child.communicate()  # the deferred release waits for it
print(waiter.get().release())
gevent.sleep(0.5)  # the client's idle threads must yield
print(*{type(connection._sock).__module__ for connection in dd._runner.transport._idle[dd._settings.endpoints[0]]})
"""


@needs_server
@has("gevent")
class LatePatchTest(unittest.TestCase):
    def test_no_wait_blocks_other_greenlets(self) -> None:
        with tempfile.TemporaryDirectory() as home:
            server = Server("--tls-cert", f"{home}/n1.pem", "--tls-key", f"{home}/n1-key.pem", scheme="https")
            self.addCleanup(server.clean)
            subprocess.run([BINARY, "cluster", "certs", home, "n1", "--host", server.address], check=True, capture_output=True)
            server.start().await_ready()
            with mock.patch.dict(os.environ, DOUBLEDUTCH_CA_CERT=f"{home}/ca.pem"):
                done = run_script(server.url, APPLICATION)
        self.assertEqual((done.stdout, done.stderr), (b"True\ngevent.ssl\n", b""))


if __name__ == "__main__":
    unittest.main()
