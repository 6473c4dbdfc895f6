"""Runs a client's operations, and prints one line of JSON for each."""

import json
import sys
import traceback


def report(test, outcome, text=""):
    print(json.dumps({"test": test, "outcome": outcome, "text": text}), flush=True)


def check(version, operations):
    """Calls each operation with the server's host and port."""
    report("version", "ok", version)
    host, port = sys.argv[-2], int(sys.argv[-1])
    for operation in operations:
        name = operation.__name__.replace("_", " ")
        try:
            operation(host, port)
        except Exception:
            report(name, "failed", traceback.format_exc())
        else:
            report(name, "ok")
    report("", "end")


def missing(what):
    """Reports that the client is not installed."""
    report("version", "skipped", "not installed: " + what)
    report("", "end")
    sys.exit()
