"""Approvals for the OpenAI Agents SDK: a run stops with interruptions until people decide.

`RunState.approve` grants nothing: the tool reads the decision from the cluster, and claims it for
its actual arguments.
"""

from __future__ import annotations

import functools
import hashlib
import json
import typing
import uuid
from collections.abc import Callable, Iterator, Mapping
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any

from agents import FunctionTool, RunContextWrapper, RunState, ToolApprovalItem, function_tool
from agents.function_schema import function_schema
from agents.run_context import _ApprovalRecord
from agents.tool_context import ToolContext

from ._approvals import Approvals, Deadline, OnQuestion
from ._gate import REFUSALS, Call, Gate, Options, connect_async, not_run
from ._origin import Memo, Origin, looks_unique
from ._transport import Steps, run_async
from .approval import Approval
from .errors import CretoError, InvalidRequestError

if TYPE_CHECKING:
    from typing import Unpack

__all__ = ["approval_tool", "cancel", "resume"]

# The current call's ID and conversation.
_current: ContextVar[tuple[str, str]] = ContextVar("creto_call")


def approval_tool(
    operation: str | None = None,
    /,
    *,
    tool_options: Mapping[str, Any] | None = None,
    **options: Unpack[Options],
) -> Callable[[Callable[..., Any]], FunctionTool]:
    """Use this instead of `@function_tool`, whose arguments go in `tool_options`.

    The other options are those of `creto.require_approval`. The idempotency key defaults to the
    run and the tool call's ID, and a refusal becomes the tool's result. A tool that is resumed too
    early, or whose edited arguments need another approval, waits inside the run.
    """

    def decorate(function: Callable[..., Any]) -> FunctionTool:
        gate = _Gate(function, operation, options)
        tool: FunctionTool = function_tool(gate.wrap(), **(tool_options or {}))
        invoke = tool.on_invoke_tool

        async def on_invoke_tool(context: ToolContext[Any], arguments: str) -> Any:
            call_id = context.tool_call_id
            token = _current.set((call_id, _conversation(context, call_id)))
            try:
                return await invoke(context, arguments)
            finally:
                _current.reset(token)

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
    of other tools are left for the caller. The state can come from `RunState.from_string`. If a
    policy change voids a request, this asks again and keeps waiting.
    """
    deadline = Deadline(timeout)
    while True:
        items, requests, client = [], [], None
        for item, gate, context in _paused_calls(state):
            arguments = json.loads(item.arguments or "{}")
            approval = await gate.find(context, arguments, item.call_id or "", paused=True)
            if approval is None:
                state.approve(item)  # the tool tells the model why it cannot run
                deadline = Deadline(0)
            else:
                items.append(item)
                requests.append(approval)
                client = gate.client
        if requests:
            async with connect_async(client) as (http, approvals):
                waiting = approvals.await_any(requests, deadline.left(), on_question)
                requests = await run_async(http, waiting)
        if not any(approval.voided for approval in requests):
            break
    for item, approval in zip(items, requests, strict=True):
        if approval.outcome != "pending":
            state.approve(item)  # also after a denial, which the tool reports
    return state


async def cancel(state: RunState[Any, Any]) -> None:
    """Cancel the requests of the state's interruptions, before you reject them or drop the state.

    A later run has no link to this one, so the adapter cannot do that by itself.
    """
    for item, gate, context in _paused_calls(state):
        await gate.cancel(context, json.loads(item.arguments or "{}"), item.call_id or "")


def _paused_calls(state: RunState[Any, Any]) -> Iterator[tuple[ToolApprovalItem, _Gate, Any]]:
    """Return the interruptions of this module's tools, each with its gate and its run's context."""
    for item in state.get_interruptions():
        for tool in item.agent.tools:
            gate = getattr(tool, "needs_approval", None)
            if tool.name == item.name and isinstance(gate, _Gate):
                nested = state._find_nested_approval_state(item)  # of an agent that runs as a tool
                yield item, gate, (nested[0] if nested else state)._context


def _conversation(context: Any, call_id: str, paused: bool = False) -> str:
    """Return the conversation of a call, which is chosen when the adapter first sees the call.

    The framework has no ID for a run. Its approval records are saved with the RunState, so an empty
    one carries the choice. It is "" for a call that an SDK without conversations paused.
    """
    records, prefix = context._approvals, f"creto/{_digest(call_id)}/"
    for name in records:
        if isinstance(name, str) and name.startswith(prefix):
            return name.removeprefix(prefix)
    approved = (r.approved for r in records.values() if isinstance(r.approved, list))
    if paused or any(call_id in calls for calls in approved):
        conversation = ""
    elif looks_unique(call_id):  # the same input and ID are a replay, even in a new run
        conversation = _digest([call_id, context.turn_input])
    else:
        conversation = uuid.uuid4().hex
    records[prefix + conversation] = _ApprovalRecord()
    return conversation


def _digest(value: Any) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True, default=str).encode()).hexdigest()[:32]


class _Gate(Gate):
    async def __call__(
        self, context: RunContextWrapper[Any], arguments: dict[str, Any], call_id: str
    ) -> bool:
        """The tool's `needs_approval` hook."""
        approval = await self.find(context, arguments, call_id)
        return approval is not None and approval.outcome == "pending"

    async def find(
        self, context: Any, arguments: Any, call_id: str, paused: bool = False
    ) -> Approval | None:
        """Open or find the request that the tool will use. Return None if the tool will refuse."""
        check = functools.partial(self._check, given=arguments)
        try:
            return await self._with_call(context, arguments, call_id, paused, check)
        except REFUSALS:
            return None

    async def cancel(self, context: Any, arguments: Any, call_id: str) -> None:
        await self._with_call(context, arguments, call_id, True, self.cancel_request)

    async def _with_call[T](
        self,
        context: Any,
        arguments: Any,
        call_id: str,
        paused: bool,
        action: Callable[[Approvals, Call], Steps[T]],
    ) -> T | None:
        """Run an action on the call with the model's arguments, unless they are invalid."""
        schema = function_schema(self.function)
        try:
            args, kwargs = schema.to_call_args(
                schema.params_pydantic_model.model_validate(arguments)
            )
        except ValueError:
            return None
        token = _current.set((call_id, _conversation(context, call_id, paused)))
        try:
            call = Call(self, [context, *args] if schema.takes_context else args, kwargs, paused)
            async with connect_async(self.client) as (http, approvals):
                return await run_async(http, action(approvals, call))
        finally:
            _current.reset(token)

    def _check(self, approvals: Approvals, call: Call, given: Any) -> Steps[Approval]:
        approval = yield from self.check(approvals, call)
        if approval.outcome == "pending":
            try:
                yield from self.check_resumable(approvals, approval, call, given)
            except InvalidRequestError as error:
                self._unresumable.put(_current.get(), error)
                raise
        return approval

    @functools.cached_property
    def _unresumable(self) -> Memo[InvalidRequestError]:
        return Memo()

    def recall(self, call: Call) -> None:
        if error := self._unresumable.pop(_current.get()):
            raise error

    def origin(self, call: Call) -> Origin:
        call_id, conversation = _current.get()
        key = f"openai-agents/{call_id}"
        if not conversation:
            return Origin(key)
        if not looks_unique(call_id):
            return Origin(f"openai-agents/{conversation}/{call_id}", conversation)
        # This conversation is a digest of the input, so only the erasable checkpoint may have it.
        # The checkpoints of stored requests have the mark too.
        return Origin(
            key,
            conversation=key,
            occurrence=conversation,
            marks=("input",),
            position=call_id,
        )

    def call_id(self) -> str:
        return _current.get()[0]

    def is_injected(self, hint: Any) -> bool:
        return (typing.get_origin(hint) or hint) in (RunContextWrapper, ToolContext)

    def refuse(self, error: CretoError) -> str:
        if not isinstance(error, REFUSALS):
            raise error
        return not_run(error)
