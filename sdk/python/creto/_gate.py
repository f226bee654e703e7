"""The wrapper that runs a function only with approval. Framework adapters subclass Gate."""

from __future__ import annotations

import functools
import inspect
import itertools
import time
import typing
import uuid
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import TYPE_CHECKING, Any, TypedDict, cast, overload

import anyio
import httpx

from . import _parameters, errors
from ._approvals import (
    Approvals,
    Caller,
    Deadline,
    OnQuestion,
    is_lookup_miss,
    reference_to,
    successor_key,
)
from ._config import load
from ._execution import Execution, approval_error
from ._generated import find_generated
from ._origin import Memo, Origin, looks_unique
from ._transport import Steps, http_options, run, run_async
from .approval import Approval
from .claim import AsyncClaim, Claim
from .client import AsyncClient, Client

if TYPE_CHECKING:
    from typing import Unpack

AnyClient = Client | AsyncClient | None
Text = str | Callable[[Mapping[str, Any]], str]

REFUSALS = (errors.ApprovalError, errors.DeniedError, errors.InvalidRequestError)
"""The errors that a model can act on. Others mean that the program or the cluster needs a fix."""

SUB_AGENT = "it needs approval, and a sub-agent cannot pause; have the main agent make this call"

_START_WINDOW = 60  # seconds for which an early check stays valid, like a claim
_CANCEL_TIMEOUT = 2  # seconds by which cancelling a request can delay a cancelled task


class Options(TypedDict, total=False):
    """The options that `require_approval` documents."""

    client: AnyClient
    resource: Text
    run: Text
    reason: Text
    amounts: str
    idempotency_key: Text
    exclude: Sequence[str]
    ttl: int
    timeout: float
    follow_edits: bool
    on_question: OnQuestion


@overload
def require_approval[F: Callable[..., Any]](operation: F, /) -> F: ...
@overload
def require_approval[F: Callable[..., Any]](
    operation: str | None = None, /, **options: Unpack[Options]
) -> Callable[[F], F]: ...
def require_approval(operation: Any = None, /, **options: Unpack[Options]) -> Any:
    """Make each call of a sync or async function wait for approval, and run at most once with it.

    The function's arguments, with their defaults, are the action's parameters. A call that may
    not run raises an ApprovalError, or DeniedError if policy forbids it.

    Args:
        operation: The policy's action. Default: the function's name.
        client: A Client or AsyncClient. Default: one configured by the environment at each call.
        resource, run, reason: As in `request_approval`. Each is a string, or a function that
            takes the arguments as a dict.
        idempotency_key: Likewise. Calls with the same key run at most once, with or
            without an approval, even if the first one raised. By default each call is a new request.
        amounts: The units of arguments that are money, such as "amount: EUR, scale 2". Approvers
            see them as unverified, beside the raw values. A rule's @amount overrides them.
        exclude: Arguments that are neither shown nor approved, such as a connection. `self` and
            `cls` are always excluded.
        ttl: As in `request_approval`.
        timeout: Seconds to wait for each decision. Afterwards, a request with an idempotency_key
            stays open (ApprovalPendingError), and any other is cancelled (ApprovalExpiredError).
        follow_edits: Request again with an approver's suggested arguments, and run with those.
            If False, an edit raises ApprovalEditedError. Default: True.
        on_question: As in `await_approval`.
    """
    return Gate.decorator(operation, options)


def _approvals(client: AnyClient) -> Approvals:
    if client is not None:
        return client._operations
    return Approvals(load(None, None, None, False, None, None, None, None, 30, 10))


@contextmanager
def connect(client: AnyClient) -> Iterator[tuple[httpx.Client, Approvals]]:
    """Provide blocking connections with the settings of any client, or of the environment."""
    approvals = _approvals(client)
    if isinstance(client, Client):
        yield client._http, approvals
    else:
        with httpx.Client(**http_options(approvals._config)) as http:
            yield http, approvals


@asynccontextmanager
async def connect_async(client: AnyClient) -> AsyncIterator[tuple[httpx.AsyncClient, Approvals]]:
    approvals = _approvals(client)
    if isinstance(client, AsyncClient):
        yield client._http, approvals
    else:
        async with httpx.AsyncClient(**http_options(approvals._config)) as http:
            yield http, approvals


def not_run(error: errors.CretoError) -> str:
    """Return the tool result that tells a model about a refusal."""
    # The hint about a new key is for the programmer: a model must not repeat the call.
    if already_ran(error):
        return f"This call already ran, but its result is no longer available: {error.args[0]}"
    if isinstance(error, errors.AlreadyClaimedError):
        return f"This call was not run again: {error.args[0]}"
    return f"This call was not run: {error}"


