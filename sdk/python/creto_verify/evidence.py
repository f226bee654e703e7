"""What call and approval evidence share: the container, and the event proofs in it (docs/formats.md, 8)."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import Any

from . import bodies, eventproof, events
from .asked import Asked
from .errors import (
    DAMAGED,
    EXIT_MALFORMED,
    MALFORMED,
    MAX_FEATURE_LEVEL,
    TAMPERING,
    DecodeError,
    NewerFormatError,
    StepError,
)
from .prooffile import parse_container
from .records import ASSURANCE_GATEWAY, Leaf
from .report import Report
from .trust import Trust


class Mismatch(Exception):
    """A requirement of the current step does not hold."""


def require(condition: object, problem: str) -> None:
    if not condition:
        raise Mismatch(problem)


@dataclass(eq=False)
class Entry:
    """A proven leaf with its decoded body and detail. `texts` has its addenda by digest."""

    proof: eventproof.EventProof
    report: Report
    body: Any = None
    detail: Any = None
    texts: dict[bytes, bytes] = field(default_factory=dict)
    masked: dict[bytes, bytes] = field(default_factory=dict)  # unproved copies of addenda with credentials
    used: bool = False

    def __post_init__(self) -> None:
        self.leaf: Leaf = self.proof.leaf
        self.index, self.time, self.kind = self.leaf.index, self.leaf.time, self.leaf.kind

    def __str__(self) -> str:
        return f"leaf {self.index} ({self.kind})"

    @property
    def actor(self) -> Any:
        return getattr(self.body, "actor", None)

    @property
    def author(self) -> bytes:
        """The person for whom a node signed, or else the leaf's agent."""
        return bytes(self.actor.human) if self.actor else self.leaf.agent or events.ZERO_ID

    @property
    def delegation(self) -> list[bytes]:
        """The identities of the delegation chain, from its root to the leaf's agent."""
        return [*(events.parse_link(link).issuer for link in reversed(self.proof.links)), self.leaf.agent or events.ZERO_ID]

    @property
    def gateway(self) -> bytes:
        """The gateway that signed the event for a token. Raises Mismatch for any other leaf."""
        require(self.leaf.assurance == ASSURANCE_GATEWAY and self.leaf.token, f"no gateway signed {self}")
        if self.proof.registration is None:
            raise Mismatch(f"the proof of {self} lacks the gateway's registration")
        return events.registered_key(events.parse_event(self.proof.registration.payload))[0]

    def require_links(self) -> None:
        require(self.proof.links or not self.leaf.link_id, f"the proof of {self} lacks the delegation chain")


class Prover:
    """Runs the steps of a file that contains event proofs."""

    def __init__(self, report: Report, trust: Trust, asked: Asked) -> None:
        self.report, self.trust, self.asked = report, trust, asked
        self.proven: list[Entry] = []

    @property
    def level(self) -> int:
        """The highest feature level of the verified checkpoints."""
        return max((e.proof.bundle.spine.active_version for e in self.proven), default=0)

    @contextmanager
    def step(self, name: str, passed: str = "", *, recomputes: bool = False) -> Iterator[None]:
        """Run one step. A DecodeError in it is about proven content, which needs a newer verifier.

        If the step recomputes a result of the ledger, only a newer cluster explains the error.
        """
        try:
            yield
        except StepError as err:
            detail = f"{err.step}: {err.detail}"
            raise StepError(name, err.exit_code, err.failure_class, detail, err.advice, err.newer) from None
        except Mismatch as err:
            raise StepError(name, EXIT_MALFORMED, TAMPERING, str(err)) from None
        except DecodeError as err:
            newer = not recomputes or self.level > MAX_FEATURE_LEVEL
            raise StepError(name, EXIT_MALFORMED, TAMPERING, str(err), newer=newer) from None
        if passed:
            self.report.passed(name, passed)

    def prove(self, file: bytes, payload: bytes = b"", *, index: int | None = None, last: bool = False) -> Entry:
        """Verify the event proof of an accepted leaf. payload is that of a system leaf."""
        tenant = self.proven[0].proof.tenant if self.proven else self.asked.tenant
        asked = replace(self.asked, tenant=tenant, index=index, max_age=self.asked.max_age if last else None)
        report = Report("")
        try:
            container = parse_container(file)
            if container.type != "event":
                raise DecodeError(f"a proof of type {container.type!r} is not an event proof")
            proof = eventproof.parse_event_proof(container.body)
            eventproof.check_ledger(report, proof.ledger_id, self.trust)
            eventproof.check(report, proof, self.trust, asked)
        except DecodeError as err:
            raise StepError("file", EXIT_MALFORMED, MALFORMED, str(err), newer=isinstance(err, NewerFormatError)) from None
        if not container.intact:
            raise StepError("integrity", EXIT_MALFORMED, DAMAGED, "the proof's checksum does not match its content")
        entry = Entry(proof, report)
        self.proven.append(entry)
        require(proof.leaf.accepted, f"{entry} was refused")
        if entry.kind.startswith("system."):
            require(events.payload_digest(payload) == proof.leaf.payload_digest, f"the payload of {entry} is missing or does not match its digest")
            entry.body = bodies.decode(payload, entry.kind) if entry.kind in bodies.LAYOUTS else None
        elif proof.event is None or proof.evidence is None or payload:
            raise Mismatch(f"{entry} lacks its event or signature, or has a second payload")
        elif entry.kind in bodies.LAYOUTS:
            entry.body = bodies.read(proof.event.body, entry.kind)
        return entry


class Evidence(Prover):
    """One verification of an evidence file. `content` is the file's map."""

    def __init__(self, report: Report, data: bytes, trust: Trust, asked: Asked) -> None:
        super().__init__(report, trust, asked)
        if hashlib.sha256(data[:-32]).digest() != data[-32:]:
            raise StepError("file", EXIT_MALFORMED, DAMAGED, "the file's checksum does not match its content")
        self.content = bodies.decode(data[data.index(b"\n") + 1 : -32], f"{report.kind} file")

    def conclude(self, subject: Entry, last: Entry) -> None:
        """Fill in the report's subject, time and keys."""
        report = self.report
        report.subject, report.as_of, report.epoch = subject.report.subject, last.report.as_of, last.report.epoch
        report.keys = list({key.id: key for entry in self.proven for key in entry.report.keys}.values())
        report.test = any(entry.report.test for entry in self.proven)
        report.not_proved.append(f"that no other events exist, or anything after {report.as_of} (use a completeness file)")
        if report.test:
            report.not_proved.append("real time: this is a test ledger whose clock can be moved")
