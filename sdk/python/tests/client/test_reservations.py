import asyncio
import dataclasses
import datetime
from decimal import Decimal

import anyio
import pytest

import creto


def spending(client):
    (budget,) = client.budgets()
    return budget.used, budget.reserved


def test_settle_releases_the_rest(connect):
    client = connect()
    with client.reserve_budget("3") as reservation:
        assert reservation.amount == Decimal("3.00")
        assert spending(client) == (0, 3)
        with pytest.raises(creto.BudgetExceededError):
            client.reserve_budget("2.01")
        reservation.settle("0.25")
        reservation.settle("0.25")
        with pytest.raises(creto.ConflictError):
            reservation.settle("0.10")
    assert spending(client) == (Decimal("0.25"), 0)
    with pytest.raises(creto.ConflictError), reservation:
        pytest.fail("a settled reservation allowed more spending")

    with pytest.raises(creto.QuotaExceededError):
        client.reserve("tokens", 1001)
    client.reserve("tokens", 1000).settle(0)
    client.reserve("tokens", 100).settle(150)
    (quota,) = client.quotas("tokens")
    assert (quota.used, quota.reserved, quota.remaining) == (150, 0, 850)


def test_unsettled_block_is_charged_in_full(connect, caplog):
    client = connect()
    with client.reserve_budget("1"):
        pass
    assert "was not settled; charging all of it, 1.00 USD" in caplog.text
    with pytest.raises(KeyError), client.reserve_budget("1"):
        raise KeyError
    with (
        pytest.raises(creto.InvalidRequestError, match=r'write "0\.5"'),
        client.reserve_budget("1") as reservation,
    ):
        reservation.settle(0.5)
    assert spending(client) == (3, 0)


def test_cancelled_task_is_charged_in_full(agent):
    async def main():
        async with agent.async_client() as client:
            started = asyncio.Event()

            async def work():
                async with await client.reserve_budget("2"):
                    started.set()
                    await asyncio.Event().wait()

            task = asyncio.create_task(work())
            await asyncio.wait_for(started.wait(), 60)
            task.cancel()
            with pytest.raises(asyncio.CancelledError):
                await task
            with anyio.CancelScope() as scope:
                async with await client.reserve_budget("1"):
                    scope.cancel()
                    await anyio.sleep_forever()
            return await client.budgets()

    (budget,) = asyncio.run(main())
    assert (budget.used, budget.reserved) == (3, 0)


def test_key_of_a_settled_reservation_cannot_be_reused(connect):
    client = connect()
    first = client.reserve_budget("1", idempotency_key="job")
    assert client.reserve_budget("1", idempotency_key="job").id == first.id
    assert spending(client) == (0, 1)
    first.settle(1)
    assert not client.record({"tokens": 1}, idempotency_key="job").duplicate
    with pytest.raises(creto.ConflictError, match="closed"):
        client.reserve_budget("1", idempotency_key="job")


def test_resume_settles_once(connect):
    client = connect()

    def reserve(**options):
        return client.reserve_budget("2", idempotency_key="job", ttl=1, **options)

    if client._config.key:
        with pytest.raises(creto.ConfigurationError, match="requires a token"):
            reserve(resume=True)
        return
    first = reserve()
    with pytest.raises(creto.ConflictError, match="expired"):
        for _ in range(10_000):
            reserve()
    for _ in range(2):
        resumed = reserve(resume=True)
        assert resumed.id == first.id
        resumed.settle(1)
        assert spending(client) == (1, 0)
    with pytest.raises(creto.ConflictError):
        reserve(resume=True).settle(0)
    with pytest.raises(creto.InvalidRequestError, match="idempotency_key"):
        client.reserve_budget("2", resume=True)


def test_failed_settlement_is_repeated_on_exit(connect, proxy):
    client = connect(urls=proxy.url)
    overloaded = (429, {"Retry-After": "3600"}, "{}")
    with client.reserve_budget("3") as reservation:
        proxy.faults = ["lose", overloaded]
        with pytest.raises(creto.UnavailableError):
            reservation.settle("1")
    assert spending(client) == (1, 0)

    with pytest.raises(KeyError), client.reserve_budget("3"):
        proxy.faults = [overloaded]
        raise KeyError
    assert spending(client) == (1, 3)


def test_reservation_whose_id_a_restore_has_reused_is_not_settled(connect):
    client = connect()
    reservation = client.reserve_budget("2")
    hold = reservation._hold
    earlier = hold.grant.expires_at - datetime.timedelta(seconds=1)
    hold.grant = dataclasses.replace(hold.grant, expires_at=earlier, granted_at_ns=1)
    with pytest.raises(creto.NotFoundError, match="same idempotency key"):
        reservation.settle("1")
    assert spending(client) == (0, 2)
