"""A support agent in LangGraph that pays each refund once. See docs/guides/frameworks.md.

Usage: MODEL=NAME CUSTOMER=ID [PAYMENTS_URL=URL] python support_refund.py MESSAGE
       [PAYMENTS_URL=URL] python support_refund.py

CUSTOMER stands for your application's session. Without a MESSAGE, it finishes all customers'
approved and interrupted refunds. Run that on a schedule. The ledger has all of the state.
"""

import hashlib
import itertools
import os
import re
import sys
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

import httpx
from langchain_anthropic import ChatAnthropic
from langchain_core.messages import AnyMessage, HumanMessage
from langchain_core.tools import tool
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from langgraph.runtime import get_runtime

import creto
from creto.gateway import Gateway

RETRY_WINDOW = timedelta(hours=23)  # shorter than the provider's and the ledger's keys last
DECISION_WINDOW = timedelta(days=31)  # longer than a request can wait for finance
UNPAID = ("denied", "responded", "withdrawn", "edited", "expired", "lapsed", "cancelled", "failed")
ACTIONABLE = ("approved", "claimed", "unknown", "denied", "expired", "lapsed")
DESCRIPTIONS = {
    "pending": "waiting for finance",
    "approved": "approved, and will be paid",
    "claimed": "queued: the payment is not confirmed yet",
    "unknown": "delayed: finance checks whether it was paid",
    "executed": "paid",
    "failed": "declined by the payment provider, or over the customer's limit",
}

client = creto.Client()


@dataclass(frozen=True)
class Session:
    customer: str


@dataclass(frozen=True)
class Order:
    """What the ledger knows about an order's refund."""

    resource: str
    key: str  # of the current attempt's request, reservation and payment
    request: creto.Approval | None  # the one that is open or paid, or else the last one
    asked: int  # how many requests finance has received


def pay(key: str, customer: str, order: str, amount: int) -> bool:
    """Return whether the provider paid, or raise httpx.HTTPError if that is unknown.

    Replace this with your provider's call. It must give the same result for the same key, and
    decline an order that is not the customer's or is past your refund period.
    """
    if not (url := os.getenv("PAYMENTS_URL")):
        return True  # a dry run
    body = {"customer": customer, "order": order, "amount": amount}
    response = httpx.post(url, json=body, headers={"Idempotency-Key": key}, timeout=60)
    if response.status_code == httpx.codes.PAYMENT_REQUIRED:
        return False
    response.raise_for_status()
    return True


def normalize(order: str) -> str:
    """Return an order's ID as the provider gets it, so that "#E5" and "e5" are one order."""
    return re.sub(r"[#\s]", "", order).casefold()


def resource_of(*ids: str) -> str:
    """Name a customer, or a customer's order. Resources cannot be erased, so this has no IDs."""
    return "refund:" + "/".join(hashlib.sha256(i.encode()).hexdigest()[:32] for i in ids)


def read_order(resource: str) -> Order:
    """Find the order's current key. A key ends with a request that can no longer be paid."""
    requests = []
    for attempt in itertools.count():
        key = f"{resource}/{attempt}"
        if (request := client.find_approval("refund", key, resource=resource)) is not None:
            requests.append(request)
        if request is None or request.outcome not in UNPAID:
            break
    asked = client.list_approvals(resource_prefix=resource)  # retention keeps these forever
    requests += asked
    last = max(requests, key=lambda r: r.id, default=None)
    current = next((r for r in requests if r.outcome not in UNPAID), last)
    return Order(resource, key, current, len(asked))


def ask(order: Order, arguments: dict[str, Any], edited: creto.Approval | None = None) -> None:
    """Request a refund. Of several replicas, the first gets the key, and the others its request."""
    with suppress(creto.ConflictError):
        client.request_approval(
            "refund",
            arguments,
            resource=order.resource,
            idempotency_key=order.key,
            supersedes=edited,
        )


def ask_again(order: Order, request: creto.Approval) -> None:
    """Follow finance's edit of the amount, or replace a request that a policy change voided."""
    if not request.created_at or request.created_at < datetime.now(UTC) - DECISION_WINDOW:
        return  # retention may have pruned its replacement
    if request.outcome == "cancelled" and request.voided and request.arguments:
        ask(order, request.arguments)
    elif request.outcome == "edited" and (edit := request.suggested_parameters):
        amount = edit.get("amount")
        if type(amount) is int and amount > 0 and edit == request.parameters | {"amount": amount}:
            ask(order, edit, request)


def is_payable(request: creto.Approval) -> bool:
    if request.start_by is None:
        return request.outcome == "approved" and not request.voided
    return not request.reported and datetime.now(UTC) < request.start_by + RETRY_WINDOW


