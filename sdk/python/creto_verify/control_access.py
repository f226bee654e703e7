"""access.csv, derived from a control record (docs/formats.md, 20)."""

from __future__ import annotations

import hashlib
from collections import Counter

from .bodies import Record
from .control_table import Names, csv_line, format_time, visible
from .events import ZERO_ID
from .text import id_text

ACCESS = "access.csv"
ACCESS_LOG = "access-log.csv"  # only `creto verify` derives it
ACCESS_LIMIT = (
    "that the access list is complete: the node that signed the statement derived it from the log, and the other nodes did not check it"
)

_COLUMNS = (
    *("type", "holder", "id", "detail", "team", "status", "maker", "made_at", "expires_at", "last_recorded_use"),
    *("event", "holder_id", "team_id", "maker_id"),
)


class AccessTable:
    """Hashes the frames of an access list, and access.csv."""

    def __init__(self, names: Names) -> None:
        self._names = names
        self.list_digest = bytes(32)
        self.digest = hashlib.sha256("\ufeff".encode() + csv_line(_COLUMNS))
        self.types: Counter[str] = Counter()

    def add(self, frame: bytes, row: Record) -> None:
        """Add a row, given its whole frame."""
        self.list_digest = hashlib.sha256(self.list_digest + frame).digest()
        self.types[row.type] += 1
        ids = [who or ZERO_ID for who in (row.holder, row.team, row.maker)]
        holder, team, maker = map(self._names.text, ids)
        cells = [
            *(visible(row.type), holder, visible(row.id), visible(row.detail), team, visible(row.status), maker),
            *(format_time(ns) if ns else "" for ns in (row.made, row.expires)),
            format_time(row.last_use)[:10] if row.last_use else "unknown",
            str(row.event),
            *(id_text(who) if any(who) else "" for who in ids),
        ]
        self.digest.update(csv_line(cells))
