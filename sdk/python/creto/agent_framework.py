"""Approvals for Microsoft Agent Framework: a run returns user input requests until people decide.

An approval response grants nothing: the tool reads the decision from the cluster, and claims it
for its actual arguments.
"""

from __future__ import annotations

import typing
import weakref
from collections.abc import Awaitable, Callable, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from agent_framework import (
    AgentSession,
    Content,
    FunctionInvocationContext,
    FunctionMiddleware,
    Message,
    MiddlewareFailure,
    MiddlewareTermination,
)
from agent_framework.exceptions import ToolExecutionException
from pydantic_core import to_jsonable_python

from ._approvals import Approvals, OnQuestion, describe_pause, reference_to
from ._execution import refusal
from ._gate import (
    REFUSALS,
    SUB_AGENT,
    AnyClient,
    Call,
    Gate,
    Options,
    connect_async,
    not_run,
    refuse_pause,
)
from ._origin import Origin, looks_unique
from ._transport import Steps, run_async
from .approval import Approval
from .errors import ApprovalPendingError, CretoError, InvalidRequestError

if TYPE_CHECKING:
    from typing import Unpack

__all__ = ["ApprovalMiddleware", "require_approval", "resume"]


# The key in a session's state for the requests of its paused calls.
_PAUSED = "creto_requests"


@dataclass
class _Invocation:
    context: FunctionInvocationContext
    parent: _Invocation | None
    """The tool call in which this call's agent runs, if it is a sub-agent."""
    session: str
    call_id: str
    occurrence: str
    """The framework's own ID of the call, which a resume keeps."""
    pending: Approval | None = None
    paused_inside: list[tuple[AnyClient, str]] = field(default_factory=list)
    """The clients and requests of the calls at which a sub-agent paused."""

    def paused_calls(self) -> dict[str, str]:
        """Return the session's saved requests. A sub-agent can share the state of its parent."""
        session = self.context.session
        if session is None or self.parent is not None:
            return {}
        paused: dict[str, str] = session.state.setdefault(_PAUSED, {})
        return paused

    def left_calls(self) -> dict[str, str]:
        """Return the saved requests of earlier runs, if the model has made a new call since."""
        session, tools = self.context.session, self.context.tools
        if session is None or tools is None or self.parent is not None:
            return {}
        if "approval_response" in self.context.metadata:
            return {}
        # Parallel calls share their run's list of tools, and must not find each other's requests.
        if session not in _runs or _runs[session][0] is not tools:
            _runs[session] = tools, dict(session.state.get(_PAUSED, {}))
        return _runs[session][1]


# Each session's current run, and the requests that were saved before it made a new call.
_runs: weakref.WeakKeyDictionary[AgentSession, tuple[object, dict[str, str]]]
_runs = weakref.WeakKeyDictionary()
_invocation: ContextVar[_Invocation] = ContextVar("creto_invocation")


def require_approval[F: Callable[..., Any]](
    operation: str | None = None, /, **options: Unpack[Options]
) -> Callable[[F], F]:
    """Like `creto.require_approval`, but pause the run instead of waiting.

    Put it below `@tool`, and give the agent an ApprovalMiddleware. The idempotency key defaults to
    the session and tool call IDs, and a refusal becomes the tool's result.
    """
    if "timeout" in options or "on_question" in options:
        raise TypeError("pass timeout and on_question to creto.agent_framework.resume, which waits")
    decorator: Callable[[F], F] = _Gate.decorator(operation, options)
    return decorator


class ApprovalMiddleware(FunctionMiddleware):
    """Turns a pending request into a user input request.

    Its `additional_properties` have creto_approval (the request ID) and url. If the session
    continues without running a paused call, its next call cancels that request.

    The framework cannot pause an agent that runs as a tool. Give its parent this middleware too,
    which then cancels the request and tells the model why.
    """

    async def process(
        self, context: FunctionInvocationContext, call_next: Callable[[], Awaitable[None]]
    ) -> None:
        call_id, session = context.metadata["call_id"], context.session
        occurrence = context.metadata.get("function_call_occurrence_id")
        session_id = session.session_id if session else ""
        parent = _invocation.get(None)
        invocation = _Invocation(context, parent, session_id, call_id, occurrence or "")
        token = _invocation.set(invocation)
        try:
            await call_next()
        except ToolExecutionException:  # how `as_tool` reports a sub-agent's pause
            if not invocation.paused_inside:
                raise
            for client, reference in invocation.paused_inside:
                async with connect_async(client) as (http, approvals):
                    await run_async(http, approvals.cancel_abandoned(reference))
            context.result = f"A call of this sub-agent was not run: {SUB_AGENT}"
        finally:
            _invocation.reset(token)
        if (approval := invocation.pending) is None:
            return
        call = Content.from_function_call(
            call_id, context.function.name, arguments=_saved_arguments(context)
        )
        call.id = occurrence
        context.result = Content.from_function_approval_request(
            call.id or call_id,
            call,
            additional_properties=describe_pause(approval),
        )
        raise MiddlewareTermination("waiting for approval")


