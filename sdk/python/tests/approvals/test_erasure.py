"""Adapters put no digest of prompts or arguments in the log."""

import asyncio
import json
import time
import uuid

import agents
import pytest
from agents import testing as scripted
from langchain_core.messages import AIMessage, RemoveMessage
from langchain_core.tools import tool
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.graph.message import REMOVE_ALL_MESSAGES
from langgraph.prebuilt import ToolNode

import creto
import creto.langgraph
import creto.openai_agents
from creto_verify import cbor, completeness

THREAD = {"configurable": {"thread_id": "t"}}


class LangGraph:
    """A thread that clears its history at each prompt."""

    def __init__(self):
        self.saver, self.paid = InMemorySaver(), []

    def graph(self):
        @tool
        @creto.langgraph.require_approval()
        def pay(amount: int) -> str:
            """Pay."""
            self.paid.append(amount)
            return "sent"

        def model(state):
            call = {"id": "call_0", "name": "pay", "args": {"amount": self.amount}}
            return {"messages": [AIMessage("", tool_calls=[call])]}

        builder = StateGraph(MessagesState).add_node(model).add_node("tools", ToolNode([pay]))
        return builder.add_edge(START, "model").add_edge("model", "tools").compile(self.saver)

    def start(self, prompt, amount):
        self.amount = amount
        messages = [RemoveMessage(REMOVE_ALL_MESSAGES), ("user", prompt)]
        self.result = self.graph().invoke({"messages": messages}, THREAD)

    def replay(self):
        graph = self.graph()
        before = next(s for s in graph.get_state_history(THREAD) if s.next == ("model",))
        return str(graph.invoke(None, before.config))


class OpenAIAgents:
    """Runs whose provider always returns the same random-looking call ID."""

    call_id = f"call_{uuid.uuid4().hex}"

    def __init__(self):
        self.paid = []

    def agent(self, *responses):
        @creto.openai_agents.approval_tool(timeout=0)
        async def pay(amount: int) -> str:
            self.paid.append(amount)
            return "sent"

        model = scripted.ScriptedModel([*responses, [scripted.assistant_message("done")]])
        return agents.Agent(name="payer", model=model, tools=[pay])

    def start(self, prompt, amount):
        self.prompt, self.amount = prompt, amount
        call = scripted.function_call("pay", {"amount": amount}, call_id=self.call_id)
        self.result = asyncio.run(agents.Runner.run(self.agent([call]), prompt))

    def replay(self):
        self.start(self.prompt, self.amount)
        return str(self.result.to_input_list())


@pytest.fixture(params=[LangGraph, OpenAIAgents])
def framework(request):
    return request.param


def digests(data):
    """Return the byte strings in a CBOR value that can be a digest, also in embedded CBOR."""
    if isinstance(data, dict | list):
        return set().union(*map(digests, data.values() if isinstance(data, dict) else data))
    if not isinstance(data, bytes) or len(data) < 16:
        return set()
    return {data} if len(data) <= 32 else digests(cbor.decode(data))


def export(cluster, path, last):
    """Return the events of an export that reaches an index, by their indices."""
    events, deadline = {}, time.monotonic() + 60
    while last not in events:
        assert time.monotonic() < deadline, f"no export has event {last}"
        path.unlink(missing_ok=True)
        cluster.run("ledger", "export", "--payloads", "--out", str(path))
        with path.open("rb") as file:
            index = completeness.read_header(file).a - 1
            while (frame := completeness._frame(file))[0] != completeness.FRAME_END:
                if frame[0] == completeness.FRAME_LEAF:
                    index += 1
                else:
                    events[index] = frame[1]
    return events


def test_the_export_confirms_no_guess(framework, cluster, monkeypatch, tmp_path):
    # A digest that confirms a guess recurs with equal content, and not with other content.
    contents, bots = [("acme", 5), ("acme", 5), ("initech", 7)], []
    monkeypatch.setenv("CRETO_API_URL", ",".join(cluster.urls))
    with cluster.create_agent().client() as control:  # usage has such a digest
        requests = [[control.record({payee: 1}).index] for payee, _ in contents]
    for payee, amount in contents:
        bots.append(cluster.create_agent(scope="pay"))
        monkeypatch.setenv("CRETO_TOKEN", bots[-1].token)
        run = framework()
        for prompt in (f"pay {payee}", f"pay {payee} again"):
            run.start(prompt, amount)
        assert run.paid == [amount] * 2
    listed = json.loads(cluster.run("approval", "list", "--allowed", "--limit=0", "-o", "json"))
    requests += [[r["request_id"] for r in listed if r["agent"] == bot.id] for bot in bots]
    for request in requests[3]:
        cluster.run("erase", "request", str(request))
    events = export(cluster, tmp_path / "log", max(requests[-1]))
    logs = [digests([events[i] for i in ids]) for ids in requests]
    assert (logs[0] & logs[1]) - logs[2], "the test does not find an unsalted digest"
    assert not (logs[3] & logs[4]) - logs[5]


def test_calls_that_share_a_position_each_run_once(framework, bot):
    run = framework()
    for n in range(1, 7):
        run.start(f"pay {n}", 5)
        assert "already ran" in run.replay()
        assert run.paid == [5] * n
