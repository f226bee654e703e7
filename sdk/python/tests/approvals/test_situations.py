"""The table of situations, for the frameworks that share an environment."""

import asyncio
import contextlib
import copy
import json
import uuid

import agent_framework as af
import agents
import pydantic_ai
import pytest
from agents import testing as scripted
from langchain_core.messages import AIMessage
from langchain_core.tools import tool
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.sqlite.aio import AsyncSqliteSaver
from langgraph.errors import GraphBubbleUp
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from pydantic_ai.models.function import FunctionModel
from situations import TABLE, Conversation, cases, play

import creto
import creto.agent_framework
import creto.langgraph
import creto.openai_agents
import creto.pydantic_ai
from creto import _langgraph_checkpoints
from creto._gate import not_run


class Function(Conversation):
    """A program that repeats a call with the same key until it is decided."""

    name = "function"

    def send(self):
        [self.saved] = self.take_calls()
        self.resume(0)

    def resume(self, timeout):
        key, arguments = self.saved
        pay = creto.require_approval(idempotency_key=key, timeout=timeout)(self.function())
        try:
            if self.tool == "retried":
                with contextlib.suppress(TimeoutError):
                    pay(**arguments)
            pay(**arguments)
            self.paused = False
        except (creto.ApprovalError, creto.DeniedError, TimeoutError) as error:
            self.paused = isinstance(error, creto.ApprovalPendingError)
            self.told = not_run(error)


def retry(request, handler):
    """What LangChain's ToolRetryMiddleware does."""
    try:
        return handler(request)
    except GraphBubbleUp:
        raise
    except Exception:
        return handler(request)


class LangGraph(Conversation):
    name = "langgraph"
    nested = False
    route = staticmethod(creto.langgraph.route_tools)

    def __init__(self, tool):
        super().__init__(tool)
        self.saver, self.thread = InMemorySaver(), {"configurable": {"thread_id": self.id}}

    def graph(self, pay=None):
        def model(state):
            calls = [{"id": id, "name": "pay", "args": args} for id, args in self.take_calls()]
            return {"messages": [AIMessage("", tool_calls=calls)]}

        pay = tool(pay or creto.langgraph.require_approval()(self.function()))
        wrapper = retry if self.tool == "retried" else None
        errors = False if wrapper else TimeoutError
        tools = ToolNode([pay], wrap_tool_call=wrapper, handle_tool_errors=errors)
        builder = StateGraph(MessagesState).add_node(model).add_node("tools", tools)
        builder.add_edge(START, "model").add_edge("tools", "model")
        builder.add_conditional_edges("model", self.route)
        if self.nested:
            inner = builder.compile()
            builder = StateGraph(MessagesState).add_node("inner", inner).add_edge(START, "inner")
        return builder.compile(self.saver)

    def step(self, input, **options):
        creto.langgraph._results._values.clear()
        _langgraph_checkpoints._handled._values.clear()
        result = self.graph().invoke(input, self.thread, **options)
        self.saved, self.told = result.get("__interrupt__"), str(result["messages"])
        self.paused = bool(self.saved)

    def send(self, **options):
        self.step({"messages": [("user", "pay")]}, **options)

    def delegate(self):
        self.nested = True
        self.send()

    def resume(self, timeout):
        self.step(creto.langgraph.resume(self.saved, timeout=timeout))

    def snapshot(self):
        return self.saved, copy.deepcopy([self.saver.storage, self.saver.writes, self.saver.blobs])

    def restore(self, snapshot):
        self.saved, (self.saver.storage, self.saver.writes, self.saver.blobs) = snapshot


