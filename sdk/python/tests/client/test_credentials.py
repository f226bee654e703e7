import asyncio
import json
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import httpx
import pytest

import creto

TENANT = "b" + "a" * 25


class Node(ThreadingHTTPServer):
    """Plays a node, which accepts only `valid`, and the GitHub Actions runner."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.valid = ""
        self.jwts: list[str] = []
        self.runner: list[int] = []  # the statuses of the runner's next answers
        self.rotate: Path | None = None  # gets the valid token when another one is refused


class Handler(BaseHTTPRequestHandler):
    server: Node

    def do_POST(self) -> None:
        form = parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode())
        assert self.path == f"/oauth/tenants/{TENANT}/token"
        self.server.jwts += form["subject_token"]
        if form["subject_token"] == ["bad-jwt"]:
            error = {"error": "invalid_grant", "error_description": "wrong audience in bad-jwt"}
            return self.reply(400, error)
        self.server.valid = f"token-{len(self.server.jwts)}"
        return self.reply(200, {"access_token": self.server.valid, "expires_in": 3600})

    def do_GET(self) -> None:
        bearer, query = self.headers["Authorization"], parse_qs(urlsplit(self.path).query)
        if bearer == "Bearer runner" and query["api-version"] == ["2.0"]:
            status = self.server.runner.pop(0) if self.server.runner else 200
            return self.reply(status, {"value": "github-" + query["audience"][0]})
        if bearer == f"Bearer {self.server.valid}":
            return self.reply(200, {"budgets": [], "sandboxes": []})
        if self.server.rotate:
            self.server.rotate.write_text(self.server.valid)
        return self.reply(404, {"detail": "not found"})

    def reply(self, status: int, body: object) -> None:
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_message(self, *args: object) -> None:
        pass


@pytest.fixture
def node(monkeypatch: pytest.MonkeyPatch) -> Iterator[Node]:
    with Node() as node:
        threading.Thread(target=node.serve_forever, args=(0.01,)).start()
        monkeypatch.setenv("CRETO_API_URL", node.url)
        monkeypatch.setenv("CRETO_TENANT", TENANT)
        yield node
        node.shutdown()


def test_exchange_and_refresh(node: Node, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    jwt, now = tmp_path / "jwt", time.time()
    monkeypatch.setenv("CRETO_IDENTITY_TOKEN_FILE", str(jwt))
    monkeypatch.setattr(time, "time", lambda: now)
    with creto.Client() as client:
        with pytest.raises(creto.ConfigurationError, match="cannot read"):
            client.budgets()
        jwt.write_text("first-jwt\n")
        assert client.budgets() == []
        jwt.write_text("second-jwt\n")
        now += 39 * 60
        assert client.api_key() == "token-1"
        now += 2 * 60
        assert client.api_key() == "token-2"

        node.valid = "none"  # a refusal causes an exchange, but not right after one
        with pytest.raises(creto.AuthenticationError):
            client.budgets()
        now += 60
        assert client.budgets() == []
        assert node.jwts == ["first-jwt", "second-jwt", "second-jwt"]

        jwt.write_text("bad-jwt")
        now += 50 * 60
        assert [client.api_key(), client.api_key(), len(node.jwts)] == ["token-3", "token-3", 4]
        now += 10 * 60
        with pytest.raises(creto.AuthenticationError, match=r"wrong audience in \[token\]"):
            client.api_key()


def test_github_actions(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CRETO_IDENTITY_AUDIENCE", "creto")
    monkeypatch.setenv("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "runner")
    monkeypatch.delenv("ACTIONS_ID_TOKEN_REQUEST_URL", raising=False)
    with pytest.raises(creto.ConfigurationError, match="id-token: write"):
        creto.Client()
    monkeypatch.setenv("ACTIONS_ID_TOKEN_REQUEST_URL", node.url + "/runner?api-version=2.0")

    async def keys() -> list[str]:
        async with creto.AsyncClient() as client:
            return await asyncio.gather(*(client.api_key() for _ in range(5)))

    assert asyncio.run(keys()) == ["token-1"] * 5
    assert node.jwts == ["github-creto"]


def test_token_file(node: Node, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    node.valid, node.rotate = "newest", tmp_path / "token"
    node.rotate.write_text("old")
    monkeypatch.setenv("CRETO_TOKEN_FILE", str(node.rotate))
    with creto.Client() as client:
        node.rotate.write_text("new\n")
        assert client.api_key() == "new"
        node.rotate.write_text("")
        assert client.api_key() == "new"
        assert client.budgets() == []


@pytest.mark.parametrize(("status", "requests"), [(503, 3), (429, 3), (403, 1)])
def test_github_is_asked_again(
    node: Node, monkeypatch: pytest.MonkeyPatch, status: int, requests: int
) -> None:
    monkeypatch.setenv("CRETO_IDENTITY_AUDIENCE", "creto")
    monkeypatch.setenv("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "runner")
    monkeypatch.setenv("ACTIONS_ID_TOKEN_REQUEST_URL", node.url + "/runner?api-version=2.0")
    node.runner = [status, status, 200]
    with creto.Client() as client:
        if requests == 1:
            with pytest.raises(creto.UnavailableError, match="HTTP 403"):
                client.api_key()
        else:
            assert client.api_key() == "token-1"
    assert len(node.runner) == 3 - requests


def test_timeout_limits_every_sandbox_call(
    node: Node, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    (tmp_path / "jwt").write_text("jwt")
    monkeypatch.setenv("CRETO_IDENTITY_TOKEN_FILE", str(tmp_path / "jwt"))
    now, until = 1.0, 0.0
    send = httpx.Client.send

    def unreliable(http: httpx.Client, request: httpx.Request) -> httpx.Response:
        if now < until:
            raise httpx.ConnectError("refused")
        return send(http, request)

    def sleep(seconds: float) -> None:
        nonlocal now
        now += max(seconds, 0.01)

    monkeypatch.setattr(httpx.Client, "send", unreliable)
    monkeypatch.setattr(time, "sleep", sleep)
    monkeypatch.setattr(time, "time", lambda: now)
    monkeypatch.setattr(time, "monotonic", lambda: now)
    with creto.Client() as client:
        assert client.list_sandboxes() == []
        until = now + 60
        with pytest.raises(creto.UnavailableError, match="within 30 s"):
            client.list_sandboxes()
    until = now + 60
    with creto.Client(timeout=180) as patient:
        assert patient.list_sandboxes() == []
