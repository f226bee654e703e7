"""A shop that signs up its customers with Lago's Python client, and retries what has no answer.

Arguments: the URL, a token, and a JSON file of orders. It prints each customer that it has finished.
"""

import json
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import httpx
from lago_python_client.client import Client
from lago_python_client.exceptions import LagoApiError
from lago_python_client.models import Customer, Event, Subscription, Wallet, WalletTransaction

lago = Client(api_url=sys.argv[1] + "/lago/", api_key=sys.argv[2])


def retry(call: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + 180
    while True:
        try:
            return call()
        except (httpx.TransportError, LagoApiError) as e:
            if getattr(e, "status_code", 503) < 500 or time.monotonic() > deadline:
                raise
        time.sleep(0.5)


def send(order: dict[str, Any], call: Callable[[], Any]) -> Any:
    """Sends a request once, or twice at the same time and then again."""
    if not order["Repeats"]:
        return retry(call)
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(retry, [call, call]))
    return retry(call)


def use(order: dict[str, Any], month: str, pages: int, at: int | None) -> None:
    event = Event(
        transaction_id=f"{order['ID']}-{month}",
        external_subscription_id="sub-" + order["ID"],
        code="scan",
        timestamp=at,
        properties={"pages": pages},
    )

    def record() -> None:
        try:
            lago.events.create(event)
        except LagoApiError as e:
            if "value_already_exist" not in str(e.response):
                raise

    send(order, record)


def subscribe(order: dict[str, Any], plan: str) -> Any:
    subscription = Subscription(
        external_customer_id=order["ID"],
        external_id="sub-" + order["ID"],
        plan_code=plan,
        subscription_at=order["Start"],
    )
    return send(order, lambda: lago.subscriptions.create(subscription))


def buy_credit(order: dict[str, Any]) -> None:
    wallet = Wallet(
        external_customer_id=order["ID"],
        name="Credit of " + order["Name"],
        currency="USD",
        rate_amount="0.5",
        paid_credits="100",
        granted_credits="20",
    )
    wallet_id = send(order, lambda: lago.wallets.create(wallet)).lago_id
    top_up = WalletTransaction(
        wallet_id=wallet_id,
        paid_credits="80",
        metadata=[{"key": "idempotency_key", "value": "order-1"}],
    )
    added = send(order, lambda: lago.wallet_transactions.create(top_up))["wallet_transactions"]
    assert [t.amount for t in added] == ["40"], added


def serve(order: dict[str, Any]) -> None:
    customer = Customer(external_id=order["ID"], name=order["Name"], city="Springfield")
    assert send(order, lambda: lago.customers.create(customer)).currency == "USD"
    assert subscribe(order, order["Plan"]).status == "active"
    if order["Wallet"]:
        buy_credit(order)
    use(order, "last", order["PagesLastMonth"], order["UsedAt"])
    use(order, "this", order["PagesToday"], None)
    match order["Change"]:
        case "upgrade":
            changed = subscribe(order, "pro")
            assert (changed.plan_code, changed.previous_plan_code) == ("pro", "starter"), changed
        case "downgrade":
            changed = subscribe(order, "starter")
            assert (changed.plan_code, changed.next_plan_code) == ("pro", "starter"), changed
        case "cancel":
            changed = send(order, lambda: lago.subscriptions.destroy("sub-" + order["ID"]))
            assert changed.status == "terminated", changed
    print(order["ID"], flush=True)


def count(resource: Any, name: str, options: dict[str, Any]) -> int:
    page = retry(lambda: resource.find_all({"per_page": 7, **options}))
    total: int = page["meta"]["total_count"]
    assert len(page[name]) == min(7, total), page
    return total


orders = json.loads(Path(sys.argv[3]).read_text())
with ThreadPoolExecutor(8) as workers:
    list(workers.map(serve, orders))

canceled = sum(order["Change"] == "cancel" for order in orders)
assert count(lago.customers, "customers", {}) == len(orders)
assert count(lago.subscriptions, "subscriptions", {}) == len(orders) - canceled
assert count(lago.subscriptions, "subscriptions", {"status[]": "terminated"}) == canceled
assert lago.customers.find(orders[0]["ID"]).name == orders[0]["Name"]
assert count(lago.wallets, "wallets", {"external_customer_id": orders[0]["ID"]}) == 1
