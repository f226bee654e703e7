"""The same scenarios for each framework that pauses a run at a tool call."""

import asyncio
import copy
import json
import uuid
from dataclasses import dataclass, field

import agent_framework as af
import agents
import pydantic_ai
import pytest
from agents import testing as scripted
from langchain_core.messages import AIMessage, HumanMessage, RemoveMessage
from langchain_core.tools import tool
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.graph.message import REMOVE_ALL_MESSAGES
from langgraph.prebuilt import ToolNode, ToolRuntime, tools_condition
from langgraph.types import Command
from pydantic import BaseModel, Field
from pydantic_ai.models.function import FunctionModel

import creto
import creto.agent_framework
import creto.langgraph
import creto.openai_agents
import creto.pydantic_ai


class Run:
    """A run whose model calls `pay` once for each amount. Starting it again is a replay."""

    def __init__(self, *amounts, client=None, call_id=None, tool=None):
        self.id, self.amounts, self.client = uuid.uuid4().hex, list(amounts), client
        self.call_id, self.tool = call_id or self.id, tool
        self.paid, self.told = [], ""

    def calls(self):
        more = {"order": {"item": "desk"}} if self.tool else {}
        return [(f"{self.call_id}-{i}", {"amount": n, **more}) for i, n in enumerate(self.amounts)]


class LangGraph(Run):
    route = staticmethod(creto.langgraph.route_tools)

    def start(self):
        @tool
        @creto.langgraph.require_approval(client=self.client)
        def pay(amount: int, runtime: ToolRuntime, currency: str = "EUR") -> str:
            """Pay."""
            self.paid.append(amount)
            return "sent"

        if self.tool:
            pay = tool(creto.langgraph.require_approval()(self.tool))
        builder = StateGraph(MessagesState)
        builder.add_node("tools", ToolNode([pay]))
        builder.add_conditional_edges(START, self.route)
        self.graph = builder.compile(checkpointer=InMemorySaver())
        return self.next_turn()

    def next_turn(self):
        calls = [{"id": id, "name": "pay", "args": args} for id, args in self.calls()]
        return self.step({"messages": [AIMessage("", tool_calls=calls)]})

    def step(self, input):
        result = self.graph.invoke(input, {"configurable": {"thread_id": self.id}})
        self.paused, self.told = result.get("__interrupt__", []), str(result["messages"][1:])
        return len(self.paused)

    def resume(self):
        return self.step(creto.langgraph.resume(self.paused))

    def force(self):
        return self.step(Command(resume=True))


class OpenAIAgents(Run):
    prompt = "pay"

    def start(self):
        @creto.openai_agents.approval_tool(client=self.client, timeout=0)
        async def pay(context: agents.RunContextWrapper, amount: int, currency: str = "EUR") -> str:
            self.paid.append(amount)
            return "sent"

        if self.tool:
            pay = creto.openai_agents.approval_tool(timeout=0)(self.tool)
        calls = [scripted.function_call("pay", args, call_id=id) for id, args in self.calls()]
        model = scripted.ScriptedModel([calls, [scripted.assistant_message("done")]])
        self.agent = agents.Agent(name="payer", model=model, tools=[pay])
        return self.step(self.prompt)

    next_turn = start

    def step(self, input):
        self.result = asyncio.run(agents.Runner.run(self.agent, input))
        self.told = str(self.result.to_input_list())
        return len(self.result.interruptions)

    def restore(self):
        saved = self.result.to_state().to_string()
        return asyncio.run(agents.RunState.from_string(self.agent, saved))

    def resume(self):
        return self.step(asyncio.run(creto.openai_agents.resume(self.restore())))

    def force(self):
        state = self.restore()
        state.approve(*state.get_interruptions())
        return self.step(state)


class AgentFramework(Run):
    def start(run):
        @af.tool
        @creto.agent_framework.require_approval(client=run.client)
        def pay(amount: int, currency: str = "EUR") -> str:
            run.paid.append(amount)
            return "sent"

        if run.tool:
            pay = af.tool(creto.agent_framework.require_approval()(run.tool))

        class Model(af.FunctionInvocationLayer, af.BaseChatClient):
            async def _inner_get_response(self, *, messages, **_):
                start = max(i for i, m in enumerate(messages) if m.text == "pay")
                contents = [c for m in messages[start:] for c in m.contents]
                told = [c.result for c in contents if c.type == "function_result"]
                run.told = str(told)
                calls = [
                    af.Content.from_function_call(i, "pay", arguments=a) for i, a in run.calls()
                ]
                return af.ChatResponse(messages=af.Message("assistant", told or calls))

        middleware = [creto.agent_framework.ApprovalMiddleware()]
        run.agent = af.Agent(Model(), tools=[pay], middleware=middleware)
        run.session = run.agent.create_session(session_id=run.id)
        return run.next_turn()

    def next_turn(self):
        return self.step("pay")

    def step(self, input):
        async def run():
            return await self.agent.run(input, session=self.session)

        self.paused = asyncio.run(run()).user_input_requests
        self.session = af.AgentSession.from_dict(copy.deepcopy(self.session.to_dict()))
        return len(self.paused)

    def resume(self):
        return self.step(asyncio.run(creto.agent_framework.resume(self.paused)))

    def force(self):
        return self.step(af.Message("user", [self.paused[0].to_function_approval_response(True)]))


