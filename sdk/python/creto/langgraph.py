"""Approvals for LangGraph: a tool pauses the graph with `interrupt()` until people decide.

The graph needs a checkpointer. Resuming grants nothing: the tool reads the decision from the
cluster, and claims it for its actual arguments.
"""

from __future__ import annotations

import asyncio
import hashlib
import inspect
import itertools
import json
import logging
import threading
import typing
import weakref
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal

from langchain_core.messages import HumanMessage, ToolMessage
from langchain_core.runnables import RunnableConfig
from langchain_core.tools import InjectedToolArg
from langgraph.config import get_config
from langgraph.prebuilt import ToolRuntime
from langgraph.runtime import Runtime, get_runtime
from langgraph.types import Command, Interrupt, Send, interrupt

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
)
from ._langgraph_checkpoints import EarlierPause
from ._origin import Memo, Origin, looks_unique
from ._transport import Steps, run, run_async
from .approval import Approval
from .errors import ConfigurationError, CretoError, InvalidRequestError

if TYPE_CHECKING:
    from typing import Unpack

__all__ = ["aresume", "require_approval", "resume", "route_tools"]

_log = logging.getLogger("creto")

# route_tools runs in every turn, so it reads only as many checkpoints as can start one.
_ROUTE_CHECKPOINTS = 10
# The requests that route_tools has handled. A checked call looks again, with the tool's own client.
_routed: Memo[bool] = Memo()
# A resume repeats a whole task. The calls in it that have finished get their results from here.
_results: Memo[tuple[Any]] = Memo()
# The numbers that identical calls have taken within one run of a task.
_numbers: weakref.WeakKeyDictionary[Any, set[Any]] = weakref.WeakKeyDictionary()
_numbers_lock = threading.Lock()


def require_approval[F: Callable[..., Any]](
    operation: str | None = None, /, **options: Unpack[Options]
) -> Callable[[F], F]:
    """Like `creto.require_approval`, but interrupt the graph instead of waiting.

    Put it below `@tool`. The idempotency key defaults to the thread and tool call IDs. A refusal
    becomes an error message for the model; outside a tool call, it is raised. The interrupt's
    value has the keys creto_approval (the request ID), creto_reference (for `cancel_approval`),
    operation, parameters and url.

    If the thread continues without resuming a paused call, `route_tools` or the next checked call
    cancels that request.
    """
    if "timeout" in options or "on_question" in options:
        raise TypeError("pass timeout and on_question to creto.langgraph.resume, which waits")
    decorator: Callable[[F], F] = _Gate.decorator(operation, options)
    return decorator


def route_tools(state: Any, *, client: AnyClient = None) -> list[Send] | Literal["__end__"]:
    """Like `tools_condition`, but run each tool call as its own task of the node "tools".

    Each call then pauses by itself, and the checkpointer keeps the results of those that finish.

    This also cancels the requests of paused calls that the thread has left, as after "never mind".
    If the tools have a `client`, pass it here too.
    """
    messages = state["messages"] if isinstance(state, Mapping) else state.messages
    calls = getattr(messages[-1], "tool_calls", ())
    try:
        _cancel_left_calls(_fingerprints_of(messages) if calls else {}, client)
    except ConfigurationError as error:  # only the tools have a client
        _log.debug("cannot cancel the requests of earlier calls: %s", error)
    except Exception as error:  # also the checkpointer's; the model's answer matters more
        _log.warning("cannot cancel the requests of earlier calls: %s", error)
    return [Send("tools", [call]) for call in calls] or "__end__"


def _cancel_left_calls(current: dict[str, str], client: AnyClient) -> None:
    """Cancel the requests of the thread's latest pause, except those of the current calls."""
    try:
        settings = get_config().get("configurable", {})
    except RuntimeError:  # outside a graph
        return
    # After time travel, the latest pause can belong to another branch.
    if settings.get("__pregel_replay_state") is not None or _is_on_event_loop():
        return
    for item in EarlierPause(settings, False, _ROUTE_CHECKPOINTS).find_blocking():
        if item["fingerprint"] not in current.values() and not _routed.get(item["request"]):
            with connect(client) as (http, approvals):
                run(http, approvals.cancel_abandoned(item["request"]))
            _routed.put(item["request"], True)


