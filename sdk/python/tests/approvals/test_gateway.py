"""Real model clients renew their token. A mock plays the node, so that its clock can be moved."""

import asyncio
import json
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import anthropic
import openai
import pytest
from langchain_anthropic import ChatAnthropic

import creto
from creto.gateway import Gateway

ANSWER = {
    "id": "1",
    "type": "message",
    "role": "assistant",
    "model": "m",
    "content": [{"type": "text", "text": "hello"}],
    "usage": {"input_tokens": 1, "output_tokens": 1},
}
REQUEST = {"model": "m", "max_tokens": 5, "messages": [{"role": "user", "content": "hi"}]}


class Node(BaseHTTPRequestHandler):
    """Accepts only the token that it issued last."""

    def do_POST(self):
        node, body = self.server, self.rfile.read(int(self.headers["Content-Length"]))
        if self.path.startswith("/oauth/"):
            node.issued += 1
            node.valid = f"token-{node.issued}"
            return self.reply(200, {"access_token": node.valid, "expires_in": 3600})
        token = self.headers["Authorization"].removeprefix("Bearer ")
        node.calls.append((self.path, self.headers, json.loads(body)))
        node.tokens.append(token)
        return self.reply(200 if token == node.valid else 401, ANSWER)

    def reply(self, status, body):
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_message(self, *args):
        pass


@pytest.fixture
def node(monkeypatch, tmp_path):
    with ThreadingHTTPServer(("127.0.0.1", 0), Node) as node:
        node.issued, node.calls, node.tokens = 0, [], []
        node.url = f"http://127.0.0.1:{node.server_port}"
        threading.Thread(target=node.serve_forever, args=(0.01,)).start()
        (tmp_path / "jwt").write_text("jwt")
        for name in ("CRETO_TOKEN", "CRETO_TOKEN_FILE", "CRETO_INFERENCE_URL", "CRETO_CA"):
            monkeypatch.delenv(name, raising=False)
        monkeypatch.setenv("CRETO_API_URL", node.url)
        monkeypatch.setenv("CRETO_TENANT", "b" + "a" * 25)
        monkeypatch.setenv("CRETO_IDENTITY_TOKEN_FILE", str(tmp_path / "jwt"))
        yield node
        node.shutdown()


def langchain_call(gateway):
    chat = ChatAnthropic(model="m", max_tokens=5, **gateway.langchain_anthropic())
    return lambda: chat.invoke("hi")


def async_langchain_call(gateway):
    chat = ChatAnthropic(model="m", max_tokens=5, **gateway.langchain_anthropic())
    return lambda: asyncio.run(chat.ainvoke("hi"))


def async_anthropic_call(gateway):
    client = anthropic.AsyncAnthropic(**gateway.async_anthropic())
    return lambda: asyncio.run(client.messages.create(**REQUEST))


def openai_call(gateway):
    client = openai.OpenAI(**gateway.openai())
    return lambda: client.chat.completions.create(**REQUEST)


def async_openai_call(gateway):
    client = openai.AsyncOpenAI(**gateway.async_openai())
    return lambda: asyncio.run(client.chat.completions.create(**REQUEST))


BUILDS = [langchain_call, async_langchain_call, async_anthropic_call, openai_call, async_openai_call]


@pytest.mark.parametrize("build", BUILDS)
def test_the_environment_moves_no_client(node, monkeypatch, build):
    with ThreadingHTTPServer(("127.0.0.1", 0), Node) as other:
        other.issued, other.calls, other.tokens, other.valid = 0, [], [], ""
        threading.Thread(target=other.serve_forever, args=(0.01,), daemon=True).start()
        routes = "ANTHROPIC_BASE_URL ANTHROPIC_API_URL OPENAI_BASE_URL HTTP_PROXY ALL_PROXY"
        for name in routes.split():
            monkeypatch.setenv(name, f"http://127.0.0.1:{other.server_port}")
        for name in ("ANTHROPIC_API_KEY", "ANTHROPIC_AUTH_TOKEN", "OPENAI_API_KEY"):
            monkeypatch.setenv(name, "a-provider-key")
        for name in ("NO_PROXY", "no_proxy", "http_proxy", "all_proxy"):
            monkeypatch.delenv(name, raising=False)
        build(Gateway())()
        other.shutdown()
    assert (node.tokens, other.tokens) == (["token-1"], [])
    assert "a-provider-key" not in str(node.calls[0][1])


def test_claude_settings_repeat_the_variables_without_secrets(node):
    options = Gateway(headers={"Creto-Customer": "acme"}).claude_agent()
    assert json.loads(options["settings"])["env"] == options["env"]

    options = Gateway(creto.Client(token="secret-1"), headers={"X-Key": "secret-2"}).claude_agent()
    assert "secret-" not in options["settings"]
    assert options["env"]["CRETO_TOKEN"] == "secret-1"
    assert options["env"]["ANTHROPIC_CUSTOM_HEADERS"] == "X-Key: secret-2"

    with pytest.raises(creto.ConfigurationError, match="sub-agent"):
        Gateway(creto.Client().subagent("checker", ["inference.*"])).claude_agent()


@pytest.mark.parametrize("build", BUILDS)
def test_one_model_client_uses_renewed_tokens(node, monkeypatch, build):
    now = time.time()
    monkeypatch.setattr(time, "time", lambda: now)
    call = build(Gateway(headers={"Creto-Customer": "acme"}))
    call()
    call()
    now += 3600
    call()
    assert node.tokens == ["token-1", "token-1", "token-2"]

    node.valid = "revoked"
    with pytest.raises((anthropic.AuthenticationError, openai.AuthenticationError)):
        call()  # too soon for another exchange
    now += 60
    call()
    assert node.tokens[3:] == ["token-2", "token-2", "token-3"]
    for path, headers, body in node.calls:
        assert path in ("/inference/v1/messages", "/inference/v1/chat/completions")
        assert headers["Creto-Customer"] == "acme"
        assert "X-Api-Key" not in headers
        assert body["model"] == "m"


def test_a_call_can_replace_a_header(node):
    gateway = Gateway(creto.AsyncClient(), headers={"Creto-Customer": "acme"})
    client = anthropic.Anthropic(**gateway.anthropic())
    client.messages.create(**REQUEST, extra_headers={"Creto-Customer": "globex"})
    [(_, headers, _)] = node.calls
    assert headers.get_all("Creto-Customer") == ["globex"]


def test_the_token_goes_only_to_the_gateway(node):
    with pytest.raises(creto.ConfigurationError, match="calls only"):
        Gateway().openai()["http_client"].post(f"{node.url}/inference-other/v1/messages", json={})
    assert node.calls == []


def test_model_clients_keep_their_own_timeouts(node):
    gateway = Gateway()
    assert anthropic.Anthropic(**gateway.anthropic()).timeout == anthropic.DEFAULT_TIMEOUT
    assert openai.OpenAI(**gateway.openai()).timeout == openai.DEFAULT_TIMEOUT


def test_url(node, monkeypatch):
    monkeypatch.setenv("CRETO_INFERENCE_URL", "https://gateway.invalid/v1/")
    assert Gateway().url == "https://gateway.invalid"
    with pytest.raises(creto.ConfigurationError, match="use https"):
        Gateway(url="http://gateway.invalid")


def test_missing_ca_file(node, tmp_path):
    with pytest.raises(creto.ConfigurationError, match="cannot load CA file"):
        Gateway(creto.Client(ca_file=tmp_path / "missing.pem")).openai()
