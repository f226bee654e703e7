import asyncio
import base64
import json
import os
import time
from dataclasses import dataclass
from datetime import UTC, date, datetime
from decimal import Decimal

import pytest

import creto
from creto import _gate
from creto._parameters import decode, encode, loads, to_parameters
from creto_verify import cbor

BIG = {"amount": 900}


def test_claim_reports_and_settles(cluster, client):
    key = os.urandom(32)
    request = client.request_approval(
        "pay", BIG, checkpoint=b"step 3", checkpoint_key=key, reserve_budget="2"
    )
    assert not client.await_approval(request, timeout=0.05)
    with pytest.raises(creto.ApprovalPendingError):
        client.claim_approval(request, BIG)
    cluster.approve(request.id)
    approval = client.await_approval(request.id)
    assert approval.checkpoint(key) == b"step 3" and b"step" not in approval._checkpoint
    for wrong in (None, os.urandom(32)):
        with pytest.raises(creto.InvalidRequestError):
            approval.checkpoint(wrong)
    with pytest.raises(creto.ActionMismatchError):
        client.claim_approval(approval, {"amount": 901})
    with pytest.raises(KeyError), client.claim_approval(approval, BIG) as claim:
        claim.reservations[0].settle("0.25")
        raise KeyError
    with pytest.raises(creto.AlreadyClaimedError, match=r"failed \(check whether the action took effect"):
        client.claim_approval(approval, BIG)
    assert (client.budgets()[0].used, client.budgets()[0].reserved) == (Decimal("0.25"), 0)


def test_allowed_action_still_reserves(client):
    approval = client.request_approval("pay", {"amount": 5}, reserve_budget="3")
    with client.claim_approval(approval, {"amount": 5}):
        pass
    with pytest.raises(creto.BudgetExceededError):
        client.claim_approval(approval, {"amount": 5})


def test_late_start_and_failed_report(cluster, client, unreachable, caplog):
    late, lost = (client.request_approval("pay", BIG) for _ in range(2))
    cluster.approve(late.id)
    cluster.approve(lost.id)
    claim = client.claim_approval(late, BIG)
    claim._execution.start_by = datetime(2000, 1, 1, tzinfo=UTC)
    with pytest.raises(creto.ApprovalExpiredError), claim:
        pytest.fail("started late")
    with client.claim_approval(lost, BIG):
        client._operations._nodes = unreachable._operations._nodes
    assert "cannot report" in caplog.text


def test_decorator_declares_amounts(cluster, bot):
    @creto.require_approval(amounts="amount: EUR, scale 2", idempotency_key="units", timeout=0.05)
    def pay(amount: int):
        pytest.fail("ran without approval")

    with pytest.raises(creto.ApprovalPendingError) as pending:
        pay(900)
    shown = cluster.run("approval", "show", str(pending.value.approval.id))
    assert "wants to run pay (amount: 900 [9.00 EUR, says the agent])." in shown


def test_decorator_follows_edits(cluster, bot, background):
    @creto.require_approval(timeout=60)
    def pay(amount: int, fee: Decimal = Decimal("0.10"), note: str | None = None):
        return amount, fee, note

    assert pay(5) == pay(5) == (5, Decimal("0.10"), None)
    call = background(pay, 900, note="x")
    cluster.edit(*cluster.pending(bot), {"amount": 800, "fee": "2.00"})
    cluster.approve(*cluster.pending(bot))
    assert call.result() == (800, Decimal("2.00"), None)
    call = background(pay, 900)
    cluster.edit(*cluster.pending(bot), {"amount": 8, "fee": "free"})
    assert isinstance(call.exception(), creto.ApprovalEditedError)


def test_decorator_escapes_reserved_names(cluster, bot, client, background):
    @creto.require_approval(timeout=60)
    def pay(amount: int, purpose: str, purpose_: str):
        return purpose, purpose_

    call = background(pay, 900, "a", "b")
    [request] = cluster.pending(bot)
    assert client.get_approval(request).parameters == {**BIG, "purpose_": "a", "purpose__": "b"}
    cluster.edit(request, {"amount": 8, "purpose": "c", "purpose_": "d"})
    assert call.result() == ("c", "d")
    call = background(pay, 900, "a", "b")
    cluster.edit(*cluster.pending(bot), {"amount": 8, "purpose_": "c", "purpose__": "d"})
    assert call.result() == ("c", "d")