class PydanticAI(Run):
    def start(self):
        self.history = b"[]"
        return self.next_turn()

    def next_turn(self):
        return self.step(user_prompt="pay", conversation_id=self.id)

    def model(self, messages, _info):
        if any(isinstance(part, pydantic_ai.UserPromptPart) for part in messages[-1].parts):
            parts = [pydantic_ai.ToolCallPart("pay", args, id) for id, args in self.calls()]
            return pydantic_ai.ModelResponse(parts)
        return pydantic_ai.ModelResponse([pydantic_ai.TextPart("done")])

    def step(self, **input):
        """Each step has a new agent and a parsed history, as after a restart."""

        def pay(context: pydantic_ai.RunContext, amount: int, currency: str = "EUR") -> str:
            self.paid.append(amount)
            return "sent"

        agent = pydantic_ai.Agent(
            FunctionModel(self.model),
            output_type=[str, pydantic_ai.DeferredToolRequests],
            tools=[creto.pydantic_ai.require_approval(client=self.client)(self.tool or pay)],
        )
        history = pydantic_ai.ModelMessagesTypeAdapter.validate_json(self.history)
        result = asyncio.run(agent.run(message_history=history, **input))
        self.history = result.all_messages_json()
        self.paused, self.told = result.output, self.history.decode()
        return len(getattr(self.paused, "approvals", ()))

    def resume(self):
        return self.step(deferred_tool_results=asyncio.run(creto.pydantic_ai.resume(self.paused)))

    def force(self):
        return self.step(deferred_tool_results=self.paused.build_results(approve_all=True))


@pytest.fixture(params=[LangGraph, OpenAIAgents, AgentFramework, PydanticAI])
def framework(request):
    return request.param


def test_only_the_approved_call_runs_and_only_once(framework, cluster, bot, client):
    run = framework(900)
    assert run.start() == 1
    [request] = cluster.pending(bot)
    assert client.get_approval(request).parameters == {"amount": 900, "currency": "EUR"}
    run.force()  # a resume without a grant
    assert run.paid == []
    assert run.start() == 1
    cluster.approve(request)
    changed = copy.copy(run)
    changed.amounts = [901]
    assert changed.start() == 1
    changed.force()
    assert run.paid == []
    assert (run.resume(), run.paid) == (0, [900])
    assert client.get_approval(request).outcome == "executed"
    assert (run.start(), run.paid) == (0, [900])
    assert "already used" in run.told


def test_parallel_calls_are_decided_separately(framework, cluster, bot, client):
    run = framework(5, 600, 700, 800, 200000)
    assert run.start() == 3
    requests = {client.get_approval(i).parameters["amount"]: i for i in cluster.pending(bot)}
    cluster.approve(requests[700])
    assert (run.resume(), run.paid) == (2, [5, 700])
    cluster.deny(requests[600], "wrong supplier")
    cluster.edit(requests[800], {"amount": 80})  # currency has a default
    assert (run.resume(), run.paid) == (0, [5, 700, 80])
    assert "wrong supplier" in run.told and "forbidden by policies max" in run.told


def test_a_replay_does_not_repeat_an_allowed_call(framework, bot, recorded):
    run = framework(5)
    assert (run.start(), run.start(), run.paid) == (0, 0, [5])
    assert "already ran" in run.told
    assert recorded() == ["executed"]


def test_conversations_with_the_same_call_id_do_not_share_an_approval(framework, cluster, bot):
    first, second = framework(900, call_id="call"), framework(900, call_id="call")
    assert first.start() == 1
    cluster.approve(*cluster.pending(bot))
    assert (second.start(), second.paid) == (1, [])
    assert (first.resume(), first.paid) == (0, [900])
    cluster.approve(*cluster.pending(bot))
    assert (second.resume(), second.paid) == (0, [900])


def test_later_turns_may_reuse_a_call_id(framework, cluster, bot):
    run = framework(5, 900, call_id="call")
    for turn, begin in enumerate([run.start, run.next_turn, run.next_turn], 1):
        assert begin() == 1
        cluster.approve(*cluster.pending(bot))
        assert (run.resume(), run.paid) == (0, [5, 900] * turn)


