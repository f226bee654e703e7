"""The votes in approval evidence: passkeys, ballots and eligibility (docs/formats.md, 9)."""

from __future__ import annotations

import hashlib
import json
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

from . import passkey
from .approval_request import OWN_KEY, PASSKEY, Request
from .approval_texts import JSONNumber
from .errors import DecodeError
from .evidence import Entry, require

APPROVE, DENY, ABSTAIN, EDIT, RESPOND, BREAK_GLASS, WITHDRAW = range(1, 8)
_GROUP_EVENTS = ("approver.set", "approver.session", "access.person", "access.scim_member")
_RESERVED = ("approval", "chain_depth", "purpose", "root_human")
_WITHDRAWN = 6  # the state


@dataclass
class Vote:
    """A ballot, withdrawal or standing grant. state is the request's afterwards, if the leaf says it."""

    entry: Entry
    choice: int
    state: int = 0


def assurance(entry: Entry) -> int:
    return int(entry.actor.assurance) if entry.actor else OWN_KEY


def check_passkeys(request: Request) -> None:
    """Step passkeys."""
    for e in request.entries:
        earlier = [one for one in request.of("approver.enroll", "approver.invite") if one.index < e.index]
        if e.actor and e.actor.assurance == PASSKEY and e.proof.event:
            require(e.actor.assertion and e.time <= e.actor.not_after, f"the assertion of {e} is missing or had expired")
            enrollments = [one for one in earlier if one.kind == "approver.enroll" and one.body.human == e.author and one.body.passkey]
            matching = [one for one in enrollments if one.body.passkey.credential == e.actor.assertion.credential]
            passkey.check(
                request.need(f"the enrollment of the passkey that signed {e}", matching).body.passkey,
                e.actor.assertion,
                e.proof.event,
                str(e),
            )
            require(e.kind != "approver.enroll" or e.author == e.body.human, f"another person's passkey signed {e}")
        elif e.kind == "approver.enroll" and (e.body.invitation or not e.leaf.test):
            invited = (e.body.human, hashlib.sha256(e.body.invitation).digest())
            matching = [one for one in earlier if one.kind == "approver.invite" and (one.body.human, one.body.secret) == invited]
            invitation = request.need(f"the invitation of {e}", matching)
            require(e.time < invitation.time + invitation.body.duration, f"the invitation of {e} had expired")


def _ballots(request: Request, entry: Entry) -> list[tuple[Any, Any]]:
    """Return an entry's ballots on this request that the ledger did not refuse, with their results."""
    if entry.kind not in ("approval.vote", "approval.withdraw", "approval.decide"):
        return []
    require(entry.detail, f"{entry} has no detail")
    pairs = zip(entry.body.ballots, entry.detail.results) if entry.kind == "approval.decide" else [(entry.body, entry.detail)]
    return [(ballot, result) for ballot, result in pairs if ballot.request == request.entry.index and not getattr(result, "refused", "")]


def revisions(request: Request) -> list[Entry]:
    """Return the agent's comments and the restores that reopened the request. Each voids earlier approvals."""
    resolutions = (f"system.approval.{end}" for end in ("denied", "expired", "lapsed", "closed"))
    ends = request.about("approval.claim", "approval.cancel", *resolutions)
    ends += [e for e in request.entries if any(result.state == _WITHDRAWN for _, result in _ballots(request, e))]
    restores = [e for e in request.of("system.tenant.restored") if e.index > request.entry.index and all(e.index < end.index for end in ends)]
    comments = [e for e in request.about("approval.comment") if e.author == request.action.agent]
    return sorted(comments + ([] if request.allowed else restores), key=lambda e: e.index)


def check_votes(request: Request) -> list[Vote]:
    """Step votes."""
    votes, revision, revising = [], b"", revisions(request)
    for e in request.entries:
        if e in revising:
            text = e.body.text if e.kind == "approval.comment" else e.body.statement
            revision, e.used = hashlib.sha256(b"creto/approval/revision/v1\0" + (revision or bytes(32)) + text).digest(), True
        elif e.kind == "approval.standing":
            require(_covers(request, e), f"the standing grant in {e} does not cover the action")
            votes.append(Vote(e, APPROVE))
        for ballot, result in _ballots(request, e):
            choice = WITHDRAW if e.kind == "approval.withdraw" else e.body.choice
            if choice == WITHDRAW:
                require(any(v.entry.author == e.author for v in votes), f"the file lacks the vote that {e} withdraws")
            else:
                cited = (ballot.action_digest, ballot.request_digest)
                require(cited == (request.action_digest, request.entry.detail.digest), f"{e} cites another action or request")
                require(getattr(ballot, "revision", b"") == revision, f"{e} cites another revision than the file's comments and restores give")
            votes.append(Vote(e, choice, result.state))
    for vote in votes:
        vote.entry.used = True
    for grant in request.about("system.approval.granted"):
        require(not any(e.index > grant.index for e in revising), f"a restore voids the grant in {grant}")
    return votes


