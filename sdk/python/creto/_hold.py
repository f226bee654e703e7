"""The state of one reservation, without I/O."""

from __future__ import annotations

import logging
from collections.abc import Callable
from decimal import Decimal

from ._transport import Steps
from ._writer import Grant, KeyWriter, TokenWriter
from .errors import ConflictError, CretoError

_log = logging.getLogger("creto")


class Hold[Amount: (int, Decimal)]:
    def __init__(
        self,
        writer: TokenWriter | KeyWriter,
        grant: Grant,
        amount: Amount,
        to_units: Callable[[object], int],
    ) -> None:
        self.grant = grant
        self.amount: Amount = amount
        self._writer, self._to_units = writer, to_units
        self._spent: int | None = None  # set once a settlement has been attempted
        self._settled = False

    def settle(self, spent: object) -> Steps[None]:
        return self._settle(self._to_units(spent))

    def _settle(self, units: int) -> Steps[None]:
        if not self._settled:
            self._spent = units
            yield from self._writer.settle(self.grant, units)
            self._settled = True
        elif units != self._spent:
            raise ConflictError(f"reservation {self.grant.lease} was settled with another amount")

    def enter(self) -> None:
        if self._spent is not None:
            raise ConflictError(f"reservation {self.grant.lease} has ended; make a new one")

    def exit(self, failure: BaseException | None) -> Steps[None]:
        """Finish an attempted settlement, or else charge everything."""
        if self._spent is None:
            unit = self.grant.unit
            amount = f"{unit.format(self.grant.units)} {unit.currency or unit.meter}"
            _log.warning(
                "reservation %d was not settled; charging all of it, %s", self.grant.lease, amount
            )
        try:
            yield from self._settle(self.grant.units if self._spent is None else self._spent)
        except CretoError as error:
            if failure is None:
                raise
            # The block's own exception matters more, and the ledger keeps the amount reserved.
            _log.warning("cannot settle reservation %d: %s", self.grant.lease, error)
