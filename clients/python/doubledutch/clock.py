"""The clock for leases: monotonic and, where possible, still running during system suspend."""

from __future__ import annotations

import functools
import sys
import time
from typing import Callable

Clock = Callable[[], float]


def best_clock() -> Clock:
    """Returns a clock that counts seconds.

    time.monotonic() stops during suspend on Linux and macOS, so an expired lease would appear valid
    after resume. CLOCK_BOOTTIME on Linux and CLOCK_MONOTONIC on macOS keep running.
    """
    wanted = "CLOCK_MONOTONIC" if sys.platform == "darwin" else "CLOCK_BOOTTIME"
    clock_id: int | None = getattr(time, wanted, None)
    if clock_id is None:
        return time.monotonic
    try:
        time.clock_gettime(clock_id)
    except OSError:
        return time.monotonic
    return functools.partial(time.clock_gettime, clock_id)