def test_edit_that_omits_an_argument(cluster, bot, client, background):
    @creto.require_approval(timeout=60)
    def pay(amount: int, rate: float = 1.0):
        return amount, rate

    call = background(pay, 900, 2.5)
    cluster.edit(*cluster.pending(bot), {"amount": 800})
    [request] = cluster.pending(bot)
    assert client.get_approval(request).parameters == {"amount": 800}
    cluster.approve(request)
    assert call.result() == (800, 1.0)
    call = background(pay, 900)
    cluster.edit(*cluster.pending(bot), {"rate": 2, "amount": 800})
    cluster.edit(*cluster.pending(bot), {"amount": 8})
    assert call.result() == (8, 1.0)


def test_decorator_refusals(cluster, bot, client):
    def pay(amount):
        pytest.fail("ran without approval")

    with pytest.raises(creto.DeniedError):
        creto.require_approval(pay)(200000)
    with pytest.raises(creto.ApprovalExpiredError, match="cancelled"):
        creto.require_approval(timeout=0)(pay)(900)
    with pytest.raises(creto.ConfigurationError, match="own key"), bot.client(sign=True) as own:
        creto.require_approval(client=own)(pay)(5)
    keyed = creto.require_approval(idempotency_key="k", timeout=0, follow_edits=False)(pay)
    for amount, decide, error in [
        (601, cluster.deny, creto.ApprovalDeniedError),
        (602, client.cancel_approval, creto.ApprovalCancelledError),
        (603, lambda id: cluster.edit(id, {"amount": 1}), creto.ApprovalEditedError),
    ]:
        with pytest.raises(creto.ApprovalPendingError) as pending:
            keyed(amount)
        decide(pending.value.approval.id)
        with pytest.raises(error):
            keyed(amount)
    assert client.await_approval(client.request_approval("pay", BIG, ttl=1)).outcome == "expired"


def test_questions_in_both_directions(cluster, bot, client, background):
    async def answer(comment, approval):
        return f"{comment.author} asked {comment.text}"

    @creto.require_approval(client=client, on_question=answer, timeout=60)
    async def pay(amount):
        return amount

    call = background(asyncio.run, pay(900))
    [request] = cluster.pending(bot)
    cluster.comment(request, "why?")
    while len(comments := client.await_approval(request, timeout=0.05).comments) < 2:
        assert not call.done()
    assert comments[1].text == "dev-approver asked why?"
    cluster.approve(request)
    assert call.result() == 900
    asked = background(client.ask_human, "Which account?", timeout=60)
    cluster.respond(*cluster.pending(bot), "The second.")
    assert asked.result() == "The second."


def test_the_log_confirms_no_guess_of_a_comment(cluster, client):
    request = client.request_approval("pay", BIG)
    for key, text in {"answer/1": "17", "answer/2": "18"}.items():
        for _ in range(2):
            client.comment_on_approval(request, text, idempotency_key=key)
    with pytest.raises(creto.ConflictError):
        client.comment_on_approval(request, "18", idempotency_key="answer/1")
    events = (
        json.loads(cluster.run("event", "get", str(comment.index), "-o", "json"))
        for comment in client.get_approval(request).comments
    )
    first, second = (cbor.decode(base64.b64decode(event["payload"])) for event in events)
    assert first[14] == second[14], "the events' intents depend on the text"


def test_any_json_up_to_the_limit(cluster, bot, client, background):
    @creto.require_approval(timeout=60)
    def pay(amount: int, page: dict):
        return page

    deep = {"text": 'é"' * 250_000}
    for _ in range(40):
        deep = {"child": [deep]}
    page = {"a b": [None, 0.5, 2**60], "": None, "é": deep}
    assert pay(5, page) == page
    call = background(pay, 900, page)
    [request] = cluster.pending(bot)
    approval = client.get_approval(request)
    assert approval.arguments == {"amount": 900, "page": page}
    assert approval.parameters["page"] == {"a b": [None, "0.5", str(2**60)], "é": deep}
    cluster.approve(request)
    assert call.result() == page
    with pytest.raises(creto.InvalidRequestError, match="the limit is 1048576"):
        pay(5, {"text": "x" * 2**20})


