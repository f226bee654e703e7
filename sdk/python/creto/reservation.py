"""Reservations, which hold part of a quota or budget until they are settled."""

from __future__ import annotations

from decimal import Decimal

import anyio
import httpx

from ._hold import Hold
from ._transport import run, run_async


class _Base[HTTP: (httpx.Client, httpx.AsyncClient), Amount: int | Decimal]:
    def __init__(self, http: HTTP, hold: Hold[Amount]) -> None:
        self._http: HTTP = http
        self._hold: Hold[Amount] = hold
        self.id = hold.grant.lease
        self.meter = hold.grant.unit.meter
        self.amount: Amount = hold.amount
        self.expires_at = hold.grant.expires_at
        """Do not start spending after this time. Expiry releases nothing, so still settle."""

    def __repr__(self) -> str:
        return f"{type(self).__name__}(id={self.id}, meter={self.meter!r}, amount={self.amount!r})"


class Reservation[Amount: int | Decimal](_Base[httpx.Client, Amount]):
    """A reserved amount. Leaving its `with` block without `settle` keeps it held."""

    def settle(self, spent: Decimal | float | str) -> None:
        """Charge what was spent and release the rest. It is safe to repeat with the same amount."""
        run(self._http, self._hold.settle(spent))

    def __enter__(self) -> Reservation[Amount]:
        self._hold.enter()
        return self

    def __exit__(self, _type: object, error: BaseException | None, _trace: object) -> None:
        run(self._http, self._hold.exit(error))


class AsyncReservation[Amount: int | Decimal](_Base[httpx.AsyncClient, Amount]):
    """A reserved amount. Leaving its `async with` block without `settle` keeps it held."""

    async def settle(self, spent: Decimal | float | str) -> None:
        """Charge what was spent and release the rest. It is safe to repeat with the same amount."""
        await run_async(self._http, self._hold.settle(spent))

    async def __aenter__(self) -> AsyncReservation[Amount]:
        self._hold.enter()
        return self

    async def __aexit__(self, _type: object, error: BaseException | None, _trace: object) -> None:
        with anyio.CancelScope(shield=True):  # a cancelled scope would cancel this request too
            await run_async(self._http, self._hold.exit(error))
