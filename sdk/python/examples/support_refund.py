"""A support agent in LangGraph that pays each refund once. See docs/guides/frameworks.md.

Usage: MODEL=NAME CUSTOMER=ID THREAD=ID [PAYMENTS_URL=URL] python support_refund.py MESSAGE

CUSTOMER and THREAD stand for your application's session. After a restart, the same command
continues from refunds.db. Another MESSAGE replaces a refund that still waits for approval.
"""

import os
import sqlite3
import sys
import uuid
from contextlib import closing, suppress
from dataclasses import dataclass
from typing import Any

import httpx
from langchain_anthropic import ChatAnthropic
from langchain_core.messages import AIMessage, AnyMessage, HumanMessage, ToolMessage
from langchain_core.runnables import RunnableConfig
from langchain_core.tools import tool
from langgraph.checkpoint.sqlite import SqliteSaver
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode
from langgraph.runtime import get_runtime

import creto
from creto.gateway import Gateway
from creto.langgraph import require_approval, resume, route_tools

DATABASE = "refunds.db"
SCHEMA = """CREATE TABLE IF NOT EXISTS refunds (
    key TEXT PRIMARY KEY, customer TEXT, order_id TEXT, amount INTEGER, paid INTEGER DEFAULT 0,
    UNIQUE (customer, order_id))"""

client = creto.Client()
gateway = Gateway(client).langchain_anthropic()
chat = ChatAnthropic(model_name=os.environ["MODEL"], max_tokens_to_sample=1024, **gateway)


@dataclass(frozen=True)
class Session:
    customer: str


class State(MessagesState):
    customer: str


class NotRefundedError(Exception):
    """No money was paid. Creto records the call as failed, and the model is told."""


def sql(statement: str, *values: object) -> list[Any]:
    with closing(sqlite3.connect(DATABASE, timeout=30)) as db, db:
        return db.execute(statement, values).fetchall()


def pay(key: str, customer: str, order: str, amount: int) -> bool:
    """Return whether the provider paid, or raise httpx.HTTPError if that is unknown.

    Replace this with your provider's call. It must give the same result for the same key, and
    decline an order that is not the customer's.
    """
    if not (url := os.getenv("PAYMENTS_URL")):
        return True  # a dry run
    body = {"customer": customer, "order": order, "amount": amount}
    response = httpx.post(url, json=body, headers={"Idempotency-Key": key}, timeout=60)
    if response.status_code == httpx.codes.PAYMENT_REQUIRED:
        return False
    response.raise_for_status()
    return True


def finish(key: str, customer: str, order: str, amount: int) -> str:
    """Reserve, pay and settle a stored refund. Each step has the key, so a repeat is safe."""
    try:
        hold = client.reserve("refunds", 1, customer=customer, idempotency_key=key, resume=True)
    except creto.LimitExceededError:
        sql("DELETE FROM refunds WHERE key = ?", key)
        raise NotRefundedError("The customer has no refunds left.") from None
    try:
        paid = pay(key, customer, order, amount)
    except httpx.HTTPError:  # the money may have moved, so the unit stays reserved
        return f"The refund of order {order} is queued: the payment provider did not confirm it."
    hold.settle(1 if paid else 0)
    if not paid:
        sql("DELETE FROM refunds WHERE key = ?", key)
        raise NotRefundedError("The payment provider declined the refund.")
    sql("UPDATE refunds SET paid = 1 WHERE key = ?", key)
    print(f"refunded {amount} cents to {customer}", flush=True)
    return f"Refunded {amount} cents for order {order}."


def finish_interrupted(customer: str) -> None:
    """Finish the refunds that a crash or an outage has left. They were already authorized."""
    query = "SELECT key, customer, order_id, amount FROM refunds WHERE customer = ? AND NOT paid"
    for row in sql(query, customer):
        try:
            finish(*row)
        except (NotRefundedError, creto.CretoError) as error:
            print(f"cannot finish the refund of order {row[2]}: {error}", flush=True)


