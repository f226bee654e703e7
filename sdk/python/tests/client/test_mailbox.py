"""Mailbox against scripted responses. test/typescript runs it against real sidecars."""

import asyncio
import json

import pytest

import creto

SENT = {
    "id": "7",
    "to": "b",
    "time_ns": "1",
    "charged_bytes": 1,
    "last_resort": False,
    "duplicate": True,
}


def response(body, status=200):
    return status, {}, json.dumps(body)


def batch(*messages):
    return response({"messages": [{"time_ns": "1", "last_resort": False} | m for m in messages]})


@pytest.fixture
def mailbox(sidecar):
    with creto.Mailbox(url=sidecar.url, token="secret") as mailbox:
        yield mailbox


def test_send_retries_with_one_key(sidecar, mailbox):
    sidecar.faults += [response({"code": "pending", "error": "x"}, 503), response(SENT), response(SENT)]
    assert mailbox.send("bob", "x").id == 7
    mailbox.send("bob", "x")
    first, retry, second = (json.loads(body)["idempotency_key"] for body in sidecar.posts)
    assert first == retry != second


@pytest.mark.parametrize("asynchronous", [False, True])
def test_loop_acknowledges_only_finished_messages(sidecar, mailbox, asynchronous):
    sidecar.faults += [batch({"id": "1", "content": "YQ=="}, {"id": "2", "content": "/w=="}), response({})]
    texts = []

    async def consume():
        async with creto.AsyncMailbox(url=sidecar.url, token="secret") as mailbox:
            async for message in mailbox.messages():
                texts.append(message.text)

    with pytest.raises(UnicodeDecodeError):
        if asynchronous:
            asyncio.run(consume())
        for message in mailbox.messages():
            texts.append(message.text)
    assert texts == ["a"]
    assert [json.loads(body) for body in sidecar.posts[1:]] == [{"ids": ["1"]}]


@pytest.mark.parametrize("asynchronous", [False, True])
def test_loop_keeps_a_message_that_new_keys_can_decrypt(sidecar, mailbox, asynchronous):
    problem = {"code": "key_changed", "error": "x", "fingerprint": "f"}
    held = [{"id": str(n), "unreadable": problem} for n in range(1, 100)]
    readable = {"id": "100", "content": ""}
    sidecar.faults += [batch(*held), batch(*held[:9], readable), response({}), batch(*held)]

    async def consume():
        async with creto.AsyncMailbox(url=sidecar.url, token="secret") as mailbox:
            return [message async for message in mailbox.messages(wait=0)]

    messages = asyncio.run(consume()) if asynchronous else mailbox.messages(wait=0)
    assert [message.id for message in messages] == list(range(1, 101))
    assert [body["ids"] for body in map(json.loads, sidecar.posts) if "ids" in body] == [["100"]]


def test_unreadable_is_not_empty(sidecar, mailbox):
    problem = {"code": "altered", "error": "altered"}
    sidecar.faults.append(batch({"id": "1", "unreadable": problem}, {"id": "2", "content": ""}))
    unreadable, empty = mailbox.receive()
    assert (empty.error, empty.content, unreadable.error.kind) == (None, b"", "altered")
    for name in ("content", "text"):
        with pytest.raises(creto.UnreadableMessageError):
            getattr(unreadable, name)
    with pytest.raises(creto.InvalidRequestError):
        mailbox.reply(unreadable, "who?")


def test_errors(sidecar, mailbox):
    for status, code, error in [
        (429, "sender_limit", creto.MailboxFullError),
        (403, "revoked", creto.DeniedError),
        (502, "unproved", creto.MessageError),
        (409, "key_changed", creto.PeerKeyError),
    ]:
        sidecar.faults.append(response({"code": code, "error": "x", "fingerprint": "f"}, status))
        with pytest.raises(error) as caught:
            mailbox.send("bob", "x", idempotency_key="k")
        assert (caught.value.kind, caught.value.idempotency_key) == (code, "k")
    assert caught.value.fingerprint == "f"
    sidecar.faults.append((404, {}, "404 page not found"))
    with pytest.raises(creto.ConfigurationError, match="does not serve messages"):
        mailbox.info()


def test_bad_arguments_send_nothing(sidecar, mailbox, tmp_path):
    for error, call in [
        (creto.InvalidRequestError, lambda: mailbox.send("bob", "\ud800")),
        (creto.InvalidRequestError, lambda: mailbox.send("bob", {"a": 1})),
        (creto.InvalidRequestError, lambda: mailbox.receive(wait=float("nan"))),
        (creto.MessageTooLargeError, lambda: mailbox.send("bob", "é" * 32769)),
        (creto.ConfigurationError, lambda: creto.Mailbox(tmp_path / "missing")),
        (creto.ConfigurationError, lambda: creto.Mailbox(url="http://sidecar.invalid", token="t")),
        (creto.UnavailableError, creto.Mailbox(tmp_path, timeout=0.05).info),
    ]:
        with pytest.raises(error):
            call()
    assert sidecar.posts == []
