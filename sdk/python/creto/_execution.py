"""The state of one claimed action, without I/O."""

from __future__ import annotations

import logging
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from . import errors
from ._hold import Hold
from ._transport import Steps
from .approval import Approval

_log = logging.getLogger("creto")

_REFUSALS: dict[str, tuple[type[errors.ApprovalError], str]] = {
    "pending": (errors.ApprovalPendingError, "is not decided yet"),
    "denied": (errors.ApprovalDeniedError, "was denied"),
    "responded": (errors.ApprovalDeniedError, "was denied with feedback"),
    "withdrawn": (errors.ApprovalDeniedError, "was withdrawn by its approver"),
    "edited": (errors.ApprovalEditedError, "was denied with suggested parameters"),
    "expired": (errors.ApprovalExpiredError, "expired before anyone decided"),
    "lapsed": (errors.ApprovalExpiredError, "was approved but not used in time"),
    "cancelled": (errors.ApprovalCancelledError, "was cancelled"),
    "claimed": (errors.AlreadyClaimedError, "was already used by a call that may still be running"),
    "executed": (errors.AlreadyClaimedError, "was already used by a call that succeeded"),
    "failed": (errors.AlreadyClaimedError, "was already used by a call that failed"),
    "unknown": (errors.AlreadyClaimedError, "was already used by a call with an unknown result"),
}
_AFTER_SUCCESS = "the action has run, so use a new idempotency key only for another action"
_AFTER_DOUBT = (
    "check whether the action took effect, and if it did not, request it with a new idempotency key"
)


def refusal(approval: Approval) -> errors.ApprovalError:
    """Return the error for a request whose outcome does not let the action run."""
    default = errors.ApprovalError, f"is {approval.outcome}"
    error_type, text = _REFUSALS.get(approval.outcome, default)
    if approval.voided:
        text = "was voided by a policy change; request the action again"
    if approval.suggested_parameters is not None:
        text += f" {approval.suggested_parameters!s:.16384}"
    if approval.response:
        text += f": {approval.response}"
    return approval_error(error_type, approval, text)


def approval_error(
    error_type: type[errors.ApprovalError], approval: Approval, text: str, kind: str = ""
) -> errors.ApprovalError:
    name = f"approval request {approval.id}" if approval.id else "the request"
    error = error_type(f"{name} for {approval.operation} {text}")
    error.approval, error.kind = approval, kind or approval.outcome
    if error_type is errors.AlreadyClaimedError:
        error.hint = _AFTER_SUCCESS if approval.outcome == "executed" else _AFTER_DOUBT
    return error


@dataclass
class Execution:
    approval: Approval
    holds: list[Hold[Any]]
    # An allowed action has no start_by, and the other two only if it was recorded.
    report: Callable[[str], Steps[object]] | None = None
    fencing_token: str = ""
    start_by: datetime | None = None
    call_token: str = field(default="", repr=False)
    _entered: bool = False

    def enter(self) -> Steps[None]:
        if self._entered:
            text = "was already used by this claim"
            raise approval_error(errors.AlreadyClaimedError, self.approval, text, "claimed")
        self._entered = True
        if self.start_by is not None and datetime.now(UTC) > self.start_by:
            yield from self.abandon()
            text = (
                f"had to start by {self.start_by:%H:%M:%S} UTC; enter the claim at once, and "
                "check this machine's clock"
            )
            raise approval_error(errors.ApprovalExpiredError, self.approval, text, "start_by")

    def exit(self, failure: BaseException | None) -> Steps[None]:
        # After a cancellation or Ctrl-C the result is not known, so a person must review it.
        if failure is None or isinstance(failure, Exception):
            yield from self._report("executed" if failure is None else "failed")
        for hold in self.holds:
            yield from _logged(hold.exit(failure), f"settle reservation {hold.grant.lease}")

    def abandon(self) -> Steps[None]:
        """End an action that has not started."""
        yield from self._report("failed")
        yield from self.release()

    def release(self) -> Steps[None]:
        for hold in self.holds:
            yield from _logged(hold.settle(0), f"release reservation {hold.grant.lease}")

    def _report(self, result: str) -> Steps[None]:
        if self.report is not None:
            task = f"report approval request {self.approval.id} as {result}"
            yield from _logged(self.report(result), task)


def _logged(steps: Steps[object], task: str) -> Steps[None]:
    """Log a failure instead of raising it, which would hide the action's own result."""
    try:
        yield from steps
    except errors.CretoError as error:
        _log.warning("cannot %s: %s", task, error)
