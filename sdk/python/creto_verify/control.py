"""Control records and their directories (docs/formats.md, 20). The file is read frame by frame."""

from __future__ import annotations

import hashlib
import os
from dataclasses import replace
from typing import Any, BinaryIO

from . import bodies, cbor, events
from .asked import Asked
from .bodies import Record
from .control_table import ABSENT, PRUNED, ApprovalsTable, event_cells, format_time, visible
from .errors import DAMAGED, EXIT_MALFORMED, EXTRA_FILE, DecodeError, NewerFormatError, StepError
from .evidence import Entry, Mismatch, Prover, require
from .page import CONTROL_RECORD, file_hash
from .prooffile import parse_container
from .report import Report
from .text import id_text
from .trust import Trust

MAGIC = b"creto-control/v1\n"
KIND = "control-record"
APPROVALS = "approvals.csv"
UNCHECKED_FILES = ("report.html", "periods.csv", "changes.csv", "gaps.csv")

_MAX_FRAME = 4 << 20
_MAX_NAMES = 2_000_000
_CHAINS = ("earlier", "configuration", "requests")
_FILE_MANAGER_FILES = (".DS_Store", "Thumbs.db", "desktop.ini")
_REQUEST, _RESTORED = "approval.request", "system.tenant.restored"
_STATE_KINDS = ("policy.publish", "team.set", "approver.set", "admin.role.set", "access.rules", "access.person", "access.scim_member")
_FRAMES = {b"H": "header", b"S": "head", b"E": "entry", b"N": "name"}
_LAYOUTS = {
    "header": "1 begin:int 2 end:int 3 proof:bytes 4 statement:bytes",
    "head": "1 count:uint 2 hash:digest",
    "entry": "1 link:link 2? facts:bytes 3? event:bytes 4? addenda:[addendum]",
    "link": "1 index:uint 2 time:int 3 kind:text 4? request:uint 5 facts:digest",
    "statement": "1 heads:[head] 2? counted_from:int 3? pruned_before:int 4? partial:bool",
    "facts": """1 leaf:digest 2? payload:digest 3? actor:id 4? subject:id 5? team:id 6? name:text
        7? state:text 8? operation:text 9? resource:text 10? parameters:text 11? rules:[text]
        12? causes:[cause] 13? votes:[counted_vote] 14? roles:[text] 15? groups:[text]
        16? unsupervised:[text] 17? people:[id] 18? other_programs:bool
        19? lost_from:int 20? lost_to:int""",
    "counted_vote": "1 human:id 2 choice:text 3 assurance:text 4? standing:bool",
    "cause": "1 role:text 2? human:id 3 index:uint 4? barred:bool",
    "name": bodies.LAYOUTS["name"],
    "addendum": bodies.LAYOUTS["addendum"],
}
_LIMITS = (
    f"{', '.join(UNCHECKED_FILES)}: this verifier does not check their content; use `creto verify`",
    "names, which are erasable and stored outside the log; approvals.csv also has IDs",
    "that a majority of the nodes counted honestly: only `creto audit pack` proves completeness against the operator",
    "the approvers' signatures: `creto approval evidence REQUEST` has them",
    "anything that ran where Creto could not see it, such as a coding agent without the hook and the gateway",
    "that an action ran as it was approved, or where: its client reports both",
    "the members of groups that the identity provider has not reported",
)


def _decode(data: bytes, layout: str) -> Any:
    return bodies.read(cbor.decode(data), layout, layouts=_LAYOUTS)


def _damaged(detail: str) -> StepError:
    advice = "do not rely on this copy; get the record again with `creto audit controls`"
    return StepError("frame", EXIT_MALFORMED, DAMAGED, detail, advice)


def _format_start(ns: int) -> str:
    return format_time(ns) if ns else "the start of the log"


