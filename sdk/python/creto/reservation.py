"""Reservations, which hold part of a quota or budget until they are settled."""

from __future__ import annotations

from typing import Generic, TypeVar

import anyio
import httpx

from ._hold import Amount, Hold
from ._transport import run, run_async

_HTTP = TypeVar("_HTTP", httpx.Client, httpx.AsyncClient)


class _Base(Generic[_HTTP, Amount]):
    def __init__(self, http: _HTTP, hold: Hold[Amount]) -> None:
        self._http: _HTTP = http
        self._hold: Hold[Amount] = hold
        self.id = hold.grant.lease
        self.meter = hold.grant.unit.meter
        self.amount: Amount = hold.amount
        self.expires_at = hold.grant.expires_at
        """Do not start spending after this time. Expiry releases nothing, so still settle."""

    def __repr__(self) -> str:
        return f"{type(self).__name__}(id={self.id}, meter={self.meter!r}, amount={self.amount!r})"


class Reservation(_Base[httpx.Client, Amount]):
    """A reserved amount. Leaving its `with` block without `settle` charges all of it."""

    def settle(self, spent: Amount | int | str) -> None:
        """Charge what was spent and release the rest. It is safe to repeat with the same amount."""
        run(self._http, self._hold.settle(spent))

    def __enter__(self) -> Reservation[Amount]:
        self._hold.enter()
        return self

    def __exit__(self, _type: object, error: BaseException | None, _trace: object) -> None:
        run(self._http, self._hold.exit(error))


class AsyncReservation(_Base[httpx.AsyncClient, Amount]):
    """A reserved amount. Leaving its `async with` block without `settle` charges all of it."""

    async def settle(self, spent: Amount | int | str) -> None:
        """Charge what was spent and release the rest. It is safe to repeat with the same amount."""
        await run_async(self._http, self._hold.settle(spent))

    async def __aenter__(self) -> AsyncReservation[Amount]:
        self._hold.enter()
        return self

    async def __aexit__(self, _type: object, error: BaseException | None, _trace: object) -> None:
        with anyio.CancelScope(shield=True):  # a cancelled scope would cancel this request too
            await run_async(self._http, self._hold.exit(error))
