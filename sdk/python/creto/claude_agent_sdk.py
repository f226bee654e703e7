"""Approvals for the Claude Agent SDK: a hook defers a tool call until people decide.

Resuming the session grants nothing: the tool reads the decision from the cluster, and claims it
for its actual arguments.
"""

from __future__ import annotations

import dataclasses
import functools
import hashlib
import inspect
import json
import re
from collections.abc import Callable, Sequence
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any

import anyio.to_thread
import pydantic
from claude_agent_sdk import (
    ClaudeAgentOptions,
    HookMatcher,
    ResultMessage,
    SdkMcpTool,
    create_sdk_mcp_server,
)

from ._approvals import Approvals, Deadline, OnQuestion
from ._gate import (
    REFUSALS,
    SUB_AGENT,
    Call,
    Gate,
    Options,
    already_ran,
    connect_async,
    not_run,
    refuse_pause,
)
from ._origin import Memo, Origin
from ._transport import Steps, run_async
from .approval import Approval
from .errors import ConfigurationError, CretoError, DeniedError, InvalidRequestError

if TYPE_CHECKING:
    from typing import Unpack

__all__ = ["ApprovalServer", "ApprovalTool", "approval_tool"]

_CallInput = tuple[str, str, dict[str, Any]]  # the session, the call's ID and the model's input

# The current call's session and ID.
_current: ContextVar[tuple[str, str]] = ContextVar("creto_call")


def approval_tool(
    operation: str | None = None, /, **options: Unpack[Options]
) -> Callable[[Callable[..., Any]], ApprovalTool]:
    """Use this instead of `@tool`, on a function with annotated arguments and a docstring.

    The function returns text, a JSON value or a result with "content". The options are those of
    `creto.require_approval`. The idempotency key defaults to the session and tool call IDs, and a
    refusal becomes the tool's result. A tool whose edited arguments need another approval waits
    inside the run. Claude Code cannot defer a sub-agent's call, so one that needs approval is
    refused.
    """
    return lambda function: ApprovalTool(function, operation, options)


class ApprovalServer:
    """An in-process MCP server whose tools need approval."""

    def __init__(self, name: str, tools: Sequence[ApprovalTool]) -> None:
        self._name = name
        self._tools = {f"mcp__{name}__{tool.function.__name__}": tool for tool in tools}
        # Claude Code replaces other characters, and the hook would then miss the calls.
        if not all(re.fullmatch(r"[A-Za-z0-9_-]+", full_name) for full_name in self._tools):
            raise ConfigurationError("server and tool names may have only A-Z, a-z, 0-9, _ and -")

    def add_to(self, options: ClaudeAgentOptions) -> ClaudeAgentOptions:
        """Return a copy of the options with this server and its hook. Call it for each query."""
        if not isinstance(options.mcp_servers, dict):
            raise ConfigurationError("mcp_servers must be a dict, not a file")
        query = _Query(self._tools)
        server = create_sdk_mcp_server(self._name, tools=[query.sdk_tool(n) for n in self._tools])
        hooks = dict(options.hooks or {})
        own = [HookMatcher(f"^{name}$", [query.before]) for name in self._tools]
        hooks["PreToolUse"] = [*hooks.get("PreToolUse", ()), *own]
        servers = {**options.mcp_servers, self._name: server}
        return dataclasses.replace(options, mcp_servers=servers, hooks=hooks)

    async def wait(
        self,
        result: ResultMessage,
        *,
        timeout: float | None = None,
        on_question: OnQuestion | None = None,
    ) -> Approval:
        """Wait until the result's deferred call is decided, and return its request.

        Then resume the session. A call that is still pending is deferred again. If a policy change
        voids the request, this asks again and keeps waiting.
        """
        tool, call = self._deferred_call(result)
        deadline = Deadline(timeout)
        while True:
            try:
                approval = await tool.find(*call, paused=True)
            except DeniedError:  # the resumed session tells the model why
                if (ended := await tool.with_call(*call, tool.find_latest)) is None:
                    raise
                return ended
            async with connect_async(tool.client) as (http, approvals):
                waiting = approvals.await_any([approval], deadline.left(), on_question)
                [approval] = await run_async(http, waiting)
            if not approval.voided:
                return approval

    async def cancel(self, result: ResultMessage) -> None:
        """Cancel the request of the result's deferred call.

        Call it before you send a prompt that replaces the call. Claude Code resumes a deferred call
        before it reads the prompt, so one that has been approved would run.
        """
        tool, call = self._deferred_call(result)
        await tool.with_call(*call, tool.cancel_request)

    def _deferred_call(self, result: ResultMessage) -> tuple[ApprovalTool, _CallInput]:
        use = result.deferred_tool_use
        if use is None or (tool := self._tools.get(use.name)) is None:
            raise InvalidRequestError(f"the result has no deferred call of server {self._name}")
        return tool, (result.session_id, use.id, use.input)


