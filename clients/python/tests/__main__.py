"""Runs the tests and prints one JSON line for each, for the Go test in test/clients/python.

Usage: python3 -m tests [NAME...]
"""

from __future__ import annotations

import json
import logging
import sys
import time
import unittest
from typing import Any


class JSONResult(unittest.TestResult):
    """Prints the result of each test when it finishes."""

    def startTest(self, test: unittest.TestCase) -> None:
        super().startTest(test)
        self._outcome, self._started = "ok", time.monotonic()
        self._output: list[str] = []

    def stopTest(self, test: unittest.TestCase) -> None:
        super().stopTest(test)
        self._print(test.id(), self._outcome, "\n".join(self._output), time.monotonic() - self._started)

    def addError(self, test: Any, err: Any) -> None:
        if isinstance(test, unittest.TestCase):
            self._note("failed", self._exc_info_to_string(err, test))  # type: ignore[attr-defined]
        else:  # an error in setUpClass
            super().addError(test, err)
            self._print(test.id(), "failed", self.errors[-1][1], 0)

    def addFailure(self, test: Any, err: Any) -> None:
        self.addError(test, err)

    def addSubTest(self, test: Any, subtest: Any, err: Any | None) -> None:
        if err is not None:
            self._note("failed", f"{subtest}\n{self._exc_info_to_string(err, test)}")  # type: ignore[attr-defined]

    def addSkip(self, test: Any, reason: str) -> None:
        self._outcome, self._output = "skipped", [reason]

    def _note(self, outcome: str, text: str) -> None:
        self._outcome = outcome
        self._output.append(text)

    @staticmethod
    def _print(test: str, outcome: str, text: str, seconds: float) -> None:
        line: dict[str, Any] = {"test": test, "outcome": outcome, "text": text, "seconds": round(seconds, 3)}
        print(json.dumps(line), flush=True)


def main(names: list[str]) -> None:
    logging.getLogger("doubledutch").addHandler(logging.NullHandler())  # many tests cause warnings
    loader = unittest.defaultTestLoader
    suite = loader.loadTestsFromNames(names) if names else loader.discover("tests", top_level_dir=".")
    suite.run(JSONResult())
    print(json.dumps({"test": "", "outcome": "end", "text": "", "seconds": 0}), flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
