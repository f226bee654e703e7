import json
import sqlite3
import tempfile
from contextlib import closing

import pytest
from crewai import Agent, BaseLLM, Crew, Task
from crewai.flow import Flow, HumanFeedbackPending, human_feedback, listen, router, start
from crewai.flow.persistence import SQLiteFlowPersistence
from crewai.tools import tool
from situations import TIMEOUT, Conversation, cases, in_background, play

import creto
from creto.crewai import ApprovalProvider, require_approval


def kickoff(*turns, **options):
    """Run a crew whose model pays a list of amounts in each turn. Return what was paid and told."""
    paid, told, turns = [], [], list(turns)

    @tool
    @require_approval(**{"timeout": 60} | options)
    def pay(amount: int) -> str:
        """Pay."""
        paid.append(amount)
        return "sent"

    class Model(BaseLLM):
        def supports_function_calling(self):
            return True

        def call(self, messages, *args, **kwargs):
            told[:] = [m["content"] for m in messages if m["role"] == "tool"]
            if not turns:
                return "done"
            return [
                {
                    "id": f"call-{len(turns)}-{amount}",
                    "function": {"name": "pay", "arguments": json.dumps({"amount": amount})},
                }
                for amount in turns.pop(0)
            ]

    agent = Agent(role="r", goal="g", backstory="b", llm=Model(model="scripted"), tools=[pay])
    task = Task(description="Pay.", expected_output="Text.", agent=agent)
    Crew(agents=[agent], tasks=[task], tracing=False).kickoff()
    return paid, " ".join(told)


def test_parallel_calls_are_decided_separately_and_run_once(cluster, bot, client, background):
    crew = background(kickoff, [600, 700], [700])
    requests = {
        client.get_approval(i).parameters["amount"]: i for i in cluster.pending(bot, count=2)
    }
    cluster.deny(requests[600], "wrong supplier")
    cluster.approve(requests[700])
    paid, told = crew.result()
    assert paid == [700]
    assert "wrong supplier" in told and "already used" in told


def test_equal_allowed_calls_all_run_and_are_recorded(bot, recorded):
    paid, _ = kickoff([5], [6], [5], [5])
    assert paid == [5, 6, 5, 5]
    assert recorded() == ["executed"] * 4


def test_an_allowed_call_runs_once_for_its_key(bot):
    assert [kickoff([5], [5], idempotency_key="invoice")[0] for _ in range(2)] == [[5], []]


def test_an_allowed_flow_is_recorded_once(bot, recorded, tmp_path):
    paid = []
    payment = ApprovalProvider(lambda amount: paid.append(amount), "pay")

    class Payment(Flow):
        _skip_auto_memory = True

        @start()
        @human_feedback(message="Pay?", provider=payment)
        def plan(self):
            return {"amount": 5}

        @listen(plan)
        def send(self, feedback):
            payment.run(self, feedback.output)

    flow = Payment(persistence=SQLiteFlowPersistence(str(tmp_path / "flows.db")))
    flow.kickoff()
    with pytest.raises(creto.AlreadyClaimedError):
        payment.run(flow, {"amount": 5})
    assert (paid, recorded()) == ([5], ["executed"])


def test_unreachable_cluster_runs_nothing(unreachable):
    paid, told = kickoff([5], client=unreachable)
    assert paid == [] and "no node can answer" in told


def test_flow_runs_only_the_approved_call_and_only_once(cluster, bot, tmp_path):
    paid, change = [], {}
    payment = ApprovalProvider(lambda amount: paid.append(amount), "pay", timeout=0)

    class Payment(Flow):
        _skip_auto_memory = True  # importing the vector database takes seconds

        @start()
        @human_feedback(message="Pay?", provider=payment)
        def plan(self):
            return {"amount": 900}

        @listen(plan)
        def send(self, feedback):
            payment.run(self, feedback.output | change)

    store = SQLiteFlowPersistence(str(tmp_path / "flows.db"))
    paused = Payment(persistence=store).kickoff()
    assert isinstance(paused, HumanFeedbackPending)
    early, changed, first, replay = (
        Payment.from_pending(paused.context.flow_id, store) for _ in range(4)
    )
    with pytest.raises(creto.ApprovalPendingError):
        early.resume("approved")
    cluster.approve(paused.callback_info["creto_approval"])
    change["amount"] = 901
    with pytest.raises(creto.ApprovalPendingError):
        changed.resume()
    change.clear()
    assert paid == []
    first.resume()
    with pytest.raises(creto.AlreadyClaimedError):
        replay.resume()
    assert paid == [900]


