"""Tests the plugin that pytest loads by itself. test/manual/hosts runs it with FastAPI and pytest-xdist."""

import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

from .cases import ServerCase
from .common import CLIENT_DIR, TIMEOUT, has
from .server import needs_server

# pytest finds the plugin by these files. test_package.py checks that the wheel has this entry point.
INSTALLATION = {
    "doubledutch-0.dist-info/METADATA": "Name: doubledutch\nVersion: 0\n",
    "doubledutch-0.dist-info/RECORD": "doubledutch/__init__.py,,\n",
    "doubledutch-0.dist-info/entry_points.txt": "[pytest11]\ndoubledutch = doubledutch.pytest_plugin\n",
}

APPLICATION = """
import asyncio, threading
import doubledutch, doubledutch.aio

dd = doubledutch.Client()

def runs(name):
    has_run = threading.Event()
    with dd.schedule(name, has_run.set, every=3600) as job:
        return job.state != "stopped" and has_run.wait(60)

def leads(name):
    async def consume(lease, stop):
        await stop.wait()
    async def main():
        async with await doubledutch.aio.Client().lead(name, consume) as job:
            return job.state != "stopped"
    return asyncio.run(main())
"""

WITHOUT_HELPER = """
from application import dd, leads, runs
assert not runs("on-import")

def test_application():
    assert not runs("report")
    assert not runs("report")
    assert not leads("consumer")
    with dd.lock("still-works"):
        pass
"""

WITH_HELPER = """
from application import leads, runs

def test_before():
    assert not runs("before")

def test_with_server(dd_server):
    assert runs("report")
    assert leads("consumer")

def test_after():
    assert not leads("after")
"""

WITH_OWN_SERVER = """
from application import leads, runs

def test_application():
    assert runs("own-report")
    assert leads("own-consumer")
"""

RUNS_PYTEST_FIRST = """
import pytest
from application import runs
assert pytest.main(["-Werror"]) == pytest.ExitCode.OK
assert runs("after-pytest")
assert pytest.main(["--no-such-flag"]) == pytest.ExitCode.USAGE_ERROR
assert runs("after-usage-error")
"""


@has("pytest")
@needs_server
class PytestPluginTest(ServerCase):
    def run_python(self, files: dict[str, str], *args: str) -> list[str]:
        """Runs Python in a project with these files, and returns the lines that the plugin has printed."""
        with tempfile.TemporaryDirectory() as directory:
            for name, text in {**INSTALLATION, "application.py": APPLICATION, **files}.items():
                path = pathlib.Path(directory, name)
                path.parent.mkdir(exist_ok=True)
                path.write_text(text)
            pathlib.Path(directory, "doubledutch").symlink_to(pathlib.Path(CLIENT_DIR, "doubledutch"))

            env = {**os.environ, "DOUBLEDUTCH_SERVER": self.server.url}
            argv = [sys.executable, *args]
            done = subprocess.run(argv, cwd=directory, env=env, capture_output=True, text=True, timeout=4 * TIMEOUT)

        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return [line for line in done.stdout.splitlines() if line.startswith("doubledutch:")]

    def run_pytest(self, tests: str, *args: str, conftest: str = "") -> list[str]:
        files = {"test_application.py": tests, "conftest.py": conftest}
        return self.run_python(files, "-m", "pytest", "-q", "-Werror", *args)

    def test_a_plain_run_starts_no_job_and_says_so(self) -> None:
        [line] = self.run_pytest(WITHOUT_HELPER, conftest="import application\nassert not application.runs('conftest')")

        self.assertIn("did not start 'conftest', 'consumer', 'on-import', 'report', because", line)
        self.assertRegex(line, "dd_server.*-p no:doubledutch")

    def test_jobs_start_with_the_helper_on_the_command_line(self) -> None:
        [line] = self.run_pytest(WITH_HELPER, "-p", "doubledutch.testing")
        self.assertIn("did not start 'after', 'before', because", line)

    def test_jobs_start_with_the_helper_in_conftest(self) -> None:
        [line] = self.run_pytest(WITH_HELPER, conftest='pytest_plugins = ["doubledutch.testing"]')
        self.assertIn("did not start 'after', 'before', because", line)

    def test_jobs_start_if_the_plugin_is_turned_off(self) -> None:
        self.assertEqual(self.run_pytest(WITH_OWN_SERVER, "-p", "no:doubledutch"), [])

    def test_a_program_that_calls_pytest_gets_no_warning_and_can_then_start_jobs(self) -> None:
        files = {"test_nothing.py": "def test_nothing(): pass", "main.py": RUNS_PYTEST_FIRST}
        self.assertEqual(self.run_python(files, "main.py"), [])


if __name__ == "__main__":
    unittest.main()
