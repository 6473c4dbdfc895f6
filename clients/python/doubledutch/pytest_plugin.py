"""Keeps a pytest run from becoming a replica of the application. pytest loads this plugin by itself.

A test that starts the application, as `with TestClient(app)` does, also starts its jobs. They would
take runs and leadership from whichever cluster the environment names. So `schedule` and `lead` return
a stopped job, except in a test with the fixture `dd_server` of `doubledutch.testing`. Locks and tasks
are not affected.

To run jobs against a test server of your own, pass `-p no:doubledutch`.
"""

from typing import Any

import pytest

from .tasks.lifecycle import BaseJob
from .transport import hooks

_WORKER_OUTPUT_KEY = "doubledutch_skipped_jobs"


def pytest_addoption(pluginmanager: pytest.PytestPluginManager) -> None:
    """This hook runs first, before an import of the application can start a job."""
    pluginmanager.register(_SkippedJobs())


class _SkippedJobs:
    """Lets no job start until pytest ends, and names those that have tried."""

    def __init__(self) -> None:
        self._names: set[str] = set()
        self._previous_hook = hooks.adopt_job
        hooks.adopt_job = self._skip

    def _skip(self, job: BaseJob) -> bool:
        self._names.add(job.name)
        return False

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """In a worker of pytest-xdist, sends the names to the process that prints the summary."""
        if hasattr(session.config, "workeroutput"):
            session.config.workeroutput[_WORKER_OUTPUT_KEY] = list(self._names)

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: Any) -> None:
        output = getattr(node, "workeroutput", {})  # a worker that has crashed has none
        self._names.update(output.get(_WORKER_OUTPUT_KEY, ()))

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        """Prints a plain line, because `-W error` would turn a warning into a failure."""
        if not self._names:
            return

        names = ", ".join(repr(name) for name in sorted(self._names))
        terminalreporter.write_line(
            f"doubledutch: did not start {names}, because jobs and leaders start only in a test with the fixture "
            "dd_server (-p doubledutch.testing); with a test server of your own, pass -p no:doubledutch instead"
        )

    @pytest.hookimpl(tryfirst=True)
    def pytest_load_initial_conftests(self, early_config: pytest.Config) -> None:
        """A program that has called `pytest.main` may go on to start its jobs, even after a usage error."""
        early_config.add_cleanup(self._restore_hook)

    def _restore_hook(self) -> None:
        hooks.adopt_job = self._previous_hook
