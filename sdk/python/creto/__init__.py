"""Client for Creto: record usage, reserve quota and money, query spending and get approvals."""

from ._gate import require_approval
from .approval import Approval, Comment, Outcome
from .claim import AsyncClaim, Claim
from .client import AsyncClient, Client
from .errors import (
    ActionMismatchError,
    AlreadyClaimedError,
    ApprovalCancelledError,
    ApprovalDeniedError,
    ApprovalEditedError,
    ApprovalError,
    ApprovalExpiredError,
    ApprovalPendingError,
    AuthenticationError,
    BudgetExceededError,
    ConfigurationError,
    ConflictError,
    CretoError,
    DeniedError,
    InvalidRequestError,
    LimitExceededError,
    NotFoundError,
    QuotaExceededError,
    UnavailableError,
)
from .models import Budget, Cost, CostGroup, Quota, Recorded, UsageRow
from .reservation import AsyncReservation, Reservation

__all__ = [
    "ActionMismatchError",
    "AlreadyClaimedError",
    "Approval",
    "ApprovalCancelledError",
    "ApprovalDeniedError",
    "ApprovalEditedError",
    "ApprovalError",
    "ApprovalExpiredError",
    "ApprovalPendingError",
    "AsyncClaim",
    "AsyncClient",
    "AsyncReservation",
    "AuthenticationError",
    "Budget",
    "BudgetExceededError",
    "Claim",
    "Client",
    "Comment",
    "ConfigurationError",
    "ConflictError",
    "Cost",
    "CostGroup",
    "CretoError",
    "DeniedError",
    "InvalidRequestError",
    "LimitExceededError",
    "NotFoundError",
    "Outcome",
    "Quota",
    "QuotaExceededError",
    "Recorded",
    "Reservation",
    "UnavailableError",
    "UsageRow",
    "require_approval",
]
