"""A LangGraph agent whose payment waits for approval. Its model is a script."""

import sys
import uuid

from langchain_core.messages import AIMessage, AnyMessage, HumanMessage, ToolMessage
from langchain_core.runnables import RunnableConfig
from langchain_core.tools import tool
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode

from creto.langgraph import require_approval, resume, route_tools


@tool
@require_approval(reason="Invoice 1042 is due today.", amounts="amount: {currency}, minor units")
def pay(to: str, amount: int, currency: str = "EUR") -> str:
    """Pay a supplier. The amount is in cents."""
    print(f"paid {amount} {currency} cents to {to}", flush=True)
    return f"Sent {amount} {currency} cents to {to}."


def model(state: MessagesState) -> dict[str, list[AnyMessage]]:
    """Stands in for a chat model: it calls the tool, then repeats the result."""
    last = state["messages"][-1]
    if isinstance(last, ToolMessage):
        return {"messages": [AIMessage(last.content)]}
    call = {"id": "call-1", "name": "pay", "args": {"to": "acme", "amount": 60000}}
    return {"messages": [AIMessage("", tool_calls=[call])]}


builder = StateGraph(MessagesState)
builder.add_node("model", model)
builder.add_node("tools", ToolNode([pay]))
builder.add_edge(START, "model")
builder.add_conditional_edges("model", route_tools)
builder.add_edge("tools", "model")
graph = builder.compile(checkpointer=InMemorySaver())

# Running again with the same thread ID finds the same request, and does not pay twice.
thread = sys.argv[1] if len(sys.argv) > 1 else uuid.uuid4().hex
config: RunnableConfig = {"configurable": {"thread_id": thread}}
result = graph.invoke({"messages": [HumanMessage("Pay invoice 1042.")]}, config)
while interrupts := result.get("__interrupt__"):
    for item in interrupts:
        print("waiting for approval", item.value["creto_approval"], item.value["url"], flush=True)
    result = graph.invoke(resume(interrupts), config)
print("agent:", result["messages"][-1].content)
