"""Turns the server's results and problems into values and exceptions."""

from __future__ import annotations

import base64
from collections.abc import Mapping
from decimal import Decimal
from typing import Any

from creto_verify import cbor
from creto_verify.errors import DecodeError

from . import errors
from ._unit import Unit
from ._values import format_id, from_units, meter_currency, optional_time

JSON = dict[str, Any]

_AMOUNTS = ("limit", "remaining", "requested")
_PERIODS = {1: "hour", 2: "day", 3: "week", 4: "month", 5: "total", 6: "{}h", 7: "{}d"}
_BY_STATUS: dict[int, type[errors.CretoError]] = {
    400: errors.InvalidRequestError,
    401: errors.AuthenticationError,
    403: errors.DeniedError,
    404: errors.NotFoundError,
    409: errors.ConflictError,
    413: errors.InvalidRequestError,
    429: errors.UnavailableError,
}
_BY_OUTCOME: dict[str, type[errors.CretoError]] = {
    "bad_signature": errors.AuthenticationError,
    "closed": errors.ConflictError,
    "conflict": errors.ConflictError,
    "invalid": errors.InvalidRequestError,
    "not_found": errors.NotFoundError,
}
_SANDBOX_ENDS = (
    "killed", "timeout", "idle", "revoked", "quota_exhausted", "crashed", "node_stopped",
    "node_lost", "no_capacity",
)  # fmt: skip
_SANDBOX_FAILURES = ("isolation_unavailable", "start_failed", "read_only", "file_error")
_BY_SANDBOX_REASON: dict[tuple[int, str], type[errors.CretoError]] = {
    **{(400, reason): errors.SandboxEndedError for reason in _SANDBOX_ENDS},
    **{(400, reason): errors.SandboxError for reason in _SANDBOX_FAILURES},
    (400, "memory_limit"): errors.MemoryLimitError,
    (400, "process_limit"): errors.ProcessLimitError,
    (400, "disk_limit"): errors.DiskLimitError,
    (429, "no_capacity"): errors.NoCapacityError,
}


def state(result: JSON) -> str:
    """Return an event's state. The native and CloudEvents routes spell it differently."""
    return str(result["state"]).removeprefix("STATE_").lower()


def detail(result: JSON) -> dict[int, Any]:
    """Decode the detail of an event's result."""
    try:
        fields = cbor.decode(base64.b64decode(result.get("detail", "")))
        if result["outcome"] == "accepted_flagged":
            fields = cbor.decode(fields.get(3, b""))
    except DecodeError:
        return {}
    return fields if isinstance(fields, dict) else {}


def result_error(result: JSON) -> errors.CretoError | None:
    """Return the error for an event that did not take effect."""
    kind = result["outcome"] if state(result) in ("sequenced", "duplicate") else state(result)
    if kind in ("accepted", "accepted_flagged"):
        return None
    fields = detail(result)
    if kind == "quota_exhausted" and 2 in fields:
        meter = fields[2]
        amounts = {"limit": 3, "remaining": 6, "requested": 12}
        currency = meter_currency(meter)
        exceeded = _limit_error(
            {
                "account": format_id(fields.get(1, b"")),
                "link_id": format_id(fields.get(11, b"")),
                "meter": meter,
                "currency": currency,
                "period": _PERIODS.get(fields.get(10, 0), "").format(fields.get(14)),
                "resets_at_ns": fields.get(7, 0),
                **{
                    name: from_units(fields.get(key, 0)) if currency else fields.get(key, 0)
                    for name, key in amounts.items()
                },
            }
        )
        exceeded.hint = _limit_hint(exceeded, fields.get(8, ""))
        return exceeded
    # A refusal by the meter has its reason in field 8.
    reason = result.get("reason") or (fields[8] if isinstance(fields.get(8), str) else "")
    if kind == "denied" and fields.get(2) == ["kill-switch"]:
        reason = reason or "a kill switch stops this agent"
    error = _BY_OUTCOME.get(kind, errors.DeniedError)(f"{kind}: {reason}" if reason else kind)
    error.kind = kind
    return error


def problem_error(status: int, problem: JSON) -> errors.CretoError:
    """Return the error for an RFC 9457 problem."""
    error: errors.CretoError | None = None
    if problem.get("refusal"):
        error = _limit_error(problem["refusal"])
    elif problem.get("results"):
        error = result_error(problem["results"][0])
    elif status == 404 and problem.get("detail") == "not found":
        # Nodes answer like this so that a caller without access cannot probe for tenants.
        error = errors.AuthenticationError(
            "the token is invalid, expired or revoked, or has no access to this tenant or account"
        )
        error.kind = "unauthenticated"
    if error is None:
        kind = problem.get("kind", "")
        default = _BY_STATUS.get(status, errors.CretoError)
        error_type = _BY_SANDBOX_REASON.get((status, kind), default)
        error = error_type(problem.get("detail") or f"HTTP {status}")
        error.kind = kind
    error.status, error.hint = status, error.hint or problem.get("hint", "")
    if isinstance(error, errors.LimitExceededError):
        error.hint = _limit_hint(error, error.hint)
    return error


def _limit_hint(error: errors.LimitExceededError, hint: str) -> str:
    """Name the command that raises a limit. The ledger stores its hints, so they cannot change."""
    if isinstance(error, errors.BudgetExceededError) or "money budget" in hint:
        advice = "an administrator can raise the limit with `creto budget set`"
    else:
        advice = "an administrator can raise the limit with `creto quota set`"
    return hint.replace("ask who administers the account for a higher limit (quota.set)", advice)


def _limit_error(refusal: Mapping[str, Any]) -> errors.LimitExceededError:
    currency = refusal["currency"]
    error = errors.BudgetExceededError() if currency else errors.QuotaExceededError()
    error.kind, error.meter, error.period = "quota_exhausted", refusal["meter"], refusal["period"]
    error.level = "delegation" if refusal["link_id"] else "account"
    error.level_id = refusal["link_id"] or refusal["account"]
    error.resets_at = optional_time(refusal["resets_at_ns"])
    for name in _AMOUNTS:
        setattr(error, name, Decimal(refusal[name]) if currency else int(refusal[name]))
    if isinstance(error, errors.BudgetExceededError):
        error.currency = currency
    _describe(error, currency or error.meter)
    return error


def convert_refusal(error: errors.QuotaExceededError, unit: Unit) -> None:
    """Replace the stored integers of a refusal with amounts in its meter's unit."""
    error.unit = unit.label()
    if unit.scale:
        for name in _AMOUNTS:
            setattr(error, name, unit.amount(getattr(error, name)))
        _describe(error, f"{error.unit} of {error.meter}")


def _describe(error: errors.LimitExceededError, unit: str) -> None:
    noun = "budget" if isinstance(error, errors.BudgetExceededError) else "quota"
    limit, remaining, requested = (f"{Decimal(getattr(error, name)):f}" for name in _AMOUNTS)
    message = (
        f"{noun} exceeded: {error.level} {error.level_id} has {remaining} of {limit} {unit} left "
        f"in period {error.period}; requested {requested}"
    )
    if error.resets_at:
        message += f"; resets at {error.resets_at:%Y-%m-%d %H:%M:%S} UTC"
    error.args = (message,)