def _is_on_event_loop() -> bool:
    """Whether a blocking read could wait forever for an async checkpointer."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


def resume(
    interrupts: Sequence[Interrupt],
    *,
    client: AnyClient = None,
    timeout: float | None = None,
    on_question: OnQuestion | None = None,
) -> Command[Any]:
    """Wait until one of the interrupts' requests is decided, and return the graph's next input.

    Calls that are still pending, such as after the timeout, interrupt the graph again. So does one
    that must ask again after a policy change. If the tools have a `client`, pass it here too.
    """
    with connect(client) as (http, approvals):
        return run(http, _resume(approvals, interrupts, timeout, on_question))


async def aresume(
    interrupts: Sequence[Interrupt],
    *,
    client: AnyClient = None,
    timeout: float | None = None,
    on_question: OnQuestion | None = None,
) -> Command[Any]:
    """Like `resume`, to await."""
    async with connect_async(client) as (http, approvals):
        return await run_async(http, _resume(approvals, interrupts, timeout, on_question))


def _resume(
    approvals: Approvals,
    interrupts: Sequence[Interrupt],
    timeout: float | None,
    on_question: OnQuestion | None,
) -> Steps[Command[Any]]:
    requests = {
        item.id: item.value["creto_approval"]
        for item in interrupts
        if isinstance(item.value, dict) and "creto_approval" in item.value
    }
    if not requests:
        raise InvalidRequestError("none of the interrupts is from require_approval")
    yield from approvals.await_any(list(requests.values()), timeout, on_question)
    # The tool ignores the value. It is False in case another interrupt() in the node receives it.
    return Command(resume=dict.fromkeys(requests, False))


def _tool_call_id() -> str | None:
    return get_config().get("metadata", {}).get("lc_tool_call_id")


def _read_state() -> Any:
    """Return the function that reads the graph's state. Each run of a task has its own."""
    return get_config().get("configurable", {}).get("__pregel_read")


def _attempt() -> int:
    return getattr(get_runtime().execution_info, "node_attempt", 1)


def _take_number(identity: tuple[str, ...]) -> int:
    """Return the lowest number that no such call has in this attempt of the current task."""
    if (task := _read_state()) is None:
        return 0
    with _numbers_lock:
        taken = _numbers.setdefault(task, set())
        number = next(n for n in itertools.count() if (_attempt(), *identity, n) not in taken)
        taken.add((_attempt(), *identity, number))
    return number


def _history() -> list[Any]:
    """Return the state's messages up to the one that made this tool call, if it has that one."""
    read, call_id = _read_state(), _tool_call_id()
    try:
        messages = read(["messages"], False).get("messages") if read and call_id else None
    except KeyError:
        return []
    if isinstance(messages, list):
        for end in range(len(messages), 0, -1):
            if any(call["id"] == call_id for call in getattr(messages[end - 1], "tool_calls", ())):
                return messages[:end]
    return []


def _digest(value: Any) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True, default=str).encode()).hexdigest()


def _outline(messages: list[Any]) -> list[Any]:
    """Return the prompts and tool calls. A replay has other message IDs and tool results."""
    return [
        message.content
        if isinstance(message, HumanMessage)
        else [(call["name"], call["args"]) for call in getattr(message, "tool_calls", ())]
        for message in messages
    ]


def _shape(messages: list[Any]) -> list[Any]:
    """Like `_outline`, without the text of prompts and the arguments of calls."""
    return [[call["name"] for call in getattr(message, "tool_calls", ())] for message in messages]


def _turn_id(messages: list[Any]) -> str | None:
    """Return the ID of the last prompt, or else of the first message."""
    starts = messages[:1] + [message for message in messages if isinstance(message, HumanMessage)]
    return getattr(starts[-1], "id", None) if starts else None


def _fingerprints() -> dict[str, str]:
    """Identify the current tool call and the other calls of its message, by their IDs.

    A call keeps its fingerprint, and its request, when `update_state` makes its task run again.
    """
    if not (messages := _history()):
        call_id = _tool_call_id() or ""
        return {call_id: _digest(call_id)} if looks_unique(call_id) else {}
    return _fingerprints_of(messages)


def _fingerprints_of(messages: list[Any]) -> dict[str, str]:
    position = [_turn_id(messages), _outline(messages)]
    return {
        call["id"]: _digest([call["id"], call["args"], looks_unique(call["id"] or "") or position])
        for call in messages[-1].tool_calls
    }


