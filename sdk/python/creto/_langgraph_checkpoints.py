"""Finds the calls at which a LangGraph thread paused before its current step."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, cast

from ._origin import Memo
from ._steps import Steps, resolve

_MAX_CHECKPOINTS = 100  # that one search reads

# The checkpoints before which this process has nothing left to cancel.
_handled: Memo[bool] = Memo()


class EarlierPause:
    """A search in the ancestors of the root graph's current checkpoint.

    A subgraph's interrupts reach the root graph too. Parallel calls share the current checkpoint,
    and another branch of the thread can still be resumed, so the search finds neither.
    """

    def __init__(
        self, settings: Mapping[str, Any], is_async: bool, limit: int = _MAX_CHECKPOINTS
    ) -> None:
        self._saver: Any = settings.get("__pregel_checkpointer")
        self._thread = {"thread_id": settings.get("thread_id"), "checkpoint_ns": ""}
        self._current = settings.get("checkpoint_map", {}).get("")
        self._is_async, self._limit = is_async, limit
        self.has_later_input = False
        """Whether the thread got new input after the pause that `find` returned."""

    def find(self) -> Steps[list[dict[str, str]]]:
        """Return the creto_call values of the latest pause, whose calls handled earlier ones."""
        if not self._saver or not self._current or _handled.get(self._current):
            return []
        saved = yield from self._previous()
        for _ in range(self._limit):
            if saved is None:
                break
            if calls := _paused_calls(saved):
                return calls
            if _handled.get(saved.checkpoint["id"]) or not saved.parent_config:
                break
            self.has_later_input |= saved.metadata.get("source") == "input"
            read = self._saver.aget_tuple if self._is_async else self._saver.get_tuple
            saved = yield from resolve(read(saved.parent_config))
        return []

    def find_blocking(self) -> list[dict[str, str]]:
        """Run `find` without a client. A search that is not async has no steps."""
        try:
            next(self.find())
        except StopIteration as done:
            return cast("list[dict[str, str]]", done.value)
        raise TypeError("the checkpointer's get_tuple is async")

    def mark_handled(self) -> None:
        _handled.put(self._current, True)

    def _previous(self) -> Steps[Any]:
        """Return the checkpoint before the current one, which itself may not be saved yet."""
        thread = {"configurable": self._thread}
        query = {"before": {"configurable": {"checkpoint_id": self._current}}, "limit": 1}

        async def collect() -> list[Any]:
            return [saved async for saved in self._saver.alist(thread, **query)]

        found: list[Any]
        try:
            if self._is_async:
                found = yield from resolve(cast(Any, collect()))
            else:
                found = list(self._saver.list(thread, **query))
        except NotImplementedError:  # a checkpointer without a history
            return None
        return found[0] if found else None


def _paused_calls(saved: Any) -> list[dict[str, str]]:
    values = [
        getattr(item, "value", None)
        for _task, channel, items in saved.pending_writes or ()
        if channel == "__interrupt__"
        for item in (items if isinstance(items, list | tuple) else [items])
    ]
    return [v["creto_call"] for v in values if isinstance(v, dict) and "creto_call" in v]
