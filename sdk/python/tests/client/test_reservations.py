import asyncio
import dataclasses
import datetime
from decimal import Decimal

import anyio
import httpx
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


def test_unsettled_block_stays_held(connect, caplog):
    client = connect()
    with client.reserve_budget("1") as forgotten:
        pass
    assert "stays held" in caplog.text and f"creto quota close {forgotten.id} " in caplog.text
    with pytest.raises(KeyError), client.reserve_budget("1") as failed:
        raise KeyError
    with pytest.raises(creto.InvalidRequestError), client.reserve_budget("1") as mistyped:
        mistyped.settle("1 cent")
    assert spending(client) == (0, 3)
    for reservation in (forgotten, failed, mistyped):
        reservation.settle("0.01")
    assert spending(client) == (Decimal("0.03"), 0)


def test_float_is_settled_as_it_is_written(connect):
    client, total = connect(), Decimal(0)
    for spent, want in ((0.01, "0.01"), (0.1 + 0.2, "0.3"), (1.1, "1.1"), (1e-12, "0.000000001")):
        with client.reserve_budget(1.5) as reservation:
            reservation.settle(spent)
        total += Decimal(want)
        assert spending(client) == (total, 0)


def test_amount_of_a_meter_with_a_scale_is_in_its_unit(connect):
    client = connect()
    for bare in (lambda meter, n: client.record({meter: n}), client.reserve):
        with pytest.raises(creto.InvalidRequestError, match=r'write "3600 s" or "3\.600 s"'):
            bare("gpu_seconds", 3600)
    for meter, amount in (("gpu_seconds", "90ms"), ("cost_usd", 5)):
        with pytest.raises(creto.InvalidRequestError):
            client.record({meter: amount})
    for amount in ("3600s", "100 s", "20", 2.5, Decimal("0.25"), 0.1 + 0.2):
        client.record({"gpu_seconds": amount})
    with client.reserve("gpu_seconds", "60s") as reservation:
        with pytest.raises(creto.InvalidRequestError, match="two readings"):
            reservation.settle(30)
        reservation.settle("30s")
    client.reserve("gpu_seconds", "60s").settle(0)
    (row,) = client.usage("gpu_seconds")
    assert (row.total, row.unit) == (Decimal("3753.05"), "s")


def test_results_of_a_meter_with_a_scale_are_in_its_unit(creto_cluster, agent, connect):
    creto_cluster.run("quota", "set", agent.account, "gpu_seconds", "100s")
    client = connect()
    client.record({"gpu_seconds": "2.5s", "sandbox_cpu_ns": "2s", "tokens": 7}, cost="0.25")
    assert client.reserve("gpu_seconds", "60s").amount == 60
    (quota,) = client.quotas("gpu_seconds")
    assert (quota.limit, quota.used, quota.reserved, quota.remaining) == (100, 2.5, 60, 37.5)
    for spend in (lambda meter, n: client.record({meter: n}), client.reserve):
        with pytest.raises(creto.QuotaExceededError, match=r"has 37\.5 of 100 s of gpu_") as raised:
            spend("gpu_seconds", "40s")
        error = raised.value
        assert (error.limit, error.remaining, error.requested, error.unit) == (100, 37.5, 40, "s")
    assert {row.meter: (row.total, row.unit) for row in client.usage()} == {
        "cost_usd": (0.25, "USD"),
        "gpu_seconds": (2.5, "s"),
        "sandbox_cpu_ns": (2 * 10**9, "ns"),
        "tokens": (7, ""),
    }


def test_token_of_a_service_knows_the_scale(creto_cluster, tmp_path):
    run, token = creto_cluster.run, tmp_path / "token"
    service = run("identity", "create", "--type=service", f"--out={tmp_path}/key", "--plain", "-q")
    run("token", "create", f"--agent={service.strip()}", f"--out={token}")
    run("meter", "define", "stored", "--unit=GB", "--scale=2", "--description=private")
    other = creto_cluster.create_agent()
    with other.client() as client:
        client.record({"tokens": 1})
    account = other.account
    with creto.Client(creto_cluster.urls, token=token.read_text().strip(), account=account) as client:
        assert client.usage() == []
        with pytest.raises(creto.InvalidRequestError, match=r'"5 GB" or "0\.05 GB"'):
            client.record({"stored": 5})
        assert not client.record({"stored": "5GB", "undefined": 1}).duplicate
    headers = {"Authorization": f"Bearer {token.read_text().strip()}"}
    meter = httpx.get(f"{creto_cluster.urls[0]}/v1/tenants/-/meters/stored", headers=headers).json()
    assert (meter["meter"]["scale"], meter["meter"]["description"]) == (2, "")


def test_cancelled_task_stays_held(agent):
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
    assert (budget.used, budget.reserved) == (0, 3)


def test_work_under_a_key_runs_once(connect):
    client = connect()
    with pytest.raises(KeyError), client.reserve_budget("1", idempotency_key="job") as first:
        raise KeyError
    with pytest.raises(creto.ConflictError, match=f"reservation {first.id} .* resume=True"):
        connect().reserve_budget("1", idempotency_key="job")
    assert spending(client) == (0, 1)
    first.settle(1)
    assert not client.record({"tokens": 1}, idempotency_key="job").duplicate
    with pytest.raises(creto.ConflictError):
        client.reserve_budget("1", idempotency_key="job")


def test_lost_response_is_no_repeat(connect, proxy):
    client = connect(urls=proxy.url)
    proxy.faults = ["lose"]
    client.reserve_budget("1", idempotency_key="job").settle("0.5")
    assert spending(client) == (Decimal("0.5"), 0)
    proxy.faults = ["lose"]
    with pytest.raises(creto.ConflictError):
        client.reserve_budget("1", idempotency_key="job")


def test_resent_request_does_not_adopt_another_calls_reservation(connect, proxy):
    first = connect().reserve_budget("1", idempotency_key="job")
    proxy.faults = ["lose"]
    with pytest.raises(creto.ConflictError, match=f"reservation {first.id} "):
        connect(urls=proxy.url).reserve_budget("1", idempotency_key="job")


def test_resume_settles_once(connect):
    client = connect()

    def reserve(**options):
        return client.reserve_budget("2", idempotency_key="job", ttl=1, **options)

    first = reserve()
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

    with pytest.raises(KeyError), client.reserve_budget("3") as reservation:
        proxy.faults = [overloaded, overloaded]
        with pytest.raises(creto.UnavailableError):
            reservation.settle("1")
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
