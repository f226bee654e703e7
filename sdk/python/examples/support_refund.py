"""A support agent in LangGraph that pays each refund once. See docs/guides/frameworks.md.

Usage: MODEL=NAME CUSTOMER=ID THREAD=ID [PAYMENTS_URL=URL] python support_refund.py MESSAGE
       [PAYMENTS_URL=URL] python support_refund.py

CUSTOMER and THREAD stand for your application's session. After a restart, the same command
continues from refunds.db. Another MESSAGE replaces a refund that still waits for approval.
Without a MESSAGE, it finishes all customers' queued refunds. Run that on a schedule.
"""

import os
import sqlite3
import sys
import uuid
from contextlib import closing, suppress
from dataclasses import dataclass
from typing import Annotated, Any

import httpx
from langchain_anthropic import ChatAnthropic
from langchain_core.messages import AIMessage, AnyMessage, HumanMessage, ToolMessage
from langchain_core.runnables import RunnableConfig
from langchain_core.tools import InjectedToolCallId, tool
from langgraph.checkpoint.sqlite import SqliteSaver
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode
from langgraph.runtime import get_runtime

import creto
from creto.gateway import Gateway
from creto.langgraph import require_approval, resume, route_tools

DATABASE = "refunds.db"
SCHEMA = """
CREATE TABLE IF NOT EXISTS refunds (
    key TEXT PRIMARY KEY, call_id TEXT UNIQUE, customer TEXT, order_id TEXT, amount INTEGER,
    state TEXT DEFAULT 'queued', attempt INTEGER DEFAULT 0);
CREATE UNIQUE INDEX IF NOT EXISTS one_per_order ON refunds (customer, order_id)
    WHERE state IN ('queued', 'paid')"""
STATES = {
    "queued": "queued: the payment is not confirmed yet, and will be retried",
    "paid": "paid",
    "declined": "declined by the payment provider",
    "over_limit": "refused: the customer has no refunds left",
}

client = creto.Client()
gateway = Gateway(client).langchain_anthropic()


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


def finish(key: str) -> None:
    """Reserve, pay and settle a queued refund. Each step has a stored key, so a repeat is safe."""
    query = "SELECT customer, order_id, amount, attempt FROM refunds WHERE key = ?"
    [(customer, order, amount, attempt)] = sql(query, key)
    try:
        hold = client.reserve(
            "refunds", 1, customer=customer, idempotency_key=f"{key}/{attempt}", resume=True
        )
    except creto.LimitExceededError:
        state = "over_limit"
    except creto.DeniedError:  # such as by a kill switch; the same key would be refused forever
        sql("UPDATE refunds SET attempt = attempt + 1 WHERE key = ? AND attempt = ?", key, attempt)
        raise
    else:
        state = "paid" if pay(key, customer, order, amount) else "declined"
        hold.settle(1 if state == "paid" else 0)
    sql("UPDATE refunds SET state = ? WHERE key = ? AND state = 'queued'", state, key)
    if state == "paid":
        print(f"refunded {amount} cents to {customer}", flush=True)


def finish_interrupted(customer: str | None = None) -> bool:
    """Finish the queued refunds of one customer, or of all. Return whether none is left."""
    query = "SELECT key FROM refunds WHERE state = 'queued' AND customer = coalesce(?, customer)"
    for (key,) in sql(query, customer):
        try:
            # A kill switch refuses only a new reservation, and the refund may already have its own.
            client.reserve("refund_retries", 1).settle(0)
            finish(key)
        except (httpx.HTTPError, creto.CretoError) as error:
            print(f"refund {key} stays queued: {error}", flush=True)
    return not sql(query, customer)


def result_of(call_id: str) -> str | None:
    """Describe the current state of a tool call's refund, if the call has stored one."""
    rows = sql("SELECT amount, order_id, state FROM refunds WHERE call_id = ?", call_id)
    for amount, order, state in rows:
        return f"The refund of {amount} cents for order {order} is {STATES[state]}."
    return None


