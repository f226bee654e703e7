"""Claims, which let an approved action run once."""

from __future__ import annotations

import anyio
import httpx

from ._execution import Execution
from ._transport import run, run_async
from .reservation import AsyncReservation, Reservation


class _Base:
    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self.approval = execution.approval
        self.fencing_token = execution.fencing_token
        """Identifies this execution. It is empty for an allowed action that was not recorded."""
        self.call_token = execution.call_token
        """With `call_token=True`, the bearer token for the API that runs the action."""
        self.start_by = execution.start_by
        """Entering the block after this time raises ApprovalExpiredError."""


class Claim(_Base):
    """Run the action in this claim's `with` block.

    Leaving the block reports the action as executed, or as failed after an exception. If that fails,
    it logs a warning and raises nothing. Unsettled `reservations` stay held.
    """

    def __init__(self, http: httpx.Client, execution: Execution) -> None:
        super().__init__(execution)
        self._http = http
        self.reservations = [Reservation(http, hold) for hold in execution.holds]
        """Those of `reserve` in order, then that of `reserve_budget`."""

    def __enter__(self) -> Claim:
        run(self._http, self._execution.enter())
        return self

    def __exit__(self, _type: object, error: BaseException | None, _trace: object) -> None:
        run(self._http, self._execution.exit(error))


class AsyncClaim(_Base):
    """Like Claim, for `async with`."""

    def __init__(self, http: httpx.AsyncClient, execution: Execution) -> None:
        super().__init__(execution)
        self._http = http
        self.reservations = [AsyncReservation(http, hold) for hold in execution.holds]

    async def __aenter__(self) -> AsyncClaim:
        await run_async(self._http, self._execution.enter())
        return self

    async def __aexit__(self, _type: object, error: BaseException | None, _trace: object) -> None:
        with anyio.CancelScope(shield=True):  # a cancelled scope would cancel these requests too
            await run_async(self._http, self._execution.exit(error))