def already_ran(error: errors.CretoError) -> bool:
    return isinstance(error, errors.AlreadyClaimedError) and error.approval.outcome == "executed"


def refuse_pause(approvals: Approvals, approval: Approval, text: str, kind: str) -> Steps[None]:
    """Cancel the request of a call that could not be resumed, and raise the reason."""
    yield from approvals.cancel_approval(approval)
    error = errors.InvalidRequestError(text)
    error.kind = kind
    raise error


class Gate:
    def __init__(
        self, function: Callable[..., Any], operation: str | None, options: Options
    ) -> None:
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError("require_approval cannot wrap a generator, which runs after it returns")
        if not inspect.isroutine(function):
            raise TypeError("require_approval wraps a function; put it below the tool decorator")
        if unknown := options.keys() - Options.__annotations__.keys():
            raise TypeError(f"require_approval has no option {min(unknown)!r}")
        self.function, self.options = function, options
        self.operation = operation or function.__name__
        self.client = options.get("client")
        self.signature = inspect.signature(function)
        self.checked: Memo[tuple[Call, Approval, float]] = Memo()
        """The allowed calls that `check` recorded, and that have not run yet."""
        if unknown := set(options.get("exclude", ())) - self.signature.parameters.keys():
            raise TypeError(f"exclude lists {min(unknown)!r}, not an argument of {self.operation}")

    @classmethod
    def decorator(cls, operation: Any, options: Options) -> Any:
        if operation is None or isinstance(operation, str):
            return lambda function: cls(function, operation, options).wrap()
        return cls(operation, None, options).wrap()

    def origin(self, call: Call) -> Origin:
        """Identify the current call, which has no idempotency_key of its own."""
        return Origin()

    def call_id(self) -> str:
        """Return the provider's ID of the current tool call, if there is one."""
        return ""

    def recall(self, call: Call) -> tuple[Any] | None:
        """Return the result of a call that the framework repeats, if it is still known."""
        return None

    def remember(self, call: Call, result: Any) -> Any:
        """Return the result of a call that ran."""
        return result

    def failed(self, call: Call) -> None:
        """Note that a call ran and raised."""

    def cancel_abandoned(self, approvals: Approvals, call: Call) -> Steps[None]:
        """Cancel the requests of earlier calls that the conversation will not resume.

        This runs before policy decides about the call, so that they count in no running total.
        """
        yield from ()

    def is_injected(self, hint: Any) -> bool:
        """Whether the framework, not the model, supplies arguments with this annotation."""
        return False

    def wait(self, approvals: Approvals, approval: Approval, call: Call) -> Steps[Approval]:
        """Return the request once it is decided or void, or raise."""
        on_question, cancel = self.options.get("on_question"), call.origin.key is None
        return approvals.await_decision(approval, call.deadline, on_question, cancel)

    def refuse(self, error: errors.CretoError) -> Any:
        """Return the result of a call that did not run, or raise."""
        raise error

    def wrap(self) -> Callable[..., Any]:
        def blocking(*args: Any, **kwargs: Any) -> Any:
            call = Call(self, args, kwargs)
            with connect(self.client) as (http, approvals):
                try:
                    if known := self.recall(call):
                        return known[0]
                    execution = run(http, self._authorize(approvals, call))
                except errors.CretoError as error:
                    return self.refuse(error)
                except BaseException:
                    run(http, _cancel_interrupted(approvals, call))
                    raise
                with Claim(http, execution), self._noting_failure(call):
                    return self.remember(call, self.function(*call.bound.args, **call.bound.kwargs))

        async def awaitable(*args: Any, **kwargs: Any) -> Any:
            call = Call(self, args, kwargs)
            async with connect_async(self.client) as (http, approvals):
                try:
                    if known := self.recall(call):
                        return known[0]
                    execution = await run_async(http, self._authorize(approvals, call))
                except errors.CretoError as error:
                    return self.refuse(error)
                except BaseException:
                    with anyio.move_on_after(_CANCEL_TIMEOUT, shield=True):
                        await run_async(http, _cancel_interrupted(approvals, call))
                    raise
                async with AsyncClaim(http, execution):
                    with self._noting_failure(call):
                        result = await self.function(*call.bound.args, **call.bound.kwargs)
                    return self.remember(call, result)

        wrapper = awaitable if inspect.iscoroutinefunction(self.function) else blocking
        return functools.wraps(self.function)(wrapper)

    @contextmanager
    def _noting_failure(self, call: Call) -> Iterator[None]:
        try:
            yield
        except Exception:
            self.failed(call)
            raise

    def check(self, approvals: Approvals, call: Call) -> Steps[Approval]:
        """Make the request of a call that the framework runs later, through the wrapper."""
        approval = yield from self._request(approvals, call)
        if approval.recorded and approval.outcome == "allowed":
            self.checked.put(call.slot(), (call, approval, time.monotonic()))
        return approval

    def _take_checked(self, approvals: Approvals, call: Call) -> Steps[Approval | None]:
        """Return what `check` recorded for this call, so that the call is recorded only once."""
        if (entry := self.checked.pop(call.slot())) is None:
            return None
        early, approval, checked_at = entry
        if call.call_id:  # the same input was parsed twice, so only generated defaults differ
            call.bound.arguments.update({n: early.bound.arguments[n] for n in self.shown.values()})
        fresh = time.monotonic() - checked_at < _START_WINDOW
        if fresh and _parameters.same(call.arguments(), approval.arguments):
            return approval
        unused = yield from approvals.claim_approval(approval, approval.parameters)
        yield from unused.abandon()
        call.abandoned = True
        return None

    def check_resumable(
        self, approvals: Approvals, approval: Approval, call: Call, given: Any = None
    ) -> Steps[None]:
        """Refuse to pause a call that would have other arguments when it is resumed.

        `given` is the model's input, if it is known.
        """
        arguments = {name: call.bound.arguments[name] for name in self.shown.values()}
        if call.is_edited or not (path := find_generated(self.signature, arguments, given)):
            return
        text = (
            f"{path} has a generated default, which would change after the approval; give it a "
            "value, or generate it inside the tool"
        )
        yield from refuse_pause(approvals, approval, text, "generated_default")

    def _request(self, approvals: Approvals, call: Call) -> Steps[Approval]:
        """Open or find the request that belongs to this call."""
        origin = call.origin
        yield from self.cancel_abandoned(approvals, call)
        if not origin.occurrence:
            key = call.random_key if origin.key is None else origin.key
            return (yield from self._send(approvals, call, key))
        if origin.position:
            return (yield from self._request_by_position(approvals, call))
        # The first call with a key gets it, and stores its occurrence. Later ones derive their own.
        # An erasure removes that occurrence, so a reused ID never gets the key.
        own = origin.encode()
        new_key = "" if looks_unique(call.call_id) else origin.own_key()
        approval = yield from self._send(approvals, call, origin.key, None, own, new_key)
        if origin.matches(approval.checkpoint()):
            return approval
        return (yield from self._send(approvals, call, origin.own_key()))

    def _request_by_position(self, approvals: Approvals, call: Call) -> Steps[Approval]:
        """Try the keys of the call's position until one is free or has the call's own request."""
        origin, unique = call.origin, looks_unique(call.call_id)
        own = origin.encode()
        if unique:
            approval = yield from self._send(approvals, call, origin.key, None, own)
            if origin.matches(approval.checkpoint()):
                return approval
        keys = ((origin.position_key(n), "") for n in itertools.count())
        first = [] if unique else [(cast(str, origin.key), origin.position_key(0))]
        attempts = itertools.chain(first, keys)
        while True:
            key, new_key = next(attempts)
            approval = yield from self._send(approvals, call, key, None, own, new_key)
            if origin.matches(approval.checkpoint()):
                return approval

    def cancel_request(self, approvals: Approvals, call: Call) -> Steps[None]:
        """Cancel the open request of an earlier call, for a framework that cannot save its ID."""
        if (found := (yield from self.find_latest(approvals, call))) is not None:
            yield from approvals.cancel_if_open(found)

    def find_latest(self, approvals: Approvals, call: Call) -> Steps[Approval | None]:
        """Return the call's request, or its last successor, without opening one."""
        origin = call.origin
        if origin.key is None:
            return None
        # These are the keys of `_request`, for an ID that is unique or has no occurrence.
        later = map(origin.position_key, itertools.count()) if origin.position else ()
        for key in itertools.chain([origin.key], later):
            found = yield from self._find(approvals, call, key)
            if found is None or not origin.occurrence or origin.matches(found.checkpoint()):
                break
        while found is not None and found.outcome == "cancelled":
            if (
                successor := (yield from self._find(approvals, call, successor_key(found)))
            ) is None:
                break
            found = successor
        return found

    def _find(self, approvals: Approvals, call: Call, key: str) -> Steps[Approval | None]:
        """Return the call's request with this key, if there is one, without writing to the log."""
        try:
            return (
                yield from approvals.request_approval(
                    self.operation,
                    _parameters.escape_names(call.arguments()),
                    resource=call.option("resource"),
                    run=call.option("run") or "",
                    idempotency_key=key,
                    new_idempotency_key=key,
                    reserve={"lookup": 0},
                    record=True,
                    _caller=Caller(owns=lambda _: False),
                )
            )
        except errors.InvalidRequestError as error:
            if not is_lookup_miss(error):
                raise
            return None

    def _send(
        self,
        approvals: Approvals,
        call: Call,
        key: str | None,
        edited: Approval | None = None,
        checkpoint: bytes | None = None,
        new_key: str = "",
    ) -> Steps[Approval]:
        amounts = self.options.get("amounts")
        return approvals.request_approval(
            self.operation,
            _parameters.escape_names(call.arguments()),
            resource=call.option("resource"),
            run=(call.option("run") or "") if edited is None else edited.run,
            reason=call.option("reason") or "",
            memory=[f"creto:amount:{amounts}"] if amounts else (),
            idempotency_key=key,
            checkpoint=checkpoint,
            ttl=self.options.get("ttl"),
            supersedes=edited,
            record=True,
            call_id=call.call_id,
            conversation=call.origin.conversation,
            new_idempotency_key=new_key,
            _caller=Caller(
                owns=lambda found: checkpoint is None or call.origin.matches(found.checkpoint()),
                runs_call=not call.paused,
                repeatable=call.origin.repeatable,
                exclusive=call.has_own_key,
                abandoned=call.abandoned,
            ),
        )

    def _authorize(self, approvals: Approvals, call: Call) -> Steps[Execution]:
        approval = yield from self._take_checked(approvals, call)
        if approval is None:
            approval = yield from self._request(approvals, call)
        edited: Approval | None = None
        while True:
            if approval.outcome == "pending" and not approval.voided:
                call.awaited = approval
                approval = yield from self.wait(approvals, approval, call)
            if approval.outcome == "edited" and self.options.get("follow_edits", True):
                call.edit(edited := approval)
            elif not approval.voided:
                claimed = yield from self._claim(approvals, approval, call)
                if isinstance(claimed, Execution):
                    return claimed
                approval = claimed
                continue
            # After a void, the same key leads to the request's successor.
            if edited is None:
                approval = yield from self._request(approvals, call)
            else:
                approval = yield from self._request_edit(approvals, call, edited)

    def _claim(
        self, approvals: Approvals, approval: Approval, call: Call
    ) -> Steps[Execution | Approval]:
        """Claim a request, or return it if a restore or a policy change voided its approval."""
        origin = {"call_id": call.call_id, "conversation": call.origin.conversation}
        actual = _parameters.escape_names(call.arguments())
        try:
            return (yield from approvals.claim_call(approval, actual, origin))
        except errors.ApprovalError as error:
            restored = approval.outcome == "approved" and error.approval.outcome == "pending"
            if not (restored or error.approval.voided):
                raise
            return error.approval
        except (errors.DeniedError, errors.ConflictError):
            # Until the void is committed, the new policy itself refuses the claim.
            if not (current := (yield from approvals.get_approval(approval))).voided:
                raise
            return current

    def _request_edit(self, approvals: Approvals, call: Call, edited: Approval) -> Steps[Approval]:
        try:
            # With the call's own key, an edit back to earlier arguments would find the denial.
            return (yield from self._send(approvals, call, f"edit/{edited.id}", edited))
        except errors.ConflictError as error:
            if error.kind != "already_claimed":
                raise
            text = "was edited, and an earlier call used the suggested parameters"
            raise approval_error(errors.AlreadyClaimedError, edited, text) from None

    @functools.cached_property
    def hints(self) -> dict[str, Any]:
        """The annotations that resolve. One may name a type that is imported only for mypy."""
        scope = inspect.unwrap(self.function).__globals__
        hints: dict[str, Any] = {}
        for name, parameter in self.signature.parameters.items():
            if parameter.annotation is not parameter.empty:
                holder = type("Holder", (), {"__annotations__": {name: parameter.annotation}})
                try:
                    hints |= typing.get_type_hints(holder, scope, include_extras=True)
                except (NameError, TypeError, AttributeError):
                    continue
        return hints

    @functools.cached_property
    def shown(self) -> dict[str, str]:
        """The names of the action's parameters, each with the name of its argument."""
        names = list(self.signature.parameters)
        if names[:1] in (["self"], ["cls"]):
            del names[0]
        excluded = self.options.get("exclude", ())
        return {
            _parameters.escape(name): name
            for name in names
            if name not in excluded and not self.is_injected(self.hints.get(name))
        }