@require_approval("refund", client=client, amounts="amount: USD, scale 2", exclude=["call_id"])
def checked_refund(customer: str, order: str, amount: int, call_id: str) -> str | None:
    """Policy and approvers see these arguments. The body runs only once it is authorized."""
    if customer != get_runtime(Session).context.customer:  # an approver can edit any argument
        raise NotRefundedError("A refund cannot go to another customer.")
    if amount <= 0:
        raise NotRefundedError("The amount must be positive.")
    key = uuid.uuid4().hex
    insert = "INSERT OR IGNORE INTO refunds VALUES (?, ?, ?, ?, ?, 'queued', 0) RETURNING key"
    if not sql(insert, key, call_id, customer, order, amount):
        raise NotRefundedError(f"Order {order} already has a refund.")
    with suppress(httpx.HTTPError, creto.CretoError):  # the money may have moved: keep it queued
        finish(key)
    if sql("SELECT 1 FROM refunds WHERE key = ? AND state NOT IN ('queued', 'paid')", key):
        raise NotRefundedError(result_of(call_id))
    return result_of(call_id)


@tool
def refund(order: str, amount: int, call_id: Annotated[str, InjectedToolCallId]) -> Any:
    """Refund one of the customer's orders. The amount is in USD cents."""
    return checked_refund(get_runtime(Session).context.customer, order, amount, call_id)


def obstacle(customer: str, order: str) -> str | None:
    """Return why a refund would fail, so that nobody is asked to approve it."""
    query = "SELECT state FROM refunds WHERE customer = ? AND order_id = ?"
    for (state,) in sql(query, customer, order):
        if state in ("queued", "paid"):
            return f"Order {order} already has a refund, which is {STATES[state]}."
    quotas = client.quotas("refunds", customer=customer, or_default=True)
    if any(quota.mode == "block" and quota.remaining < 1 for quota in quotas):
        return "The customer has no refunds left."
    return None


def refresh(message: AnyMessage) -> AnyMessage:
    """Update a tool's saved result. After a crash or an outage, its refund ends elsewhere."""
    if isinstance(message, ToolMessage) and (result := result_of(message.tool_call_id)):
        return ToolMessage(result, tool_call_id=message.tool_call_id)
    return message


def model(state: State) -> dict[str, list[AnyMessage]]:
    customer, messages = state["customer"], [refresh(message) for message in state["messages"]]
    chat = ChatAnthropic(model_name=os.environ["MODEL"], max_tokens_to_sample=1024, **gateway)
    bound = chat.bind_tools([refund], parallel_tool_calls=False)
    answer = bound.invoke(messages, extra_headers={"Creto-Customer": customer})
    # The tool runs again at each resume, so the check is here: it must not strand a request.
    for call in answer.tool_calls:
        if why := obstacle(customer, str(call["args"].get("order"))):
            return {"messages": [answer, *refuse(answer, why)]}
    return {"messages": [answer]}


def refuse(message: AnyMessage, why: str) -> list[AnyMessage]:
    calls = message.tool_calls if isinstance(message, AIMessage) else []
    return [ToolMessage(why, tool_call_id=call["id"], status="error") for call in calls]


def route(state: State) -> Any:
    refused = isinstance(state["messages"][-1], ToolMessage)
    return "model" if refused else route_tools(state, client=client)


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
    is_repeat = [m.content for m in messages if isinstance(m, HumanMessage)][-1:] == [text]
    step: Any = None  # the same message continues a turn that has tasks left
    if not (is_repeat and saved.tasks):
        for item in saved.interrupts:
            client.cancel_approval(item.value["creto_reference"])
        results = refuse(messages[-1], "Cancelled by a new message.") if messages else []
        # After a crash, the last messages may be in no checkpoint. The others merge by their IDs.
        step = {"customer": session.customer, "messages": [*messages, *results, HumanMessage(text)]}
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
    for statement in SCHEMA.split(";"):
        sql(statement)
    if len(sys.argv) == 1:
        sys.exit(0 if finish_interrupted() else 1)
    with SqliteSaver.from_conn_string(DATABASE) as saver:
        session = Session(os.environ["CUSTOMER"])
        print("agent:", reply(saver, session, os.environ["THREAD"], sys.argv[1]))
