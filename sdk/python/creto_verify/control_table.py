"""The table approvals.csv, derived from a control record (docs/formats.md, 20)."""

from __future__ import annotations

import hashlib
import json
import re
from collections import Counter, deque
from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import Any

from .bodies import Record
from .errors import DecodeError
from .events import ZERO_ID
from .text import id_text

COLUMNS = (
    *("request", "requested_at", "team", "person", "agent", "operation", "resource", "arguments"),
    *("arguments_state", "directory", "repository", "branch", "client", "rules", "caused_by"),
    *("decision", "decided_by", "decided_at", "method", "outcome"),
    *("person_id", "agent_id", "decided_by_ids", "leaf_hash"),
)
ABSENT, PRUNED = "erased or withheld", "removed by retention"
MAX_WAITING_ROWS = 1000
MAX_ARGUMENTS = 4000

_OPEN_STATES = ("pending", "approved", "claimed")
_FINAL_STATES = ("denied", "expired", "cancelled", "withdrawn", "executed", "failed", "unknown", "lapsed")
_AFTER_APPROVAL = ("claimed", "executed", "failed", "unknown", "lapsed")
_ORIGIN = {"client": "creto:by:", "directory": "dir:", "repository": "repo:", "branch": "head:"}
_HIDDEN = re.compile(r"[\x00-\x1f\x7f-\x9f\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]")
_SURROGATE = re.compile(r"[\ud800-\udfff]")
_FORMULA = re.compile(r'(?:^|(?<=;))(?=[ "]*[-=+@])')

Row = dict[str, str]


def visible(text: str) -> str:
    """Escape the characters that could hide or reorder text."""
    escaped = _HIDDEN.sub(lambda m: "\\n" if m[0] == "\n" else f"\\u{ord(m[0]):04x}", text)
    return _SURROGATE.sub("\ufffd", escaped)


def format_time(ns: int) -> str:
    time = datetime(1970, 1, 1) + timedelta(milliseconds=ns // 10**6)
    return time.isoformat(timespec="milliseconds") + "Z"


def csv_line(cells: Iterable[str]) -> bytes:
    guarded = (_FORMULA.sub("'", cell).replace('"', '""') for cell in cells)
    return ('"' + '","'.join(guarded) + '"\r\n').encode()


def _text(data: bytes) -> str:
    """Decode UTF-8. Each invalid byte becomes one surrogate, which visible replaces."""
    return data.decode(errors="surrogateescape")


def _parse_json(data: bytes) -> Any:
    try:
        return json.loads(_text(data), parse_int=float)  # int() limits the number of digits
    except (ValueError, RecursionError):
        return None


def _origin_cells(addendum: bytes) -> Row:
    items = _parse_json(addendum)
    references = [r if isinstance(r, str) else "" for r in items] if isinstance(items, list) else []
    if not references or not references[0].startswith(_ORIGIN["client"]):
        return {}
    cells = {}
    for column, prefix in _ORIGIN.items():
        value = next((r.removeprefix(prefix) for r in references if r.startswith(prefix)), "")
        cells[column] = visible(value.partition(" ")[0] if column == "client" else value)
    return cells


def event_cells(body: Record, addenda: dict[bytes, bytes]) -> Row:
    """Return the cells that come from the body and the addenda of an approval.request."""
    action, cells = body.action, _origin_cells(addenda.get(body.memory, b""))
    arguments = addenda.get(action.arguments) if action.arguments else action.parameters
    if arguments is None:
        return cells | {"arguments_state": ABSENT}
    members = _parse_json(arguments) if action.operation == "tool.Bash" else None
    command = members.get("command") if isinstance(members, dict) else None
    text = command if isinstance(command, str) else _text(arguments)
    state = "shortened" if len(text) > MAX_ARGUMENTS else "included"
    return cells | {"arguments": visible(text[:MAX_ARGUMENTS]), "arguments_state": state}


class ApprovalsTable:
    """Hashes and counts the rows. It keeps the open requests and a bounded number of ended ones."""

    def __init__(self) -> None:
        self.names: dict[bytes, str] = {}
        self.digest = hashlib.sha256("\ufeff".encode() + csv_line(COLUMNS))
        self.decisions: Counter[str] = Counter()
        self.argument_states: Counter[str] = Counter()
        self._open: dict[int, Row] = {}
        self._queue: deque[tuple[int, Row]] = deque()  # not written yet, in the order of the log

    def _name(self, who: bytes) -> str:
        who = who or ZERO_ID
        return self.names.get(who) or (id_text(who) if any(who) else "")

    def open(self, link: Record, facts: Record, cells: Row) -> None:
        """Start a row from a request's first link, and the cells that come from its event."""
        causes = (f"{self._name(c.human) if c.human else 'not identified'} ({c.role})" for c in facts.causes)
        row = {
            "request": str(link.request),
            "requested_at": format_time(link.time),
            "team": self._name(facts.team),
            "person": self._name(facts.subject),
            "agent": self._name(facts.actor),
            "operation": visible(facts.operation),
            "resource": visible(facts.resource),
            "arguments": visible(facts.parameters),
            "arguments_state": "included",
            "rules": visible(", ".join(facts.rules)),
            "caused_by": ", ".join(causes),
            "decision": "none",
            "person_id": id_text(facts.subject or ZERO_ID),
            "agent_id": id_text(facts.actor or ZERO_ID),
            "leaf_hash": facts.leaf.hex(),
            **cells,
        }
        self._open[link.request] = row
        self._queue.append((link.request, row))

    def update(self, link: Record, facts: Record) -> None:
        """Apply any link of a request, including its first."""
        row, state = self._open.get(link.request), facts.state
        if row is None:
            return
        if state not in _OPEN_STATES + _FINAL_STATES:
            raise DecodeError(f"the state {state!r} is unknown")
        row["outcome"] = state
        if state in ("approved", "denied") or (row["decision"] == "none" and state in _AFTER_APPROVAL):
            row |= self._decision_cells(link, facts)
        if state not in _OPEN_STATES:
            del self._open[link.request]
            self._flush()

    def _decision_cells(self, link: Record, facts: Record) -> Row:
        denied = facts.state == "denied"
        choices = ("deny", "edit", "respond") if denied else ("approve", "break_glass")
        votes = [vote for vote in facts.votes if vote.choice in choices]
        break_glass = any(vote.choice == "break_glass" for vote in votes)
        return {
            "decision": "denied" if denied else "break-glass" if break_glass else "approved",
            "decided_by": ", ".join(self._name(vote.human) for vote in votes),
            "decided_at": format_time(link.time),
            "method": ", ".join("standing grant" if v.standing else v.assurance for v in votes),
            "decided_by_ids": " ".join(id_text(vote.human) for vote in votes),
        }

    def _flush(self) -> None:
        while self._queue and self._queue[0][0] not in self._open:
            self._write(self._queue.popleft()[1])
        if len(self._queue) - len(self._open) > MAX_WAITING_ROWS:
            for request, row in self._queue:
                if request not in self._open:
                    self._write(row)
            self._queue = deque(self._open.items())

    def finish(self) -> None:
        while self._queue:
            self._write(self._queue.popleft()[1])

    def _write(self, row: Row) -> None:
        self.digest.update(csv_line(row.get(column, "") for column in COLUMNS))
        self.decisions[row["decision"]] += 1
        self.argument_states[row["arguments_state"]] += 1