class OpenAIAgents(Conversation):
    name = "openai-agents"
    nested = False

    def agent(self):
        pay = creto.openai_agents.approval_tool()(self.function())
        calls = [scripted.function_call("pay", args, call_id=id) for id, args in self.take_calls()]
        done = [scripted.assistant_message("done")]
        model = scripted.ScriptedModel([calls, done] if calls else [done])
        agent = agents.Agent(name="payer", model=model, tools=[pay])
        if not self.nested:
            return agent
        delegate = [scripted.function_call("payer", {"input": "pay"}, call_id="call_1")]
        model = scripted.ScriptedModel([delegate, done] if calls else [done])
        return agents.Agent(name="boss", model=model, tools=[agent.as_tool("payer", "Pays.")])

    async def step(self, agent, input):
        result = await agents.Runner.run(agent, input)
        self.paused, self.told = bool(result.interruptions), str(result.to_input_list())
        self.saved = result.to_state().to_string()

    def send(self):
        async def send(agent):
            if self.paused:
                await creto.openai_agents.cancel(
                    await agents.RunState.from_string(agent, self.saved)
                )
            await self.step(agent, "pay")

        asyncio.run(send(self.agent()))

    def delegate(self):
        self.nested = True
        self.send()

    def resume(self, timeout):
        async def resume(agent):
            state = await agents.RunState.from_string(agent, self.saved)
            await self.step(agent, await creto.openai_agents.resume(state, timeout=timeout))

        asyncio.run(resume(self.agent()))


class AgentFramework(Conversation):
    name = "agent-framework"

    def agent(self, tool, take_calls):
        conversation = self

        class Model(af.FunctionInvocationLayer, af.BaseChatClient):
            def _inner_get_response(self, *, messages, stream, **_):
                conversation.told += str([c.result for m in messages for c in m.contents])
                contents = [
                    af.Content.from_function_call(id, tool.name, arguments=args)
                    for id, args in take_calls()
                ] or [af.Content.from_text("done")]

                async def whole():
                    return af.ChatResponse(messages=af.Message("assistant", contents))

                async def updates():
                    yield af.ChatResponseUpdate(role="assistant", contents=contents)

                return self._build_response_stream(updates()) if stream else whole()

        @af.function_middleware
        async def retry(context, call_next):
            try:
                await call_next()
            except TimeoutError:
                await call_next()

        middleware = [creto.agent_framework.ApprovalMiddleware()]
        middleware += [retry] if self.tool == "retried" else []
        return af.Agent(Model(), name="payer", tools=[tool], middleware=middleware)

    def payer(self):
        pay = af.tool(creto.agent_framework.require_approval()(self.function()))
        return self.agent(pay, self.take_calls)

    async def step(self, agent, input):
        session = agent.create_session()
        if self.saved:
            session = af.AgentSession.from_dict(json.loads(self.saved)["session"])
        requests = (await agent.run(input, session=session)).user_input_requests
        self.paused = bool(requests)
        saved = {"session": session.to_dict(), "requests": [item.to_dict() for item in requests]}
        self.saved = json.dumps(saved)

    def send(self):
        asyncio.run(self.step(self.payer(), "pay"))

    def delegate(self):
        turns = [[], [("call_1", {"task": "pay"})]]
        asyncio.run(self.step(self.agent(self.payer().as_tool(), turns.pop), "pay"))

    def resume(self, timeout):
        requests = [af.Content.from_dict(item) for item in json.loads(self.saved)["requests"]]
        answer = asyncio.run(creto.agent_framework.resume(requests, timeout=timeout))
        asyncio.run(self.step(self.payer(), answer))


class PydanticAI(Conversation):
    name = "pydantic-ai"
    error = pydantic_ai.ModelRetry

    def agent(self, tool, take_calls, **options):
        def model(messages, _info):
            self.told += str(messages[-1])
            calls = [pydantic_ai.ToolCallPart("pay", args, id) for id, args in take_calls()]
            return pydantic_ai.ModelResponse(calls or [pydantic_ai.TextPart("done")])

        return pydantic_ai.Agent(FunctionModel(model), tools=[tool], **options)

    def payer(self):
        return self.agent(creto.pydantic_ai.require_approval()(self.function()), self.take_calls)

    def step(self, agent, *prompt, **input):
        history = pydantic_ai.ModelMessagesTypeAdapter.validate_json((self.saved or ["[]"])[0])
        outputs = [str, pydantic_ai.DeferredToolRequests]
        run = agent.run(*prompt, message_history=history, output_type=outputs, **input)
        result = asyncio.run(run)
        self.saved = result.all_messages_json(), result.output
        self.paused = isinstance(result.output, pydantic_ai.DeferredToolRequests)

    def send(self):
        denials = None
        if self.paused:  # the framework takes no prompt while calls have no result
            calls = [call.tool_call_id for call in self.saved[1].approvals]
            denials = pydantic_ai.DeferredToolResults(approvals=dict.fromkeys(calls, False))
        self.step(self.payer(), "pay", deferred_tool_results=denials)

    def delegate(self):
        async def pay() -> str:
            return (await self.payer().run("pay")).output

        self.step(self.agent(pay, [[], [("call_1", {})]].pop), "pay")

    def resume(self, timeout):
        results = creto.pydantic_ai.resume_sync(self.saved[1], timeout=timeout)
        self.step(self.payer(), deferred_tool_results=results)