class _Verifier(Prover):
    """One verification of a record file."""

    def __init__(self, report: Report, file: BinaryIO, trust: Trust, asked: Asked) -> None:
        super().__init__(report, trust, replace(asked, begin=None, end=None))
        self.file, self.table = file, ApprovalsTable()
        self.header = self.statement = Record()
        self.first = self.last = 0  # of the requests that opened in the period so far
        self.changes = self.gaps = 0
        self.warnings: list[str] = []

    def _read(self, size: int) -> bytes:
        data = self.file.read(size)
        if len(data) < size:
            raise _damaged("the file ends before the last event that the ledger counted")
        return data

    def read_frame(self, want: bytes) -> Any:
        """Return the next frame, which must have the given type. It stores the names before it."""
        while True:
            tag, size = self._read(1), int.from_bytes(self._read(4), "big")
            if tag not in _FRAMES or size > _MAX_FRAME:
                raise _damaged(f"a frame has the type 0x{tag.hex()} and {size} bytes")
            try:
                frame = _decode(self._read(size), _FRAMES[tag])
            except DecodeError as err:  # nothing has proved the frame, so it is not a newer format
                raise _damaged(str(err)) from None
            if tag != b"N" or want == b"H":
                require(tag == want, "the file has more or fewer events than the ledger counted")
                return frame
            if len(self.table.names) == _MAX_NAMES:
                raise _damaged("the file has too many names")
            if any(frame.id):  # or a request without a team would get one
                self.table.names[frame.id] = visible(frame.name)

    def _prove_statement(self) -> Entry:
        intact = True
        try:
            intact = parse_container(self.header.proof).intact
            return self.prove(self.header.proof, index=self.asked.index, last=True)
        except DecodeError as err:
            raise _damaged(f"the statement's proof: {err}") from None
        except StepError as err:
            if intact:
                raise
            raise StepError(err.step, err.exit_code, DAMAGED, err.detail) from None

    def check_statement(self) -> Entry:
        header, entry = self.header, self._prove_statement()
        require(hashlib.sha256(header.statement).digest() == entry.leaf.detail, f"the detail of {entry} does not match its digest")
        require(entry.kind == "control.statement", f"{entry} is not a control.statement")
        self.statement = _decode(header.statement, "statement")
        if len(self.statement.heads) != len(_CHAINS):
            raise NewerFormatError(f"the statement has {len(self.statement.heads)} chains")
        require(not self.statement.partial, "the statement does not yet cover the earlier configuration")
        in_order = 0 <= header.begin < header.end <= entry.time
        require(in_order, f"the period must end after its start, and by the statement at {format_time(entry.time)}")
        if self.statement.counted_from > header.begin:
            self._add_unknown(header.begin, self.statement.counted_from, "not counted")
        return entry

    def check_chain(self, name: str, want: Record) -> str:
        start = self.read_frame(b"S")
        empty = start.count == 0 and not any(start.hash)
        require(empty or (name == "requests" and 0 < start.count < want.count), "the file lacks the start of the chain")
        digest, undecoded = start.hash, None
        for count in range(start.count, want.count):
            entry = self.read_frame(b"E")
            link = entry.link
            if not empty and count == start.count:
                require(link.time < self.header.begin, "the chain starts within the period, so its first events may be missing")
            fields = {1: link.index, 2: link.time, 3: link.kind, 5: link.facts}
            encoded = cbor.encode(fields | {4: link.request} if link.request else fields)
            digest = hashlib.sha256(b"creto/control/v1\0" + digest + encoded).digest()
            try:
                self._check_entry(name, entry)
            except Mismatch as err:
                raise Mismatch(f"event {link.index}: {err}") from None
            except DecodeError as err:  # only the chain's hash shows whether the cluster wrote it
                undecoded = undecoded or DecodeError(f"event {link.index}: {err}")
        require(digest == want.hash, "the events are not those that the ledger counted")
        if undecoded:
            raise undecoded
        return f"the last {want.count - start.count} of {want.count} counted events match the statement's hash"

    def _select(self, link: Record) -> bool:
        """Report whether the record needs a link's facts. It must see the links in order."""
        begin, end = self.header.begin, self.header.end
        if link.request:
            if link.request == link.index and begin <= link.time < end:
                self.first, self.last = self.first or link.request, link.request
            return bool(self.first <= link.request <= self.last)
        return bool((begin <= link.time or link.kind in _STATE_KINDS) and (link.time < end or link.kind == _RESTORED))

    def _check_entry(self, chain: str, entry: Record) -> None:
        link = entry.link
        if not self._select(link):
            require(not (entry.facts or entry.event or entry.addenda), "it is not part of the period")
            return
        require(hashlib.sha256(entry.facts).digest() == link.facts, "its facts are missing or changed")
        facts = _decode(entry.facts, "facts")
        cells = self._check_event(entry, facts)
        if chain != "requests":
            self.changes += link.time >= self.header.begin
        elif link.request:
            if link.request == link.index:
                self.table.open(link, facts, cells)
            self.table.update(link, facts)
        elif link.kind != _RESTORED:
            self.gaps += 1
        elif facts.lost_from < self.header.end:
            self._add_unknown(facts.lost_from, facts.lost_to, "restore")

    def _check_event(self, entry: Record, facts: Record) -> dict[str, str]:
        """Check a selected entry's event and addenda, and return the cells that they yield."""
        link = entry.link
        pruned = link.kind == _REQUEST and not entry.event and link.time < self.statement.pruned_before
        if pruned or link.kind not in (_REQUEST, "policy.publish"):
            require(not (entry.event or entry.addenda), "it has content that the ledger did not count")
            return {"arguments_state": PRUNED} if pruned else {}
        require(events.payload_digest(entry.event) == facts.payload, "its content is missing or changed")
        event = events.parse_event(entry.event)
        addenda = {hashlib.sha256(b"creto/addendum/v1\0" + a.salt + a.data).digest(): a.data for a in entry.addenda}
        require(addenda.keys() <= set(event.addenda), "its arguments or its origin were changed")
        return event_cells(bodies.read(event.body, _REQUEST), addenda) if link.kind == _REQUEST else {}

    def _add_unknown(self, begin: int, end: int, cause: str) -> None:
        self.gaps += 1
        self.warnings.append(f"what happened from {_format_start(begin)} to {format_time(end)} ({cause})")

    def summarize(self, stated: Entry) -> None:
        report, table, warnings = self.report, self.table, self.warnings
        decisions, absent, pruned = table.decisions, table.argument_states[ABSENT], table.argument_states[PRUNED]
        if pruned:
            warnings.append(f"the arguments of {pruned} of the requests, whose events retention has removed")
        begin, end = _format_start(self.header.begin), format_time(self.header.end)
        gaps = self.gaps
        report.subject, report.as_of, report.epoch = stated.report.subject, stated.report.as_of, stated.report.epoch
        report.keys = [replace(key, role="node", name="") if key.role == "agent" else key for key in stated.report.keys]
        report.test = stated.report.test
        report.summary = {
            "tenant": id_text(stated.proof.tenant),
            "from": begin,
            "to": end,
            "statement": str(stated.index),
            "stated_at": format_time(stated.time),
            "complete": not warnings,
            "warnings": warnings,
            "approvals": {"rows": decisions.total()},
            "decisions": dict(decisions),
            "without_arguments": absent,
            "pruned": pruned,
            "gaps": {"rows": gaps},
            "files": {APPROVALS: table.digest.hexdigest()},
            "not_checked": [APPROVALS, *UNCHECKED_FILES, "names"],
        }
        labels = {"approved": "approved", "denied": "denied", "none": "without a decision", "break-glass": "by break-glass"}
        counts = ", ".join(f"{decisions[decision]} {label}" for decision, label in labels.items())
        report.facts = [
            ("period", f"{begin} to {end}"),
            ("record", "INCOMPLETE: it cannot show " + "; ".join(warnings) if warnings else "complete, as counted by a quorum of the nodes"),
            ("requests", f"{decisions.total()} needed a second person: {counts}"),
            *([("arguments", f"those of {absent} were erased or withheld")] if absent else []),
            ("changes", f"{self.changes} configuration events"),
            ("gaps", str(gaps)),
            ("not checked", ", ".join(report.summary["not_checked"])),
        ]
        scope = "apart from what is not proved below, every" if warnings else "every"
        report.statement = [
            f"as counted by a quorum of the nodes, the record has {scope} request for a second person, "
            f"change to the rule and recorded gap from {begin} to {end}"
        ]
        report.not_proved = [*warnings, *_LIMITS]
        if report.test:
            report.not_proved.append("real time: this is a test ledger whose clock can be moved")


