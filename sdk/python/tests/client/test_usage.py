import asyncio
import base64
import json
import pickle
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from decimal import Decimal, localcontext
from types import SimpleNamespace

import cbor2
import pytest

import creto
from creto._signing import same_request
from creto_verify import cbor

DAY = timedelta(days=1)


def test_record_and_query(agent, connect):
    client = connect()
    first = client.record({"tokens": 900, "bytes": 2**53 + 1}, cost="0.1", dims={"job": "é"})
    client.record({"tokens": 50}, cost=Decimal("0.2"))
    assert not first.duplicate
    assert "é" in agent.cluster.run("event", "get", str(first.index), "--addenda", "-o", "json")

    totals = {row.meter: (row.total, row.count) for row in client.usage()}
    assert totals["tokens"] == (950, 2)
    assert totals["bytes"] == (2**53 + 1, 1)
    rows = client.usage("tokens", start=first.time - DAY, window="hour", group_by="agent")
    assert {row.agent for row in rows} == {agent.id}
    assert rows[0].start <= first.time < rows[0].end
    assert client.usage("tokens", end=first.time - DAY) == []

    (quota,) = client.quotas("tokens")
    assert (quota.level, quota.level_id) == ("account", agent.account)
    assert (quota.limit, quota.used, quota.reserved, quota.remaining) == (1000, 950, 0, 50)
    (budget,) = client.budgets()
    assert (budget.currency, budget.period, budget.limit) == ("USD", "day", 5)
    assert (budget.used, budget.remaining) == (Decimal("0.3"), Decimal("4.7"))
    assert first.time < budget.resets_at <= first.time + DAY


def test_only_declared_dimensions_are_logged(agent, connect):
    meter, dims = f"pages_{agent.id[:12].lower()}", {"zone": "north", "email": "ada@example.org"}
    cluster, client = agent.cluster, connect()

    def logged(recorded):
        event = json.loads(cluster.run("event", "get", str(recorded.index), "--addenda", "-o", "json"))
        assert "ada@example.org" in json.dumps(event["addenda"])
        return set(event["body"]["dims"])

    first = client.record({meter: 1}, dims=dims, idempotency_key="first")
    assert logged(first) == {"creto.omitted"}
    cluster.run("meter", "define", meter, "--unit", "page", "--group-by", "zone")
    assert logged(client.record({meter: 1}, dims=dims)) == {"zone", "creto.omitted"}

    # A retry is the same event, whatever has been declared since.
    for declared in (["zone"], ["zone", "email"]):
        cluster.run("meter", "define", meter, "--unit", "page", *(f"--group-by={d}" for d in declared))
        again = connect().record({meter: 1}, dims=dims, idempotency_key="first")
        assert (again.duplicate, again.index) == (True, first.index)
        with pytest.raises(creto.ConflictError):
            client.record({meter: 1}, dims=dims | {"email": "bob"}, idempotency_key="first")
    assert client.usage(meter)[0].total == 2


def test_idempotency_key_counts_once(connect):
    first = connect().record({"tokens": 10}, idempotency_key="job-1")
    client = connect()
    again = client.record({"tokens": 10}, idempotency_key="job-1")
    assert (again.duplicate, again.index, again.time) == (True, first.index, first.time)
    with pytest.raises(creto.ConflictError) as error:
        client.record({"tokens": 11}, idempotency_key="job-1")
    assert error.value.idempotency_key == "job-1"
    assert client.usage("tokens")[0].total == 10