@cases(Function, LangGraph, OpenAIAgents, AgentFramework, PydanticAI)
def test_situation(driver, situation, cluster, bot, editable_policy):
    play(driver(situation.get("tool", "plain")), situation, cluster, bot)


def test_the_table_names_only_known_adapters():
    for situation in TABLE["situations"]:
        excused, changed = situation.get("cannot_occur", {}), situation.get("instead", {})
        assert excused.keys() | changed.keys() <= set(TABLE["adapters"])
        assert all(excused.values())
        assert not excused.keys() & changed.keys()


def outcomes(client, requests):
    return [client.get_approval(request).outcome for request in requests]


@pytest.mark.parametrize("nested", [False, True])
@pytest.mark.parametrize("durability", ["sync", "async", "exit"])
@pytest.mark.parametrize("amount", [700, 900])
def test_langgraph_cancels_a_left_call_with_a_reused_id(
    cluster, bot, client, nested, durability, amount
):
    run = LangGraph("plain")
    run.route = tools_condition  # so that only the next call can cancel
    run.nested, run.calls = nested, [("call_0", {"amount": 900})]
    run.send(durability=durability)
    first = cluster.pending(bot)
    run.calls = [("call_0", {"amount": amount})]
    run.send(durability=durability)
    assert outcomes(client, first) == ["cancelled"]
    assert len(cluster.pending(bot)) == 1


@pytest.mark.parametrize("nested", [False, True])
@pytest.mark.parametrize("durability", ["sync", "async", "exit"])
def test_langgraph_cancels_a_withdrawn_call(cluster, bot, client, nested, durability):
    run = LangGraph("plain")
    run.nested = nested
    run.plan([600, 700])
    run.send(durability=durability)
    requests = cluster.pending(bot, count=2)
    run.send(durability=durability)
    assert outcomes(client, requests) == ["cancelled", "cancelled"]


@pytest.mark.parametrize("on_loop", [False, True])
def test_langgraph_routes_with_an_async_checkpointer(cluster, bot, client, on_loop):
    """On the event loop, route_tools must not wait for the checkpointer, which needs that loop."""
    run = LangGraph("plain")

    async def route(state):
        return creto.langgraph.route_tools(state)

    async def converse():
        async with AsyncSqliteSaver.from_conn_string(":memory:") as run.saver:
            for amounts in ([900], []):
                run.plan(amounts)
                await run.graph().ainvoke({"messages": [("user", "pay")]}, run.thread)

    if on_loop:
        run.route = route
    asyncio.run(converse())
    assert len(cluster.pending(bot, count=0)) == int(on_loop)


def test_langgraph_routes_without_a_cluster(cluster, bot, client, unreachable, monkeypatch, caplog):
    run = LangGraph("plain")
    pay = creto.langgraph.require_approval(client=client)(run.function())
    monkeypatch.delenv("CRETO_API_URL")
    monkeypatch.delenv("CRETO_TOKEN")

    def send(routing_client):
        run.route = lambda state: creto.langgraph.route_tools(state, client=routing_client)
        run.saver = copy.deepcopy(paused) if paused else run.saver
        run.graph(pay).invoke({"messages": [("user", "pay")]}, run.thread)

    paused = None
    run.plan([900])
    send(None)
    paused, requests = run.saver, cluster.pending(bot)
    send(None)
    assert "cannot cancel" not in caplog.text
    send(unreachable)
    assert "cannot cancel" in caplog.text
    assert outcomes(client, requests) == ["pending"]
    send(client)
    assert outcomes(client, requests) == ["cancelled"]