def test_langgraph_replays_no_erased_call(cluster, bot):
    run = LangGraph(5, call_id="call")
    run.start()
    listed = json.loads(cluster.run("approval", "list", "--allowed", "--limit=0", "-o", "json"))
    [request] = [r["request_id"] for r in listed if r["agent"] == bot.id]
    cluster.run("erase", "request", str(request))
    with pytest.raises(creto.CretoError, match="could be a repeat"):
        run.start()
    run.next_turn()
    assert run.paid == [5, 5]


def test_openai_agents_tells_conversations_apart_by_their_input(cluster, bot):
    first = OpenAIAgents(900)
    second = OpenAIAgents(900, call_id=first.id)
    second.prompt = "pay again"
    first.start()
    cluster.approve(*cluster.pending(bot))
    assert (second.start(), second.paid) == (1, [])
    assert (first.resume(), first.paid) == (0, [900])


def test_openai_agents_resumes_an_agent_that_runs_as_a_tool(cluster, bot):
    run = OpenAIAgents(900, call_id="call")
    run.start()
    cluster.deny(*cluster.pending(bot))
    pay = scripted.function_call("pay", {"amount": 900}, call_id="call_0")
    delegate = scripted.function_call("payer", {"input": "pay"}, call_id="call_1")
    done = [scripted.assistant_message("done")]
    inner = run.agent.clone(model=scripted.ScriptedModel([[pay], done]))
    model = scripted.ScriptedModel([[delegate], done])
    run.agent = agents.Agent(name="boss", model=model, tools=[inner.as_tool("payer", "Pays.")])
    assert run.step("pay") == 1
    cluster.approve(*cluster.pending(bot))
    assert (run.resume(), run.paid) == (0, [900])


@pytest.mark.parametrize("restart", [False, True])
def test_langgraph_calls_that_share_a_task_run_once(cluster, bot, monkeypatch, restart):
    run = LangGraph(600, 700, 5)
    run.route = tools_condition
    run.start()
    for request in cluster.pending(bot, count=2):
        cluster.approve(request)
        if restart:
            monkeypatch.setattr(creto.langgraph, "_results", type(creto.langgraph._results)())
        run.step(creto.langgraph.resume(run.paused, timeout=0))
    assert (run.paused, sorted(run.paid)) == ([], [5, 600, 700])
    assert "not run" not in run.told and "status='error'" not in run.told
    told = run.told.count("'sent'"), run.told.count("already ran")
    assert told == ((1, 2) if restart else (3, 0))


def test_langgraph_node_may_repeat_an_allowed_call(cluster, bot):
    paid = []
    pay = creto.langgraph.require_approval("pay")(lambda amount: paid.append(amount))

    def node(state):
        for amount in (5, 5, 900):
            pay(amount)

    graph = StateGraph(MessagesState).add_node(node).add_edge(START, "node")
    graph, config = graph.compile(InMemorySaver()), {"configurable": {"thread_id": "t"}}
    paused = graph.invoke({"messages": []}, config)["__interrupt__"]
    cluster.approve(*cluster.pending(bot))
    graph.invoke(creto.langgraph.resume(paused), config)
    assert paid == [5, 5, 900]


def scripted_graph(paid, call_id, amounts, checkpointer=None):
    """A graph whose model answers each prompt with one payment after another."""

    @tool("transfer")
    @creto.langgraph.require_approval()
    def pay(amount: int) -> str:
        """Pay."""
        paid.append(amount)
        return "sent"

    def model(state):
        types = [message.type for message in reversed(state["messages"])]
        left = amounts[types[: types.index("human")].count("tool") :]
        calls = [{"id": call_id, "name": "transfer", "args": {"amount": n}} for n in left[:1]]
        return {"messages": [AIMessage("", tool_calls=calls)]}

    builder = StateGraph(MessagesState).add_node(model).add_node("tools", ToolNode([pay]))
    builder.add_edge(START, "model").add_edge("tools", "model")
    return builder.add_conditional_edges("model", creto.langgraph.route_tools).compile(checkpointer)


THREAD = {"configurable": {"thread_id": "t"}}


@pytest.mark.parametrize("prompt", [HumanMessage("pay"), ("user", "pay")], ids=["object", "tuple"])
def test_langgraph_time_travel_repeats_no_call(cluster, bot, prompt):
    paid = []
    graph = scripted_graph(paid, "call_0", [5, 5, 900], InMemorySaver())
    paused = graph.invoke({"messages": [prompt]}, THREAD)["__interrupt__"]
    cluster.approve(*cluster.pending(bot))
    graph.invoke(creto.langgraph.resume(paused), THREAD)
    for state in list(graph.get_state_history(THREAD)):
        result = graph.invoke(None, state.config)
        assert (paid, result.get("__interrupt__")) == ([5, 5, 900], None), state.metadata


