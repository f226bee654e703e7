"""The price of a model call under a price book (docs/formats.md, 9, call prices)."""

from __future__ import annotations

import hashlib
import json
import math
import re
import zlib
from fractions import Fraction
from typing import Any

from .errors import EXIT_MALFORMED, MALFORMED, DecodeError, StepError
from .evidence import require

_MAX_BOOK = 64 << 20
_BILLION = 10**9
_QUOTIENT_PLACES = 60
_VERSIONED = re.compile(
    r"(?P<host>(?:.*[/.])?)"
    r"(?:(?P<claude>claude-[a-z]+)-(?P<major>[1-9]\d?)(?:-(?P<minor>[1-9]?\d))?"
    r"|(?P<other>gpt|gemini)-(?P<major2>[1-9]\d?)(?:\.(?P<minor2>[1-9]?\d))?)"
    r"(?P<variant>(?:-[a-z]+)*?)"
    r"(?:-preview(?:-\d\d-\d\d(?:\d\d)?)?)?(?:[-@]20\d{6}|-20\d\d-\d\d-\d\d|@default)?(?:-v\d(?::\d)?)?",
    re.ASCII,
)
_PLACES = {
    **dict.fromkeys(("BIF", "CLP", "DJF", "GNF", "ISK", "JPY", "KMF", "KRW", "PYG", "RWF", "UGX", "UYI", "VND", "VUV", "XAF", "XOF", "XPF"), 0),
    **dict.fromkeys(("BHD", "IQD", "JOD", "KWD", "LYD", "OMR", "TND"), 3),
    **dict.fromkeys(("CLF", "UYW"), 4),
}


def amount_text(billionths: int, currency: str) -> str:
    """Return an exact amount with at least the currency's usual decimal places."""
    whole, rest = divmod(billionths, _BILLION)
    return f"{whole}.{f'{rest:09d}'.rstrip('0').ljust(_PLACES.get(currency, 2), '0')}".rstrip(".")


def _best(candidates: list[Any], dimensions: dict[str, str]) -> Any:
    """Return the first matching charge or rate with the most dimensions, or None."""
    matching = [c for c in candidates if all(dimensions.get(name) in values for name, values in c.get("where", {}).items())]
    return max(matching, key=lambda c: len(c.get("where", {})), default=None)


def _divide(a: Fraction, b: str) -> Fraction:
    return round(a / Fraction(b), _QUOTIENT_PLACES)


def _charge_price(charge: Any) -> Fraction:
    tier, convert = charge["tiers"][0], charge.get("convert", {})
    variable = charge.keys() & {"free", "event", "commitment", "minimum", "maximum"} or tier.keys() & {"flat", "by_kind", "packages"}
    if variable or len(charge["tiers"]) > 1 or "round" in convert:
        raise DecodeError(f"charge {charge['id']!r} has no fixed unit price")
    price = _divide(Fraction(convert.get("multiply", 1)), convert.get("divide", 1))
    price *= Fraction(tier["percent"]) / 100 if "percent" in tier else Fraction(tier.get("price", 0))
    if "per" in tier:
        price = _divide(price, tier["per"])
    return price * Fraction(charge.get("factor", 1)) * (1 - Fraction(charge.get("discount", 0)) / 100)


def _family(name: str) -> tuple[str, tuple[int, int]]:
    """Split a model's name into its family and version. The family is empty without a version."""
    m = _VERSIONED.fullmatch(name)
    if m is None:
        return "", (0, 0)
    return m["host"] + (m["claude"] or m["other"]) + m["variant"], (int(m["major"] or m["major2"]), int(m["minor"] or m["minor2"] or 0))


class Book:
    """A price book that has the hash in a reservation. Raises Mismatch, DecodeError or StepError."""

    def __init__(self, packed: bytes, sha256: bytes) -> None:
        stream = zlib.decompressobj(16 + zlib.MAX_WBITS)
        try:
            text = stream.decompress(packed, _MAX_BOOK + 1)
        except zlib.error:
            text = b""
        if not stream.eof or stream.unused_data or len(text) > _MAX_BOOK:
            raise StepError("file", EXIT_MALFORMED, MALFORMED, "the price book is not one gzip stream of at most 64 MiB")
        require(hashlib.sha256(text).digest() == sha256, "the price book does not have the hash in the reservation")
        try:
            book = json.loads(text)
            self.id, self.currency, self.one_person = str(book["id"]), book["currency"], book.get("approval") == "one-person"
            self._charges, self._table = book["charges"] or [], book.get("model_table", {})
            self._models = {name: model for model in self._table.get("models") or [] for name in model["names"]}
            self.families = {_family(f["newest"])[0]: f for f in self._table.get("families", [])}
        except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
            raise DecodeError("the price book cannot be read") from None

    def cost(self, quantities: dict[str, int], dimensions: dict[str, str]) -> int:
        """Return the price of a call in billionths. Raises DecodeError if it has none."""
        try:
            return math.ceil(_BILLION * sum(n * self._unit_price(meter, dimensions) for meter, n in quantities.items() if n))
        except (ValueError, LookupError, TypeError, AttributeError, ZeroDivisionError):
            raise DecodeError("the price book has an invalid price") from None

    def _unit_price(self, meter: str, dimensions: dict[str, str]) -> Fraction:
        if charge := _best([c for c in self._charges if c["meter"] == meter and not c.get("ceiling")], dimensions):
            return _charge_price(charge)
        provider, name = dimensions.get("provider", ""), dimensions.get("model", "")
        listed, factor = self._lookup(self._models, provider, name), Fraction(1)
        if not listed and not any(name in c.get("where", {}).get("model", []) for c in self._charges):
            family, version = _family(name)
            found = self._lookup(self.families, provider, family)
            newest = _family(found[0]["newest"])[1] if len(found) == 1 else None
            if newest and version >= newest and version[0] <= newest[0] + 1 and version[1] <= max(9, newest[1] + 2):
                listed, factor = [self._models[found[0]["newest"]]], Fraction(found[0]["factor"])
        rate = _best(listed[0].get("rates", []), dimensions) if len(listed) == 1 else None
        priced = meter
        for _ in range(65):  # a table has at most 64 meters
            if rate and priced in rate.get("prices", {}):
                return Fraction(rate["prices"][priced]) * factor
            priced = self._table.get("fallbacks", {}).get(priced)
        raise DecodeError(f"the price book has no price for {meter} of model {name!r}")

    def _lookup(self, entries: dict[str, Any], provider: str, name: str) -> list[Any]:
        """Return the entries that a call's names can mean. Several are ambiguous."""
        providers = self._table.get("providers", {})

        def named(provider: str, name: str) -> list[Any]:
            prefixes = providers.get(provider, [provider] if provider else [])
            return [entries[key] for key in (*(f"{prefix}/{name}" for prefix in prefixes), name) if key in entries][:1]

        if name.startswith("ft:") and name not in entries:
            name = ":".join(name.split(":")[:2])
        found = named(provider, name)
        if not found and not provider:
            found = list({id(entry): entry for key, entry in entries.items() if "/" in key and key.partition("/")[2] == name}.values())
        prefix, slash, rest = name.partition("/")
        return found or (named(prefix, rest) if slash and prefix in providers else [])
