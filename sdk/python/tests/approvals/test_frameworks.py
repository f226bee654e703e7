"""The same scenarios for each framework that pauses a run at a tool call."""

import asyncio
import copy
import uuid

import agent_framework as af
import agents
import pytest
from agents import testing as scripted
from langchain_core.messages import AIMessage
from langchain_core.tools import tool
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, ToolRuntime
from langgraph.types import Command
from pydantic import Field

import creto
import creto.agent_framework
import creto.langgraph
import creto.openai_agents


class Run:
    """A run whose model calls `pay` once for each amount. Starting it again is a replay."""

    def __init__(self, *amounts, client=None):
        self.id, self.amounts, self.client = uuid.uuid4().hex, list(amounts), client
        self.paid, self.told = [], ""

    def calls(self):
        return [(f"{self.id}-{i}", {"amount": n}) for i, n in enumerate(self.amounts)]


class LangGraph(Run):
    def start(self):
        @tool
        @creto.langgraph.require_approval(client=self.client)
        def pay(amount: int, runtime: ToolRuntime, currency: str = "EUR") -> str:
            """Pay."""
            self.paid.append(amount)
            return "sent"

        calls = [{"id": id, "name": "pay", "args": args} for id, args in self.calls()]
        builder = StateGraph(MessagesState)
        builder.add_node("tools", ToolNode([pay]))
        builder.add_conditional_edges(START, creto.langgraph.route_tools)
        self.graph = builder.compile(checkpointer=InMemorySaver())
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
    def start(self):
        @creto.openai_agents.approval_tool(client=self.client, timeout=0)
        async def pay(context: agents.RunContextWrapper, amount: int, currency: str = "EUR") -> str:
            self.paid.append(amount)
            return "sent"

        calls = [scripted.function_call("pay", args, call_id=id) for id, args in self.calls()]
        model = scripted.ScriptedModel([calls, [scripted.assistant_message("done")]])
        self.agent = agents.Agent(name="payer", model=model, tools=[pay])
        return self.step("pay")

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

        class Model(af.FunctionInvocationLayer, af.BaseChatClient):
            async def _inner_get_response(self, *, messages, **_):
                told = [
                    c.result for m in messages for c in m.contents if c.type == "function_result"
                ]
                run.told = str(told)
                calls = [
                    af.Content.from_function_call(i, "pay", arguments=a) for i, a in run.calls()
                ]
                return af.ChatResponse(messages=af.Message("assistant", told or calls))

        middleware = [creto.agent_framework.ApprovalMiddleware()]
        run.agent = af.Agent(Model(), tools=[pay], middleware=middleware)
        run.session = run.agent.create_session(session_id=run.id)
        return run.step("pay")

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


@pytest.fixture(params=[LangGraph, OpenAIAgents, AgentFramework])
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


@pytest.mark.parametrize("name", ["langgraph", "openai_agents", "agent_framework"])
def test_example(name, check_example):
    check_example(name)
