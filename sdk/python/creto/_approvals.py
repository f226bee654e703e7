"""The approval operations of both clients, without I/O."""

from __future__ import annotations

import base64
import dataclasses
import logging
import math
import time
import uuid
from collections.abc import Awaitable, Callable, Mapping, Sequence
from decimal import Decimal
from typing import Any, cast

from . import _checkpoint, _parameters, errors
from . import _values as values
from ._execution import Execution, approval_error, refusal
from ._hold import Hold
from ._operations import Operations, _idempotent
from ._responses import JSON
from ._steps import resolve
from ._transport import Steps
from ._unit import Unit, parse_money
from ._values import Money, Quantity
from ._writer import Grant
from .approval import Approval, Comment

_log = logging.getLogger("creto")

OnQuestion = Callable[[Comment, Approval], str | Awaitable[str | None] | None]

_POLL = 20.0  # seconds; below the idle timeout of common proxies
_VOID_DELAY = 1.0  # seconds in which the leader usually commits a void
_MAX_TEXT = 16 << 10
_ALLOWED_TTL = 16 * 60  # seconds; as long as the reservations of a claim last


@dataclasses.dataclass(frozen=True)
class Caller:
    """What an adapter knows about the call for which it requests approval."""

    owns: Callable[[Approval], bool] = lambda _request: True
    """Whether a request is this call's. Calls can share a key, but not replace another's request."""
    runs_call: bool = True
    """If False, the call is paused, so an allowed successor is recorded later, where it runs."""
    repeatable: bool = False
    """The key names no call, only a scope in which calls share an approval. Allowed ones all run."""
    exclusive: bool = False
    """The application chose the key, so it names one call whatever the arguments."""
    abandoned: bool = False
    """This process reported the key's allowed action as failed without starting it."""


class Deadline:
    """One timeout for a request and for those that replace it after a policy change."""

    def __init__(self, timeout: float | None) -> None:
        self.timeout, self._started = timeout, time.monotonic()

    def left(self) -> float | None:
        if self.timeout is None or not self.timeout >= 0:  # the wait refuses an invalid timeout
            return self.timeout
        return max(0.0, self._started + self.timeout - time.monotonic())


