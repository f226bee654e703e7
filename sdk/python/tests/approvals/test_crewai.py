import json

import pytest
from crewai import Agent, BaseLLM, Crew, Task
from crewai.flow import Flow, HumanFeedbackPending, human_feedback, listen, start
from crewai.flow.persistence import SQLiteFlowPersistence
from crewai.tools import tool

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

    Payment(persistence=SQLiteFlowPersistence(str(tmp_path / "flows.db"))).kickoff()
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
