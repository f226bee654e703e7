"""Runs the OpenMeter and Lago quickstart flows against Creto with the official clients.

Usage: quickstart.py API_URL API_KEY. TestPythonClients defines the meters, customer, quota and prices.
"""

import asyncio
import datetime
import sys
from collections.abc import Callable

import openmeter
import openmeter.aio
from corehttp.exceptions import HttpResponseError
from lago_python_client.client import Client as LagoClient
from lago_python_client.exceptions import LagoApiError
from lago_python_client.models import BatchEvent
from lago_python_client.models import Event as LagoEvent
from openmeter.models import Event, MeterQueryRequest


def expect(what: str, got: object, want: object) -> None:
    if got != want:
        sys.exit(f"{what}: got {got!r}, want {want!r}")


def expect_status(what: str, call: Callable[[], object], want: int) -> None:
    try:
        got = call()
    except (HttpResponseError, LagoApiError) as error:
        got = error.status_code
    expect(what, got, want)


def event(event_id: str, event_type: str, subject: str, **data: object) -> Event:
    now = datetime.datetime.now(datetime.timezone.utc)
    return Event(
        id=event_id, source="test", specversion="1.0", type=event_type, subject=subject, time=now, data=data
    )


def run_openmeter(client: openmeter.Client) -> None:
    # The subject is unknown, and the event lacks the property of the type's second meter.
    request = event("r1", "request", "visitor", method="GET", route="/hello")
    client.events.ingest_event(request)
    client.events.ingest_event(request)
    rows = client.meters.query_json("api_requests_total", subject=["visitor"]).data
    expect("requests", [(row.subject, row.value) for row in rows], [("visitor", 1)])
    rows = client.meters.query_json("api_requests_total", window_size="HOUR", group_by=["method", "route"]).data
    expect("groups", [dict(row.group_by) for row in rows], [{"method": "GET", "route": "/hello"}])

    client.events.ingest_events(
        [
            event("p1", "prompt", "acme", usage={"totalTokens": 100}, model="a"),
            event("p2", "prompt", "acme", usage={"totalTokens": "7"}, model="b"),
        ]
    )
    expect("tokens", client.meters.query_json("tokens_total").data[0].value, 107)
    only_b = MeterQueryRequest(filter_group_by={"model": ["b"]})
    expect("filtered tokens", client.meters.query("tokens_total", only_b).data[0].value, 7)
    expect_status(
        "malformed filter", lambda: client.meters.query_json("tokens_total", filter_group_by={"model": "b"}), 400
    )

    for value in (
        client.customer_entitlement.get_customer_entitlement_value("acme", "tokens_total"),
        client.customer_entitlement_v2.get_customer_entitlement_value("acme", "tokens_total"),
        client.customer.get_customer_access("acme").entitlements["tokens_total"],
    ):
        expect("entitlement", (value.has_access, value.balance, value.usage, value.overage), (True, 893, 107, 0))
    entitlements = client.customer_entitlement
    expect_status("no entitlement", lambda: entitlements.get_customer_entitlement_value("acme", "other"), 404)

    slugs = [meter.slug for meter in client.meters.list()]
    expect("meters", slugs, ["api_requests_duration", "api_requests_total", "storage", "tokens_total"])
    meter = client.meters.get("tokens_total")
    expect(
        "meter",
        (meter.aggregation, meter.event_type, meter.value_property, dict(meter.group_by)),
        ("SUM", "prompt", "$.usage.totalTokens", {"model": "$.model"}),
    )
    expect("events", [e.event.id for e in client.events.list(subject="acme")], ["p2", "p1"])
    (listed,) = client.events.list(id="r1")
    expect("event data", dict(listed.event.data), dict(request.data))
    expect("validation error", "duration_ms" in listed.validation_error, True)


async def run_openmeter_async(endpoint: str, key: str) -> None:
    async with openmeter.aio.Client(endpoint=endpoint, token=key) as client:
        await client.events.ingest_event(event("p3", "prompt", "acme", usage={"totalTokens": 1000}))
        value = await client.customer_entitlement.get_customer_entitlement_value("acme", "tokens_total")
        got = (value.has_access, value.balance, value.usage, value.overage)
        expect("exhausted entitlement", got, (False, 0, 1107, 107))


def run_lago(client: LagoClient) -> None:
    def storage(transaction_id: str, gb: float) -> LagoEvent:
        return LagoEvent(
            transaction_id=transaction_id, external_subscription_id="sub_1", code="storage", properties={"gb": gb}
        )

    metric = client.billable_metrics.find("storage")
    expect("metric", (metric.code, metric.aggregation_type, metric.field_name), ("storage", "sum_agg", "gb"))
    page = client.billable_metrics.find_all({"per_page": 3, "page": 2})
    expect("metrics", ([m.code for m in page["billable_metrics"]], page["meta"]["total_count"]), (["tokens_total"], 4))

    created = client.events.create(storage("t1", 10))
    expect_status("duplicate", lambda: client.events.create(storage("t1", 10)), 422)
    client.events.batch_create(BatchEvent(events=[storage("t2", 0.1 + 0.2), storage("t3", -4)]))
    expect("event", client.events.find("t1"), created)
    expect_status("unknown event", lambda: client.events.find("t0"), 404)

    usage = client.customers.current_usage("acme", "sub_1")
    charges = [(c.billable_metric.code, c.units, c.events_count, c.amount_cents) for c in usage.charges_usage]
    expect("current usage", (usage.currency, usage.amount_cents, charges), ("EUR", 315, [("storage", "6.3", 3, 315)]))


def main(api: str, key: str) -> None:
    with openmeter.Client(endpoint=f"{api}/openmeter", token=key) as client:
        run_openmeter(client)
        asyncio.run(run_openmeter_async(f"{api}/openmeter", key))
        run_lago(LagoClient(api_key=key, api_url=f"{api}/lago/"))
        expect("storage", client.meters.query_json("storage").data[0].value, 6.3)


if __name__ == "__main__":
    main(*sys.argv[1:])
