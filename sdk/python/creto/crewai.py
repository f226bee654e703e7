"""Approvals for CrewAI: a crew's tool waits for the decision, and a flow pauses.

The check is in the tool itself, because CrewAI runs a tool even if a hook raises an exception.
"""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from crewai.execution import get_execution_uuid
from crewai.flow import Flow, HumanFeedbackPending, PendingFeedbackContext
from crewai.llms.providers.openai.completion import OpenAICompletion
from openai import AsyncOpenAI, OpenAI

from ._approvals import Approvals, describe_pause, is_waiting, reference_to
from ._execution import refusal
from ._gate import REFUSALS, Call, Gate, Options, connect, not_run
from ._origin import Memo, Origin
from ._transport import Steps, run
from .approval import Approval
from .errors import CretoError

if TYPE_CHECKING:
    from typing import Unpack

    from .gateway import Gateway

__all__ = ["ApprovalProvider", "gateway_llm", "require_approval"]

# How many calls wait for each request. Equal calls of one kickoff share a request.
_waiting: Counter[str] = Counter()
_waiting_lock = threading.Lock()
_raised: Memo[bool] = Memo()


def require_approval[F: Callable[..., Any]](
    operation: str | None = None, /, **options: Unpack[Options]
) -> Callable[[F], F]:
    """Like `creto.require_approval`, but a refusal becomes the tool's result.

    Put it below `@tool`, or on a BaseTool's `_run`. CrewAI retries tools and gives them no call
    ID, so by default an approval covers one run of the same arguments in each kickoff. Calls that
    need no approval all run and are recorded, until one raises. A timeout cancels a request that has
    no idempotency_key, because no later kickoff can use it.
    """
    decorator: Callable[[F], F] = _ToolGate.decorator(operation, options)
    return decorator


def gateway_llm(gateway: Gateway, model: str, **options: Any) -> OpenAICompletion:
    """Return an LLM that calls the gateway's OpenAI API. `options` are OpenAICompletion's."""

    # The public client_params cannot give the two clients different HTTP clients.
    class GatewayCompletion(OpenAICompletion):
        def _build_sync_client(self) -> Any:
            return OpenAI(**self._get_client_params() | gateway.openai())

        def _build_async_client(self) -> Any:
            return AsyncOpenAI(**self._get_client_params() | gateway.async_openai())

    return GatewayCompletion(model=model, api_key="replaced-by-creto", **options)


class _FlowGate(Gate):
    flow_id: str

    def origin(self, call: Call) -> Origin:
        return Origin(f"crewai/{self.flow_id}", conversation=self.flow_id)


class _ToolGate(Gate):
    def origin(self, call: Call) -> Origin:
        if not (kickoff := get_execution_uuid()):
            return Origin()
        # CrewAI's retry of a call that raised looks like a new call, so neither runs.
        same = kickoff, self.operation, repr(call.arguments())
        repeatable = not _raised.get(same)
        return Origin(f"crewai/{kickoff}", kickoff, repeatable=repeatable, result_key=same)

    def failed(self, call: Call) -> None:
        _raised.put(call.origin.result_key, True)

    def wait(self, approvals: Approvals, approval: Approval, call: Call) -> Steps[Approval]:
        request, on_question = reference_to(approval), self.options.get("on_question")
        with _waiting_lock:
            _waiting[request] += 1
        try:
            approval = yield from approvals.await_approval(
                approval, timeout=call.deadline.left(), on_question=on_question
            )
        finally:
            with _waiting_lock:
                _waiting[request] -= 1
                if is_last := _waiting[request] == 0:
                    del _waiting[request]
        if not is_waiting(approval):
            return approval
        if call.has_own_key or not is_last:
            raise refusal(approval)
        return (yield from approvals.give_up(approval, call.deadline))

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
        call = Call(gate, (), context.method_output)
        history = [r for r in flow.human_feedback_history if r.method_name == context.method_name]
        with connect(gate.client) as (http, approvals):
            # The method has run again, so the flow has left its earlier call.
            for result in () if call.has_own_key else history[-1:]:
                earlier = Call(gate, (), result.output)
                if earlier.arguments() != call.arguments():
                    run(http, gate.cancel_request(approvals, earlier))
            approval = run(http, gate.check(approvals, call))
        if approval.outcome == "pending":
            raise HumanFeedbackPending(context, describe_pause(approval))
        return "allowed" if approval.recorded else approval.outcome

    def run(self, flow: Flow[Any], arguments: Mapping[str, Any]) -> Any:
        """Call the function if it is approved, whatever feedback the flow was resumed with.

        This waits and raises like a function with `creto.require_approval`.
        """
        return self._for_flow(flow).wrap()(**arguments)

    def _for_flow(self, flow: Flow[Any]) -> Gate:
        gate = _FlowGate(self._gate.function, self._gate.operation, self._gate.options)
        gate.flow_id, gate.checked = flow.flow_id, self._gate.checked
        return gate