class Approvals(Operations):
    def request_approval(
        self,
        operation: str,
        parameters: Mapping[str, Any] | None = None,
        *,
        resource: str | None = None,
        run: str = "",
        reason: str = "",
        memory: Sequence[str] = (),
        idempotency_key: str | None = None,
        checkpoint: bytes | None = None,
        checkpoint_key: bytes | None = None,
        reserve: Mapping[str, Quantity] | None = None,
        reserve_budget: Money | None = None,
        currency: str = "USD",
        ttl: int | None = None,
        supersedes: Approval | int | None = None,
        record: bool | None = None,
        call_id: str = "",
        conversation: str = "",
        new_idempotency_key: str = "",
        call_token: bool = False,
        _caller: Caller | None = None,
    ) -> Steps[Approval]:
        """Evaluate policy for an action, and open a request if people must approve it.

        This does not wait. It raises DeniedError if policy or a kill switch forbids the action.
        If a policy change voided the key's request, this returns the request that replaces it. If
        policy now allows the action, it is recorded as with `record`.

        Args:
            operation: The policy's action, such as "pay".
            parameters: What approvers see and approve: any JSON object up to 1 MiB.
            resource: "account:ID" or any name. Default: the agent's account.
            run: A name for the agent's run.
            reason: Shown to approvers as unverified, like the references in `memory`.
            idempotency_key: The same key and action return the same request. Default: random.
            checkpoint: Up to 64 KiB that `Approval.checkpoint` returns.
            checkpoint_key: 32 bytes with which this process encrypts the checkpoint. Without
                them, the cluster encrypts it, and roles that can read events can read it.
            reserve: Amounts by meter that the claim reserves. `reserve_budget` reserves money.
            ttl: Seconds until the request expires, if that is sooner than its chain allows.
            supersedes: The edited request whose suggested parameters these are.
            record: If policy allows the action, record it as started, so that a repeat with the
                same key does not run. Pass the result to `claim_approval` at once. Default: True
                with an idempotency_key. False only asks policy.
            call_id: The ID that the model's provider gave the tool call.
            conversation: The agent's session or thread.
            new_idempotency_key: The key of a new request. `idempotency_key` then only finds a
                request with plain parameters.
            call_token: Needed if `claim_approval` will ask for a call token. It implies `record`.
        """
        record = call_token or (idempotency_key is not None if record is None else record)
        caller = _caller or Caller(exclusive=record and idempotency_key is not None)
        self._check_can_request()
        values.text("operation", operation, 1, 64)
        arguments = _arguments(parameters)
        text = _parameters.dumps(arguments)
        stored = _checkpoint.encrypt(checkpoint, checkpoint_key, operation)
        amounts = yield from self._amounts(values.mapping("reserve", reserve))
        if reserve_budget is not None:
            amounts.append(parse_money(reserve_budget, currency))
        if isinstance(memory, str):
            raise errors.InvalidRequestError("memory must be a list of strings")
        if ttl is not None and not 1 <= values.quantity("ttl", ttl) < 2**32:
            raise errors.InvalidRequestError("ttl must be from 1 to 2^32-1 seconds")
        body = {
            "reason": values.text("reason", reason, 0, _MAX_TEXT),
            "memory": [values.text("a reference in memory", item, 1, 512) for item in memory],
            "checkpoint": base64.b64encode(stored).decode(),
            "reserve": [{"meter": a.unit.meter, "amount": a.spell()} for a in amounts],
            "ttl_seconds": ttl or 0,
            "supersedes": "0" if supersedes is None else str(_id(supersedes)),
        }
        if resource is None:
            yield from self._find_account()
            resource = f"account:{self._account}"
        allowed = Approval(
            id=0,
            outcome="allowed",
            operation=operation,
            resource=values.text("resource", resource, 1, 128),
            run=values.text("run", run, 0, 64),
            parameters=_parameters.to_parameters(arguments),
            arguments=arguments,
            _checkpoint=stored,
            _reserve=tuple((a.unit.meter, a.units) for a in amounts),
        )
        if supersedes is not None:
            if not isinstance(supersedes, Approval) or supersedes.outcome != "edited":
                supersedes = yield from self.get_approval(supersedes)
            suggested = _parameters.unescape_names(supersedes.suggested_parameters or {})
            if supersedes._erasable and _parameters.same(arguments, suggested):
                text = supersedes._suggested_text or text
        body |= {
            "action": {**_action(allowed, text), "erasable": True},
            "execution_id": uuid.uuid4().hex if record else "",
            "call_id": values.text("call_id", call_id, 0, 512),
            "conversation": values.text("conversation", conversation, 0, 512),
            "repeatable": caller.repeatable or not record,
            "new_idempotency_key": values.text("new_idempotency_key", new_idempotency_key, 0, 512),
            "with_call_token": call_token,
            "exclusive": caller.exclusive,
        }
        with _idempotent(idempotency_key) as key:
            body["idempotency_key"] = key
            return (yield from self._post_latest(allowed, body, caller))

    def _post_latest(self, action: Approval, body: JSON, caller: Caller) -> Steps[Approval]:
        """Send a request, and ask again while it finds an abandoned action or a void request.

        Policy decides again. Every repeat derives the same keys, so the action runs once.
        """
        while True:
            answer = yield from self._post(body)
            if answer["allowed"] is True:
                return _recorded(action, answer) if answer.get("claim") else action
            found = _approval(answer["detail"])
            if found.recorded and found.outcome == "failed" and body["supersedes"] == "0":
                key = f"retry/{found._digest or found.id}"
                body = {**body, "idempotency_key": key, "new_idempotency_key": ""}
                if caller.abandoned or (yield from self._exists(body)):
                    continue
            if not (found.voided or found.outcome == "cancelled") or not caller.owns(found):
                return found
            body = {
                **body,
                "idempotency_key": successor_key(found),
                "new_idempotency_key": "",
                "supersedes": "0",
                # The void request would have run once, so its successor does even if it is allowed.
                "execution_id": uuid.uuid4().hex if caller.runs_call else "",
                "repeatable": False,
            }
            if not found.voided:
                # It has a successor if the policy was restored just before the cancellation below.
                if not (yield from self._exists(body)):
                    return found
            elif found.outcome != "cancelled":
                yield from self.cancel_if_open(found)
                if (found := (yield from self._read(found))).outcome != "cancelled":
                    return found

    def _exists(self, body: JSON) -> Steps[bool]:
        """Whether this request has been made, without making it. See `is_lookup_miss`."""
        lookup = {**body, "reserve": [{"meter": "lookup", "amount": "0"}]}
        lookup["new_idempotency_key"] = body["idempotency_key"]
        try:
            yield from self._post(lookup)
        except errors.InvalidRequestError as error:
            if not is_lookup_miss(error):
                raise
            return False
        return True

    def cancel_if_open(self, approval: Approval) -> Steps[None]:
        """Cancel a request unless it has ended."""
        if approval.outcome not in ("pending", "approved"):
            return
        try:
            yield from self.cancel_approval(approval)
        except errors.CretoError as error:
            if error.kind not in ("over", "already_claimed"):
                raise

    def cancel_abandoned(self, reference: str) -> Steps[None]:
        """Cancel the request of a call that will not be resumed, if it is still open.

        The reference is from `reference_to`. Its digest keeps a restore or a forged history from
        naming another request.
        """
        request, _, digest = reference.partition("/")
        if not request.isdecimal():
            return
        try:
            approval = yield from self._read(int(request))
        except errors.NotFoundError:
            return
        if approval._digest == digest:
            yield from self.cancel_if_open(approval)

    def _post(self, body: JSON) -> Steps[JSON]:
        return self._nodes.call("POST", f"{self._tenant}/approvals", body=body)

    def get_approval(self, approval: Approval | int) -> Steps[Approval]:
        """Return the current state of a request."""
        if isinstance(approval, Approval) and approval.outcome == "allowed":
            return approval
        return (yield from self._read(approval))

    def _read(
        self, known: Approval | int, params: dict[str, int] | None = None, wait: float = 0
    ) -> Steps[Approval]:
        """Read a request. After a restore, its ID can be unknown or belong to another request."""
        path = self._path(known, "detail")
        digest = known._digest if isinstance(known, Approval) else ""
        try:
            answer = yield from self._nodes.call("GET", path, params=params, wait=wait)
        except errors.NotFoundError as error:
            if not digest:
                raise
            raise _lost(known) from error
        approval = _approval(answer["detail"])
        if digest and approval._digest != digest:
            raise _lost(known)
        return approval

    def _check_not_lost(self, known: Approval | int) -> Steps[None]:
        """Keep a call that names only the ID from changing another request."""
        if isinstance(known, Approval) and known._digest:
            yield from self._read(known)

    def await_approval(
        self,
        approval: Approval | int,
        *,
        timeout: float | None = None,
        on_question: OnQuestion | None = None,
    ) -> Steps[Approval]:
        """Wait for a decision. After `timeout` seconds, the returned outcome is still "pending".

        The wait continues through outages. It raises UnavailableError only if the cluster is
        unreachable when the timeout ends. `on_question(comment, approval)` is called for each new
        comment by an approver, and returns the agent's answer or None. A policy change that voids
        the request also ends the wait; see `Approval.voided`.
        """
        return (yield from self.await_any([approval], timeout, on_question))[0]

    def await_any(
        self,
        requests: Sequence[Approval | int],
        timeout: float | None,
        on_question: OnQuestion | None,
    ) -> Steps[list[Approval]]:
        """Wait until at least one of the requests is decided or void, and return them all."""
        if timeout is not None and not timeout >= 0:
            raise errors.InvalidRequestError("timeout must be None or at least 0 seconds")
        deadline = time.monotonic() + (math.inf if timeout is None else timeout)
        known: dict[int, Approval] = {}
        asked: dict[int, int] = {}
        while True:
            try:
                for i, request in enumerate(requests):
                    if i not in known:
                        known[i] = yield from self.get_approval(request)
                    else:  # one long poll watches one request, so several take turns
                        poll = _POLL if len(requests) == 1 else 1 / len(requests)
                        wait = max(0, min(poll, deadline - time.monotonic()))
                        known[i] = yield from self._poll(known[i], wait)
                    if known[i].voided and known[i].outcome == "pending":
                        # This also slows a caller that loops while the outcome is "pending".
                        yield min(_VOID_DELAY, max(0, deadline - time.monotonic()))
                        known[i] = yield from self._read(known[i])
                    if on_question is not None and is_waiting(known[i]):
                        yield from self._answer(known[i], on_question, asked)
            except errors.UnavailableError as error:
                if time.monotonic() >= deadline:
                    raise
                _log.warning("still waiting for an approval: %s", error)
                yield min(1.0, max(0, deadline - time.monotonic()))
                continue
            waiting = known and all(map(is_waiting, known.values()))
            if not waiting or time.monotonic() >= deadline:
                return list(known.values())

    def _poll(self, approval: Approval, wait: float) -> Steps[Approval]:
        if approval.outcome != "pending":
            return approval
        params = {"wait_ms": math.ceil(wait * 1000), "known_comments": len(approval.comments)}
        return (yield from self._read(approval, params, wait))

    def _answer(
        self, approval: Approval, on_question: OnQuestion, asked: dict[int, int]
    ) -> Steps[None]:
        """Answer the comments after asked[approval.id], at first those after the agent's last."""
        own = [comment.index for comment in approval.comments if comment.from_agent]
        asked.setdefault(approval.id, max(own, default=0))
        for comment in approval.comments:
            if comment.from_agent or comment.index <= asked[approval.id]:
                continue
            if text := (yield from resolve(on_question(comment, approval))):
                key = f"answer/{comment.index}"
                try:
                    yield from self.comment_on_approval(approval, text, idempotency_key=key)
                except errors.CretoError as error:
                    # The request was decided meanwhile, or this question already has an answer.
                    if error.kind not in ("over", "already_claimed", "conflict"):
                        raise
            asked[approval.id] = comment.index

    def claim_approval(
        self,
        approval: Approval | int,
        parameters: Mapping[str, Any] | None,
        *,
        call_token: bool = False,
    ) -> Steps[Execution]:
        """Use up an approval for the parameters that the action is about to run with.

        Run the action in the result's `with` block. This raises an ApprovalError unless exactly
        these parameters are approved and unused. It waits out a chain's hold period. With
        `call_token`, the claim has a JWT that proves it to the API that runs the action.
        """
        return self.claim_call(approval, parameters, {}, call_token)

    def claim_call(
        self,
        approval: Approval | int,
        parameters: Mapping[str, Any] | None,
        origin: JSON,
        call_token: bool = False,
    ) -> Steps[Execution]:
        """Like claim_approval. `origin` has the call_id and conversation of the call that runs."""
        self._check_can_request()
        actual = _arguments(parameters)
        if not isinstance(approval, Approval) or approval.outcome == "pending":
            approval = yield from self.get_approval(approval)
        if not approval:
            raise refusal(approval)
        if approval._erasable and approval.arguments is None:
            text = "has erased parameters; request a new approval with another idempotency key"
            raise approval_error(errors.ActionMismatchError, approval, text, "arguments_erased")
        if not _covers(approval, actual):
            text = "has other parameters; request an approval for these"
            raise approval_error(errors.ActionMismatchError, approval, text, "digest_mismatch")
        units = []
        for meter, _ in approval._reserve:
            currency = values.meter_currency(meter)
            unit = Unit(meter, currency) if currency else (yield from self._nodes.unit(meter))
            units.append(unit)
        if approval.outcome != "allowed":
            claimed = yield from self._claim(approval, origin, call_token)
            execution = self._execution(approval, claimed, units)
            execution.start_by = values.from_ns(claimed["start_by_ns"])
            return execution
        if call_token and not (
            approval.recorded and all(c.get("call_token") for c in approval._claim)
        ):
            raise errors.InvalidRequestError(
                "the action has no call token; pass call_token=True to request_approval too"
            )
        if not approval.recorded:
            return (yield from self._reserve_allowed(approval, units))
        try:
            return self._execution(approval, approval._claim.pop(), units)
        except IndexError:
            raise refusal(dataclasses.replace(approval, outcome="claimed")) from None

    def _execution(self, approval: Approval, claimed: JSON, units: list[Unit]) -> Execution:
        token, report_by = claimed["fencing_token"], values.from_ns(claimed["report_by_ns"])
        holds = [
            self._hold(Grant(int(lease), unit, n, report_by, False))
            for lease, unit, (_, n) in zip(claimed["reservation_ids"], units, approval._reserve)
        ]
        path = self._path(approval, "report")

        def report(result: str) -> Steps[JSON]:
            return self._nodes.call("POST", path, body={"fencing_token": token, "result": result})

        return Execution(approval, holds, report, token, call_token=claimed.get("call_token", ""))

    def _claim(self, approval: Approval, origin: JSON, call_token: bool) -> Steps[JSON]:
        action = _action(approval, approval._text or _parameters.dumps(approval.parameters))
        action["erasable"] = approval._erasable
        origin = {**origin, "with_call_token": call_token}
        while True:
            # The ID is new for each execution. A reused one would succeed as a retry.
            body = {**origin, "action": action, "execution_id": uuid.uuid4().hex}
            try:
                return (
                    yield from self._nodes.call("POST", self._path(approval, "claim"), body=body)
                )
            except errors.CretoError as error:
                changed = ("on_hold", "over", "already_claimed", "not_approved", "restored")
                if error.kind not in changed:
                    raise
                approval = yield from self.get_approval(approval)
                if not approval:
                    raise refusal(approval) from None
                if error.kind != "on_hold" or approval.not_before is None:
                    raise
                left = approval.not_before.timestamp() - time.time()
            yield min(max(left, 1.0), 60.0)  # bounded, since this clock may be wrong

    def _reserve_allowed(self, approval: Approval, units: list[Unit]) -> Steps[Execution]:
        """Without a request there is no claim to reserve with, but the limits still apply."""
        execution = Execution(approval, [])
        try:
            for unit, (_, n) in zip(units, approval._reserve):
                grant = yield from self._reserve(unit, n, _ALLOWED_TTL, None, None, resume=False)
                execution.holds.append(self._hold(grant))
        except errors.CretoError:
            yield from execution.release()
            raise
        return execution

    def _hold(self, grant: Grant) -> Hold[int | Decimal]:
        return Hold(self._writer, grant, grant.unit.amount(grant.units))

    def cancel_approval(self, approval: Approval | int | str) -> Steps[None]:
        """End a request that is pending, or approved and not claimed. It is safe to repeat.

        After a restore, an ID can name another request, but a paused call's `creto_reference`
        cannot. With a reference, a request that has ended or is lost is no error.
        """
        self._check_can_request()
        if isinstance(approval, str) and "/" in approval:
            return (yield from self.cancel_abandoned(approval))
        request = cast("Approval | int", approval)
        yield from self._check_not_lost(request)
        yield from self._nodes.call("POST", self._path(request, "cancel"), body={})

    def comment_on_approval(
        self, approval: Approval | int, text: str, *, idempotency_key: str | None = None
    ) -> Steps[None]:
        """Add to a pending request's thread. Those who have approved must then approve again."""
        self._check_can_request()
        with _idempotent(idempotency_key) as key:
            body = {"text": values.text("text", text, 1, _MAX_TEXT), "idempotency_key": key}
            yield from self._check_not_lost(approval)
            yield from self._nodes.call("POST", self._path(approval, "comments"), body=body)

    def ask_human(
        self,
        question: str,
        *,
        idempotency_key: str | None = None,
        ttl: int | None = None,
        timeout: float | None = None,
    ) -> Steps[str]:
        """Ask the people whom policy names for the operation "ask", and return their answer.

        A plain approval returns "approved". Other outcomes raise an ApprovalError.
        """
        parameters = {"question": values.text("question", question, 1, 1 << 20)}
        cancel = idempotency_key is None
        key = uuid.uuid4().hex if idempotency_key is None else idempotency_key
        deadline = Deadline(timeout)
        while True:
            approval = yield from self.request_approval(
                "ask", parameters, idempotency_key=key, ttl=ttl, record=False
            )
            if approval.outcome == "allowed":
                yield from (yield from self.claim_approval(approval, parameters)).abandon()
                raise errors.ConfigurationError(
                    'nobody was asked: publish a soft policy for Action::"ask" that names a chain'
                )
            approval = yield from self.await_decision(approval, deadline, None, cancel)
            if not approval.voided:
                break
        if approval.outcome == "responded":
            return approval.response
        if approval.outcome in ("approved", "lapsed"):
            return "approved"
        raise refusal(approval)

    def await_decision(
        self,
        approval: Approval,
        deadline: Deadline,
        on_question: OnQuestion | None,
        cancel: bool,
    ) -> Steps[Approval]:
        """Like await_approval, but a timeout raises.

        Set `cancel` if nobody can resume the request, so that approvers do not decide it in vain.
        """
        approval = yield from self.await_approval(
            approval, timeout=deadline.left(), on_question=on_question
        )
        if not is_waiting(approval):
            return approval
        if not cancel:
            raise refusal(approval)
        return (yield from self.give_up(approval, deadline))

    def give_up(self, approval: Approval, deadline: Deadline) -> Steps[Approval]:
        """Cancel a request after a timeout and raise, or return it if it has ended meanwhile."""
        try:
            yield from self.cancel_approval(approval)
        except errors.CretoError as error:
            if error.kind != "over":
                raise
        approval = yield from self.get_approval(approval)
        if approval.outcome != "cancelled":
            return approval
        text = f"was cancelled because nobody decided within {deadline.timeout:g} s"
        raise approval_error(errors.ApprovalExpiredError, approval, text)

    def _check_can_request(self) -> None:
        if self._config.key is not None:
            raise errors.ConfigurationError(
                "this SDK cannot sign approvals with the agent's own key; use a client without "
                "sign=True to have a node sign them, or use `creto approval` or the Go SDK"
            )
        self._check_can_write()

    def _path(self, approval: Approval | int, route: str) -> str:
        return f"{self._tenant}/approvals/{_id(approval)}/{route}"