class _Gate(Gate):
    def origin(self, call: Call) -> Origin:
        config = get_config()
        settings, metadata = config.get("configurable", {}), config.get("metadata", {})
        if settings.get("thread_id") is None:
            raise ConfigurationError("require_approval needs a checkpointer and a thread_id")
        thread, task, call_id = str(settings["thread_id"]), settings["checkpoint_ns"], call.call_id
        name = _tool_call_id() or task
        key = f"langgraph/{hashlib.sha256(repr((thread, name)).encode()).hexdigest()}"
        action = json.dumps([call.option("resource"), call.option("run"), call.arguments()])
        identity = (key, task, self.operation, hashlib.sha256(action.encode()).hexdigest())
        if earlier := _take_number(identity):
            key += f"/{earlier}"
        origin = Origin(key, thread, result_key=(self.function, *identity, earlier))
        if looks_unique(call_id):
            return origin
        # Time travel forks the thread, which changes every later step number and task ID. Only the
        # messages stay the same. A subgraph can have the same messages in unrelated runs.
        step = f"{metadata.get('langgraph_step')}/{metadata.get('langgraph_path')}"
        messages = [] if "|" in task else _history()
        if turn := _turn_id(messages):
            origin.occurrence = _digest([_outline(messages), metadata.get("langgraph_path")])
            origin.position = _digest([_shape(messages), metadata.get("langgraph_path")])
            # A trimmed history can recur, but then in another turn and at another step.
            origin.marks = (_digest(turn), step)
        elif settings.get("__pregel_replay_state") is not None:
            raise ConfigurationError(
                f"cannot tell whether {self.operation} already ran after this checkpoint; give "
                "require_approval an idempotency_key, or resume without a checkpoint_id"
            )
        elif call_id:
            origin.occurrence = task if "|" in task else step
        return origin

    def call_id(self) -> str:
        try:
            return _tool_call_id() or ""
        except RuntimeError:  # outside a graph, which only a call with its own key can be
            return ""

    def recall(self, call: Call) -> tuple[Any] | None:
        return _results.get(call.origin.result_key)

    def remember(self, call: Call, result: Any) -> Any:
        if call.origin.result_key is not None:
            _results.put(call.origin.result_key, (result,))
        return result

    def failed(self, call: Call) -> None:
        # A middleware's retry is the same call. A resume would not reach it with another number,
        # because the first attempt then returns a refusal instead of raising.
        key = call.origin.result_key
        if call.call_id and isinstance(key, tuple) and (task := _read_state()):
            with _numbers_lock:
                _numbers[task].discard((_attempt(), *key[1:]))

    def cancel_abandoned(self, approvals: Approvals, call: Call) -> Steps[None]:
        try:
            settings = get_config().get("configurable", {})
        except RuntimeError:  # outside a graph
            return
        pause = EarlierPause(settings, inspect.iscoroutinefunction(self.function))
        if paused := (yield from pause.find()):
            current = _fingerprints()
            # Without the messages, only new input shows that no parallel call runs again.
            if call.call_id and not (_history() or pause.has_later_input):
                return
            for item in paused:
                if item["fingerprint"] not in current.values():
                    yield from approvals.cancel_abandoned(item["request"])
        pause.mark_handled()

    def _model_input(self) -> Any:
        """Return the arguments that the model gave this tool, if the state has the message."""
        for message in _history()[-1:]:
            for call in message.tool_calls:
                if (call["id"], call["name"]) == (_tool_call_id(), self.function.__name__):
                    return call["args"]
        return None

    def is_injected(self, hint: Any) -> bool:
        return any(
            (typing.get_origin(part) or part) in (RunnableConfig, ToolRuntime, Runtime)
            or isinstance(part, InjectedToolArg)
            or (isinstance(part, type) and InjectedToolArg in getattr(part, "__mro__", ()))
            for part in (hint, *typing.get_args(hint))
        )

    def wait(self, approvals: Approvals, approval: Approval, call: Call) -> Steps[Approval]:
        yield from self.check_resumable(approvals, approval, call, self._model_input())
        value: dict[str, Any] = {
            **describe_pause(approval),
            "operation": approval.operation,
            "parameters": approval.parameters,
        }
        if not call.has_own_key:
            fingerprint = _fingerprints().get(call.call_id, "")
            value["creto_call"] = {"request": reference_to(approval), "fingerprint": fingerprint}
        # The node runs again from its start, so this read is newer than any resume. interrupt()
        # returns once for each earlier resume, and then raises.
        while True:
            interrupt(value)

    def refuse(self, error: CretoError) -> ToolMessage:
        call = _tool_call_id()
        if call is None or not isinstance(error, REFUSALS):
            raise error
        name = self.function.__name__
        status = "success" if already_ran(error) else "error"
        return ToolMessage(not_run(error), tool_call_id=call, name=name, status=status)
