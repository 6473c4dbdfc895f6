"""The line protocol that doc.go describes."""

import json
import sys
import threading
import traceback
from collections.abc import Callable


def serve(increment: Callable[[], None]) -> None:
    printing = threading.Lock()

    def respond(message: dict[str, object]) -> None:
        try:
            increment()
        except Exception:
            message["error"] = traceback.format_exc()

        with printing:
            print(json.dumps(message), flush=True)

    for line in sys.stdin:
        threading.Thread(target=respond, args=(json.loads(line),), daemon=True).start()