def is_waiting(approval: Approval) -> bool:
    """Whether people can still decide the request."""
    return approval.outcome == "pending" and not approval.voided


def successor_key(approval: Approval) -> str:
    """Return the idempotency key of the request that replaces a void one."""
    return f"voided/{approval._digest or approval.id}"


def reference_to(approval: Approval) -> str:
    """Return what an adapter saves with a paused call, for `cancel_abandoned`."""
    return f"{approval.id}/{approval._digest}"


def describe_pause(approval: Approval) -> JSON:
    """Return what every adapter tells the application about a paused call."""
    return {
        "creto_approval": approval.id,
        "creto_reference": reference_to(approval),
        "url": approval.url,
    }


def is_lookup_miss(error: errors.InvalidRequestError) -> bool:
    """Whether a request that reserves 0 units found no earlier one with its key.

    Nodes have no route that looks up a key. They return a repeat before they validate a new
    request, and never log one that reserves 0 units. With new_idempotency_key, a node looks in the
    current state instead of its own.
    """
    return "has an amount outside" in str(error)


def _id(approval: Approval | int) -> int:
    request = approval.id if isinstance(approval, Approval) else approval
    if values.quantity("the request ID", request) == 0:
        raise errors.InvalidRequestError("an action that needs no approval has no request")
    return request


