"""Runs sdk/testdata/situations.json, which describes its steps, against an adapter."""

import json
import tempfile
import threading
import time
import uuid
from concurrent.futures import Future
from datetime import datetime
from pathlib import Path
from typing import Annotated

import pytest
from pydantic import AfterValidator, BaseModel, Field

TABLE = json.loads((Path(__file__).parents[3] / "testdata/situations.json").read_text())
TIMEOUT = 120  # seconds

_SOFT = """@id("pay") @oversight("default")
forbid (principal, action == Action::"pay", resource) when { context.amount > %d };"""
_HARD = """@id("all") permit (principal, action, resource);
@id("daily") forbid (principal, action == Action::"pay", resource)
when { context.totals.paid > %d };"""
_CHAINS = "- {name: default, steps: [{eligible: [dev-approver], approve: 1, timeout: 1h}]}"
_TOTALS = "- {name: paid, operations: [pay], amount: amount, scope: agent, period: day}"


class Order(BaseModel):
    item: str
    reference: uuid.UUID = Field(default_factory=uuid.uuid4)


class Conversation:
    """What the adapters' drivers share. They implement send, delegate and resume.

    `saved` is all that survives a step, and `paused` says whether a call waits.
    """

    name: str
    error = TimeoutError

    def __init__(self, tool):
        self.tool, self.id = tool, uuid.uuid4().hex
        self.paid, self.told, self.paused, self.saved = [], "", False, None
        self.calls, self._failures = [], int(tool in ("flaky", "retried"))

    def plan(self, amounts):
        """Set the IDs and arguments of the calls that the model makes next."""
        more = {"date": {"due": "2030-01-02T03:04:05Z"}, "generated": {"order": {"item": "desk"}}}
        arguments = [{"amount": amount, **more.get(self.tool, {})} for amount in amounts]
        self.calls = [(f"call_{uuid.uuid4().hex}", each) for each in arguments]

    def take_calls(self):
        calls, self.calls = self.calls, []
        return calls

    def function(self):
        def record(amount):
            if self._failures:
                self._failures -= 1
                raise self.error("the bank did not answer")
            self.paid.append(amount)
            return "sent"

        def plain(amount: int) -> str:
            return record(amount)

        def date(amount: int, due: datetime) -> str:
            assert due.year == 2030
            return record(amount)

        def generated(amount: int, order: Order) -> str:
            return record(amount)

        def scaled(amount: Annotated[int, AfterValidator(lambda n: n * 10)]) -> str:
            return record(amount)

        pay = {"date": date, "generated": generated, "scaled": scaled}.get(self.tool, plain)
        pay.__name__, pay.__doc__ = "pay", "Pay."
        return pay

    def snapshot(self):
        return self.saved

    def restore(self, snapshot):
        self.saved = snapshot

    def join(self):
        """Wait for a framework that runs by itself."""

    def finish(self):
        while self.paused:
            self.resume(TIMEOUT)


def cases(*drivers):
    """Parametrize a test with each driver and the situations that can occur in its framework."""
    assert {driver.name for driver in drivers} <= set(TABLE["adapters"])
    return pytest.mark.parametrize(
        ("driver", "situation"),
        [
            pytest.param(driver, situation, id=f"{driver.name}: {situation['name']}")
            for driver in drivers
            for situation in TABLE["situations"]
            if driver.name not in situation.get("cannot_occur", {})
        ],
    )


def play(conversation, situation, cluster, bot):
    with bot.client() as client:
        player = _Player(conversation, cluster, bot, client)
        player.publish(500)
        for step, *arguments in situation.get("instead", {}).get(
            conversation.name, situation["steps"]
        ):
            getattr(player, step)(*arguments)
        assert not {"pending", "approved"} & set(player.outcomes()), "a request is left open"


class _Player:
    def __init__(self, conversation, cluster, bot, client):
        self.conversation, self.cluster, self.bot, self.client = conversation, cluster, bot, client
        self.running = self.first_pause = None

    def send(self, amounts):
        self.conversation.plan(amounts)
        self.conversation.send()
        if self.first_pause is None:
            self.first_pause = self.conversation.snapshot()

    def delegate(self, amounts):
        self.conversation.plan(amounts)
        self.conversation.delegate()

    def run(self):
        self.running = in_background(self.conversation.finish)

    def poll(self):
        self.conversation.resume(0)

    def replay(self):
        self.conversation.restore(self.first_pause)
        self.conversation.resume(0)

    def publish(self, threshold, total=2000):
        files = {"soft.cedar": _SOFT % threshold, "hard.cedar": _HARD % total}
        files |= {"chains.yaml": _CHAINS, "totals.yaml": _TOTALS}
        with tempfile.TemporaryDirectory() as directory:
            for name, text in files.items():
                Path(directory, name).write_text(text)
            self.cluster.run("policy", "publish", "--dir", directory)

    def approve(self, index):
        self.until(lambda: len(self.ids()) > index)
        self.cluster.approve(self.ids()[index])

    def cancel(self, index):
        self.client.cancel_approval(self.ids()[index])

    def edit(self, amount):
        self.cluster.edit(self.ids()[-1], {"amount": amount})

    def requests(self, outcomes):
        self.until(lambda: self.outcomes() == outcomes)

    def paid(self, amounts):
        if self.running:
            self.running.result(TIMEOUT)
        self.conversation.join()
        assert not self.conversation.paused
        assert sorted(self.conversation.paid) == amounts, self.conversation.told

    def told(self, text):
        assert text in self.conversation.told

    def ids(self):
        path = f"{self.cluster.urls[0]}/v1/tenants/{self.cluster.env['CRETO_TENANT']}/approvals"
        headers = {"Authorization": f"Bearer {self.bot.token}"}
        response = self.client._http.get(path, params={"include_allowed": True}, headers=headers)
        return sorted(int(r["request_id"]) for r in response.raise_for_status().json()["approvals"])

    def outcomes(self):
        return [self.client.get_approval(request).outcome for request in self.ids()]

    def until(self, condition):
        deadline = time.monotonic() + TIMEOUT / 3
        while not condition():
            if self.running and self.running.done():
                self.running.result()
            assert time.monotonic() < deadline, (self.outcomes(), self.conversation.told)
            time.sleep(0.2)


def in_background(function):
    """Run a function in a thread that does not keep a failed test from exiting."""
    future = Future()

    def run():
        try:
            future.set_result(function())
        except BaseException as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future