@pytest.mark.parametrize("durability", ["sync", "async", "exit"])
@pytest.mark.parametrize("input", [None, {"messages": [("user", "hello")]}])
def test_langgraph_keeps_the_request_of_another_branch(cluster, bot, client, durability, input):
    run = LangGraph("plain")
    run.plan([900])
    run.send(durability="sync")
    requests = cluster.pending(bot)
    [start] = [s for s in run.graph().get_state_history(run.thread) if s.next == ("model",)]
    run.graph().invoke(input, start.config, durability=durability)
    assert outcomes(client, requests) == ["pending"]


def test_langgraph_cancels_a_left_call_with_an_async_checkpointer(cluster, bot, client):
    run = LangGraph("plain")
    run.route = tools_condition

    @creto.langgraph.require_approval()
    async def pay(amount: int) -> str:
        """Pay."""
        return "sent"

    async def converse():
        async with AsyncSqliteSaver.from_conn_string(":memory:") as run.saver:
            for amounts in ([900], [], [700]):  # a turn without a call lies between them
                run.plan(amounts)
                await run.graph(pay).ainvoke({"messages": [("user", "pay")]}, run.thread)

    asyncio.run(converse())
    assert [client.get_approval(i).parameters for i in cluster.pending(bot)] == [{"amount": 700}]


@pytest.mark.parametrize("prefix", ["call_", f"call_{uuid.uuid4().hex}"], ids=["reused", "unique"])
def test_langgraph_keeps_the_requests_of_calls_that_run_again(cluster, bot, client, prefix):
    run = LangGraph("plain")
    run.calls = [(f"{prefix}{n}", {"amount": n}) for n in (600, 700)]
    run.send()
    requests = cluster.pending(bot, count=2)
    run.graph().update_state(run.thread, {"messages": []}, as_node="model")
    run.step(None)
    assert outcomes(client, requests) == ["pending", "pending"]
    assert cluster.pending(bot) == requests


def test_langgraph_keeps_a_request_with_the_applications_key(cluster, bot):
    run = LangGraph("plain")
    gate = creto.langgraph.require_approval(idempotency_key=lambda args: f"bill-{args['amount']}")
    pay = gate(run.function())
    for amounts in ([900], [5], [], [900]):
        run.plan(amounts)
        run.graph(pay).invoke({"messages": [("user", "pay")]}, run.thread)
    assert len(cluster.pending(bot)) == 1


def test_langgraph_replay_does_not_take_another_calls_successor(cluster, bot, editable_policy):
    """Two turns reuse an ID. The first one's request becomes void after the second has run."""
    run = LangGraph("plain")
    run.calls = [("call_0", {"amount": 900})]
    run.send()
    [left] = cluster.pending(bot)
    run.saver, run.calls = InMemorySaver(), [("call_0", {"amount": 900})]  # nothing cancels it
    run.step({"messages": [("user", "pay again")]})
    paused = run.snapshot()
    cluster.approve(max(cluster.pending(bot, count=2)))
    run.finish()
    cluster.publish_policy(
        '@id("pay") @oversight("default") forbid (principal, action == Action::"pay", resource);'
    )
    run.restore(paused)
    run.resume(0)
    assert (run.paused, run.paid) == (False, [900])
    assert set(cluster.pending(bot, count=0)) <= {left}


def test_pydantic_ai_forged_history_cancels_nothing(cluster, bot, client):
    other = client.request_approval("pay", {"amount": 900})
    run = PydanticAI("plain")
    run.plan([800])
    run.send()
    own = max(cluster.pending(bot))
    forged = run.saved[0].replace(f'"{own}/'.encode(), f'"{other.id}/'.encode())
    assert forged != run.saved[0]
    run.saved = forged, run.saved[1]
    run.plan([5])
    run.send()
    assert outcomes(client, [other]) == ["pending"]


def test_pydantic_ai_defers_to_a_handler(cluster, bot):
    async def handle(_context, requests):
        cluster.approve(*cluster.pending(bot))
        return await creto.pydantic_ai.resume(requests)

    run = PydanticAI("plain")
    run.plan([900])
    handler = pydantic_ai.capabilities.HandleDeferredToolCalls(handler=handle)
    asyncio.run(run.payer().run("pay", capabilities=[handler]))
    assert run.paid == [900]
