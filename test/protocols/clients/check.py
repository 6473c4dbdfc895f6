"""Runs the operations of a client, and prints a line of JSON for each."""

import json
import sys
import traceback


def report(test, outcome, text=""):
    print(json.dumps({"test": test, "outcome": outcome, "text": text}), flush=True)


def check(version, operations):
    """Calls each operation with the host and the port of the server."""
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
    """Says that the client is not on this machine."""
    report("version", "skipped", "there is no " + what)
    report("", "end")
    sys.exit()
