"""Messages that stay pending, because accepting their sender's keys makes them readable."""

from __future__ import annotations

from .message import Message


def _awaits_keys(message: Message) -> bool:
    return bool(message.error and message.error.fingerprint)


class HeldMessages:
    """The held messages of one loop that ends after `wait` seconds without a new message."""

    PAUSE = 1.0
    """Seconds between calls of `receive`, which does not wait while a message is pending."""

    def __init__(self, wait: float | None) -> None:
        self._wait = wait
        self._idle = 0.0
        self._ids: set[int] = set()

    def skip(self, batch: list[Message]) -> list[Message] | None:
        """Return the messages that are not held, or None if the loop is over."""
        self._ids -= {m.id for m in batch if not _awaits_keys(m)}
        fresh = [m for m in batch if m.id not in self._ids]
        self._idle = 0 if fresh else self._idle + self.PAUSE
        waited = self._wait is not None and self._idle > self._wait
        return None if not batch or waited else fresh

    def hold(self, message: Message) -> bool:
        """Report whether the message must not be acknowledged."""
        if _awaits_keys(message):
            self._ids.add(message.id)
        return message.id in self._ids