def check(report: Report, file: BinaryIO, trust: Trust, asked: Asked) -> None:
    """Run every step on a file that starts with MAGIC. Raises StepError."""
    verifier = _Verifier(report, file, trust, asked)
    file.seek(len(MAGIC))
    with verifier.step("file"):
        verifier.header = header = verifier.read_frame(b"H")
        asked.check_period(header.begin, header.end)
        report.passed("file", f"a control record from {_format_start(header.begin)} to {format_time(header.end)}")
    with verifier.step("statement"):
        stated = verifier.check_statement()
        report.passed("statement", f"leaf {stated.index}, in which the ledger stated its counts at {format_time(stated.time)}")
    for name, head in zip(_CHAINS, verifier.statement.heads):
        with verifier.step(name):
            report.passed(name, verifier.check_chain(name, head))
    with verifier.step("report", "nothing follows the last counted event"):
        require(not file.read(1), "the file has more events than the ledger counted")
    verifier.table.finish()
    verifier.summarize(stated)


def check_directory(report: Report, directory: str) -> None:
    """Step files, after the directory's record has passed. Raises StepError or OSError."""

    def damaged(detail: str) -> StepError:
        advice = "do not rely on this copy; ask for the original directory, and work on copies, because saving a file in a spreadsheet changes it"
        return StepError("files", EXIT_MALFORMED, DAMAGED, detail, advice)

    if report.kind != KIND or report.summary is None:
        raise damaged(f"{CONTROL_RECORD} is not a control record")
    derived = (APPROVALS, *UNCHECKED_FILES)
    for name in derived:
        path = os.path.join(directory, name)
        if os.path.islink(path) or not os.path.isfile(path):
            raise damaged(f"{name}: it is missing, or not a regular file")
    if file_hash(os.path.join(directory, APPROVALS))[1] != report.summary["files"][APPROVALS]:
        raise damaged(f"{APPROVALS}: it differs from what the record yields")
    if extra := set(os.listdir(directory)) - {CONTROL_RECORD, *derived, *_FILE_MANAGER_FILES}:
        raise StepError("files", EXIT_MALFORMED, EXTRA_FILE, f"{min(extra)!r} is not part of the record")
    report.passed("files", f"{APPROVALS} matches the record, and no file was added")
    report.summary["not_checked"].remove(APPROVALS)
    report.caveat = f", except for {len(UNCHECKED_FILES)} files that only `creto verify` checks"
    report.facts[-1] = ("not checked", ", ".join(report.summary["not_checked"]))