def _lost(approval: Approval | int) -> errors.NotFoundError:
    error = errors.NotFoundError(
        f"approval request {_id(approval)} is lost: the cluster was restored from a backup that "
        "lacks it; check whether the action ran, then request it again"
    )
    error.kind = "request_lost"
    return error


def _arguments(parameters: Mapping[str, Any] | None) -> JSON:
    return _parameters.unescape_names(_parameters.encode(values.mapping("parameters", parameters)))


def _covers(approval: Approval, actual: JSON) -> bool:
    """Whether these arguments are the request's, or equal its `parameters`."""
    if not approval._erasable:
        return _parameters.same(_parameters.to_parameters(actual), approval.parameters)
    return _parameters.same(actual, approval.arguments) or _parameters.same(
        _parameters.escape_names(actual), approval.parameters
    )


def _recorded(allowed: Approval, answer: JSON) -> Approval:
    """Return an allowed action with the ID and the claim that the cluster recorded."""
    request = answer["detail"]["approval"]
    return dataclasses.replace(
        allowed,
        id=int(request["request_id"]),
        url=answer["detail"]["console_url"],
        recorded=True,
        _erasable=True,
        _claim=[answer["claim"]],
    )


def _action(approval: Approval, text: str) -> JSON:
    return {
        "operation": approval.operation,
        "resource": approval.resource,
        "run": approval.run,
        "parameters": text,
    }


