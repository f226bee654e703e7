"""The request in approval evidence, with its people, policy and digests (docs/formats.md, 9 and 11)."""

from __future__ import annotations

import hashlib
import json
import re
from typing import Any

from . import bodies, cbor
from .bodies import Record
from .evidence import Entry, Evidence, Mismatch, require
from .text import NANOSECOND, id_text

SESSION, PASSKEY, OWN_KEY = 4, 5, 6
_TYPES = {1: "human", 2: "agent", 3: "service", 4: "node", 5: "authority", 6: "admin"}
_TEAM_GROUP = "creto:requester-team"
_HOUR = 3600 * NANOSECOND
_DAY = 24 * _HOUR
_DEFAULT_POLICY = Record(hard='@id("default-permit")\npermit (principal, action, resource);\n', soft="", chains=b"", totals=b"")
_ACTS = ("vote", "decide", "withdraw", "comment", "cancel", "review", "standing")
_CEDAR_TOKEN = re.compile(r'//[^\r\n]*|@\s*(\w+)\s*\(\s*"((?:\\.|[^"\\])*)"\s*\)|"(?:\\.|[^"\\])*"|;', re.DOTALL)


def _built_in(name: str, *timeouts: int) -> Record:
    steps = [Record(humans=[], groups=[], approve=1, deny=1, timeout=timeout) for timeout in timeouts]
    return Record(name=name, steps=steps, hold=0, assurance=SESSION, channels=[], break_glass=[], max_standing=0)


def _rules_for_owner(cedar: str) -> set[str]:
    """Return the IDs of the rules that have @oversight("owner")."""
    found, annotations = set(), {}
    for token in _CEDAR_TOKEN.finditer(cedar):
        if token[1]:
            annotations[token[1]] = token[2]
        elif token[0] == ";":
            if annotations.get("oversight") == "owner":
                found.add(annotations.get("id", ""))
            annotations = {}
    return found


