"""Approvals for Pydantic AI: a run ends with DeferredToolRequests until people decide.

DeferredToolResults grant nothing: the tool reads the decision from the cluster, and claims it for
its actual arguments.
"""

from __future__ import annotations

import hashlib
import threading
import typing
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, cast

from pydantic_ai import (
    ApprovalRequired,
    DeferredToolRequests,
    DeferredToolResults,
    ModelResponse,
    RunContext,
    ToolCallPart,
    ToolFailed,
)
from pydantic_ai._run_context import get_current_run_context
from pydantic_ai.capabilities import AbstractCapability

from ._approvals import Approvals, OnQuestion, describe_pause, reference_to
from ._gate import (
    REFUSALS,
    AnyClient,
    Call,
    Gate,
    Options,
    already_ran,
    connect,
    connect_async,
    not_run,
    refuse_pause,
)
from ._origin import Origin
from ._transport import Steps, run, run_async
from .approval import Approval
from .errors import ConfigurationError, CretoError, InvalidRequestError

if TYPE_CHECKING:
    from typing import Unpack

__all__ = ["require_approval", "resume", "resume_sync"]

# The key in a ModelResponse's metadata for the requests of its deferred calls, by their IDs.
_DEFERRED = "creto_requests"
_metadata_lock = threading.Lock()


def require_approval[F: Callable[..., Any]](
    operation: str | None = None, /, **options: Unpack[Options]
) -> Callable[[F], F]:
    """Like `creto.require_approval`, but defer the call instead of waiting.

    Put it below `@agent.tool`, and add DeferredToolRequests to the agent's output types. The
    idempotency key defaults to the conversation and tool call IDs, and a refusal becomes the tool's
    result. A deferred call's metadata has creto_approval (the request ID) and url.

    If the conversation continues without running a deferred call, its next call cancels that
    request.
    """
    if "timeout" in options or "on_question" in options:
        raise TypeError("pass timeout and on_question to creto.pydantic_ai.resume, which waits")
    decorator: Callable[[F], F] = _Gate.decorator(operation, options)
    return decorator


async def resume(
    requests: DeferredToolRequests,
    *,
    client: AnyClient = None,
    timeout: float | None = None,
    on_question: OnQuestion | None = None,
) -> DeferredToolResults:
    """Wait until one of the requests is decided, and return the next run's deferred_tool_results.

    Calls that are still pending, such as after the timeout, are deferred again. The caller adds
    the results of other tools' deferred calls.
    """
    async with connect_async(client) as (http, approvals):
        return await run_async(http, _resume(approvals, requests, timeout, on_question))


def resume_sync(
    requests: DeferredToolRequests,
    *,
    client: AnyClient = None,
    timeout: float | None = None,
    on_question: OnQuestion | None = None,
) -> DeferredToolResults:
    """Like `resume`, for `Agent.run_sync`."""
    with connect(client) as (http, approvals):
        return run(http, _resume(approvals, requests, timeout, on_question))


def _resume(
    approvals: Approvals,
    requests: DeferredToolRequests,
    timeout: float | None,
    on_question: OnQuestion | None,
) -> Steps[DeferredToolResults]:
    own = {
        call_id: metadata["creto_approval"]
        for call_id, metadata in requests.metadata.items()
        if "creto_approval" in metadata
    }
    if not own:
        raise InvalidRequestError("none of the deferred calls is from require_approval")
    yield from approvals.await_any(list(own.values()), timeout, on_question)
    return requests.build_results(approvals=dict.fromkeys(own, True))


def _context() -> RunContext[Any]:
    context = get_current_run_context()
    if context is None or not context.tool_call_id:
        raise ConfigurationError("creto.pydantic_ai.require_approval works only in a tool call")
    return context


def _calls(context: RunContext[Any]) -> list[ToolCallPart]:
    """Return the conversation's calls that have the current ID. The last is the current call."""
    return [
        part
        for message in context.messages
        for part in message.parts
        if isinstance(part, ToolCallPart) and part.tool_call_id == context.tool_call_id
    ]


def _responses(context: RunContext[Any]) -> list[ModelResponse]:
    """Return the model's responses. The last made the current call."""
    return [message for message in context.messages if isinstance(message, ModelResponse)]


def _can_defer(context: RunContext[Any]) -> bool:
    """Whether the run can end with deferred calls, or may have a handler for them.

    A run can override its agent's output types, and only private fields have the result. If those
    change, this returns True, and the framework raises its own error.
    """
    try:
        schema = cast(Any, context)._output_submitter.deps().output_schema
        if schema.allows_deferred_tools:
            return True
    except AttributeError:
        return True
    capabilities: list[Any] = []
    if context.root_capability is not None:
        context.root_capability.apply(capabilities.append)
    default = AbstractCapability.handle_deferred_tool_calls
    return any(type(c).handle_deferred_tool_calls is not default for c in capabilities)


class _Gate(Gate):
    def origin(self, call: Call) -> Origin:
        context = _context()
        identity = (context.conversation_id, context.tool_call_id, len(_calls(context)))
        digest = hashlib.sha256(repr(identity).encode()).hexdigest()
        return Origin(f"pydantic-ai/{digest}", context.conversation_id or "")

    def call_id(self) -> str:
        return _context().tool_call_id or ""

    def is_injected(self, hint: Any) -> bool:
        return (typing.get_origin(hint) or hint) is RunContext

    def cancel_abandoned(self, approvals: Approvals, call: Call) -> Steps[None]:
        for response in _responses(_context())[:-1]:
            metadata = response.metadata or {}
            for reference in metadata.get(_DEFERRED, {}).values():
                yield from approvals.cancel_abandoned(reference)
            metadata.pop(_DEFERRED, None)

    def wait(self, approvals: Approvals, approval: Approval, call: Call) -> Steps[Approval]:
        context = _context()
        if not _can_defer(context):
            text = "it needs approval, but DeferredToolRequests is not among the output types"
            yield from refuse_pause(approvals, approval, text, "cannot_pause")
        calls = _calls(context)
        given = calls[-1].args_as_dict() if calls else None
        if given is not None and len(self.shown) == 1 and given.keys().isdisjoint(self.shown):
            given = dict.fromkeys(self.shown.values(), given)  # a lone model's fields are flattened
        yield from self.check_resumable(approvals, approval, call, given)
        if not call.has_own_key:
            for response in _responses(context)[-1:]:
                with _metadata_lock:
                    response.metadata = metadata = response.metadata or {_DEFERRED: {}}
                    metadata.setdefault(_DEFERRED, {})[call.call_id] = reference_to(approval)
        raise ApprovalRequired(describe_pause(approval))

    def refuse(self, error: CretoError) -> str:
        if not isinstance(error, REFUSALS):
            raise error
        if already_ran(error):
            return not_run(error)
        raise ToolFailed(not_run(error))