def test_langgraph_cleared_history_is_not_a_replay(bot):
    paid = []
    graph = scripted_graph(paid, "call_0", [5], InMemorySaver())
    for turn in (1, 2, 3):
        graph.invoke({"messages": [RemoveMessage(REMOVE_ALL_MESSAGES), ("user", "pay")]}, THREAD)
        before = next(s for s in graph.get_state_history(THREAD) if s.next == ("tools",))
        graph.invoke(None, before.config)
        assert paid == [5] * turn


@pytest.mark.parametrize("kind", ["node", "subgraph"])
def test_langgraph_refuses_time_travel_that_it_cannot_check(bot, kind):
    paid = []
    pay = creto.langgraph.require_approval("pay")(lambda amount: paid.append(amount))
    node = (lambda state: pay(5)) if kind == "node" else scripted_graph(paid, "call_0", [5])
    builder = StateGraph(MessagesState).add_node("work", node).add_edge(START, "work")
    graph = builder.compile(InMemorySaver())
    graph.invoke({"messages": [("user", "pay")]}, THREAD)
    before = next(s for s in graph.get_state_history(THREAD) if s.next == ("work",))
    with pytest.raises(creto.ConfigurationError, match="idempotency_key"):
        graph.invoke(None, before.config)
    assert paid == [5]


class Order(BaseModel):
    item: str
    tags: list[str] = Field(default_factory=list)
    reference: uuid.UUID = Field(default_factory=uuid.uuid4)


@dataclass
class PlainOrder:
    item: str
    reference: uuid.UUID = field(default_factory=uuid.uuid4)


@pytest.mark.parametrize("kind", [Order, PlainOrder])
@pytest.mark.parametrize("framework", [LangGraph, OpenAIAgents, PydanticAI])
def test_a_generated_default_cannot_pause(framework, kind, cluster, bot, recorded):
    ordered = []

    def pay(amount: int, order: kind) -> str:
        """Pay."""
        ordered.append(amount)
        return "sent"

    run = framework(5, 900, tool=pay)
    assert (run.start(), ordered, recorded()) == (0, [5], ["executed"])
    assert "order.reference has a generated default" in run.told
    assert cluster.pending(bot, count=0) == []


@pytest.mark.parametrize("forgery", ["history", "override", "conversation"])
def test_pydantic_ai_forgery_runs_nothing(cluster, bot, forgery):
    run = PydanticAI(900)
    run.start()
    cluster.approve(*cluster.pending(bot))
    results = creto.pydantic_ai.resume_sync(run.paused)
    [(call_id, _)] = run.calls()
    if forgery == "history":
        run.history = run.history.replace(b'"amount":900', b'"amount":901')
    elif forgery == "override":
        results.approvals[call_id] = pydantic_ai.ToolApproved(override_args={"amount": 901})
    conversation = "other" if forgery == "conversation" else None
    assert run.step(deferred_tool_results=results, conversation_id=conversation) == 1
    assert run.paid == []


@pytest.mark.parametrize("given", [{}, {"reference": str(uuid.uuid4())}])
def test_pydantic_ai_checks_the_defaults_of_a_lone_model(bot, given):
    def pay(order: PlainOrder) -> str:
        return "sent"

    def model(messages, _info):
        call = pydantic_ai.ToolCallPart("pay", {"item": "desk", **given})
        return pydantic_ai.ModelResponse([pydantic_ai.TextPart("ok") if messages[1:] else call])

    agent = pydantic_ai.Agent(
        FunctionModel(model),
        output_type=[str, pydantic_ai.DeferredToolRequests],
        tools=[creto.pydantic_ai.require_approval("ask")(pay)],
    )
    result = asyncio.run(agent.run("pay"))
    assert isinstance(result.output, pydantic_ai.DeferredToolRequests) == bool(given)
    assert (b"generated default" in result.all_messages_json()) != bool(given)


def test_agent_framework_generates_no_default(cluster, bot):
    ordered = []

    def pay(amount: int, order: Order) -> str:
        """Pay."""
        ordered.append(order)
        return "sent"

    run = AgentFramework(900, tool=pay)
    assert run.start() == 1
    cluster.approve(*cluster.pending(bot))
    assert (run.resume(), ordered) == (0, [{"item": "desk"}])


def test_edit_uses_the_default_of_a_pydantic_field(cluster, bot, background):
    @creto.require_approval(timeout=60)
    def pay(amount: int, rate: float = Field(1.0)):
        return rate

    call = background(pay, 900, 2.5)
    cluster.edit(*cluster.pending(bot), {"amount": 8})
    assert call.result() == 1.0


def test_unreachable_cluster_runs_nothing(framework, unreachable):
    run = framework(5, client=unreachable)
    with pytest.raises(Exception, match="no node can answer"):
        run.start()
    assert run.paid == []
