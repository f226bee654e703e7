"""The decision in approval evidence: deadlines, quorum, claim and report (docs/formats.md, 9)."""

from __future__ import annotations

from typing import Any

from .approval_request import Request
from .approval_votes import APPROVE, BREAK_GLASS, DENY, EDIT, RESPOND, WITHDRAW, Vote, revisions
from .events import ZERO_DIGEST
from .evidence import Entry, require

_STATES = dict(
    enumerate(
        ("pending", "approved", "denied", "expired", "cancelled", "withdrawn", "claimed", "executed", "failed", "unknown", "lapsed"), 1
    )
)
_BY_EVENT = 1  # the kind of a cause
_NEED_GRANT = ("approved", "withdrawn", "lapsed")


def _one(request: Request, kind: str) -> Entry | None:
    found = request.about(kind)
    return request.need(kind, found) if found else None


def _asked(chain: Any, step: int) -> set[bytes]:
    return {who for humans in chain.asked[: step + 1] for who in humans}


def _next_step(chain: Any, start: int) -> int:
    """Return the first step from start on that has enough humans for its approvals."""
    usable = [step for step in range(start, len(chain.steps)) if len(_asked(chain, step)) >= chain.steps[step].approve]
    require(usable, f"chain {chain.name!r} has no step left that can approve")
    return usable[0]


def _step_at(request: Request, chain: Any, end: float) -> tuple[int, int]:
    """Check a chain's escalations before a leaf index. Returns the step, from 0, and its deadline."""
    step = _next_step(chain, 0)
    deadline = request.entry.time + chain.steps[step].timeout
    restores = [e for e in revisions(request) if e.kind == "system.tenant.restored"]
    escalations = [e for e in request.about("system.approval.escalated") if e.body.chain == chain.name]
    for e in sorted((e for e in restores + escalations if e.index < end), key=lambda e: e.index):
        if e in restores:
            deadline = e.body.resumed + chain.steps[step].timeout
            continue
        step, e.used = _next_step(chain, step + 1), True
        require(e.body.step == step + 1 and e.body.time <= deadline, f"{e} does not follow the steps of chain {chain.name!r}")
        if e.body.time < deadline:
            _check_undeliverable(request, chain, e)
        deadline = e.body.time + chain.steps[step].timeout
    return step, deadline


def _check_undeliverable(request: Request, chain: Any, escalation: Entry) -> None:
    kind, index, _ = escalation.leaf.cause or (0, 0, None)
    require(kind == _BY_EVENT, f"no event caused {escalation}, which ended a step early")
    reports = [e for e in request.of("outbox.sent") if e.index == index]
    pruned = [e for e in request.of("system.pruned") if e.body.begin <= index < e.body.end]
    cause = request.need(f"the delivery report that caused {escalation}", reports or pruned)
    if reports:
        failed = any(result.error and not result.reached for result in cause.body.results)
        ours = not chain.channels or cause.body.channel in chain.channels
        require(
            failed and ours and cause.time == escalation.body.time,
            f"{cause} reports no failed delivery that could end a step of chain {chain.name!r}",
        )


def _persons(request: Request, end: int) -> dict[bytes, bytes]:
    """Map each identity that is joined before a leaf index to one identity of the same person."""
    person: dict[bytes, bytes] = {}
    for e in request.of("identity.join"):
        if e.index < end and not e.body.different and not e.leaf.detail:
            a, b = (person.setdefault(who, who) for who in (e.body.human, e.body.other))
            person = {who: a if same == b else same for who, same in person.items()}
    return person


def _can_fill(seats: list[set[bytes]]) -> bool:
    """Report whether each seat can have its own person, by bipartite matching."""
    seated: dict[bytes, int] = {}

    def place(seat: int, tried: set[bytes]) -> bool:
        for who in seats[seat]:
            if who not in tried:
                tried.add(who)
                if who not in seated or place(seated[who], tried):
                    seated[who] = seat
                    return True
        return False

    return all(place(seat, set()) for seat in range(len(seats)))


def _stands(vote: Vote, votes: list[Vote], end: Entry) -> bool:
    """Report whether a vote precedes a decision and was not withdrawn before it.

    A withdrawal first applies overdue deadlines, so a decision that it causes comes before it.
    """
    own, cause = vote.entry, end.leaf.cause or ()
    withdrawals = [v.entry.index for v in votes if v.choice == WITHDRAW and v.entry.author == own.author]
    return own.index < end.index and not any(own.index < index < end.index and cause[:2] != (_BY_EVENT, index) for index in withdrawals)


def _counted(request: Request, chain: Any, votes: list[Vote], end: Entry) -> tuple[Any, set[bytes]]:
    """Return a chain's step at a decision, and the voters whom it has asked and who were in time."""
    step, deadline = _step_at(request, chain, end.index)
    members = {v.entry.author for v in votes if chain.admitted.get(v.entry.index, step + 1) <= step}
    return chain.steps[step], {v.entry.author for v in votes if v.entry.time < deadline} & (_asked(chain, step) | members)