def test_limits_name_the_level_that_refused(creto_cluster, agent, connect):
    client = connect(creto_cluster.create_agent(budget="9USD/total", parent=agent))
    recorded = client.record({"tokens": 900}, cost="4.999999999")
    for _ in range(2):  # a repeated key returns the same refusal
        with pytest.raises(creto.QuotaExceededError) as quota:
            client.record({"tokens": 200}, idempotency_key="refused")
    e = quota.value
    assert (e.level, e.level_id, e.meter, e.period) == ("account", agent.account, "tokens", "day")
    assert (e.limit, e.remaining, e.requested) == (1000, 100, 200)
    assert recorded.time < e.resets_at <= recorded.time + DAY

    for spend in (lambda: client.record(cost="0.25"), lambda: client.reserve_budget("0.25")):
        with pytest.raises(creto.BudgetExceededError, match=r"0\.000000001 of 5\.00 USD") as budget:
            spend()
        e = pickle.loads(pickle.dumps(budget.value))
        assert (e.level_id, e.currency, e.limit) == (agent.account, "USD", 5)
        assert (e.remaining, e.requested) == (Decimal("1e-9"), Decimal("0.25"))
        assert e.resets_at == quota.value.resets_at
        assert "`creto budget set`" in e.hint
    assert "`creto quota set`" in quota.value.hint
    assert {budget.limit: budget.resets_at for budget in client.budgets()}[9] is None


def test_signing_uses_the_agents_own_key(agent):
    def signed_by_node(sign):
        with agent.client(sign=sign) as client:
            index = client.record({"tokens": 1}).index
        event = json.loads(agent.cluster.run("event", "get", str(index), "-o", "json"))
        return "gateway" in json.dumps(event)

    assert signed_by_node(sign=False)
    assert not signed_by_node(sign=True)


def test_signed_usage_leaves_its_time_to_a_test_ledger(agent):
    with agent.client(sign=True) as client:
        index = client.record({"tokens": 1}).index
    event = json.loads(agent.cluster.run("event", "get", str(index), "-o", "json"))
    assert cbor2.loads(base64.b64decode(event["payload"]))[10] == 0


def test_responses_are_priced_without_sending_their_content(agent, proxy):
    openai = {
        "model": "gpt-x",
        "choices": [{"message": {"content": "private"}}],
        "usage": {"prompt_tokens": 1000, "completion_tokens": 100, "total_tokens": 1100},
    }
    anthropic = {
        "model": "claude-x",
        "content": [{"type": "text", "text": "private"}],
        "usage": {"input_tokens": 10, "cache_read_input_tokens": 1000, "output_tokens": 400_000},
    }
    with agent.client(urls=proxy.url) as client:
        client.record_response(openai, provider="openai", idempotency_key="a")
        assert client.record_response(openai, provider="openai", idempotency_key="a").duplicate
        # This call exceeds the budget, but it has already happened.
        client.record_response(
            SimpleNamespace(model_dump=lambda **_: anthropic), provider="anthropic"
        )
        assert not any(b"private" in body for body in proxy.posts)

        cost = client.cost(group_by="model")
        assert (cost.amount, cost.currency, cost.exact) == (Decimal("6.00333"), "USD", True)
        assert {group.dims["model"]: group.amount for group in cost.groups} == {
            "gpt-x": Decimal("0.003"),
            "claude-x": Decimal("6.00033"),
        }
        assert client.budgets()[0].remaining == 0

        search = {"type": "web_search_call", "action": {"type": "search", "query": "private"}}
        searched = {"model": "gpt-x", "usage": {"input_tokens": 1}, "output": [search]}
        client.record_response(searched, provider="openai")
        assert b"private" not in proxy.posts[-1]
        assert client.cost().unpriced_meters == ["llm_web_searches"]
        for bad in (
            {"model": "gpt-x", "usage": None},
            {"usage": {"input_tokens": 1, "odd_tokens": 1}},
        ):
            with pytest.raises(creto.InvalidRequestError):
                client.record_response(bad, provider="openai")


def test_results_show_what_the_price_book_does_not_cover(connect):
    client = connect()
    assert client.record({"widgets": 1}).unpriced_meters == ("widgets",)
    assert client.record(cost="0.02").unpriced_meters == ()
    client.reserve_budget("0.50").settle("0.12")
    cost = client.cost()
    assert cost.amount == Decimal("0.14")
    assert (cost.unpriced_meters, cost.ceiling_meters) == (["widgets"], [])

    client.record_response({"model": "other", "usage": {"prompt_tokens": 1000}}, provider="openai")
    cost = client.cost()
    assert (cost.amount, cost.ceiling_meters) == (Decimal("0.143"), ["llm_tokens_input"])


