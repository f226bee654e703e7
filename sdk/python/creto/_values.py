"""Checks and conversions of amounts, money, times and IDs."""

from __future__ import annotations

import base64
import re
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any

from creto_verify.errors import DecodeError
from creto_verify.text import id_text, parse_id

from .errors import InvalidRequestError

Money = Decimal | int | float | str
"""An amount in a currency's main unit, such as "0.25"."""

Quantity = int | Decimal | float | str
"""An integer, or for a meter with a scale any other number in its unit, such as "90s" or 2.5."""

_MAX_AMOUNT = 2**63 - 1
_BILLION = 10**9
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def quantity(name: str, value: object) -> int:
    if not isinstance(value, int) or isinstance(value, bool) or not 0 <= value <= _MAX_AMOUNT:
        raise InvalidRequestError(f"{name} must be an integer from 0 to 2^63-1")
    return value


def text(name: str, value: object, min_bytes: int, max_bytes: int) -> str:
    try:
        if isinstance(value, str) and min_bytes <= len(value.encode()) <= max_bytes:
            return value
    except UnicodeEncodeError:
        pass
    raise InvalidRequestError(f"{name} must be a string of {min_bytes} to {max_bytes} UTF-8 bytes")


def texts(name: str, value: object) -> list[str]:
    if isinstance(value, str | bytes) or not isinstance(value, Sequence):
        raise InvalidRequestError(f"{name} must be a list of strings")
    return [text(f"each item of {name}", item, 0, 1 << 20) for item in value]


def data(name: str, value: object) -> bytes:
    """Return bytes as they are, and text as UTF-8."""
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value)
    try:
        if isinstance(value, str):
            return value.encode()
    except UnicodeEncodeError:
        pass
    raise InvalidRequestError(f"{name} must be bytes or valid Unicode text")


def integer(name: str, value: object, low: int, high: int, unit: str = "") -> int:
    if not isinstance(value, int) or isinstance(value, bool) or not low <= value <= high:
        what = f"an integer number of {unit}" if unit else "an integer"
        raise InvalidRequestError(f"{name} must be {what} from {low} to {high}")
    return value


def thousandths(name: str, value: object) -> int:
    """Convert seconds or cores. The result is never 0, which the API reads as no limit."""
    if not isinstance(value, int | float) or isinstance(value, bool) or not 0 < value <= 4_000_000:
        raise InvalidRequestError(f"{name} must be a number above 0, at most 4000000")
    return max(1, round(value * 1000))


def mapping(name: str, value: object) -> Mapping[Any, Any]:
    if value is None:
        return {}
    if not isinstance(value, Mapping):
        raise InvalidRequestError(f"{name} must be a dict, not {type(value).__name__}")
    return value


def group_names(value: object) -> list[str]:
    names = [value] if isinstance(value, str) else value
    if not isinstance(names, Sequence):
        raise InvalidRequestError('group_by must be a name or a list of names, such as ["model"]')
    return [text("a name in group_by", name, 1, 128) for name in names]


def meter_name(value: object) -> str:
    if not isinstance(value, str) or not re.fullmatch(r"[a-z][a-z0-9_.-]{0,63}", value):
        raise InvalidRequestError(f"meter {value!r:.80} does not match [a-z][a-z0-9_.-]{{0,63}}")
    return value


def money_meter(currency: str) -> str:
    if not isinstance(currency, str) or not re.fullmatch("[A-Z]{3}", currency):
        raise InvalidRequestError(f"currency {currency!r:.20} is not an ISO 4217 code such as USD")
    return "cost_" + currency.lower()


def meter_currency(meter: str) -> str | None:
    """Return the currency of a money meter, or None for any other meter."""
    return meter[-3:].upper() if re.fullmatch("cost_[a-z]{3}", meter) else None


def to_units(amount: object, scale: int = 9, name: str = "money") -> int:
    """Convert a number to fractions, rounding up. The decimal context has no effect."""
    if not isinstance(amount, Decimal | int | float | str) or isinstance(amount, bool):
        raise InvalidRequestError(f"{name} must be a number, not {type(amount).__name__}")
    limit = Decimal(f"{_MAX_AMOUNT}e-{scale}")
    try:
        # A float has 15 reliable digits, so 0.1 + 0.2 is 0.3.
        value = Decimal(f"{amount:.15g}" if isinstance(amount, float) else amount)
    except ArithmeticError:
        value = Decimal("NaN")
    if not value.is_finite() or not 0 <= value <= limit:
        raise InvalidRequestError(f"{name} must be a decimal number from 0 to {limit}")
    if value < Decimal(f"1e-{scale}"):  # also avoids expanding a huge negative exponent
        return 1 if value else 0
    numerator, denominator = value.as_integer_ratio()
    return -(-numerator * int(10**scale) // denominator)


def from_units(units: int) -> Decimal:
    """Convert billionths to money with at least two decimal places."""
    whole, fraction = divmod(units, _BILLION)
    return Decimal(f"{whole}.{f'{fraction:09}'.rstrip('0'):0<2}")


def to_ns(name: str, time: datetime | None) -> int:
    """Return Unix nanoseconds, or 0 for None, which the API reads as unbounded."""
    if time is None:
        return 0
    if not isinstance(time, datetime) or time.utcoffset() is None or time <= _EPOCH:
        raise InvalidRequestError(f"{name} must be a datetime with a time zone, after 1970")
    return (time - _EPOCH) // timedelta(microseconds=1) * 1000


def from_ns(ns: int | str) -> datetime:
    return _EPOCH + timedelta(microseconds=int(ns) // 1000)


def optional_time(ns: int | str) -> datetime | None:
    """Like from_ns, but the API's values for "never" and "unbounded" become None."""
    return None if int(ns) in (0, _MAX_AMOUNT) else from_ns(ns)


def id_bytes(name: str, value: str) -> bytes:
    try:
        return parse_id(value)
    except DecodeError:
        # The value is left out in case it is a misplaced secret.
        raise InvalidRequestError(f"{name} must be a 26-character ID, not a name") from None


def format_id(raw: bytes) -> str:
    """Return an ID or delegation ID as the CLI prints it, or "" if it is absent."""
    if not any(raw):
        return ""
    return id_text(raw) if len(raw) == 16 else raw.hex()


def format_json_id(encoded: str) -> str:
    return format_id(base64.b64decode(encoded))
