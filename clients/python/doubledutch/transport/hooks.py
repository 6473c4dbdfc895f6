"""The points at which the pytest plugins attach to every client. They are None otherwise."""

from collections.abc import Callable
from typing import Any

from .wire import Endpoint, Request, TransportFailure

redirect: Callable[[Request], tuple[Endpoint, Request] | TransportFailure] | None = None
"""Returns where to send a request and in which form, or the failure to report without sending."""

on_grant: Callable[[Any], None] | None = None
"""Receives each new lease, session and task claim before its holder does.

It may mark them as lost with `locks.held.Expiring._lose`.
"""

adopt_job: Callable[[Any], bool] | None = None
"""Receives each new scheduled job, and returns whether it may run.

It ends the job with `tasks.lifecycle.BaseJob._end_with_test`.
"""

CALLBACK_TIMEOUT = 5.0
"""How long to wait for `on_lost` or a job's function, in seconds. Either may wait for the test."""