async def resume(
    requests: Sequence[Content],
    *,
    client: AnyClient = None,
    timeout: float | None = None,
    on_question: OnQuestion | None = None,
) -> Message:
    """Wait until one of a response's `user_input_requests` is decided, and return the next input.

    Calls that are still pending, such as after the timeout, pause the run again.
    """
    own = [item for item in requests if "creto_approval" in item.additional_properties]
    if not own:
        raise InvalidRequestError("none of the user input requests is from require_approval")
    ids = [item.additional_properties["creto_approval"] for item in own]
    async with connect_async(client) as (http, approvals):
        await run_async(http, approvals.await_any(ids, timeout, on_question))
    return Message("user", [item.to_function_approval_response(True) for item in own])


def _saved_arguments(context: FunctionInvocationContext) -> dict[str, Any]:
    saved: dict[str, Any] = to_jsonable_python(dict(context.arguments))
    return saved


def _survives_saving(context: FunctionInvocationContext) -> bool:
    """Whether a resume gets the same arguments. It validates the validated ones again."""
    validate = getattr(context.function, "_prepare_arguments", None)
    try:
        saved = _saved_arguments(context)
        return validate is None or bool(to_jsonable_python(validate(saved)) == saved)
    except (TypeError, ValueError):
        return False


class _Gate(Gate):
    def origin(self, call: Call) -> Origin:
        if (invocation := _invocation.get(None)) is None:
            raise MiddlewareFailure(
                f"add ApprovalMiddleware() to the agent that has {self.operation}"
            )
        origin = Origin(
            f"agent-framework/{invocation.session}/{invocation.call_id}",
            conversation=invocation.session,
            occurrence="" if looks_unique(invocation.call_id) else invocation.occurrence,
        )
        if origin.occurrence and not invocation.session:  # all runs would share the key
            return Origin(origin.own_key())
        return origin

    def call_id(self) -> str:
        invocation = _invocation.get(None)
        return invocation.call_id if invocation else ""

    def is_injected(self, hint: Any) -> bool:
        return FunctionInvocationContext in (hint, *typing.get_args(hint))

    def cancel_abandoned(self, approvals: Approvals, call: Call) -> Steps[None]:
        if (invocation := _invocation.get(None)) is None:
            return
        left = invocation.left_calls()
        for key, reference in list(left.items()):
            if key != call.origin.own_key():  # a replay keeps its request
                yield from approvals.cancel_abandoned(reference)
                invocation.paused_calls().pop(key, None)
                left.pop(key, None)

    def wait(self, approvals: Approvals, approval: Approval, call: Call) -> Steps[Approval]:
        yield from self.check_resumable(approvals, approval, call)
        if invocation := _invocation.get(None):
            if not _survives_saving(invocation.context):
                text = (
                    "a validator changes its arguments each time, so they would differ after the "
                    "approval; convert them inside the tool"
                )
                yield from refuse_pause(approvals, approval, text, "cannot_pause")
            if not call.has_own_key:
                invocation.paused_calls()[call.origin.own_key()] = reference_to(approval)
                if invocation.parent is not None:
                    invocation.parent.paused_inside.append((self.client, reference_to(approval)))
        raise refusal(approval)

    def refuse(self, error: CretoError) -> str:
        if not isinstance(error, REFUSALS):
            raise MiddlewareFailure(str(error)) from error  # other exceptions do not end the run
        if isinstance(error, ApprovalPendingError) and (invocation := _invocation.get(None)):
            invocation.pending = error.approval
        return not_run(error)