def test_policies_read_converted_values(client):
    exact = {"amount": 5, "fee": Decimal("1.50"), "rate": 0.1, "note": None}
    for name in ("purpose", "purpose_"):
        with pytest.raises(creto.DeniedError, match="converted"):
            client.request_approval("pay", {**exact, name: "x"})
    assert client.request_approval("pay", {**exact, "purpose__": "x"}).outcome == "allowed"


def test_a_claim_tells_null_from_a_missing_member(cluster, client):
    request = client.request_approval("pay", {**BIG, "rate": 0.5})
    cluster.approve(request.id)
    with pytest.raises(creto.ActionMismatchError):
        client.claim_approval(request, {**BIG, "rate": 0.5, "email": None})
    with client.claim_approval(request, request.parameters):
        pass


def test_edit_keeps_the_approvers_numbers(cluster, bot, client, background):
    @creto.require_approval(timeout=60)
    def pay(amount: int, fee: Decimal, rate: float | None = 1.0, note: str | None = "none"):
        return amount, fee, rate, note

    call = background(pay, 900, Decimal(1), note=None)
    edit = '--params={"amount":800.0,"fee":2.50,"rate":null}'
    cluster.run("approval", "edit", str(*cluster.pending(bot)), edit, "--as=dev-approver", "--yes")
    cluster.approve(*cluster.pending(bot))
    assert call.result() == (800, Decimal("2.5"), None, "none")


def test_an_allowed_call_runs_once_for_its_key(client):
    paid = []

    @creto.require_approval(idempotency_key=lambda args: args["invoice"])
    def pay(invoice, amount):
        paid.append(invoice)
        if invoice == "timeout":
            raise TimeoutError

    pay("good", 5)
    with pytest.raises(TimeoutError):
        pay("timeout", 5)
    for invoice, outcome in (("good", "executed"), ("timeout", "failed")):
        with pytest.raises(creto.AlreadyClaimedError) as replay:
            pay(invoice, 5)
        assert (replay.value.approval.outcome, replay.value.approval.recorded) == (outcome, True)
    assert paid == ["good", "timeout"]
    parameters = {"invoice": "good", "amount": 5}
    asked = client.request_approval("pay", parameters, idempotency_key="good", record=False)
    assert (asked.outcome, asked.id) == ("allowed", 0)


def test_an_allowed_call_without_a_key_runs_each_time(client, recorded):
    pay = creto.require_approval("pay")(lambda amount: amount)
    assert [pay(5), pay(5)] == [5, 5]
    assert recorded() == ["executed"] * 2


def test_a_call_whose_early_check_is_too_old_runs_once(client, recorded, monkeypatch):
    gate = _gate.Gate(lambda amount: "paid", "pay", {"idempotency_key": "k", "client": client})
    _gate.run(client._http, gate.check(client._operations, _gate.Call(gate, (5,), {})))
    monkeypatch.setattr(_gate, "_START_WINDOW", 0)
    assert gate.wrap()(5) == "paid"
    with pytest.raises(creto.AlreadyClaimedError, match=r"succeeded .* key only for another action"):
        gate.wrap()(5)
    assert sorted(recorded()) == ["executed", "failed"]


def test_a_recorded_request_is_claimed_once(client):
    options = {"idempotency_key": "k", "reserve_budget": "3"}
    approval = client.request_approval("pay", {"amount": 5}, **options)
    assert client.request_approval("pay", {"amount": 5}, **options).outcome == "claimed"
    with client.claim_approval(approval, {"amount": 5}) as claim:
        claim.reservations[0].settle("1")
    with pytest.raises(creto.AlreadyClaimedError):
        client.claim_approval(approval, {"amount": 5})
    assert (client.get_approval(approval.id).outcome, client.budgets()[0].used) == ("executed", 1)


def test_a_claim_keeps_an_unsettled_reservation_held(client):
    approval = client.request_approval(
        "pay", {"amount": 5}, record=True, reserve={"gpu_seconds": "60s"}, reserve_budget="3"
    )
    with pytest.raises(KeyError), client.claim_approval(approval, {"amount": 5}) as claim:
        claim.reservations[0].settle("2s")
        raise KeyError
    assert client.usage("gpu_seconds")[0].total == 2
    assert (client.budgets()[0].used, client.budgets()[0].reserved) == (0, 3)