def _covers(request: Request, entry: Entry) -> bool:
    grant, action = entry.body, request.action
    if entry.index > request.entry.index or grant.operation != action.operation or grant.always != bool(request.owner):
        return False
    if grant.always:
        return bool(grant.agent == entry.author == request.owner)
    resource = action.resource.startswith(grant.resource[:-1]) if grant.resource.endswith("*") else action.resource == grant.resource
    if not resource or grant.agent != action.agent or request.entry.time >= entry.time + grant.duration:
        return False
    if request.parameters is None:
        return True
    try:
        arguments = json.loads(request.parameters, parse_float=JSONNumber, parse_int=JSONNumber)
        have = {name + "_" * (name.rstrip("_") in _RESERVED): value for name, value in arguments.items()}
        required, limits = (json.loads(text or b"{}") for text in (grant.required, grant.limits))
        equal = all(repr(_plain(have.get(name))) == repr(value) for name, value in required.items())
        return equal and all(type(n := _plain(have.get(name))) is int and 0 <= n <= most for name, most in limits.items())
    except (ValueError, TypeError, AttributeError, RecursionError):
        raise DecodeError(f"the conditions in {entry} cannot be compared with the parameters") from None


def _plain(value: Any) -> Any:
    """Convert an argument to a plain parameter: no null members, and text for fractions and large numbers."""
    if isinstance(value, dict):
        return {name: _plain(member) for name, member in value.items() if member is not None}
    if isinstance(value, list):
        return [_plain(item) for item in value]
    if not isinstance(value, JSONNumber):
        return value
    number = float(value)
    if number.is_integer() and abs(number) < 2**53:
        return int(number)
    if value.lstrip("-").isdigit():
        return str(value)
    return f"{Decimal(repr(number)).normalize():f}" if 1e-6 <= abs(number) < 1e21 else repr(number).replace("e-0", "e-")


def check_eligibility(request: Request, votes: list[Vote]) -> None:
    """Step eligibility."""
    for vote in votes:
        e, who = vote.entry, vote.entry.author
        if vote.choice == WITHDRAW:
            continue
        allowed = who == request.owner if request.owner else who not in request.delegation + request.barred
        require(allowed and request.people[who]["type"] == "human", f"the voter of {e} is not a human who may decide for this requester")
        if request.file.any_member and vote.choice != BREAK_GLASS:
            _admit(request, e)
        asking = [c for c in request.chains if e.index in c.admitted or any(who in humans for humans in c.asked)]
        shown = [bool(request.owner or request.budget) or _has_basis(request, c, who) or e.index in c.admitted for c in asking]
        if vote.choice == BREAK_GLASS:
            asking = request.chains
            require(all(who in c.break_glass for c in asking), f"a chain does not list the voter of {e} for break-glass")
        else:
            require(asking and all(shown), f"the file does not show why the policy asks the voter of {e}")
        for chain in asking:
            require(assurance(e) >= (chain.assurance or PASSKEY), f"the assurance of {e} is too low for chain {chain.name!r}")


def _admit(request: Request, vote: Entry) -> None:
    """Give a vote a seat in each chain that asks one of the voter's groups and accepts its assurance."""
    before = max(vote.index, request.entry.index)  # a standing grant votes when the request opens
    for chain in (c for c in request.chains if assurance(vote) >= (c.assurance or PASSKEY)):
        if steps := [i for i, step in enumerate(chain.steps) if _is_member(request, step, vote.author, before)]:
            chain.admitted[vote.index] = steps[0]


def _has_basis(request: Request, chain: Any, who: bytes) -> bool:
    """Report whether a step that asks a voter names them, or an absent person whom they substitute for."""
    found, opened = False, request.entry
    for step in (step for step, humans in zip(chain.steps, chain.asked) if who in humans):
        found |= _names(request, step, who)
        for e in request.of("approver.away"):
            absent = e.index < opened.index and opened.time < e.body.until and e.body.substitute == who
            if absent and assurance(e) >= (chain.assurance or PASSKEY) and _names(request, step, e.body.human):
                found = e.used = True
    return found


def _names(request: Request, step: Any, who: bytes) -> bool:
    """Report whether a step names a human or one of their groups."""
    return _is_member(request, step, who, request.entry.index) or who in step.humans


def _is_member(request: Request, step: Any, who: bytes, before: int) -> bool:
    """Report whether a leaf before an index puts a human in one of a step's groups."""
    found = False
    for e in request.of(*_GROUP_EVENTS):
        if e.index < before and e.body.human == who and set(e.body.groups) & set(step.groups):
            found = e.used = True
    return found
