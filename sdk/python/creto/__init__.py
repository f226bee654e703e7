"""Client for Creto: record usage, reserve quota and money, and query spending."""

from .client import AsyncClient, Client
from .errors import (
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
    "AsyncClient",
    "AsyncReservation",
    "AuthenticationError",
    "Budget",
    "BudgetExceededError",
    "Client",
    "ConfigurationError",
    "ConflictError",
    "Cost",
    "CostGroup",
    "CretoError",
    "DeniedError",
    "InvalidRequestError",
    "LimitExceededError",
    "NotFoundError",
    "Quota",
    "QuotaExceededError",
    "Recorded",
    "Reservation",
    "UnavailableError",
    "UsageRow",
]