def _approval(detail: JSON) -> Approval:
    request, action = detail["approval"], detail["action"]
    erasable = action.get("erasable") is True
    arguments = _parameters.loads(action["parameters"]) if action["parameters"] else None
    suggested = None
    if detail["suggested_parameters"]:
        suggested = _parameters.loads(detail["suggested_parameters"])
        suggested = _parameters.escape_names(suggested) if erasable else suggested
    if arguments is not None and not erasable:
        arguments = _parameters.unescape_names(arguments)
    return Approval(
        id=int(request["request_id"]),
        outcome=detail["outcome"],
        operation=action["operation"],
        resource=action["resource"],
        run=action["run"],
        parameters=_parameters.to_parameters(arguments or {}),
        suggested_parameters=suggested,
        response=detail["response"],
        comments=tuple(
            Comment(
                author=detail["names"].get(comment["author"], comment["author"]),
                text=comment["text"],
                from_agent=comment["from_agent"],
                index=int(comment["index"]),
                time=values.from_ns(comment["time_ns"]),
            )
            for comment in detail["comments"]
        ),
        url=detail["console_url"],
        deadline=values.optional_time(request["deadline_ns"]),
        not_before=values.optional_time(detail["not_before_ns"]),
        supersedes=int(detail["supersedes"]),
        _checkpoint=base64.b64decode(detail["checkpoint"]),
        _reserve=tuple((r["meter"], int(r["n"])) for r in request["reserve"]),
        _digest=request.get("request_digest", ""),
        restored_to=values.optional_time(request.get("restored_to_ns", "0")),
        arguments=arguments,
        recorded=request.get("allowed") is True,
        _erasable=erasable,
        _text=action["parameters"],
        _suggested_text=detail["suggested_parameters"],
        voided=detail.get("voided") is True,
        created_at=values.optional_time(request.get("created_ns", "0")),
        start_by=values.optional_time(request.get("start_by_ns", "0")),
        reported=int(detail.get("report_index", 0)) != 0,
        stopped=detail.get("stopped") is True,
        _fencing_token=base64.b64decode(request.get("fencing_token", "")).hex(),
    )