class Request:
    """A request and the file's other entries. Raises Mismatch if the file lacks it."""

    def __init__(self, file: Any, entries: list[Entry]) -> None:
        self.file, self.entries = file, entries
        self.entry = entry = self.need(f"request {file.request}", [e for e in self.of("approval.request", "budget.request") if e.index == file.request])
        require(entry.detail, f"{entry} has no detail")
        entry.require_links()
        self.budget = entry.kind == "budget.request"
        self.allowed = not self.budget and entry.detail.claim is not None
        if self.budget:
            asked = entry.body.increase
            parameters = {"by": asked.by, "meter": asked.meter, "period": asked.period, "until": asked.until // NANOSECOND}
            text, resource = json.dumps(parameters, separators=(",", ":")).encode(), f"account:{id_text(asked.account)}"
            self.action = Record(operation="quota.raise", resource=resource, parameters=text, agent=entry.body.human, run="", arguments=b"")
        else:
            self.action = entry.body.action
        self.delegation = [self.action.agent] if self.budget else entry.delegation
        self.action_digest = self._action_digest()
        self.parameters: bytes | None = self.action.parameters  # None if the arguments are gone
        self.chains: list[Record] = []  # as published, each with `asked`: the humans of each step
        # A chain also has `admitted`: by a vote's index, the first step that asks one of the voter's groups.
        self.owner = b""  # set if the request is left to the owner
        self.barred: list[bytes] = []  # who caused the request, and so cannot decide it
        self.policy_digest = bytes(32)
        self.people: dict[bytes, dict[str, Any]] = {}

    def of(self, *kinds: str) -> list[Entry]:
        return [e for e in self.entries if e.kind in kinds]

    def about(self, *kinds: str) -> list[Entry]:
        """Return the later entries of some kinds whose body names this request."""
        return [e for e in self.of(*kinds) if e.body.request == self.entry.index < e.index]

    @staticmethod
    def need(what: str, candidates: list[Entry]) -> Entry:
        """Use the last of the candidates."""
        require(candidates, f"the file lacks {what}")
        candidates[-1].used = True
        return candidates[-1]

    def _action_digest(self) -> bytes:
        a = self.action
        arguments = f'"arguments":"{a.arguments.hex()}",' if a.arguments else ""
        head = f'{{"agent":"{id_text(a.agent)}",{arguments}"operation":"{a.operation}","parameters":'
        return hashlib.sha256(head.encode() + a.parameters + f',"resource":"{a.resource}","run":"{a.run}"}}'.encode()).digest()

    def registration(self, who: bytes) -> tuple[Entry, str]:
        for e in self.entries:
            if e.kind == "identity.register" and e.body.id == who:
                return e, _TYPES.get(e.body.type, "identity")
            if e.kind == "access.agent" and e.body.id == who:
                return e, "agent"
            if e.kind == "delegation.subagent" and e.body.id == who and not e.body.token:
                return e, "agent"
            if (e.kind == "access.person" or (e.kind == "access.scim_user" and e.body.registers)) and e.body.human == who:
                return e, "human"
        raise Mismatch(f"the file lacks the registration of {id_text(who)}")

    def actors(self) -> list[bytes]:
        """Return every identity whose registration the file must have."""
        found = [*self.delegation, *(e.author for e in self.of("policy.publish", "team.set", *(f"approval.{act}" for act in _ACTS)))]
        found += [cause.human for e in self.of("system.approval.causes") for cause in e.body.causes if cause.human]
        found += [who for e in self.of("approver.away") for who in (e.author, e.body.human)]
        return found + [who for e in self.of("identity.join") for who in (e.author, e.body.human, e.body.other)]

    def check_digest(self) -> None:
        """Step request."""
        entry, file = self.entry, self.file
        published = {"managers": _built_in("managers", _DAY, 6 * _DAY)} if self.budget else self._read_policy()
        require(file.owner in (b"", self.owner), "the file names an owner to whom the request was not left")
        require(bool(file.chains) != self.allowed, "a request has chains exactly if it is not an allowed action")
        frozen = []
        for asked in file.chains:
            chain = published.get(asked.name)
            if chain is None or len(chain.steps) != len(asked.steps):
                raise Mismatch(f"chain {asked.name!r} is not that of the policy")
            self.chains.append(Record(**vars(chain), asked=asked.steps, admitted={}))
            steps = [{1: humans, 2: s.approve, 3: s.deny, 4: s.timeout} for s, humans in zip(chain.steps, asked.steps)]
            frozen.append({1: chain.name, 2: steps, **({4: chain.hold} if chain.hold else {})})
        if file.any_member:
            require(self.chains and not (self.budget or self.owner), "the file says that any member could vote, which this request cannot allow")
            self._read_team()
        shown = self.action_digest if self.budget else entry.body.shown
        values = (1, entry.proof.ledger_id, entry.proof.tenant, entry.index, entry.leaf.payload_digest, self.action_digest, shown)
        statement = dict(enumerate((*values, self.policy_digest, frozen, entry.detail.end, file.rules, entry.time), 1))
        digest = hashlib.sha256(b"creto/approval/request/v1\0" + cbor.encode(statement)).digest()
        require(digest == entry.detail.digest, "the policy, rules or approvers do not match the request's digest")

    def team_steps(self) -> list[Record]:
        return [s for chain in self.chains for s in chain.steps if s.groups == [_TEAM_GROUP] and not s.humans]

    def _read_team(self) -> None:
        """Put the team's approvers in the steps that ask the requester's team."""
        records = [e for e in self.of("team.set") if e.index < self.entry.index]
        for step in self.team_steps():
            team = self.need("the record of the team that the request asks", records[:1]).body
            step.groups, step.humans = team.groups, team.humans

    def _read_policy(self) -> dict[str, Record]:
        """Set the policy digest and the owner, and return the chains by name."""
        earlier = [e for e in self.of("policy.publish") if e.index < self.entry.index]
        policy = _DEFAULT_POLICY if self.allowed and not earlier else self.need("the policy", earlier[:1]).body
        parts = [policy.hard.encode(), policy.soft.encode(), policy.chains, *([policy.totals] if policy.totals else [])]
        self.policy_digest = hashlib.sha256(b"creto/policy/v1\0" + b"".join(len(p).to_bytes(8, "big") + p for p in parts)).digest()
        chains = {c.name: c for c in bodies.decode(policy.chains, "[chain]")} if policy.chains else {}
        if [c.name for c in self.file.chains] != ["owner"] or "owner" in chains:
            return chains
        self.owner = self.delegation[0]
        is_owner = self.people[self.owner]["type"] == "human" and self.file.chains[0].steps == [[self.owner]]
        require(is_owner, "the built-in chain does not ask the human at the root of the delegation chain")
        require(self.file.rules and set(self.file.rules) <= _rules_for_owner(policy.soft), "a rule does not leave the action to the owner")
        return {"owner": _built_in("owner", _HOUR)}

    def check_proposal(self, evidence: Evidence) -> Entry:
        """Step proposal. Returns the settlement of the model call."""
        call, entry = evidence.prove(self.file.proposal), self.entry
        require(call.kind == "inference.settle" and call.gateway and not self.budget, f"{call} is not the settlement of a model call")
        same_turn = entry.body.conversation and entry.body.conversation == call.body.conversation and call.body.sent <= entry.time
        lists = entry.body.tool_call in call.body.tool_calls or (call.body.tool_calls and same_turn)
        require(
            lists and call.leaf.agent == entry.leaf.agent and call.body.call < entry.index,
            f"model call {call.body.call} did not propose this action",
        )
        return call