class ApprovalTool(Gate):
    """A tool for ApprovalServer, from `approval_tool`."""

    @functools.cached_property
    def schema(self) -> type[pydantic.BaseModel]:
        fields: dict[str, Any] = {
            name: (self.hints.get(name, Any), ... if p.default is p.empty else p.default)
            for name, p in self.signature.parameters.items()
        }
        return pydantic.create_model(self.function.__name__, **fields)

    async def find(
        self,
        session: str,
        call_id: str,
        given: dict[str, Any],
        in_sub_agent: bool = False,
        paused: bool = False,
    ) -> Approval:
        """Open or find the request that the tool will use."""
        check = functools.partial(self._check, given=given, in_sub_agent=in_sub_agent)
        return await self.with_call(session, call_id, given, check, paused)

    async def with_call[T](
        self,
        session: str,
        call_id: str,
        given: dict[str, Any],
        action: Callable[[Approvals, Call], Steps[T]],
        paused: bool = True,
    ) -> T:
        """Run an action on the call with the model's input."""
        token = _current.set((session, call_id))
        try:
            call = Call(self, (), dict(self.schema.model_validate(given)), paused)
            async with connect_async(self.client) as (http, approvals):
                return await run_async(http, action(approvals, call))
        finally:
            _current.reset(token)

    def _check(
        self, approvals: Approvals, call: Call, given: Any, in_sub_agent: bool
    ) -> Steps[Approval]:
        approval = yield from self.check(approvals, call)
        if approval.outcome == "pending":
            if in_sub_agent:
                yield from refuse_pause(approvals, approval, SUB_AGENT, "cannot_pause")
            yield from self.check_resumable(approvals, approval, call, given)
        return approval

    async def run(self, session: str, call_id: str, given: dict[str, Any]) -> Any:
        token = _current.set((session, call_id))
        try:
            call = functools.partial(self.wrap(), **dict(self.schema.model_validate(given)))
            if inspect.iscoroutinefunction(self.function):
                return await call()
            return await anyio.to_thread.run_sync(call)
        finally:
            _current.reset(token)

    def origin(self, call: Call) -> Origin:
        digest = hashlib.sha256(repr(_current.get()).encode()).hexdigest()
        return Origin(f"claude-agent-sdk/{digest}", conversation=_current.get()[0])

    def call_id(self) -> str:
        return _current.get()[1]

    def refuse(self, error: CretoError) -> dict[str, Any]:
        if not isinstance(error, REFUSALS):
            raise error
        return _text(not_run(error)) | {"is_error": not already_ran(error)}


class _Query:
    """The hook and the tools of one query. The SDK gives a call's ID only to the hook."""

    def __init__(self, tools: dict[str, ApprovalTool]) -> None:
        self._tools = tools
        self._passed: Memo[list[tuple[str, str]]] = Memo()
        """The calls that the hook let through, by their tool and input."""
        self._deferred: dict[tuple[Any, ...], str] = {}
        """The ID of each turn's deferred call."""
        self._last_deferred: dict[str, tuple[ApprovalTool, _CallInput]] = {}
        """Each session's latest deferred call."""

    def sdk_tool(self, name: str) -> SdkMcpTool[Any]:
        function, schema = self._tools[name].function, self._tools[name].schema.model_json_schema()
        handler = functools.partial(self._call, name)
        return SdkMcpTool(function.__name__, inspect.getdoc(function) or "", schema, handler)

    async def before(self, event: Any, _id: str | None, _context: Any) -> Any:
        name, given = event["tool_name"], event["tool_input"]
        session, call_id = event["session_id"], event["tool_use_id"]
        turn = (session, event.get("prompt_id"), event.get("agent_id"))
        # Claude Code defers one call and drops the others, so they must not open requests.
        if self._deferred.get(turn, call_id) != call_id:
            return _decision("deny", "Another call waits for approval. Repeat this one afterwards.")
        self._deferred.pop(turn, None)
        in_sub_agent = bool(event.get("agent_id"))
        try:
            if not in_sub_agent:
                await self._cancel_abandoned(session, call_id)
            approval = await self._tools[name].find(session, call_id, given, in_sub_agent)
        except CretoError as error:
            return _decision("deny", not_run(error))
        except pydantic.ValidationError as error:
            return _decision("deny", str(error))
        if approval.outcome == "pending":
            self._deferred[turn] = call_id
            if "idempotency_key" not in self._tools[name].options:
                self._last_deferred[session] = self._tools[name], (session, call_id, given)
            return _decision("defer", f"approval request {approval.id} is not decided yet")
        key = json.dumps([name, given], sort_keys=True)
        self._passed.put(key, [*(self._passed.get(key) or ()), (session, call_id)])
        return _decision("allow", "the tool checks its approval")  # it also reports a denial

    async def _cancel_abandoned(self, session: str, call_id: str) -> None:
        """Cancel the request of a deferred call that another prompt has followed."""
        if deferred := self._last_deferred.get(session):
            tool, call = deferred
            if call[1] != call_id:
                await tool.with_call(*call, tool.cancel_request)
            self._last_deferred.pop(session, None)

    async def _call(self, name: str, given: dict[str, Any]) -> dict[str, Any]:
        if not (calls := self._passed.get(json.dumps([name, given], sort_keys=True))):
            raise ConfigurationError("This call was not run: Creto's hook did not see this input")
        # The latest, because another hook may have stopped an earlier call.
        result = await self._tools[name].run(*calls.pop(), given)
        if isinstance(result, dict) and isinstance(result.get("content"), list):
            return result
        return _text(result if isinstance(result, str) else json.dumps(result, default=str))


def _decision(decision: str, reason: str) -> dict[str, Any]:
    output = {"permissionDecision": decision, "permissionDecisionReason": reason}
    return {"hookSpecificOutput": {"hookEventName": "PreToolUse", **output}}


def _text(text: str) -> dict[str, Any]:
    return {"content": [{"type": "text", "text": text}]}
