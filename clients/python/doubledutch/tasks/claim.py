"""Task claims: what both clients share, and the claim of the threaded client."""

from collections.abc import Callable
from types import TracebackType
from typing import Any

from ..call import protocol
from ..call.flow import CLEANUP_TIMEOUT, Flow
from ..call.protocol import Json
from ..errors import DoubleDutchError
from ..exit import signals
from ..keeper.renewal import Renewal
from ..locks.acquiring import AcquireResult, Acquisition
from ..locks.held import Expiring
from ..locks.lease import ThreadedHeld
from ..transport.wire import Request
from .tasks import report_progress


class HeldTask(Expiring):
    """A task claim: the exclusive right to run one attempt of a task."""

    # A function that is told to stop often returns normally, although it is half done. For example,
    # it loops `while not claim.lost`, and leaves after 9 of 100 items. But a function that cannot have
    # heard of the loss has finished its work, and a retry would repeat it. The claim therefore
    # records whether the function has seen the loss.

    def __init__(self, runner: Any, acquisition: Acquisition, acquired: AcquireResult) -> None:
        assert acquired.validity is not None
        self.target = acquisition.target
        self.key: str = acquisition.key
        self.owner: str = str(acquisition.common["owner"])
        self.name: str = acquisition.target.names[0]
        super().__init__(runner, f"the claim on the task {self.name!r}", acquired.validity)

        self.token: int = acquired.fields["token"]
        """The fencing token of this attempt."""
        self.attempt: int = acquired.fields["attempt"]
        """The number of this attempt, counting from 1."""
        self.slot: dict[str, str] | None = acquired.fields.get("slot")
        """The period of a scheduled run. `slot["start"]` is its scheduled time, in UTC."""
        self._was_reserved = bool(acquired.fields.get("reserved"))
        self._has_shown_loss = False
        self._has_succeeded = False  # whether the function has returned, and that counts as a success

    @property
    def lost(self) -> bool:
        """Whether the claim is lost. Once the function has seen that, its return is no success."""
        return self._show_loss()

    def remaining(self) -> float:
        """Returns the seconds left without a further renewal; 0 if lost or released."""
        left = super().remaining()
        if not left:
            self._show_loss()
        return left

    def check(self) -> None:
        """Raises LeaseLost if the claim is lost or released. It is cheap and sends no request."""
        if self._show_loss() or self._is_released():
            super().check()

    def _show_loss(self) -> bool:
        """Returns whether the claim is lost, and if so, records that the function learns of it."""
        is_lost = bool(self._why_lost())
        if is_lost:
            self._has_shown_loss = True
        return is_lost

    def _accept_return(self) -> None:
        """Call when the function has returned. Raises LeaseLost if it has seen the loss."""
        if self._has_shown_loss:
            raise self._loss()
        self._has_succeeded = True

    def _progress_flow(self, text: str) -> Flow[None]:
        assert self._renewal is not None
        try:
            yield from report_progress(self._runner.settings, self.target, self.key, text, self._renewal)
        except DoubleDutchError:
            self._show_loss()
            raise

    def _new_renewal(self, subject: dict[str, str], on_asked: Callable[[Json], object] | None) -> Renewal:
        return Renewal(self._what, self._validity, subject, is_claim=True, is_reserved=self._was_reserved)

    def _name_in_warning(self) -> str | None:
        """Leaves it out, because the application cannot release a claim."""
        return None

    def _is_released(self) -> bool:
        # A renewal may see the effect of the final report before that report's response arrives.
        return self._ended or (self._renewal is not None and self._renewal.ended_during_report is not None)

    def _release_request(self) -> Request:
        return protocol.release(self.key)


class Claim(HeldTask, ThreadedHeld):
    """The claim on a running task. The task's function gets it from `current_claim()`."""

    _reported = False  # whether the outcome was reported to the server

    def progress(self, text: str) -> None:
        """Publishes a progress message and renews the claim. Raises LeaseLost if it is lost."""
        self._runner.run(self._progress_flow(text))

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        is_interrupted_before_report = not self._reported and not isinstance(error, DoubleDutchError)
        if is_interrupted_before_report and not signals.may_have_ended_block(error):
            self._abandon(CLEANUP_TIMEOUT)
        self._mark_ended()
