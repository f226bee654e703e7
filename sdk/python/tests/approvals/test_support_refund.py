"""The refund example against a real cluster, with the guide's policy and a mock provider.

Each call of `replica` loads the example again, so no test passes because of a process's state.
"""

import importlib.util
import re
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path

import httpx
import pytest

import creto
from creto.testing import DevCluster

SDK = Path(__file__).parents[2]
GUIDE = (SDK.parents[1] / "docs/guides/frameworks.md").read_text("utf-8")
FILES = dict(re.findall(r"cat >(\S+) <<'EOF'\n(.*?)EOF", GUIDE, re.S))
SCOPE = "refund,quota.reserve,quota.close,subaccount.charge,subaccount.create"


class Provider:
    """Pays once for each key. `faults` has what the next requests do instead."""

    def __init__(self):
        self.results, self.paid, self.faults, self.lock = {}, [], [], threading.Lock()

    def pay(self, key, customer, order, amount):
        with self.lock:
            fault = self.faults.pop(0) if self.faults else ""
            if fault == "outage":
                raise httpx.ConnectError("no answer")
            if key not in self.results:
                self.results[key] = fault != "decline"
                if self.results[key]:
                    self.paid.append((order, amount))
            if fault == "crash":
                raise SystemExit
            return self.results[key]


def publish(cluster, directory, threshold="50000"):
    soft = FILES["soft.cedar"].replace("group.finance-approvers", "default")
    (directory / "soft.cedar").write_text(soft.replace("50000", threshold))
    (directory / "totals.yaml").write_text(FILES["totals.yaml"])
    chains = "- {name: default, steps: [{eligible: [dev-approver], approve: 1, timeout: 1h}]}"
    (directory / "chains.yaml").write_text(chains)
    flags = [f"--{path.stem}={path}" for path in directory.iterdir()]
    cluster.run("policy", "publish", *flags)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with DevCluster() as cluster:  # not the shared one, because tests move its clock
        cluster.run("meter", "define", "refunds", "--unit", "refund")
        publish(cluster, tmp_path_factory.mktemp("policy"))
        yield cluster


@pytest.fixture
def bot(cluster):
    return cluster.create_agent(scope=SCOPE)


@pytest.fixture
def provider():
    return Provider()


@pytest.fixture
def replica(bot, provider, monkeypatch):
    monkeypatch.setenv("CRETO_API_URL", ",".join(bot.cluster.urls))
    monkeypatch.setenv("CRETO_TOKEN", bot.token)
    loaded = []

    def load():
        spec = importlib.util.spec_from_file_location("agent", SDK / "examples/support_refund.py")
        loaded.append(module := importlib.util.module_from_spec(spec))
        monkeypatch.setitem(sys.modules, "agent", module)
        spec.loader.exec_module(module)
        module.pay = provider.pay
        return module

    yield load
    for module in loaded:
        module.client.close()


@pytest.fixture
def refund(replica):
    def refund(order, dollars, customer="acme"):
        agent = replica()
        return agent.request_refund(customer, agent.normalize(order), dollars * 100)

    return refund


@pytest.mark.parametrize("amounts", [[400] * 4, [100, 101, 102, 103]])
def test_replicas_pay_once(replica, provider, recorded, amounts):
    agents = [replica() for _ in amounts]
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda a, n: a.request_refund("acme", "a1", n * 100), agents, amounts))
    assert len(provider.paid) == 1
    assert recorded() == ["executed"]


def test_an_order_has_one_refund_however_it_is_written(refund, provider):
    assert "is paid" in refund("#E5", 20)
    assert "No new refund" in refund(" e5", 30)
    assert "is paid" in refund("E5", 40, customer="globex")
    assert provider.paid == [("e5", 2000), ("e5", 4000)]


@pytest.mark.parametrize("customer", ["acme", None], ids=["next message", "schedule"])
def test_approved_request_is_paid(cluster, bot, client, replica, refund, provider, customer):
    assert "waiting for finance" in refund("B2", 800)
    assert replica().finish_all(customer)
    cluster.approve(request := cluster.pending(bot)[0])
    assert replica().finish_all(customer)
    assert provider.paid == [("b2", 80000)]
    assert client.get_approval(request).outcome == "executed"


def test_correction_cancels_nothing(cluster, bot, client, refund, provider):
    refund("C3", 7000)
    refund("C3", 700)
    [request] = cluster.pending(bot)
    assert "70000 cents" in client.get_approval(request).comments[0].text
    cluster.approve(request)
    assert "700000 cents for order c3 is paid" in refund("C3", 0)
    assert provider.paid == [("c3", 700000)]


