"""Fork evidence: two checkpoints of one log that cannot both be true (docs/formats.md, 8 and 9).

A file never passes. Where the evidence holds, the failure is that of step consistency, class tampering, and names the keys.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from . import cbor, merkle
from .cbor import Fields
from .errors import EXIT_CONSISTENCY, EXIT_MALFORMED, EXIT_UNTRUSTED, MALFORMED, OUT_OF_DATE, TAMPERING, DecodeError, StepError
from .note import MAX_SIGNATURES, TYPE_ED25519, Checkpoint, SignatureLine, VerifierKey, parse_checkpoint
from .report import Key, Report
from .text import MAX_SECONDS, NANOSECOND, time_text
from .trust import EndorsementError, Trust

ADVICE = (
    "keep this file and your trust file, distrust everything from this cluster after the smaller head, and send both files to an auditor and to "
    "the witnesses; any copy of `creto verify` comes to the same result without asking anybody"
)


@dataclass(frozen=True)
class ForkEvidence:
    """Two heads; prefix is the root that the second's tree had at the first's size, None if the sizes are equal."""

    ledger_id: bytes
    first: Checkpoint
    second: Checkpoint
    prefix: bytes | None
    path: list[bytes]


def parse_fork(body: bytes) -> ForkEvidence:
    f = Fields(cbor.decode(body), "fork file")
    ledger_id, first, second = f.bstr(1, 32), f.bstr(2), f.bstr(3)
    prefix = f.bstr(4, 32) if f.has(4) else None
    path = f.opt_hashes(5)
    f.done()
    fork = ForkEvidence(ledger_id, parse_checkpoint(first), parse_checkpoint(second), prefix, path)
    one, two = fork.first, fork.second
    if one.origin != two.origin:
        raise DecodeError("fork file: the two notes are of two logs")
    if not 0 < one.size <= two.size:
        raise DecodeError("fork file: the first note has no leaves, or more than the second one")
    if (prefix is None) != (one.size == two.size) or (prefix is None and path):
        raise DecodeError("fork file: a proof is wanted where the sizes differ, and only there")
    return fork


def check(report: Report, fork: ForkEvidence, trust: Trust) -> str:
    """Steps asked, file again and checkpoint: gives who signed both heads, or one against the quorum. Raises StepError."""
    one, two = fork.first, fork.second
    report.passed("asked", f"{one.origin} at sizes {one.size} and {two.size}")
    if fork.prefix is None:
        if one.root == two.root:
            raise _no_fork("they are the same head")
    elif not merkle.consistent(one.size, fork.prefix, two.size, two.root, fork.path):
        raise _no_fork("the path does not lead to the second root")
    elif fork.prefix == one.root:
        raise _no_fork("the first is a prefix of the second")
    return _blame(report, fork, trust)


def _no_fork(why: str) -> StepError:
    return StepError("file", EXIT_MALFORMED, MALFORMED, f"the two heads do not contradict one another: {why}")


def conclude(fork: ForkEvidence, who: str) -> StepError:
    """What evidence that holds ends in."""
    one, two = fork.first, fork.second
    said = (
        f"two histories of {one.origin}: {who} signed root {one.root.hex()} at size {one.size}, and root {two.root.hex()} at size {two.size}"
    )
    if fork.prefix is not None:
        said += f", whose tree has root {fork.prefix.hex()} at size {one.size}"
    return StepError("consistency", EXIT_CONSISTENCY, TAMPERING, said, ADVICE)


def _blame(report: Report, fork: ForkEvidence, trust: Trust) -> str:
    signers: list[list[VerifierKey]] = []
    heads: list[Checkpoint] = []
    bad: str | None = None
    for head in (fork.first, fork.second):
        keys, held, failed = _signers(report, head, trust)
        signers.append(keys)
        heads.append(replace(head, signatures=tuple(held)))
        bad = bad or failed
    both = [key.name for key in signers[0] if key in signers[1]]
    if both:
        who = ", ".join(both)
        report.passed("checkpoint", f"both signed by {who}")
        return who
    for head, others, size in zip(heads, reversed(signers), (fork.second.size, fork.first.size), strict=True):
        try:
            trust.endorse(head)
        except EndorsementError:
            continue
        if others and not trust.left(others, size):
            who = ", ".join(key.name for key in others)
            report.passed("checkpoint", f'one endorsed by the quorum "{trust.quorum or "none"}", the other signed by {who}')
            return f'{who} against the quorum "{trust.quorum or "none"}"'
    if bad:
        raise StepError("checkpoint", EXIT_UNTRUSTED, TAMPERING, f"the signature by {bad} is invalid")
    raise StepError(
        "checkpoint",
        EXIT_UNTRUSTED,
        OUT_OF_DATE,
        "no key of the trust file signed both heads, and none is signed by its quorum and contradicted by one of its keys",
    )


def _signers(report: Report, head: Checkpoint, trust: Trust) -> tuple[list[VerifierKey], list[SignatureLine], str | None]:
    """Trusted keys whose signatures over a head hold, whenever they were made; their lines; and who is named by the first
    line that does not hold. Such a line takes nothing away from the others: whoever serves a head can add one."""
    out: list[VerifierKey] = []
    held: list[SignatureLine] = []
    bad: str | None = None
    for line in head.signatures[:MAX_SIGNATURES]:
        key = trust.key_of(line, head.origin)
        if key is None or key in out:
            continue
        seconds = key.verify(head, line.signature)
        if seconds is None or (key.kind != TYPE_ED25519 and not 0 < seconds <= MAX_SECONDS):
            bad = bad or line.name
            continue
        if key.kind == TYPE_ED25519:
            report.keys.append(Key("log", key.name, key.key_id.hex()))
        else:
            report.keys.append(Key("cosigner", trust.name_of(key), key.key_id.hex(), time_text(seconds * NANOSECOND)))
        out.append(key)
        held.append(line)
    return out, held, bad