def test_an_invalid_request_is_not_repeated_with_plain_parameters(client):
    sent = []
    client._http.event_hooks["request"] = [sent.append]
    with pytest.raises(creto.InvalidRequestError):
        client.request_approval("pay", BIG, resource="a space")
    assert len(sent) == 1


@dataclass
class Line:
    price: float
    due: date | None = None


def test_parameters():
    numbers = [5.0, 0.1, 1e-6, 1e-7, 1e16, 1.5e21, 2**53, Decimal("1.50"), True]
    texts = [5, "0.1", "0.000001", "1e-7", "10000000000000000", "1.5e+21", str(2**53), "1.50", True]
    arguments = encode({"a": numbers, "b": None, "c": Line(2)})
    assert to_parameters(arguments) == {"a": texts, "c": {"price": 2}}
    assert arguments["a"][:2] == [5, 0.1] and arguments["c"] == {"price": 2, "due": None}
    exact = ["0.1234567890123456789", "1e400"]
    assert loads(f'{{"a":[1.50,2.0,{",".join(exact)}]}}') == {"a": [1.5, 2, *exact]}
    for bad in (float("nan"), float("inf"), b"x", {1: 2}, {1}, Decimal("1e999999")):
        with pytest.raises(creto.InvalidRequestError):
            encode({"a": bad})
    suggested = [{"price": "2.5", "due": "2030-01-02"}]
    assert decode(suggested, list[Line], [Line(1)]) == [Line(2.5, date(2030, 1, 2))]
    wrong = [("5", int), (True, int), (5, str), (0.5, str), (0.5, int), (None, int), (1, bool)]
    for value, hint in [*wrong, ("nan", float)]:
        with pytest.raises(ValueError):
            decode(value, hint, None)


def edit_rules(cluster):
    """Void the open requests."""
    cluster.publish_policy(
        '@id("other") @oversight("default") forbid (principal, action, resource) '
        'when { action == Action::"pay" || action == Action::"ask" };'
    )


def successor(cluster, bot, voided):
    deadline = time.monotonic() + 60
    while (requests := cluster.pending(bot)) == [voided]:
        assert time.monotonic() < deadline, "nobody asked again"
    [request] = requests
    return request


def test_the_low_level_wait_returns_a_void_request(cluster, client, editable_policy):
    request = client.request_approval("pay", BIG, idempotency_key="invoice")
    edit_rules(cluster)
    assert client.await_approval(request).voided
    with pytest.raises(creto.ApprovalError, match="voided by a policy change"):
        client.claim_approval(request, BIG)
    second = client.request_approval("pay", BIG, idempotency_key="invoice")
    assert (second.outcome, second.voided) == ("pending", False)
    assert client.request_approval("pay", BIG, idempotency_key="invoice").id == second.id
    client.cancel_approval(second)
    assert client.request_approval("pay", BIG, idempotency_key="invoice").outcome == "cancelled"


def test_waits_without_a_key_ask_again(cluster, bot, client, background, editable_policy):
    answer = background(client.ask_human, "Which account?", timeout=60)
    [first] = cluster.pending(bot)
    edit_rules(cluster)
    cluster.respond(successor(cluster, bot, first), "savings")
    assert answer.result() == "savings"


def test_a_rule_edit_just_before_the_claim_asks_again(
    cluster, bot, background, editable_policy, monkeypatch
):
    claim = creto._approvals.Approvals.claim_call

    def claim_after_edit(*args):
        monkeypatch.setattr(creto._approvals.Approvals, "claim_call", claim)
        edit_rules(cluster)
        return claim(*args)

    monkeypatch.setattr(creto._approvals.Approvals, "claim_call", claim_after_edit)
    call = background(creto.require_approval("pay", timeout=60)(lambda amount: amount), 900)
    [first] = cluster.pending(bot)
    cluster.approve(first)
    cluster.approve(successor(cluster, bot, first))
    assert call.result() == 900


def test_a_cancelled_task_cancels_a_request_without_a_key(cluster, bot, client):
    async def interrupt():
        asked = asyncio.Event()

        @creto.require_approval(on_question=lambda *_: asked.set())
        async def pay(amount: int):
            pass

        task = asyncio.create_task(pay(900))
        [request] = await asyncio.to_thread(cluster.pending, bot)
        await asyncio.to_thread(cluster.comment, request, "Are you waiting?")
        await asked.wait()
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        return request

    assert client.get_approval(asyncio.run(interrupt())).outcome == "cancelled"
