"""The monotonic clocks for leases and for the timeouts of sockets."""

import functools
import sys
import time
from collections.abc import Callable

Clock = Callable[[], float]

monotonic: Clock = functools.partial(time.monotonic)
"""time.monotonic, wrapped so that freezegun does not replace it.

The replacement gives the real or the frozen time depending on its caller's stack, so a deadline that
one function has set could be decades in the past for the next.
"""


def best_clock() -> Clock:
    """Returns the clock for leases, which counts seconds.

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
