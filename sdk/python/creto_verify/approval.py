"""The evidence of an approval or an allowed action: its steps and summary (docs/formats.md, 8 and 9)."""

from __future__ import annotations

import hashlib
import json
from decimal import Decimal
from typing import Any

from . import approval_causes, approval_outcome, approval_texts, approval_votes, bodies
from .approval_request import OWN_KEY, Request
from .approval_votes import Vote
from .asked import Asked
from .errors import INCOMPLETE, DecodeError, StepError
from .evidence import Entry, Evidence, Mismatch, require
from .records import ASSURANCE_GATEWAY
from .report import Report
from .text import time_text
from .trust import Trust

MAGIC = b"creto-approval/v1\n"
MAX_FILE = 64 << 20
_MAX_ENTRIES = 2048
_ANY_MEMBER_LEVEL = 6
_CAUSES_LEVEL = 7
_PROVIDER_KINDS = ("approver.session", "access.person", "access.agent", "access.scim_user", "access.scim_member")
_NODE_KINDS = (*_PROVIDER_KINDS, "approver.enroll", "budget.request", "outbox.sent", "workload.job")
_CHOICES = dict(enumerate(("approve", "deny", "abstain", "edit", "respond", "break_glass", "withdraw"), 1))
_ASSURANCES = dict(enumerate(("webhook", "email", "slack", "session", "passkey", "key"), 1))
_DECIDERS = {
    "policy": "policy, without approval",
    "owner_prompt": "the agent's owner at the client's prompt; the client's report, not a signature",
    "owner": "the agent's owner, not a second person",
    "owner_always": "the agent's owner, who always allows it",
    "approvers": "people outside the delegation chain",
}


def check(report: Report, data: bytes, trust: Trust, asked: Asked, *, any_member: bool = False) -> None:
    """Run every step. Raises StepError, or DecodeError for the step file. any_member sets that field of the file."""
    evidence = Evidence(report, data, trust, asked)
    file, step = evidence.content, evidence.step
    file.any_member |= any_member
    if len(file.entries) > _MAX_ENTRIES:
        raise DecodeError(f"approval evidence has at most {_MAX_ENTRIES} entries")
    report.passed("file", f"the evidence of an approval, {len(data)} bytes; the checksum matches")
    with step("proofs", f"{len(file.entries)} leaves: signatures, inclusion and checkpoints are valid"):
        asked.check_index(file.request)
        entries = [_prove(evidence, item, last=item is file.entries[-1]) for item in file.entries]
        require(all(a.index < b.index for a, b in zip(entries, entries[1:])), "a leaf is repeated or out of order")
    with step("request"):
        request = Request(file, entries)
    with step("texts", "reasons, comments and names match their digests, or were erased"):
        for entry, item in zip(entries, file.entries):
            for addendum in item.addenda:
                digest = hashlib.sha256(b"creto/addendum/v1\0" + addendum.salt + addendum.data).digest()
                require(digest in entry.leaf.addenda and digest not in entry.texts, f"a text of {entry} does not match its digest")
                entry.texts[digest] = addendum.data
            approval_texts.take_masked(entry, item)
        approval_texts.check_texts(request)
    with step("identities", "everyone who acts has a registration"):
        approval_texts.check_identities(request)
    with step("request", f"the action, the policy and the approvers match the digest of request {file.request}"):
        request.check_digest()
        approval_texts.require_canonical(request.action.parameters, request.entry)
    gone, call, votes = "", None, []
    if request.action.arguments:
        with step("arguments", "the arguments match their digest, or were erased, or are masked and unproved"):
            gone = approval_texts.check_arguments(request)
    if file.proposal:
        with step("proposal", "the gateway recorded a model call that proposed the action"):
            call = request.check_proposal(evidence)
    causes: list[dict[str, Any]] = []
    if file.level7 or request.of("system.approval.causes"):
        with step("causes", "the file states its feature level correctly, and has the CI job of each starter"):
            causes = approval_causes.check_causes(request)
    with step("passkeys", "every assertion verifies against its enrollment"):
        approval_votes.check_passkeys(request)
    try:
        if not request.allowed:
            with step("votes", "every vote cites this action, request and revision, or matches as a standing grant"):
                votes = approval_votes.check_votes(request)
            with step("eligibility", "every voter is a human whom the request asks, with enough assurance"):
                approval_votes.check_eligibility(request, votes)
            with step("quorum", "the votes support every decision in the file"):
                approval_outcome.check_quorum(request, votes)
        with step("outcome", "the claim, the report and the end follow from the decision"):
            outcome, decided_by = approval_outcome.check_outcome(request, votes)
        with step("content", "every leaf belongs to this request"):
            if unused := [entry for entry in entries if not entry.used]:
                raise Mismatch(f"{unused[0]} does not belong to request {file.request}")
    except StepError as err:
        if votes and err.step != "outcome" and _is_from_older_client(evidence, request, data):
            err.failure_class = INCOMPLETE
        raise
    _summarize(report, request, votes, outcome, decided_by, gone, call)
    _summarize_causes(evidence, request, causes)
    _label_keys(request)
    evidence.conclude(request.entry, entries[-1])