def test_a_timeout_cancels_the_request_of_a_kickoff(cluster, bot):
    paid, told = kickoff([900], timeout=0)
    assert paid == [] and "nobody decided" in told
    assert cluster.pending(bot, count=0) == []
    kickoff([900], timeout=0, idempotency_key="invoice")
    assert len(cluster.pending(bot)) == 1


class CrewRun(Conversation):
    """A crew, which runs in the background and waits inside its tool."""

    name = "crewai"

    def agent(self, role, turns, **options):
        conversation = self

        class Model(BaseLLM):
            def supports_function_calling(self):
                return True

            def call(self, messages, *args, **kwargs):
                conversation.told += str([m["content"] for m in messages if m["role"] == "tool"])
                return [
                    {"id": id, "function": {"name": name, "arguments": json.dumps(arguments)}}
                    for name, id, arguments in (turns.pop() if turns else [])
                ] or "done"

        return Agent(role=role, goal="g", backstory="b", llm=Model(model="scripted"), **options)

    def payer(self):
        calls = [("pay", *call) for call in self.take_calls()]
        turns = [calls] * (2 if self.tool == "retried" else 1)
        return self.agent("payer", turns, tools=[tool(require_approval()(self.function()))])

    def kickoff(self, *agents):
        task = Task(description="Pay.", expected_output="Text.", agent=agents[0])
        self.crew = in_background(Crew(agents=agents, tasks=[task], tracing=False).kickoff)

    def send(self):
        self.kickoff(self.payer())

    def delegate(self):
        work = {"task": "Pay.", "context": "", "coworker": "payer"}
        turns = [[("delegate_work_to_coworker", "call_1", work)]]
        self.kickoff(self.agent("boss", turns, allow_delegation=True), self.payer())

    def join(self):
        self.crew.result(TIMEOUT)


class FlowRun(Conversation):
    """A flow that plans again if the feedback is "change"."""

    name = "crewai-flow"

    def __init__(self, tool):
        super().__init__(tool)
        self.directory = tempfile.TemporaryDirectory()
        self.path = f"{self.directory.name}/flows.db"

    def flow(conversation):
        payment = ApprovalProvider(conversation.function())

        class Payment(Flow):
            _skip_auto_memory = True

            @start("again")
            @human_feedback(message="Pay?", provider=payment)
            def plan(self):
                return conversation.take_calls()[0][1]

            @router(plan)
            def route(self, feedback):
                return "again" if feedback.feedback == "change" else "go"

            @listen("go")
            def send(self):
                try:
                    payment.run(self, self.last_human_feedback.output)
                except (creto.ApprovalError, creto.DeniedError) as error:
                    conversation.told = str(error)

        return Payment

    def step(self, result):
        self.paused = isinstance(result, HumanFeedbackPending)
        if self.paused:
            self.saved = result

    def continue_with(self, feedback):
        store = SQLiteFlowPersistence(self.path)
        self.step(self.flow().from_pending(self.saved.context.flow_id, store).resume(feedback))

    def send(self):
        if self.paused:
            self.continue_with("change")
        else:
            self.step(self.flow()(persistence=SQLiteFlowPersistence(self.path)).kickoff())

    def resume(self, timeout):
        if timeout or not self.paused:
            return self.continue_with("")
        # A flow that is resumed too early waits in `run`. This is one that stops while it waits.
        arguments = self.saved.context.method_output
        flow = self.flow().from_pending(
            self.saved.context.flow_id, SQLiteFlowPersistence(self.path)
        )
        with pytest.raises(creto.ApprovalPendingError):
            ApprovalProvider(self.function(), timeout=0).run(flow, arguments)

    def snapshot(self):
        with closing(sqlite3.connect(self.path)) as source:
            source.backup(copy := sqlite3.connect(":memory:"))
        return self.saved, copy

    def restore(self, snapshot):
        self.saved, copy = snapshot
        with closing(sqlite3.connect(self.path)) as target:
            copy.backup(target)


@cases(CrewRun, FlowRun)
def test_situation(driver, situation, cluster, bot, editable_policy):
    play(driver(situation.get("tool", "plain")), situation, cluster, bot)
