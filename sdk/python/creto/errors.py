"""The exceptions that clients raise."""

from __future__ import annotations

from datetime import datetime
from decimal import Decimal
from typing import Literal

from ._base_errors import CretoError as CretoError
from ._base_errors import InvalidRequestError as InvalidRequestError
from .approval import Approval
from .models import CodeExecution, CommandResult


class ConfigurationError(CretoError):
    """A setting, credential file or TLS certificate is missing or invalid."""


class AuthenticationError(CretoError):
    """The token is invalid, expired or revoked, or has no access to the tenant or account."""


class DeniedError(CretoError):
    """A policy, delegation or role does not permit the request."""


class NotFoundError(CretoError):
    """The account, reservation, route, sandbox, template, program or file does not exist."""


class ConflictError(CretoError):
    """The idempotency key was used for other content, or the reservation has ended."""


class UnavailableError(CretoError):
    """No node answered in time. A write may have counted; repeat it with `idempotency_key`."""


class LimitExceededError(CretoError):
    """A quota or budget has too little left. Retry later with a new idempotency key."""

    level: Literal["account", "delegation"]
    level_id: str
    """The ID of the account or delegation whose limit refused the request."""
    meter: str
    period: str
    limit: int | Decimal
    remaining: int | Decimal
    requested: int | Decimal
    resets_at: datetime | None
    """None if the limit never resets."""


class QuotaExceededError(LimitExceededError):
    """A quota has too little left. Amounts are in `unit`, as Decimals if the meter has a scale."""

    unit: str = ""


class BudgetExceededError(LimitExceededError):
    """A budget has too little left. Amounts are in `currency`."""

    currency: str
    limit: Decimal
    remaining: Decimal
    requested: Decimal


class ApprovalError(CretoError):
    """An approval request does not let the action run. This call did not run it."""

    approval: Approval
    """The request, as last read."""


class ApprovalDeniedError(ApprovalError):
    """An approver denied the request or withdrew an approval. See `approval.response`."""


class ApprovalEditedError(ApprovalError):
    """An approver suggested other parameters, which were not used."""


class ApprovalExpiredError(ApprovalError):
    """Nobody decided in time, or the approval was not used in time."""


class ApprovalCancelledError(ApprovalError):
    """The request was cancelled."""


class ApprovalPendingError(ApprovalError):
    """The request is not decided yet."""


class AlreadyClaimedError(ApprovalError):
    """An earlier call used the approval or the key. `approval.outcome` says how it ended."""


class ActionMismatchError(ApprovalError):
    """The parameters differ from the approved ones."""


class SandboxError(CretoError):
    """A sandbox cannot do what was asked. `kind` gives the reason."""

    execution: CodeExecution | None = None
    """What the code of a `run_code` call had produced."""


class NoCapacityError(SandboxError):
    """No node had room for the sandbox in time. Retry later with a new idempotency key."""


class SandboxEndedError(SandboxError):
    """The sandbox has ended. `kind` says why, such as "timeout", "idle" or "killed"."""

    result: CommandResult | None = None
    """The unread output, if the call ran or waited for a command. The exit code is -1."""


class MemoryLimitError(SandboxEndedError):
    """The sandbox exceeded its memory limit, which ended it."""


class ProcessLimitError(SandboxError):
    """The sandbox has too many processes to start another."""


class DiskLimitError(SandboxError):
    """The sandbox has no space left for the file."""


class CommandError(SandboxError):
    """A command failed."""

    result: CommandResult
    """The output so far. The exit code is -1 if the command had not ended."""


class CommandTimeoutError(CommandError):
    """The command was killed because of its timeout."""


class OutputLimitError(CommandError):
    """The command wrote more than `max_output` bytes."""


class MessageError(CretoError):
    """A message cannot be sent or read. `kind` gives the reason."""


class MessageTooLargeError(MessageError):
    """The content exceeds 64 KiB. Nothing was sent."""


class MailboxFullError(MessageError):
    """The recipient cannot take more messages now. Nothing was sent or charged."""


class PeerKeyError(MessageError):
    """The recipient's keys conflict with the pinned ones. Nothing was sent."""

    peer: str
    fingerprint: str
    """The fingerprint of the rejected keys."""


class UnreadableMessageError(MessageError):
    """A received message was altered or replayed, or its keys are missing or rejected."""

    fingerprint: str
    """The fingerprint of the sender's keys if they were rejected, and empty otherwise."""
