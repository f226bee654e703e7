"""Conversions between a caller's amounts and the integers that the ledger stores."""

from __future__ import annotations

from dataclasses import dataclass
from decimal import Decimal

from ._values import from_units, money_meter, quantity, to_units
from .errors import InvalidRequestError


@dataclass(frozen=True)
class Unit:
    """What an amount counts: billionths of a currency, or 10^-scale of a meter's unit."""

    meter: str
    currency: str = ""
    scale: int = 0
    symbol: str = ""

    def parse(self, amount: object) -> int:
        name = f"the amount of {self.meter}"
        if self.currency:
            return to_units(amount)
        if not self.scale:
            return quantity(name, amount)
        if isinstance(amount, int) and quantity(name, amount):
            stored = Decimal(f"{amount}e-{self.scale}")
            raise InvalidRequestError(
                f"{name} has two readings, because the meter stores fractions; "
                f'write "{amount} {self.symbol}" or "{stored:f} {self.symbol}"'
            )
        number = amount.removesuffix(self.symbol) if isinstance(amount, str) else amount
        return to_units(number, self.scale, name)

    def format(self, units: int) -> str:
        """Return a stored integer as a request that names the currency or the meter has it."""
        if self.currency:
            return f"{from_units(units):f}"
        if not self.scale:
            return str(units)
        whole, fraction = divmod(units, 10**self.scale)
        return f"{whole}." + f"{fraction:0{self.scale}}".ljust(4, "0")  # 1.500 has two readings

    def amount(self, units: int) -> int | Decimal:
        """Return a stored integer as results have it."""
        if self.currency:
            return from_units(units)
        if not self.scale or self._is_nanoseconds():
            return units
        whole, fraction = divmod(units, 10**self.scale)
        return Decimal(f"{whole}.{fraction:0{self.scale}}".rstrip("0").removesuffix("."))

    def label(self) -> str:
        """Return what `amount` counts. It is empty for a meter without a definition."""
        return "ns" if self._is_nanoseconds() else self.symbol

    def _is_nanoseconds(self) -> bool:
        # Seconds under such a name would be read as nanoseconds.
        return self.meter.endswith("_ns") and (self.scale, self.symbol) == (9, "s")


@dataclass(frozen=True)
class Amount:
    """A stored integer and what it counts."""

    unit: Unit
    units: int

    def spell(self) -> str:
        """Return the amount as a request that names its meter has it."""
        if self.unit.currency:
            return Unit(self.unit.meter, scale=9).format(self.units) + self.unit.currency
        return self.unit.format(self.units)


def parse_money(amount: object, currency: str) -> Amount:
    return Amount(Unit(money_meter(currency), currency), to_units(amount))