def test_money_is_exact_and_rounds_up(agent):
    with agent.client() as client, localcontext() as context:
        context.prec = 2
        for cost in ("1.234567891", "0.0000000011", "1e-999999999", 1, "0"):
            client.record(cost=cost)
        assert str(client.budgets()[0].used) == "2.234567894"


def test_invalid_arguments_record_nothing(connect):
    client = connect()
    calls = [lambda n=n: client.record({"tokens": n}) for n in (-1, 1.0, True, "1", 2**63)]
    calls += [lambda c=c: client.record(cost=c) for c in (-0.1, float("inf"), "-1", "NaN", "$1", "1e999999999")]
    calls += [
        client.record,
        lambda: client.record({"Tokens": 1}),
        lambda: client.record({"cost_usd": 1}, cost=1),
        lambda: client.record(cost=1, currency="dollars"),
        lambda: client.record({"tokens": 1}, dims={"a": 1}),
        lambda: client.record({"tokens": 1}, dims={"a": "\ud800"}),
        lambda: client.record({"tokens": 1}, idempotency_key=""),
        lambda: client.reserve("tokens", 0),
        lambda: client.reserve("tokens", 1, ttl=86401),
        lambda: client.usage(start=datetime(2026, 1, 1)),
        lambda: client.usage(group_by="color"),
        lambda: client.record("tokens"),
        lambda: client.record({"tokens": 1}, dims=["a"]),
        lambda: client.usage(["tokens"]),
        lambda: client.usage(window=0),
        lambda: client.quotas(0),
        lambda: client.cost(group_by=5),
        lambda: client.cost(currency=5),
    ]
    for call in calls:
        with pytest.raises(creto.InvalidRequestError):
            call()
    assert client.usage(start=datetime(2020, 1, 1, tzinfo=UTC)) == []


def test_revoked_agent_is_refused(agent, connect):
    client = connect()
    client.record({"tokens": 1})
    agent.cluster.run("agent", "revoke", agent.name)
    with pytest.raises((creto.AuthenticationError, creto.DeniedError)):
        client.record({"tokens": 1})


def test_another_agents_account_is_denied(creto_cluster, agent):
    other = creto_cluster.create_agent()
    with other.client(sign=True, account=agent.account) as client, pytest.raises(creto.DeniedError):
        client.record({"tokens": 1})


def test_concurrent_callers_stay_within_the_quota(agent):
    async def tasks():
        async with agent.async_client() as client:
            calls = (client.record({"tokens": 60}) for _ in range(10))
            return await asyncio.gather(*calls, return_exceptions=True)

    with agent.client(sign=True) as client, ThreadPoolExecutor(10) as pool:
        futures = [pool.submit(client.record, {"tokens": 60}) for _ in range(10)]
        results = asyncio.run(tasks()) + [f.exception() or f.result() for f in futures]
        assert [type(r) for r in results].count(creto.Recorded) == 16
        assert [type(r) for r in results].count(creto.QuotaExceededError) == 4
        assert client.quotas("tokens")[0].used == 960


def test_usage_that_was_recorded_again_after_a_restore_is_the_same_request():
    sent = {5: "usage", 6: b"agent", 9: b"account", 12: {1: {"calls": 2}}}

    def stored(calls, token):
        return cbor.encode({**sent, 12: {1: {"calls": calls}, 6: True}, 14: {1: token}})

    lost = b"creto/lost-usage/v1\0\0\0"
    assert same_request(stored(2, lost), cbor.encode(sent))
    assert not same_request(stored(3, lost), cbor.encode(sent))
    assert not same_request(stored(2, b"a bearer token"), cbor.encode(sent))
