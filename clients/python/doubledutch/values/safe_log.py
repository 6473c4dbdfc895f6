"""Logging that cannot change an outcome. The client logs only through this module."""

import logging
from typing import Any

from .interruptions import is_interruption


class SafeLogger(logging.LoggerAdapter[logging.Logger]):
    """A logger that ignores the exceptions of the application's filters and handlers.

    For example, a filter that adds the current web request's ID raises in a job's thread, which has
    no request. That must not cost the job an attempt, fail a release, or hide the loss of a lease.
    """

    def __init__(self, name: str) -> None:
        super().__init__(logging.getLogger(name), {})

    def log(self, level: int, msg: object, *args: object, **kwargs: Any) -> None:
        try:
            self.logger.log(level, msg, *args, stacklevel=2, **kwargs)
        except MemoryError:
            pass  # is_interruption needs memory too
        except Exception as error:
            if is_interruption(error):
                raise


log = SafeLogger("doubledutch")