@require_approval("refund", client=client, amounts="amount: USD, scale 2")
def checked_refund(customer: str, order: str, amount: int) -> str:
    """Policy and approvers see these arguments. The body runs only once it is authorized."""
    if customer != get_runtime(Session).context.customer:  # an approver can edit any argument
        raise NotRefundedError("A refund cannot go to another customer.")
    if amount <= 0:
        raise NotRefundedError("The amount must be positive.")
    row = (uuid.uuid4().hex, customer, order, amount)
    if not sql("INSERT OR IGNORE INTO refunds VALUES (?, ?, ?, ?, 0) RETURNING key", *row):
        raise NotRefundedError(f"Order {order} already has a refund.")
    return finish(*row)


@tool
def refund(order: str, amount: int) -> Any:
    """Refund one of the customer's orders. The amount is in USD cents."""
    return checked_refund(get_runtime(Session).context.customer, order, amount)


def obstacle(customer: str, order: str) -> str | None:
    """Return why a refund would fail, so that nobody is asked to approve it."""
    if sql("SELECT 1 FROM refunds WHERE customer = ? AND order_id = ?", customer, order):
        return f"Order {order} already has a refund."
    quotas = client.quotas("refunds", customer=customer, or_default=True)
    if any(quota.mode == "block" and quota.remaining < 1 for quota in quotas):
        return "The customer has no refunds left."
    return None


def model(state: State) -> dict[str, list[AnyMessage]]:
    customer = state["customer"]
    bound = chat.bind_tools([refund], parallel_tool_calls=False)
    answer = bound.invoke(state["messages"], extra_headers={"Creto-Customer": customer})
    # The tool runs again at each resume, so the check is here: it must not strand a request.
    for call in answer.tool_calls:
        if why := obstacle(customer, str(call["args"].get("order"))):
            return {"messages": [answer, *refuse(answer, why)]}
    return {"messages": [answer]}


def refuse(message: AnyMessage, why: str) -> list[AnyMessage]:
    calls = message.tool_calls if isinstance(message, AIMessage) else []
    return [ToolMessage(why, tool_call_id=call["id"], status="error") for call in calls]


def route(state: State) -> Any:
    return "model" if isinstance(state["messages"][-1], ToolMessage) else route_tools(state)


builder = StateGraph(State, context_schema=Session)
builder.add_node("model", model)
builder.add_node("tools", ToolNode([refund], handle_tool_errors=NotRefundedError))
builder.add_edge(START, "model")
builder.add_conditional_edges("model", route)
builder.add_edge("tools", "model")


def was_replaced(request: int) -> bool:
    approval = client.get_approval(request)
    return approval.outcome == "cancelled" and not approval.voided


def reply(checkpointer: SqliteSaver, session: Session, thread: str, text: str) -> str:
    graph = builder.compile(checkpointer)
    config: RunnableConfig = {"configurable": {"thread_id": thread}}
    saved = graph.get_state(config)
    if saved.values.get("customer", session.customer) != session.customer:
        raise PermissionError(f"thread {thread} belongs to another customer")
    finish_interrupted(session.customer)

    messages: list[AnyMessage] = saved.values.get("messages", [])
    step: Any = None  # a repeated message continues the thread
    if [m.content for m in messages if isinstance(m, HumanMessage)][-1:] != [text]:
        for item in saved.interrupts:
            with suppress(creto.ConflictError):  # the request has already ended
                client.cancel_approval(item.value["creto_approval"])
        results = refuse(messages[-1], "Interrupted by a new message.") if messages else []
        step = {"customer": session.customer, "messages": [*results, HumanMessage(text)]}
    while True:
        result = graph.invoke(step, config, context=session, durability="sync")
        if not (interrupts := result.get("__interrupt__")):
            return str(result["messages"][-1].text)
        for item in interrupts:
            request = item.value
            print("waiting for approval", request["creto_approval"], request["url"], flush=True)
        step = resume(interrupts, client=client)
        # The process with a newer message has the thread now. Resuming would overwrite its state.
        if any(was_replaced(item.value["creto_approval"]) for item in interrupts):
            return "The refund request was cancelled."


if __name__ == "__main__":
    sql(SCHEMA)
    with SqliteSaver.from_conn_string(DATABASE) as saver:
        session = Session(os.environ["CUSTOMER"])
        print("agent:", reply(saver, session, os.environ["THREAD"], sys.argv[1]))
