"""A refund agent in LangGraph. See docs/guides/frameworks.md.

Usage: MODEL=NAME [THREAD=ID] python langgraph_refund.py PROMPT
After a restart, the same THREAD continues from refunds.db.
"""

import os
import sys
import uuid

from langchain_anthropic import ChatAnthropic
from langchain_core.messages import AnyMessage, HumanMessage
from langchain_core.runnables import RunnableConfig
from langchain_core.tools import tool
from langgraph.checkpoint.sqlite import SqliteSaver
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode

import creto
from creto.gateway import Gateway
from creto.langgraph import require_approval, resume, route_tools

client = creto.Client()


@tool
@require_approval(client=client, amounts="amount: USD, scale 2")
def refund(customer: str, amount: int) -> str:
    """Refund a customer. The amount is in USD cents."""
    print(f"refunded {amount} cents to {customer}", flush=True)
    return f"Refunded {amount} cents to {customer}."


gateway = Gateway(client).langchain_anthropic()
chat = ChatAnthropic(model_name=os.environ["MODEL"], max_tokens_to_sample=1024, **gateway)


def model(state: MessagesState) -> dict[str, list[AnyMessage]]:
    return {"messages": [chat.bind_tools([refund]).invoke(state["messages"])]}


builder = StateGraph(MessagesState)
builder.add_node("model", model)
builder.add_node("tools", ToolNode([refund], handle_tool_errors=creto.LimitExceededError))
builder.add_edge(START, "model")
builder.add_conditional_edges("model", route_tools)
builder.add_edge("tools", "model")

config: RunnableConfig = {"configurable": {"thread_id": os.getenv("THREAD") or uuid.uuid4().hex}}
with SqliteSaver.from_conn_string("refunds.db") as checkpointer:
    graph = builder.compile(checkpointer)
    prompt: MessagesState = {"messages": [HumanMessage(sys.argv[1])]}
    started = graph.get_state(config).values
    result = graph.invoke(None if started else prompt, config, durability="sync")
    while interrupts := result.get("__interrupt__"):
        for item in interrupts:
            request = item.value
            print("waiting for approval", request["creto_approval"], request["url"], flush=True)
        result = graph.invoke(resume(interrupts, client=client), config, durability="sync")
print("agent:", result["messages"][-1].text)
