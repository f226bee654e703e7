"""What identifies a tool call, so that a replay is told from another call with equal arguments."""

from __future__ import annotations

import hashlib
import re
import threading
from collections.abc import Hashable
from dataclasses import dataclass

_MAX_ID = 512  # bytes
_MEMO_SIZE = 256
_SHARED_KEYS = 4  # of a position, for calls of any turn


@dataclass
class Origin:
    key: str | None = None
    """The idempotency key, or None for a random one."""
    conversation: str = ""
    occurrence: str = ""
    """Tells apart the calls that share the key because the provider reuses its IDs."""
    marks: tuple[str, ...] = ()
    """If other calls can have the same occurrence, a replay also repeats one of these values."""
    repeatable: bool = False
    """Whether the key covers many calls, so that equal allowed ones are not replays."""
    result_key: Hashable = None
    """Names the call's result in this process."""
    position: str = ""
    """Set if the occurrence is derived from prompts or arguments. The log keeps keys forever, so
    they then have this instead. Calls with different occurrences can share a position."""

    def __post_init__(self) -> None:
        if len(self.conversation.encode()) > _MAX_ID:
            self.conversation = hashlib.sha256(self.conversation.encode()).hexdigest()

    def own_key(self) -> str:
        """Return a key that no other occurrence has."""
        return _hash_key(self.key, self.occurrence)

    def position_key(self, n: int) -> str:
        """Return the key of the nth call that has this position and the same arguments.

        Later keys include the first mark, so that a long thread does not have to try them all.
        """
        return _hash_key(self.key, self.position, n, *(self.marks[:1] if n >= _SHARED_KEYS else ()))

    def encode(self) -> bytes:
        """Return what a request stores about the call that opened it."""
        return "\n".join((self.occurrence, *self.marks)).encode()

    def matches(self, stored: bytes | None) -> bool:
        """Whether this call opened the request that stores these bytes, or repeats that call."""
        if stored is None:
            return True
        occurrence, *marks = stored.decode(errors="replace").split("\n")
        return stored == self.encode() or (
            occurrence == self.occurrence and not (marks and set(marks).isdisjoint(self.marks))
        )


def _hash_key(*parts: object) -> str:
    return f"call/{hashlib.sha256(repr(parts).encode()).hexdigest()}"


def looks_unique(call_id: str) -> bool:
    """Whether a provider's ID has a random part, unlike "call_0" or "functions.pay:0"."""
    return any(
        len(set(part)) >= 8 and 2 <= sum(map(str.isdigit, part)) <= len(part) - 2
        for part in re.findall(r"[A-Za-z0-9]{16,}", call_id.replace("-", ""))
    )


class Memo[T]:
    """Keeps the latest values. Threads can share one."""

    def __init__(self) -> None:
        self._values: dict[Hashable, T] = {}
        self._lock = threading.Lock()

    def put(self, key: Hashable, value: T) -> None:
        with self._lock:
            self._values[key] = value
            if len(self._values) > _MEMO_SIZE:
                del self._values[next(iter(self._values))]

    def get(self, key: Hashable) -> T | None:
        with self._lock:
            return self._values.get(key)

    def pop(self, key: Hashable) -> T | None:
        with self._lock:
            return self._values.pop(key, None)
