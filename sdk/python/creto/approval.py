"""Approval requests and their outcomes."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Literal

from . import _checkpoint

Outcome = Literal[
    "allowed",  # policy needs no approval
    "pending",
    "approved",
    "denied",
    "edited",  # denied, with suggested parameters
    "responded",  # denied, with feedback or an answer
    "withdrawn",
    "expired",  # not decided in time
    "cancelled",
    "lapsed",  # approved, but not claimed in time
    "claimed",
    "executed",
    "failed",
    "unknown",  # claimed, but not reported in time
]


@dataclass(frozen=True)
class Comment:
    """A message in a request's thread."""

    author: str
    text: str
    from_agent: bool
    index: int
    """The position in the log."""
    time: datetime


@dataclass(frozen=True)
class Approval:
    """An approval request at the time it was read."""

    id: int
    """The ID that `creto approval` commands take. It is 0 for an unrecorded allowed action."""
    outcome: Outcome
    operation: str
    resource: str
    run: str
    parameters: dict[str, Any]
    """The arguments as policies read them: no None members, and fractions as strings."""
    suggested_parameters: dict[str, Any] | None = None
    """The approver's parameters, if the outcome is "edited"."""
    response: str = ""
    """The reason, feedback or answer of the approver who denied the request."""
    comments: tuple[Comment, ...] = ()
    url: str = ""
    """The request's page in the console, if the cluster has one."""
    deadline: datetime | None = None
    not_before: datetime | None = None
    """The earliest time for a claim, once approved."""
    supersedes: int = 0
    """The edited request that this one follows."""
    _checkpoint: bytes = field(default=b"", repr=False)
    _reserve: tuple[tuple[str, int], ...] = field(default=(), repr=False)
    _digest: str = field(default="", repr=False)
    restored_to: datetime | None = None
    """Set if the cluster was restored to this time while the request was open. Earlier approvals
    are then void, and the action may already have run."""
    arguments: dict[str, Any] | None = field(default=None, repr=False)
    """The arguments as approvers see them, or None if they were erased."""
    recorded: bool = False
    """Whether policy allowed the action, and the cluster recorded it without asking anyone."""
    _erasable: bool = field(default=False, repr=False)
    # The server compares numbers as they were written, so these are sent back unchanged.
    _text: str = field(default="", repr=False, compare=False)
    _suggested_text: str = field(default="", repr=False, compare=False)
    # The claim of a newly recorded action, until it is used.
    _claim: list[dict[str, Any]] = field(default_factory=list, repr=False, compare=False)
    voided: bool = False
    """Whether a policy change voided the request. Repeat `request_approval` with the same
    idempotency key to ask again. The outcome then becomes "cancelled"."""
    created_at: datetime | None = None
    start_by: datetime | None = None
    """A minute after the claim, or None if the request is not claimed."""
    reported: bool = False
    """Whether the action's result was reported, even if too late to change the outcome."""
    stopped: bool = False
    """Whether a kill switch stops the agent."""
    _fencing_token: str = field(default="", repr=False)

    def __bool__(self) -> bool:
        """Whether the action can be claimed, so that `if approval:` does not pass on a denial."""
        return self.outcome in ("allowed", "approved")

    def checkpoint(self, key: bytes | None = None) -> bytes | None:
        """Return the stored checkpoint, or None if there is none or it was erased.

        `key` is the `checkpoint_key` that the request was made with.
        """
        return _checkpoint.decrypt(self._checkpoint, key, self.operation)
