"""approvals.csv, escapes.csv and long-arguments.txt, derived from a control record (docs/formats.md, 20)."""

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
COLUMNS_V2 = (*COLUMNS, "team_id")
ESCAPE_COLUMNS = (
    *COLUMNS[: COLUMNS.index("caused_by")],
    *("effects", "cause", "allowed_at", "event", "team_id", "person_id", "agent_id", "leaf_hash"),
)
APPROVALS = "approvals.csv"
ESCAPES = "escapes.csv"
LONG_ARGUMENTS = "long-arguments.txt"
ABSENT, PRUNED = "erased or withheld", "removed by retention"
MAX_WAITING_ROWS = 1000
MASKED = "masked and unproved"
MAX_ARGUMENTS = 4000  # characters; version 1 cuts longer ones
MAX_CELL_BYTES = 32_000  # version 2 moves longer arguments to a file
MAX_NAMES = 2_000_000
MAX_NAME_BYTES = 128 << 20  # of all together

_OPEN_STATES = ("pending", "approved", "claimed")
_FINAL_STATES = ("voided", "denied", "expired", "cancelled", "withdrawn", "executed", "failed", "unknown", "lapsed")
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


def event_cells(body: Record, addenda: dict[bytes, bytes], whole: bool = False, masked: bytes = b"") -> Row:
    """Return the cells that come from the body of a call's event. Unless whole, it cuts long arguments."""
    action, cells = body.action, _origin_cells(addenda.get(getattr(body, "memory", b""), b""))
    arguments = addenda.get(action.arguments, masked or None) if action.arguments else action.parameters
    if arguments is None:
        return cells | {"arguments_state": ABSENT}
    members = _parse_json(arguments) if action.operation == "tool.Bash" else None
    command = members.get("command") if isinstance(members, dict) else None
    text = command if isinstance(command, str) else _text(arguments)
    if not whole and len(text) > MAX_ARGUMENTS:
        return cells | {"arguments": visible(text[:MAX_ARGUMENTS]), "arguments_state": "shortened"}
    return cells | {"arguments": visible(text), "arguments_state": MASKED if masked else "included"}


class Names(dict[bytes, str]):
    """The names that a record has given so far. With unique, it may name an ID only once."""

    def __init__(self, unique: bool = False) -> None:
        super().__init__()
        self._unique = unique
        self._size = 0

    def add(self, who: bytes, name: str) -> None:
        """Store a name. Raises DecodeError."""
        self._size += len(name.encode())
        if len(self) == MAX_NAMES or self._size > MAX_NAME_BYTES:
            raise DecodeError("the file has too many names")
        if self._unique and who in self:
            raise DecodeError(f"the file names {id_text(who)} twice")
        if any(who):  # or a request without a team would get one
            self[who] = name

    def text(self, who: bytes) -> str:
        """Return a name, or else the ID. Escaping is slow, so it is left until a row needs the name."""
        return visible(self.get(who, "")) or _optional_id(who)


def _optional_id(who: bytes) -> str:
    return id_text(who) if any(who) else ""


class LongArguments:
    """Hashes long-arguments.txt."""

    def __init__(self) -> None:
        self.digest = hashlib.sha256()

    def take(self, request: int, cells: Row) -> Row:
        """Return the cells of a request's event, after moving long arguments to the file."""
        arguments = cells.get("arguments", "").encode()
        if len(arguments) <= MAX_CELL_BYTES:
            return cells
        self.digest.update(b"Request %d:\n%b\n\n" % (request, arguments))
        label = f"{MASKED}, " if cells.get("arguments_state") == MASKED else ""
        return cells | {"arguments": "", "arguments_state": f"{label}in {LONG_ARGUMENTS}"}


class _Table:
    """Hashes the rows of a CSV file of calls."""

    def __init__(self, names: Names, columns: tuple[str, ...]) -> None:
        self.digest = hashlib.sha256("\ufeff".encode() + csv_line(columns))
        self.argument_states: Counter[str] = Counter()
        self._name = names.text
        self._columns = columns

    def _call_cells(self, link: Record, facts: Record, person: bytes, agent: bytes) -> Row:
        """Return the cells that a request's facts and an escape's have in common."""
        return {
            "request": str(link.request),
            "team": self._name(facts.team),
            "person": self._name(person),
            "agent": self._name(agent),
            "operation": visible(facts.operation),
            "resource": visible(facts.resource),
            "arguments_state": "included",
            "rules": visible(", ".join(facts.rules)),
            "team_id": _optional_id(facts.team),
            "person_id": id_text(person or ZERO_ID),
            "agent_id": id_text(agent or ZERO_ID),
            "leaf_hash": facts.leaf.hex(),
        }

    def _write(self, row: Row) -> None:
        self.digest.update(csv_line(row.get(column, "") for column in self._columns))
        self.argument_states[row["arguments_state"]] += 1


class EscapesTable(_Table):
    """Hashes and counts the rows of escapes.csv."""

    def __init__(self, names: Names) -> None:
        super().__init__(names, ESCAPE_COLUMNS)
        self.causes: Counter[str] = Counter()

    def add(self, link: Record, facts: Record, cells: Row) -> None:
        """Write the row of a link, with the cells that come from its request's event."""
        row = {
            **self._call_cells(link, facts, facts.person, facts.agent),
            "requested_at": format_time(facts.requested),
            "effects": visible(", ".join(facts.effects)),
            "cause": visible(facts.cause),
            "allowed_at": format_time(link.time),
            "event": str(link.index),
            **cells,
        }
        self._write(row)
        self.causes[row["cause"]] += 1


class ApprovalsTable(_Table):
    """Hashes and counts the rows. It keeps the open requests and a bounded number of ended ones."""

    def __init__(self, names: Names | None = None, columns: tuple[str, ...] = COLUMNS) -> None:
        self.names = Names() if names is None else names
        super().__init__(self.names, columns)
        self.decisions: Counter[str] = Counter()
        self.approved_without_starter = 0
        self._open: dict[int, Row] = {}
        self._queue: deque[tuple[int, Row]] = deque()  # not written yet, in the order of the log

    def open(self, link: Record, facts: Record, cells: Row) -> None:
        """Start a row from a request's first link, and the cells that come from its event."""
        causes = (f"{self._name(c.human) if c.human else 'not identified'} ({c.role})" for c in facts.causes)
        row = {
            **self._call_cells(link, facts, facts.subject, facts.actor),
            "requested_at": format_time(link.time),
            "arguments": visible(facts.parameters),
            "caused_by": ", ".join(causes),
            "unknown_starter": "" if all(c.human for c in facts.causes) else "true",  # not a column
            "decision": "none",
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
        super()._write(row)
        self.decisions[row["decision"]] += 1
        if row["unknown_starter"] and row["decision"] in ("approved", "break-glass"):
            self.approved_without_starter += 1
