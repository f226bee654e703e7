"""Audit files: a node's statement that it has verified again the signatures of whole epochs (docs/formats.md, 8 and 9).

check(…) is for a file by itself, check_beside(…) for those that a completeness file is held against.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from . import cbor, composite, merkle
from .cbor import Fields
from .errors import (
    DAMAGED,
    EXIT_CONSISTENCY,
    EXIT_INCLUSION,
    EXIT_MALFORMED,
    EXIT_SIGNATURE,
    EXIT_UNTRUSTED,
    MALFORMED,
    NOT_ASKED,
    OUT_OF_DATE,
    TAMPERING,
    DecodeError,
    KeyFormatError,
    NewerFormatError,
    StepError,
)
from .eventproof import parse_key
from .note import Checkpoint
from .prooffile import MAX_FILE, parse_container
from .report import Key, Report
from .spineproof import check_age, tampered
from .text import id_text, time_text
from .trust import Trust

MAX_BAD = 256
MAX_AUDITS = 64


@dataclass(frozen=True)
class Audit:
    """A statement, with the key that signed it and the path that ties it to a checkpoint."""

    data: bytes = field(repr=False)
    ledger_id: bytes
    node: bytes
    first: int
    last: int
    root: bytes
    leaves: int
    void: int
    bad: list[tuple[bytes, int]]
    time: int
    key: tuple[int, bytes] = field(repr=False)
    signature: bytes = field(repr=False)
    path: list[bytes] = field(repr=False)


def parse_audit(body: bytes) -> Audit:
    f = Fields(cbor.decode(body), "audit file")
    data, key, signature, path = f.bstr(1), parse_key(f.submap(2)), f.bstr(3), f.opt_hashes(4)
    f.done()
    s = Fields(cbor.decode(data), "audit statement")
    s.version()
    audit = Audit(
        data=data,
        ledger_id=s.bstr(2, 32),
        node=s.bstr(3, 16),
        first=s.uint(4),
        last=s.uint(5),
        root=s.bstr(6, 32),
        leaves=s.uint(7),
        void=s.uint(8),
        bad=_bad(s),
        time=s.int64(10),
        key=key,
        signature=signature,
        path=path,
    )
    s.done()
    if not 0 < audit.first <= audit.last <= merkle.MAX_SIZE or audit.leaves > merkle.MAX_SIZE:
        raise DecodeError("audit statement: epochs or leaves that cannot be")
    if audit.void > audit.leaves or len(audit.bad) > audit.leaves:
        raise DecodeError("audit statement: it counts more than there is")
    return audit


def _bad(s: Fields) -> list[tuple[bytes, int]]:
    out = []
    for one in s.array(9, 1, MAX_BAD) if s.has(9) else []:
        leaf = Fields(one, "audit statement: a leaf")
        out.append((leaf.bstr(1, 16), leaf.uint(2)))
        leaf.done()
    return out


def _log(tenant: bytes) -> str:
    return f"tenant {id_text(tenant)}" if any(tenant) else "the system log"


def check(report: Report, audit: Audit, intact: bool, trust: Trust, asked) -> None:
    """Every step after ledger. Raises StepError."""
    if any(x is not None for x in (asked.tenant, asked.index, asked.begin, asked.end)):
        raise StepError("asked", EXIT_INCLUSION, NOT_ASKED, "the file is about the signatures of a whole ledger")
    node = id_text(audit.node)
    try:
        key = composite.public_key(*audit.key)
    except KeyFormatError as err:
        raise StepError("receipt", EXIT_SIGNATURE, TAMPERING, str(err), newer=composite.is_newer_suite(*audit.key)) from None
    if (audit.node, key.id) not in trust.receipt_keys:
        raise StepError("receipt", EXIT_UNTRUSTED, OUT_OF_DATE, f"the trust file does not know this receipt key of node {node}", trust.advice_on(node))
    if not key.verify(audit.data, audit.signature, composite.CTX_AUDIT):
        raise tampered("receipt", "the signature is invalid", EXIT_SIGNATURE)
    report.keys.append(Key("node", node, key.id.hex()))
    report.passed("receipt", f"signed by node {node}")
    if not intact:
        raise StepError("integrity", EXIT_MALFORMED, DAMAGED, "the file's checksum does not match its content")
    report.passed("integrity", "the checksum matches")
    check_age(report, audit.time, asked)
    if audit.bad:
        tenant, index = audit.bad[0]
        raise tampered(
            "signature",
            f"node {node} found {len(audit.bad)} leaves with an invalid signature and not voided, first leaf {index} of {_log(tenant)}",
            EXIT_SIGNATURE,
        )
    leaves = "1 signed leaf" if audit.leaves == 1 else f"{audit.leaves} signed leaves"
    report.passed("signature", f"{leaves}, of which {audit.void} are void")
    report.as_of, report.epoch = time_text(audit.time), audit.last
    report.statement.append(
        f"audited: node {node} states that it verified the signatures of all {leaves} in epochs {audit.first} to {audit.last}, under spine root {audit.root.hex()}"
    )
    report.not_proved += [
        "that the node really performed the audit: this is a single node's statement",
        f"anything before epoch {audit.first} or after epoch {audit.last}",
        "that the head of the last epoch was published: compare its root with a checkpoint",
    ]


def check_beside(report: Report, begin: int, end: int, checkpoint: Checkpoint, trust: Trust, asked) -> None:
    """Step audit of a completeness file whose leaves lie in the epochs after begin up to end. Raises StepError."""
    if not asked.audits and not trust.audited:
        return
    if len(asked.audits) > MAX_AUDITS:
        raise StepError("audit", EXIT_MALFORMED, NOT_ASKED, f"more than {MAX_AUDITS} audit statements")
    nodes: list[str] = []
    short: list[str] = []
    keys = []
    for number, data in enumerate(asked.audits, 1):
        sub = Report("")
        audit = _verified(sub, number, data, trust, asked)
        node = id_text(audit.node)
        if audit.first > begin + 1 or audit.last < end:
            short.append(f"node {node} has audited epochs {audit.first} to {audit.last}")
        elif audit.last != checkpoint.size and not audit.path:
            short.append(f"the statement of node {node} is not tied to size {checkpoint.size} of the spine")
        elif not _tied(audit, checkpoint):
            raise tampered("audit", f"node {node} has audited another history", EXIT_CONSISTENCY)
        elif node not in nodes:
            nodes.append(node)
            keys += sub.keys
    report.keys += keys
    said = f"the signatures of epochs {begin + 1} to {end} are audited by {len(nodes)} of the {trust.audited} nodes that the trust file requires"
    if short:
        said += ": " + "; ".join(short)
    if len(nodes) < trust.audited:
        raise StepError("audit", EXIT_UNTRUSTED, OUT_OF_DATE, said)
    report.passed("audit", said)
    if nodes:
        report.statement.append(
            f"audited: the signature of every signed leaf in this file was verified again, according to node {', '.join(nodes)}"
        )


def _verified(sub: Report, number: int, data: bytes, trust: Trust, asked) -> Audit:
    """Every step of one audit file that stands beside another file. Raises StepError of step audit."""
    intact = True
    try:
        if len(data) > MAX_FILE:
            raise DecodeError("an audit file that is too long")
        container = parse_container(data)
        intact = container.intact
        if container.type != "audit":
            raise DecodeError(f"a file of type {container.type[:40]!r}")
        audit = parse_audit(container.body)
        if audit.ledger_id != trust.ledger_id:
            raise StepError("ledger", EXIT_UNTRUSTED, OUT_OF_DATE, "the statement is about another ledger")
        check(sub, audit, intact, trust, type(asked)())
    except DecodeError as err:
        newer = intact and isinstance(err, NewerFormatError)
        raise StepError("audit", EXIT_MALFORMED, MALFORMED if intact else DAMAGED, f"audit statement {number}: {err}", newer=newer) from None
    except StepError as err:
        damaged = not intact and err.failure_class in (TAMPERING, OUT_OF_DATE)
        failure_class = DAMAGED if damaged else err.failure_class
        raise StepError("audit", err.exit_code, failure_class, f"audit statement {number}: {err}", newer=err.newer and intact) from None
    return audit


def _tied(audit: Audit, checkpoint: Checkpoint) -> bool:
    if audit.last <= checkpoint.size:
        return merkle.consistent(audit.last, audit.root, checkpoint.size, checkpoint.root, audit.path)
    return merkle.consistent(checkpoint.size, checkpoint.root, audit.last, audit.root, audit.path)
