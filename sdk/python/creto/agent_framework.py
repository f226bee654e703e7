"""Approvals for Microsoft Agent Framework: a run returns user input requests until people decide.

An approval response grants nothing: the tool reads the decision from the cluster, and claims it
for its actual arguments.
"""

from __future__ import annotations

import typing
from collections.abc import Awaitable, Callable, Sequence
from contextvars import ContextVar
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from agent_framework import (
    Content,
    FunctionInvocationContext,
    FunctionMiddleware,
    Message,
    MiddlewareFailure,
    MiddlewareTermination,
)

from ._approvals import Approvals, OnQuestion
from ._execution import refusal
from ._gate import REFUSALS, AnyClient, Call, F, Gate, Options, connect_async, not_run
from ._origin import Origin, looks_unique
from ._transport import Steps, run_async
from .approval import Approval
from .errors import ApprovalPendingError, CretoError, InvalidRequestError

if TYPE_CHECKING:
    from typing_extensions import Unpack

__all__ = ["ApprovalMiddleware", "require_approval", "resume"]


@dataclass
class _Invocation:
    session: str
    call_id: str
    occurrence: str
    """The framework's own ID of the call, which a resume keeps."""
    pending: Approval | None = None


_invocation: ContextVar[_Invocation] = ContextVar("creto_invocation")


def require_approval(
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

    Its `additional_properties` have creto_approval (the request ID) and url.
    """

    async def process(
        self, context: FunctionInvocationContext, call_next: Callable[[], Awaitable[None]]
    ) -> None:
        call_id, session = context.metadata["call_id"], context.session
        occurrence = context.metadata.get("function_call_occurrence_id")
        invocation = _Invocation(session.session_id if session else "", call_id, occurrence or "")
        token = _invocation.set(invocation)
        try:
            await call_next()
        finally:
            _invocation.reset(token)
        if (approval := invocation.pending) is None:
            return
        call = Content.from_function_call(
            call_id, context.function.name, arguments=dict(context.arguments)
        )
        call.id = occurrence
        context.result = Content.from_function_approval_request(
            call.id or call_id,
            call,
            additional_properties={"creto_approval": approval.id, "url": approval.url},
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

    def wait(self, approvals: Approvals, approval: Approval, call: Call) -> Steps[Approval]:
        yield from self.check_resumable(approvals, approval, call)
        raise refusal(approval)

    def refuse(self, error: CretoError) -> str:
        if not isinstance(error, REFUSALS):
            raise MiddlewareFailure(str(error)) from error  # other exceptions do not end the run
        if isinstance(error, ApprovalPendingError) and (invocation := _invocation.get(None)):
            invocation.pending = error.approval
        return not_run(error)