def check_quorum(request: Request, votes: list[Vote]) -> None:
    """Step quorum."""
    for chain in request.chains:
        _step_at(request, chain, float("inf"))
    for e in request.of("identity.join"):
        e.used = True
    if grant := _one(request, "system.approval.granted"):
        _check_grant(request, votes, grant)
    if denial := _one(request, "system.approval.denied"):
        denials = [v for v in votes if v.choice in (DENY, EDIT, RESPOND) and _stands(v, votes, denial)]
        counts = [_counted(request, c, denials, denial) for c in request.chains if c.name == denial.body.chain]
        require(any(len(voters) >= step.deny for step, voters in counts), "the file lacks the votes that denied the request")


def _check_grant(request: Request, votes: list[Vote], grant: Entry) -> None:
    body, by_index = grant.body, {v.entry.index: v for v in votes}
    expected = (request.action_digest, request.entry.detail.digest, request.policy_digest, request.action.agent)
    require((body.action_digest, body.request_digest, body.policy, body.agent) == expected, "the grant is for another action, request, policy or agent")
    voided = max((e.index for e in revisions(request) if e.index < grant.index), default=-1)
    for index in body.votes:
        require(index in by_index, f"the grant cites vote {index}, which the file lacks")
        vote = by_index[index]
        approves = vote.choice == (BREAK_GLASS if body.break_glass else APPROVE)
        require(approves and index > voided and _stands(vote, votes, grant), f"the grant cites vote {index}, which does not count")
    cited, seats = [by_index[index] for index in body.votes], []
    if body.break_glass:
        seats = [{v.entry.author for v in cited}]
    else:
        for step, voters in (_counted(request, chain, cited, grant) for chain in request.chains):
            seats += [voters] * min(step.approve, len(cited) + 1)
    person = _persons(request, (_one(request, "approval.claim") or grant).index)
    excluded = set() if request.owner else {person.get(who, who) for who in request.delegation}
    require(
        _can_fill([{person.get(who, who) for who in seat} - excluded for seat in seats]),
        "the grant's votes do not reach the quorum of every chain",
    )


def check_outcome(request: Request, votes: list[Vote]) -> tuple[str, str]:
    """Step outcome. Returns the last state and who decided."""
    grant, denial = _one(request, "system.approval.granted"), _one(request, "system.approval.denied")
    claim = request.entry if request.allowed else _one(request, "approval.claim")
    report, cancel = _one(request, "approval.report"), _one(request, "approval.cancel")
    ends = [e for end in ("expired", "lapsed", "unknown", "closed") if (e := _one(request, f"system.approval.{end}"))]
    require(all(e.detail for e in (claim, report, cancel) if e), "a claim, report or cancellation has no detail")
    for e in request.about("approval.comment", "approval.review"):
        e.used = True

    reopened = max((e.index for e in revisions(request)), default=-1)
    states = [_STATES.get(v.state) for v in votes if v.entry.index > reopened] + [_STATES.get(e.body.state) for e in ends]
    implied = [*states, _STATES.get(cancel.detail.state) if cancel else None]
    implied += ["lapsed" for e in ends if e.kind == "system.approval.lapsed"]  # a void has another state
    require(grant or not any(s in _NEED_GRANT or (request.budget and s in ("executed", "failed")) for s in implied), "the file lacks the grant")
    require(denial or "denied" not in implied, "the file lacks the denial")
    require(claim or not (report or "unknown" in implied), "the file lacks the claim")
    if claim and not request.allowed:
        _check_claim(request, claim, grant)
    if claim and report:
        token = claim.detail.claim.token if request.allowed else claim.detail.token
        require(report.body.token == token and report.index > claim.index, "the report is not for this claim")

    if ends or report:
        outcome = _STATES.get(ends[-1].body.state if ends or not report else report.detail.state, "unknown")
    elif denial:
        last = [v.choice for v in votes if v.choice in (DENY, EDIT, RESPOND) and _stands(v, votes, denial)][-1]
        outcome = {EDIT: "edited", RESPOND: "responded"}.get(last, "denied")
    else:
        outcome = "claimed" if claim else "cancelled" if cancel else "withdrawn" if "withdrawn" in states else "approved" if grant else "pending"
    if not (grant or denial):
        return outcome, "policy" if request.allowed else "owner_prompt" if claim else ""
    always = grant and any(v.entry.kind == "approval.standing" and v.entry.index in grant.body.votes for v in votes)
    return outcome, "approvers" if not request.owner else "owner_always" if always else "owner"


def is_voided(request: Request) -> bool:
    """Report whether a policy change caused the request's expiry or lapse."""
    ends = request.about("system.approval.expired", "system.approval.lapsed")
    return any(_STATES.get(e.body.state) == "cancelled" for e in ends)


def _check_claim(request: Request, claim: Entry, grant: Entry | None) -> None:
    action, link = request.action, request.entry.leaf.link_id
    same = (claim.body.action_digest, claim.leaf.agent, claim.leaf.link_id) == (request.action_digest, action.agent, link)
    require(same, "the claim is for another action, agent or delegation")
    if claim.body.prompted:
        require(
            request.owner and action.operation.startswith("tool.") and not request.entry.body.reservations,
            "the action cannot be claimed with a prompt",
        )
    if grant:
        valid = grant.index < claim.index and grant.body.not_before <= claim.time < grant.body.not_after
        require(valid and grant.body.link == (link or ZERO_DIGEST), "the claim lies outside the grant's validity")
    else:
        require(claim.body.prompted and claim.detail.start_by == request.entry.detail.end, "the file lacks the grant")