def _summarize_causes(evidence: Evidence, request: Request, causes: list[dict[str, Any]]) -> None:
    report = evidence.report
    if causes and report.summary is not None:
        report.summary["causes"] = causes
    elif evidence.level >= _CAUSES_LEVEL and not (request.allowed or request.owner or request.budget):
        report.not_proved.append("that no voter suggested the action, started its job or created its agent: a file can omit the ledger's list of them")
    for cause in causes:
        name = _name(cause["person"]) if "person" in cause else ""
        report.facts.append(("caused by", approval_causes.describe(cause, name)))
    if request.of("workload.job"):
        report.not_proved.append("who started the CI job: a node matched the name in the job's JWT to a person")


def _label_keys(request: Request) -> None:
    """Correct the role of signers that are not agents. An event proof calls them all agents."""
    types = {person["id"]: person["type"] for person in request.people.values()}
    for entry in request.entries:
        for_person = approval_votes.assurance(entry) not in (0, OWN_KEY)
        by_node = entry.leaf.assurance == ASSURANCE_GATEWAY or entry.kind in _NODE_KINDS or for_person
        for key in entry.report.keys:
            if key.role == "agent" and by_node:
                key.role = "node"
                key.name = ""
            elif key.role == "agent":
                key.role = types.get(key.name, "signer")


def _is_from_older_client(evidence: Evidence, request: Request, data: bytes) -> bool:
    """Report whether the file is what release 0.5 writes for a request that any member of a group could decide.

    That release sets no any_member and adds no team record.
    """
    if evidence.level < _ANY_MEMBER_LEVEL or request.file.any_member or request.file.provider_data or request.of("team.set"):
        return False
    if request.team_steps():
        return True
    try:
        check(Report("", kind="approval"), data, evidence.trust, evidence.asked, any_member=True)
    except StepError:
        return False
    return True


def _prove(evidence: Evidence, item: Any, *, last: bool) -> Entry:
    entry = evidence.prove(item.proof, item.payload, last=last)
    if entry.body is None:
        raise DecodeError(f"{entry} has a kind that approval evidence cannot contain")
    require((hashlib.sha256(item.detail).digest() if item.detail else None) == entry.leaf.detail, f"the detail of {entry} does not match its digest")
    if item.detail and f"{entry.kind} detail" in bodies.LAYOUTS:
        entry.detail = bodies.decode(item.detail, f"{entry.kind} detail")
    return entry


def _number(text: str) -> int | float | str:
    """Return a JSON number, or its text if Python would change its value."""
    if text.lstrip("-").isdigit() and len(text) < 100:
        return int(text)
    return float(text) if len(text) < 100 and len(text.lower().partition("e")[2]) < 6 and Decimal(repr(float(text))) == Decimal(text) else text


def _name(person: dict[str, Any]) -> str:
    who = f"{person['type']} {person['id']}"
    return f"{json.dumps(person['name'], ensure_ascii=False)} ({who})" if "name" in person else who


