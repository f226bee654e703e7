"""Approvals across a restore of the cluster, and invalid requests, against scripted responses."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager

import httpx
import pytest

import creto


def respond(word: str) -> httpx.Response:
    outcome, _, digest = word.partition("/")
    if outcome == "missing":
        return httpx.Response(404, json={"kind": "not_found", "detail": "no such request"})
    if outcome == "restored":
        return httpx.Response(403, json={"kind": "restored", "detail": "restored"})
    if outcome == "claim":
        times = {"start_by_ns": str(4 * 10**18), "report_by_ns": str(4 * 10**18)}
        return httpx.Response(200, json={"fencing_token": "00", "reservation_ids": [], **times})
    if outcome == "report":
        return httpx.Response(200, json={"state": "executed"})
    request = {"request_id": "7", "request_digest": digest or "a", "deadline_ns": "0"}
    detail = {
        "approval": {**request, "reserve": [], "restored_to_ns": str(10**18)},
        "action": {"operation": "pay", "resource": "r", "run": "", "parameters": "{}"},
        "outcome": outcome,
        "comments": [],
        **dict.fromkeys(("suggested_parameters", "response", "console_url", "checkpoint"), ""),
        **dict.fromkeys(("not_before_ns", "supersedes"), "0"),
    }
    return httpx.Response(200, json={"allowed": False, "detail": detail})


@contextmanager
def scripted(script: str) -> Iterator[creto.Client]:
    """Provide a client whose calls get the script's answers in turn, and must use them all."""
    words = script.split()
    with creto.Client(urls="http://127.0.0.1:1", token="creto-api-" + "A" * 64) as client:
        client._http.close()
        client._http = httpx.Client(transport=httpx.MockTransport(lambda _: respond(words.pop(0))))
        yield client
    assert not words


def test_a_wrapped_call_waits_for_the_new_approval() -> None:
    with scripted("approved restored pending pending approved claim report") as client:

        @creto.require_approval(client=client, resource="r")
        def pay() -> str:
            return "paid"

        assert pay() == "paid"


def test_an_invalid_request_is_sent_once() -> None:
    actions = []

    def refuse(request: httpx.Request) -> httpx.Response:
        actions.append(json.loads(request.content)["action"])
        return httpx.Response(400, json={"kind": "invalid", "detail": "unknown field"})

    with scripted("") as client:
        client._http = httpx.Client(transport=httpx.MockTransport(refuse))
        with pytest.raises(creto.InvalidRequestError, match="unknown field"):
            client.request_approval("pay", {"rate": 0.5}, resource="r")
    assert [action["erasable"] for action in actions] == [True]


def test_a_claim_reports_the_restore() -> None:
    with scripted("approved restored pending") as client:
        with pytest.raises(creto.ApprovalPendingError) as error:
            client.claim_approval(7, {})
        assert error.value.approval.restored_to is not None


@pytest.mark.parametrize("answer", ["missing", "approved/other"])
def test_a_wait_notices_a_lost_request(answer: str) -> None:
    with scripted(f"pending {answer}") as client:
        with pytest.raises(creto.NotFoundError, match="request 7 is lost") as error:
            client.await_approval(7)
        assert error.value.kind == "request_lost"


@pytest.mark.parametrize("answer", ["missing", "pending/other"])
def test_a_lost_request_is_neither_cancelled_nor_commented(answer: str) -> None:
    with scripted(f"pending {answer} {answer}") as client:
        approval = client.get_approval(7)
        with pytest.raises(creto.NotFoundError, match="request 7 is lost"):
            client.cancel_approval(approval)
        with pytest.raises(creto.NotFoundError, match="request 7 is lost"):
            client.comment_on_approval(approval, "still needed")


@pytest.mark.parametrize("script", ["missing", "pending/other", "denied", "pending pending report"])
def test_a_reference_cancels_only_its_own_open_request(script: str) -> None:
    with scripted(script) as client:
        client.cancel_approval("7/a")