def finish(key: str, request: creto.Approval) -> None:
    """Claim, reserve, pay, settle and report. Any replica can repeat each step."""
    if request.stopped or not request.arguments:
        raise creto.DeniedError("a kill switch stops the agent, or the request was erased")
    if request.outcome == "approved":
        with suppress(creto.AlreadyClaimedError):
            client.claim_approval(request, request.parameters)
    customer, order, amount = (request.arguments[name] for name in ("customer", "order", "amount"))
    try:
        hold = client.reserve("refunds", 1, customer=customer, idempotency_key=key, resume=True)
    except creto.LimitExceededError:  # every replica gets this result for the key
        paid = False
    else:
        paid = pay(key, customer, order, amount)
        hold.settle(1 if paid else 0)
    client.report_approval(request, "executed" if paid else "failed")
    if paid:
        print(f"refunded {amount} cents to {customer}", flush=True)


def advance(resource: str) -> Order:
    """Take an order's refund as far as it can go now, and return its state."""
    order = read_order(resource)
    try:
        if order.request is not None and order.request.outcome in ("edited", "cancelled"):
            ask_again(order, order.request)
            order = read_order(resource)
        if order.request is not None and is_payable(order.request):
            finish(order.key, order.request)
            order = read_order(resource)
    except (httpx.HTTPError, creto.CretoError) as error:  # the money may have moved: report nothing
        print(f"{resource} is unfinished: {error}", flush=True)
        order = read_order(resource)
    return order


def finish_all(customer: str | None = None) -> bool:
    """Advance one customer's large refunds, or all refunds. Return whether none is left to pay."""
    now = datetime.now(UTC)
    prefix = resource_of(customer) if customer else resource_of()
    found = client.list_approvals(
        states=ACTIONABLE, resource_prefix=prefix, since=now - DECISION_WINDOW
    )
    if not customer:  # too slow for each message
        found += client.list_approvals(
            states=ACTIONABLE, resource_prefix=prefix, since=now - RETRY_WINDOW, allowed=True
        )
    orders = [advance(resource) for resource in dict.fromkeys(r.resource for r in found)]
    return not any(o.request is not None and is_payable(o.request) for o in orders)


def describe(order: str, request: creto.Approval | None) -> str:
    if request is None:
        return f"Order {order} has no refund."
    if request.outcome == "pending":
        print("waiting for approval", request.id, request.url, flush=True)
    amount = request.parameters.get("amount", "some")  # unless it was erased
    state = DESCRIPTIONS.get(request.outcome, request.outcome)
    return f"The refund of {amount} cents for order {order} is {state}. {request.response}"


def request_refund(customer: str, order: str, amount: int) -> str:
    state = advance(resource_of(customer, order))
    if (request := state.request) is not None and request.outcome not in UNPAID:
        # A cancellation could overtake an approval, so finance gets a correction as a comment.
        if request.outcome == "pending" and amount != request.parameters.get("amount"):
            with suppress(creto.ConflictError):  # it was decided meanwhile
                text = f"The customer now asks for {amount} cents."
                client.comment_on_approval(request, text, idempotency_key=f"{request.id}/{amount}")
        return "No new refund was made. " + describe(order, request)
    if amount <= 0 or not order:
        return "A refund needs an order and a positive amount."
    quotas = client.quotas("refunds", customer=customer, or_default=True)
    if any(quota.mode == "block" and quota.remaining < 1 for quota in quotas):
        return "The customer has no refunds left."
    try:
        ask(state, {"customer": customer, "order": order, "amount": amount, "asked": state.asked})
    except creto.DeniedError as error:
        return f"The refund was refused: {error}"
    return describe(order, advance(state.resource).request)


@tool
def refund(order: str, amount: int) -> str:
    """Refund one of the customer's orders, in USD cents. To withdraw a waiting refund, pass 0."""
    return request_refund(get_runtime(Session).context.customer, normalize(order), amount)


@tool
def refund_status(order: str) -> str:
    """Return the current state of the refund for one of the customer's orders."""
    customer, order = get_runtime(Session).context.customer, normalize(order)
    return describe(order, advance(resource_of(customer, order)).request)


def model(state: MessagesState) -> dict[str, list[AnyMessage]]:
    gateway = Gateway(client).langchain_anthropic()
    chat = ChatAnthropic(model_name=os.environ["MODEL"], max_tokens_to_sample=1024, **gateway)
    bound = chat.bind_tools([refund, refund_status], parallel_tool_calls=False)
    headers = {"Creto-Customer": get_runtime(Session).context.customer}
    return {"messages": [bound.invoke(state["messages"], extra_headers=headers)]}


builder = StateGraph(MessagesState, context_schema=Session)
builder.add_node("model", model)
builder.add_node("tools", ToolNode([refund, refund_status]))
builder.add_edge(START, "model")
builder.add_conditional_edges("model", tools_condition)
builder.add_edge("tools", "model")


def reply(session: Session, text: str) -> str:
    finish_all(session.customer)
    result = builder.compile().invoke({"messages": [HumanMessage(text)]}, context=session)
    return str(result["messages"][-1].text)


if __name__ == "__main__":
    if len(sys.argv) == 1:
        sys.exit(0 if finish_all() else 1)
    print("agent:", reply(Session(os.environ["CUSTOMER"]), sys.argv[1]))