def _summarize(report: Report, request: Request, votes: list[Vote], outcome: str, decided_by: str, gone: str, call: Entry | None) -> None:
    entry, action, people = request.entry, request.action, request.people
    parameters = json.loads(request.parameters or b"null", parse_int=_number, parse_float=_number)
    shown = {"operation": action.operation, "resource": action.resource, "parameters": parameters, "digest": request.action_digest.hex()}
    shown |= {"run": action.run} if action.run else {}
    shown |= {"arguments_missing": gone} if gone else {}
    masked = entry.masked.get(action.arguments, b"")
    shown |= {"unproved_masked_parameters": json.loads(masked, parse_int=_number, parse_float=_number)} if masked else {}
    shown |= {"arguments_digest": action.arguments.hex()} if action.arguments else {}
    cast = [
        {
            "index": str(v.entry.index),
            "time": time_text(v.entry.time),
            "by": people[v.entry.author],
            "assurance": _ASSURANCES.get(approval_votes.assurance(v.entry), "unknown"),
            "decision": _CHOICES.get(v.choice, "unknown"),
        }
        for v in votes
    ]
    withdrawn = {v.entry.author for v in votes if v.choice == approval_votes.WITHDRAW}
    listed = [
        vote | ({"not_counted": "it was withdrawn"} if v.entry.author in withdrawn else {})
        for v, vote in zip(votes, cast)
        if v.choice != approval_votes.WITHDRAW
    ]
    voided = approval_outcome.is_voided(request)
    summary = {
        "request_id": str(entry.index),
        "requested": time_text(entry.time),
        "outcome": outcome,
        "voided": voided,
        "decided_by": decided_by,
        "action": shown,
        "delegation": [people[who] for who in request.delegation],
        "votes": listed,
    }
    report.summary = {key: value for key, value in summary.items() if value}
    missing = f"(masked, unproved) {masked.decode(errors='replace')}" if masked else gone
    report.facts = [
        ("action", f"{action.operation} on {action.resource}"),
        ("parameters", missing if request.parameters is None else request.parameters.decode(errors="replace")),
        ("requester", " > ".join(_name(people[who]) for who in request.delegation)),
        *([("decided by", _DECIDERS[decided_by])] if decided_by else []),
        ("outcome", f"{outcome}; a policy change voided the request" if voided else outcome),
        ("request", f"{entry.index}, opened at {time_text(entry.time)}"),
        *(("rule", rule) for rule in request.file.rules),
    ]
    cited = [index for grant in request.about("system.approval.granted") for index in grant.body.votes]
    for v, vote in zip(votes, cast):
        notes = [f"leaf {v.entry.index}", f"assurance {vote['assurance']}"]
        notes += ["a standing grant"] * (v.entry.kind == "approval.standing") + ["cited by the grant"] * (v.entry.index in cited)
        report.facts.append(("vote", f"{vote['decision']} by {_name(people[v.entry.author])}: {', '.join(notes)}"))
    if call:
        report.facts.append(("proposed by", f"model call {call.body.call} ({call.body.dimensions.get('model', 'unknown model')})"))
    report.statement += [
        "the events above are in the log, and each vote cites this action, policy and list of approvers, or is a standing grant that matches",
        "the signers of the checkpoints vouch for the times, that this policy was in force, and that no key, passkey or membership was revoked",
    ]
    limits = {
        "that the agent itself signed: it presented a token, and only a node vouches for that": entry.leaf.token,
        "that a voter without a passkey or key acted: only a node vouches for that": any(v["assurance"] not in ("passkey", "key") for v in cast),
        "group memberships from an identity provider's claims: only a node vouches for them": request.of(*_PROVIDER_KINDS),
        "who holds a passkey: a node recorded the enrollment, for whoever had the invitation": request.of("approver.enroll"),
        "that the agent was in the team whose record the file has, or that the record was its latest": request.of("team.set"),
        "that members whom the request does not list could vote: no digest covers that": request.file.any_member and not request.of("team.set"),
        "that the owner saw or accepted the client's prompt": decided_by == "owner_prompt",
        "what the arguments were, or that they met a standing grant's conditions": gone,
        "the masked copies: the file withholds the originals, and anyone who holds it could change a copy": any(e.masked for e in request.entries),
        "why a step ended early: the delivery report was pruned": request.of("system.pruned"),
        "that the action ran only once: the cluster was restored after the request": request.of("system.tenant.restored"),
        "that joined identities are different people: the file has an identity.join": request.of("identity.join"),
        "what the action did: the result is the agent's own report": request.of("approval.report"),
    }
    report.not_proved += [text for text, applies in limits.items() if applies]
