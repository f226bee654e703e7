"""The state of one reservation, without I/O."""

from __future__ import annotations

import logging
from decimal import Decimal

from ._transport import Steps
from ._writer import Grant, KeyWriter, TokenWriter
from .errors import ConflictError, CretoError

_log = logging.getLogger("creto")


class Hold[Amount: int | Decimal]:
    def __init__(self, writer: TokenWriter | KeyWriter, grant: Grant, amount: Amount) -> None:
        self._writer, self.grant = writer, grant
        self.amount: Amount = amount
        self._spent: int | None = None  # set once a settlement has been attempted
        self._settled = False

    def settle(self, spent: object) -> Steps[None]:
        return self._settle(self.grant.unit.parse(spent))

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
        """Finish an attempted settlement. Without one the amount is unknown, so it stays held."""
        if self._spent is None:
            _log.warning(
                "reservation %(id)d of %(meter)s was not settled, and stays held; when you know "
                "what was spent, call its settle, or run `creto quota close %(id)d AMOUNT` as the agent",
                {"id": self.grant.lease, "meter": self.grant.unit.meter},
            )
            return
        try:
            yield from self._settle(self._spent)
        except CretoError as error:
            if failure is None:
                raise
            # The block's own exception matters more, and the ledger keeps the amount reserved.
            _log.warning("cannot settle reservation %d: %s", self.grant.lease, error)