def test_outcome_follows_the_payment(cluster, bot, client, replica, refund, provider):
    refund("D4", 700)
    cluster.approve(request := cluster.pending(bot)[0])
    provider.faults = ["outage", "decline"]
    assert not replica().finish_all()
    assert client.get_approval(request).outcome == "claimed"
    assert replica().finish_all()
    assert client.get_approval(request).outcome == "failed"
    assert "waiting for finance" in refund("D4", 700)
    assert provider.paid == []


def test_declined_refund_can_be_tried_with_another_amount(refund, provider, recorded):
    provider.faults = ["decline"]
    assert "declined" in refund("D4", 20)
    assert "is paid" in refund("D4", 10)
    assert sorted(recorded()) == ["executed", "failed"]


def test_nothing_slips_past_finance(cluster, bot, refund, provider):
    refund("E5", 600)
    cluster.deny(*cluster.pending(bot))
    for spelling in "E5", "#e5":
        assert "waiting for finance" in refund(spelling, 5)
        cluster.deny(*cluster.pending(bot))
    assert "is paid" in refund("F6", 300)
    assert "waiting for finance" in refund("G7", 300)
    assert provider.paid == [("f6", 30000)]


def test_crash_after_the_payment(cluster, bot, replica, refund, provider, recorded):
    provider.faults = ["crash"]
    with pytest.raises(SystemExit):
        refund("H8", 10)
    cluster.run("kill-switch", "set", bot.name)
    assert not replica().finish_all()
    assert recorded() == ["claimed"]
    cluster.run("kill-switch", "clear", bot.name)
    assert replica().finish_all()
    assert (provider.paid, recorded()) == ([("h8", 1000)], ["executed"])


def test_no_retry_after_the_provider_may_have_forgotten_the_key(replica, refund, provider):
    provider.faults = ["crash"]
    with pytest.raises(SystemExit):
        refund("J9", 10)
    provider.results.clear()
    late = replica()
    late.RETRY_WINDOW = timedelta(days=-1)
    assert "No new refund" in late.request_refund("acme", "j9", 1000)
    assert provider.paid == [("j9", 1000)]


@pytest.mark.parametrize(
    ("edit", "paid"), [({"amount": 30000}, [("k1", 30000)]), ({"customer": "eve", "amount": 1}, [])]
)
def test_edit_can_change_only_the_amount(cluster, bot, client, replica, refund, provider, edit, paid):
    refund("K1", 900)
    [request] = cluster.pending(bot)
    cluster.edit(request, client.get_approval(request).parameters | edit)
    for _ in range(2):
        assert replica().finish_all()
    assert provider.paid == paid


def test_void_request_is_replaced(cluster, bot, client, replica, refund, provider, tmp_path):
    refund("L2", 900)
    [void] = cluster.pending(bot)
    publish(cluster, tmp_path, threshold="40000")
    try:
        deadline = time.monotonic() + 60
        while client.get_approval(void).outcome != "cancelled" and time.monotonic() < deadline:
            time.sleep(0.1)
        replica().finish_all()
        cluster.approve(*cluster.pending(bot))
        replica().finish_all()
    finally:
        publish(cluster, tmp_path)
    assert provider.paid == [("l2", 90000)]


def test_erased_refund_is_not_paid_again(cluster, client, replica, refund, provider):
    refund("M3", 10)
    agent = replica()
    paid = agent.read_order(agent.resource_of("acme", "m3")).request
    cluster.run("erase", "request", str(paid.id))
    assert client.get_approval(paid.id).arguments is None
    assert "is paid" in refund("M3", 20)
    assert provider.paid == [("m3", 1000)]


def test_report_needs_a_claim(cluster, bot, client, refund):
    refund("N4", 900)
    with pytest.raises(creto.ConflictError, match="not claimed"):
        client.report_approval(*cluster.pending(bot), "executed")


def test_expired_request_and_late_payment(cluster, bot, client, replica, refund, provider):
    provider.faults = ["outage"]
    assert "is queued" in refund("P5", 10)
    refund("Q6", 900)
    [expired] = cluster.pending(bot)
    cluster.run("dev", "clock", "advance", "2h")
    assert client.await_approval(expired, timeout=60).outcome == "expired"

    assert replica().finish_all()
    assert "finance checks" in refund("P5", 10)
    assert provider.paid == [("p5", 1000)]
    assert "waiting for finance" in refund("Q6", 900)
    assert cluster.pending(bot) != [expired]
