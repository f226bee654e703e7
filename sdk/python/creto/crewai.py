"""Approvals for CrewAI: a crew's tool waits for the decision, and a flow pauses.

The check is in the tool itself, because CrewAI runs a tool even if a hook raises an exception.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from crewai.execution import get_execution_uuid
from crewai.flow import Flow, HumanFeedbackPending, PendingFeedbackContext

from ._gate import REFUSALS, Call, F, Gate, Options, connect, not_run
from ._transport import run
from .errors import CretoError

if TYPE_CHECKING:
    from typing_extensions import Unpack

__all__ = ["ApprovalProvider", "require_approval"]


def require_approval(
    operation: str | None = None, /, **options: Unpack[Options]
) -> Callable[[F], F]:
    """Like `creto.require_approval`, but a refusal becomes the tool's result.

    Put it below `@tool`, or on a BaseTool's `_run`. CrewAI retries tools and gives them no call
    ID, so by default the same arguments share one request, and run once, in each kickoff.
    """
    decorator: Callable[[F], F] = _ToolGate.decorator(operation, options)
    return decorator


class _ToolGate(Gate):
    def default_key(self) -> str | None:
        kickoff = get_execution_uuid()
        return f"crewai/{kickoff}" if kickoff else None

    def refuse(self, error: CretoError) -> str:
        if not isinstance(error, REFUSALS):
            raise error
        return not_run(error)


class ApprovalProvider:
    """A provider for `@human_feedback` that pauses a flow until a call of `function` is decided.

    The decorated method returns the function's arguments as a dict of JSON values, and a listener
    passes them to `run`. The options are those of `creto.require_approval`. The idempotency key
    defaults to the flow's ID.
    """

    def __init__(
        self, function: Callable[..., Any], operation: str | None = None, **options: Unpack[Options]
    ) -> None:
        self._gate = Gate(function, operation, options)

    def request_feedback(self, context: PendingFeedbackContext, flow: Flow[Any]) -> str:
        """Pause the flow if the request is pending. `callback_info` has creto_approval and url."""
        gate = self._for_flow(flow)
        with connect(gate.client) as (http, approvals):
            approval = run(http, gate.request(approvals, Call(gate, (), context.method_output)))
        if approval.outcome == "pending":
            raise HumanFeedbackPending(
                context, {"creto_approval": approval.id, "url": approval.url}
            )
        return approval.outcome

    def run(self, flow: Flow[Any], arguments: Mapping[str, Any]) -> Any:
        """Call the function if it is approved, whatever feedback the flow was resumed with.

        This waits and raises like a function with `creto.require_approval`.
        """
        return self._for_flow(flow).wrap()(**arguments)

    def _for_flow(self, flow: Flow[Any]) -> Gate:
        options: Options = {"idempotency_key": f"crewai/{flow.flow_id}", **self._gate.options}
        return Gate(self._gate.function, self._gate.operation, options)
