"""Approvals for the OpenAI Agents SDK: a run stops with interruptions until people decide.

`RunState.approve` grants nothing: the tool reads the decision from the cluster, and claims it for
its actual arguments.
"""

from __future__ import annotations

import json
import typing
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any

from agents import FunctionTool, RunContextWrapper, RunState, function_tool
from agents.function_schema import function_schema
from agents.tool_context import ToolContext

from ._approvals import OnQuestion
from ._gate import REFUSALS, Call, Gate, Options, connect_async, not_run
from ._transport import run_async
from .approval import Approval
from .errors import CretoError

if TYPE_CHECKING:
    from typing_extensions import Unpack

__all__ = ["approval_tool", "resume"]

_call_id: ContextVar[str] = ContextVar("creto_call_id")


def approval_tool(
    operation: str | None = None,
    /,
    *,
    tool_options: Mapping[str, Any] | None = None,
    **options: Unpack[Options],
) -> Callable[[Callable[..., Any]], FunctionTool]:
    """Use this instead of `@function_tool`, whose arguments go in `tool_options`.

    The other options are those of `creto.require_approval`. The idempotency key defaults to the
    tool call's ID, and a refusal becomes the tool's result. A tool that is resumed too early, or
    whose edited arguments need another approval, waits inside the run.
    """

    def decorate(function: Callable[..., Any]) -> FunctionTool:
        gate = _Gate(function, operation, options)
        tool: FunctionTool = function_tool(gate.wrap(), **(tool_options or {}))
        invoke = tool.on_invoke_tool

        async def on_invoke_tool(context: ToolContext[Any], arguments: str) -> Any:
            token = _call_id.set(context.tool_call_id)
            try:
                return await invoke(context, arguments)
            finally:
                _call_id.reset(token)

        tool.on_invoke_tool, tool.needs_approval = on_invoke_tool, gate
        return tool

    return decorate


async def resume(
    state: RunState[Any, Any],
    *,
    timeout: float | None = None,
    on_question: OnQuestion | None = None,
) -> RunState[Any, Any]:
    """Wait until one of the state's requests is decided, and return the state for `Runner.run`.

    Calls that are still pending, such as after the timeout, interrupt the run again. Interruptions
    of other tools are left for the caller. The state can come from `RunState.from_string`.
    """
    items, requests, client = [], [], None
    for item in state.get_interruptions():
        for tool in item.agent.tools:
            gate = getattr(tool, "needs_approval", None)
            if tool.name != item.name or not isinstance(gate, _Gate):
                continue
            arguments = json.loads(item.arguments or "{}")
            approval = await gate.find(state._context, arguments, item.call_id or "")
            if approval is None:
                state.approve(item)  # the tool tells the model why it cannot run
                timeout = 0
            else:
                items.append(item)
                requests.append(approval)
                client = gate.client
    if requests:
        async with connect_async(client) as (http, approvals):
            requests = await run_async(http, approvals.await_any(requests, timeout, on_question))
    for item, approval in zip(items, requests, strict=True):
        if approval.outcome != "pending":
            state.approve(item)  # also after a denial, which the tool reports
    return state


class _Gate(Gate):
    async def __call__(
        self, context: RunContextWrapper[Any], arguments: dict[str, Any], call_id: str
    ) -> bool:
        """The tool's `needs_approval` hook."""
        approval = await self.find(context, arguments, call_id)
        return approval is not None and approval.outcome == "pending"

    async def find(self, context: Any, arguments: Any, call_id: str) -> Approval | None:
        """Open or find the request that the tool will use. Return None if the tool will refuse."""
        schema = function_schema(self.function)
        try:
            args, kwargs = schema.to_call_args(
                schema.params_pydantic_model.model_validate(arguments)
            )
        except ValueError:
            return None
        token = _call_id.set(call_id)
        try:
            call = Call(self, [context, *args] if schema.takes_context else args, kwargs)
        finally:
            _call_id.reset(token)
        async with connect_async(self.client) as (http, approvals):
            try:
                return await run_async(http, self.request(approvals, call))
            except REFUSALS:
                return None

    def default_key(self) -> str:
        return f"openai-agents/{_call_id.get()}"

    def is_injected(self, hint: Any) -> bool:
        return (typing.get_origin(hint) or hint) in (RunContextWrapper, ToolContext)

    def refuse(self, error: CretoError) -> str:
        if not isinstance(error, REFUSALS):
            raise error
        return not_run(error)