def _cancel_interrupted(approvals: Approvals, call: Call) -> Steps[None]:
    """Cancel the request of an interrupted wait if its key was random, so nobody can resume it."""
    if call.awaited is not None and call.origin.key is None:
        with suppress(errors.CretoError):
            yield from approvals.cancel_abandoned(reference_to(call.awaited))


def _default(parameter: inspect.Parameter) -> Any:
    """Return an argument's default, which tools can declare with pydantic's Field."""
    default = parameter.default
    if not (hasattr(default, "is_required") and hasattr(default, "get_default")):
        return default
    if default.is_required():
        return parameter.empty
    return default.get_default(call_default_factory=True)


class Call:
    """The arguments of one call."""

    def __init__(
        self, gate: Gate, args: Sequence[Any], kwargs: Mapping[str, Any], paused: bool = False
    ) -> None:
        self._gate, self.paused = gate, paused
        self.awaited: Approval | None = None
        """The latest request that the call has waited for."""
        self.abandoned = False
        """Whether the call has given up the claim of an early check."""
        # After an edit: the arguments as they were then, and as the approver wrote them. The next
        # request must equal the suggestion, so it does not get an omitted argument's default.
        self._edited: tuple[dict[str, Any], dict[str, Any]] | None = None
        self.bound = gate.signature.bind(*args, **kwargs)
        self.bound.apply_defaults()
        self._key = self.option("idempotency_key")
        call_id = gate.call_id()
        self.call_id = call_id if len(call_id.encode(errors="replace")) <= 512 else ""

    @functools.cached_property
    def origin(self) -> Origin:
        return self._gate.origin(self) if self._key is None else Origin(self._key)

    @functools.cached_property
    def random_key(self) -> str:
        return uuid.uuid4().hex

    @functools.cached_property
    def deadline(self) -> Deadline:
        """The end of the wait for the current arguments, which starts at its first use."""
        return Deadline(self._gate.options.get("timeout"))

    @property
    def has_own_key(self) -> bool:
        """Whether the application chose the key. Other conversations can then share the request."""
        return self._key is not None

    @property
    def is_edited(self) -> bool:
        return self._edited is not None

    def slot(self) -> tuple[str | None, str]:
        return self.origin.key, self.call_id

    def option(self, name: str) -> str | None:
        value = self._gate.options.get(name)
        if not callable(value):
            return cast("str | None", value)
        if not isinstance(text := value(dict(self.bound.arguments)), str):
            raise TypeError(f"the function given as {name} must return a string")
        return text

    def arguments(self) -> dict[str, Any]:
        """Encode the arguments as they are now, since mutable ones can change during a wait."""
        encoded = self._encode()
        if self._edited and _parameters.same(encoded, self._edited[0]):
            return self._edited[1]
        return encoded

    def _encode(self) -> dict[str, Any]:
        shown = {name: self.bound.arguments[name] for name in self._gate.shown.values()}
        encoded: dict[str, Any] = _parameters.encode(shown)
        return encoded

    def edit(self, approval: Approval) -> None:
        """Replace the arguments with those that an approver suggested."""
        gate, arguments = self._gate, self.bound.arguments
        vars(self).pop("deadline", None)
        suggested, seen = approval.suggested_parameters, approval.arguments or {}
        if suggested is None:
            text = "was denied with suggested parameters that have been erased"
            raise approval_error(errors.ApprovalEditedError, approval, text)
        try:
            if unknown := suggested.keys() - gate.shown.keys():
                raise ValueError(f"there is no argument {min(unknown)!r}")
            for key, name in gate.shown.items():
                value = suggested.get(key)
                if (key in suggested) == (name in seen) and _parameters.same(value, seen.get(name)):
                    continue
                hint, parameter = gate.hints.get(name, Any), gate.signature.parameters[name]
                if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
                    hint = type(arguments[name])  # the annotation describes one item
                if key not in suggested and (default := _default(parameter)) is not parameter.empty:
                    arguments[name] = default
                elif key not in suggested and hint is Any and arguments[name] is not None:
                    raise ValueError(f"the argument {name!r} is missing")
                else:
                    arguments[name] = _parameters.decode(value, hint, arguments[name])
            self._edited = self._encode(), _parameters.unescape_names(suggested)
            if self.option("resource") not in (None, approval.resource):
                raise ValueError("they change the resource")
        except ValueError as error:
            shown = f"{suggested!s:.16384}"
            text = f"was denied with suggested parameters {shown} that do not fit: {error}"
            raise approval_error(errors.ApprovalEditedError, approval, text) from None
