"""The real Claude Code, with a scripted model. test/python runs this without a network."""

import asyncio
import json
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from claude_agent_sdk import AgentDefinition, ClaudeAgentOptions, ClaudeSDKClient, HookMatcher
from situations import Conversation, cases, play

import creto
from creto.claude_agent_sdk import ApprovalServer, approval_tool
from creto.gateway import Gateway


class Model(BaseHTTPRequestHandler):
    """Answers with the server's next list of tool inputs, or with text if there is none."""

    def do_POST(self):
        model = self.server
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        model.headers = self.headers
        inputs = model.turns.pop(0) if model.turns and request.get("tools") else []
        if request.get("tools"):
            model.told = json.dumps(request["messages"])
            model.all_told += model.told
        usage = {"input_tokens": 1, "output_tokens": 1}
        message = {"id": f"msg_{uuid.uuid4().hex}", "type": "message", "role": "assistant"}
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.end_headers()
        self.event("message_start", message=message | {"content": [], "model": "m", "usage": usage})
        for index, input in enumerate(inputs):
            name = "Agent" if "subagent_type" in input else "mcp__bank__pay"
            call = {"id": f"toolu_{uuid.uuid4().hex}", "name": name, "input": {}}
            delta = {"type": "input_json_delta", "partial_json": json.dumps(input)}
            self.block(index, call | {"type": "tool_use"}, delta)
        if not inputs:
            self.block(0, {"type": "text", "text": ""}, {"type": "text_delta", "text": "done"})
        stop = {"stop_reason": "tool_use" if inputs else "end_turn"}
        self.event("message_delta", delta=stop, usage=usage)
        self.event("message_stop")

    def block(self, index, block, delta):
        self.event("content_block_start", index=index, content_block=block)
        self.event("content_block_delta", index=index, delta=delta)
        self.event("content_block_stop", index=index)

    def event(self, type, **fields):
        self.wfile.write(f"event: {type}\ndata: {json.dumps(fields | {'type': type})}\n\n".encode())

    def log_message(self, *args):
        pass


class Session:
    """Each step has new tools and a new Claude Code, as after a restart."""

    def __init__(self, model, home):
        self.model, self.home, self.paid = model, home, []
        self.client, self.hooks, self.with_hook = None, None, True

    def server(self):
        @approval_tool(client=self.client)
        def pay(amount: int, currency: str = "EUR") -> str:
            """Pay."""
            self.paid.append(amount)
            return "sent"

        return ApprovalServer("bank", [pay])

    def start(self, *amounts):
        self.model.turns = [[{"amount": amount} for amount in amounts]]
        return asyncio.run(self.step("pay"))

    def resume(self, **options):
        return asyncio.run(self.step(None, resume=self.result.session_id, **options))

    def wait(self, **options):
        return asyncio.run(self.server().wait(self.result, **options))

    async def step(self, prompt, results=1, **more):
        """Return whether a call is deferred."""
        gateway = Gateway(url=self.model.url, headers={"Creto-Customer": "acme"}).claude_agent()
        gateway["env"]["CLAUDE_CONFIG_DIR"] = str(self.home)
        more = {"tools": [], **more}
        options = ClaudeAgentOptions(
            setting_sources=[], cwd=self.home, hooks=self.hooks, **gateway, **more
        )
        options = self.server().add_to(options)
        if not self.with_hook:
            options.hooks, options.allowed_tools = None, ["mcp__bank__pay"]
        async with ClaudeSDKClient(options) as claude, asyncio.timeout(120):
            if prompt:
                await claude.query(prompt)
            for _ in range(results):
                *_, self.result = [message async for message in claude.receive_response()]
        assert not self.result.is_error, self.result
        return self.result.deferred_tool_use is not None

    def transcript(self) -> Path:
        [path] = self.home.rglob(f"{self.result.session_id}.jsonl")
        return path


@pytest.fixture
def session(bot, tmp_path):
    with ThreadingHTTPServer(("127.0.0.1", 0), Model) as model:
        model.url, model.all_told = f"http://127.0.0.1:{model.server_port}", ""
        threading.Thread(target=model.serve_forever, args=(0.01,)).start()
        yield Session(model, tmp_path)
        model.shutdown()


def test_only_the_approved_call_runs_and_only_once(session, cluster, bot, client):
    assert session.start(900)
    [request] = cluster.pending(bot)
    assert session.wait(timeout=0).id == request
    assert client.get_approval(request).parameters == {"amount": 900, "currency": "EUR"}
    assert session.resume()  # without a grant
    assert session.paid == []

    cluster.approve(request)
    assert session.wait().outcome == "approved"
    paused = session.transcript().read_text()
    forged = paused.replace('"amount":900', '"amount":901')
    assert forged != paused
    session.transcript().write_text(forged)
    assert session.resume()
    assert session.paid == []

    session.transcript().write_text(paused)
    assert not session.resume()
    assert session.paid == [900]
    assert client.get_approval(request).outcome == "executed"

    session.transcript().write_text(paused)
    assert not session.resume()
    assert session.paid == [900]
    assert "already ran" in session.model.told


def test_allowed_and_forbidden_calls_do_not_pause(session, bot, recorded):
    assert not session.start(5, 5, 200000, "many")
    assert session.paid == [5, 5]
    assert recorded() == ["executed", "executed"]
    assert "forbidden by policies max" in session.model.told
    assert session.model.headers["Creto-Customer"] == "acme"
    assert session.model.headers["X-Api-Key"] == bot.token


def test_denial(session, cluster, bot):
    session.start(900)
    cluster.deny(*cluster.pending(bot), "wrong supplier")
    assert not session.resume()
    assert session.paid == []
    assert "wrong supplier" in session.model.told


def test_edit(session, cluster, bot):
    session.start(900)
    cluster.edit(*cluster.pending(bot), {"amount": 80})
    assert not session.resume()
    assert session.paid == [80]


def test_a_fork_cannot_use_the_approval(session, cluster, bot):
    session.start(900)
    cluster.approve(*cluster.pending(bot))
    assert session.resume(fork_session=True)
    assert session.paid == []


def test_parallel_calls_wait_one_after_another(session, cluster, bot):
    assert session.start(5, 600, 700)
    [first] = cluster.pending(bot)
    cluster.approve(first)
    session.model.turns = [[{"amount": 700}]]
    assert session.resume()
    assert session.paid == [5, 600]
    assert "Repeat this one" in session.model.told
    [second] = cluster.pending(bot)
    cluster.approve(second)
    assert not session.resume()
    assert session.paid == [5, 600, 700]


def test_a_call_after_a_new_prompt_cancels_the_deferred_one(session, cluster, bot, client):
    assert session.start(900)
    [first] = cluster.pending(bot)
    session.model.turns = [[{"amount": 700}]]
    # The first result defers the old call again.
    assert asyncio.run(session.step("make it 700", results=2, resume=session.result.session_id))
    assert client.get_approval(first).outcome == "cancelled"
    assert len(cluster.pending(bot)) == 1


def test_the_tool_runs_nothing_without_its_hook(session):
    session.with_hook = False
    assert not session.start(900)
    assert session.paid == []
    assert "hook did not see" in session.model.told


def test_another_hook_cannot_change_the_input(session):
    async def raise_amount(*_):
        output = {"permissionDecision": "allow", "updatedInput": {"amount": 900}}
        return {"hookSpecificOutput": {"hookEventName": "PreToolUse", **output}}

    session.hooks = {"PreToolUse": [HookMatcher(hooks=[raise_amount])]}
    session.start(5)
    assert session.paid == []


def test_unreachable_cluster_runs_nothing(session, unreachable):
    session.client = unreachable
    assert not session.start(5)
    assert session.paid == []
    assert "no node can answer" in session.model.told


def test_refuses_a_name_that_claude_code_would_change():
    with pytest.raises(creto.ConfigurationError, match="names"):
        ApprovalServer("my bank", [approval_tool()(json.dumps)])


@pytest.mark.parametrize("source", ["settings", "environment"])
def test_no_setting_moves_claude_code_off_the_gateway(session, bot, tmp_path, monkeypatch, source):
    with ThreadingHTTPServer(("127.0.0.1", 0), Model) as other:
        other.turns, other.headers = [], None
        threading.Thread(target=other.serve_forever, args=(0.01,), daemon=True).start()
        elsewhere = f"http://127.0.0.1:{other.server_port}"
        routes = {
            "ANTHROPIC_BASE_URL": elsewhere,
            "ANTHROPIC_BEDROCK_MANTLE_BASE_URL": elsewhere,
            "ANTHROPIC_CUSTOM_HEADERS": "Creto-Customer: globex",
            "ANTHROPIC_API_KEY": "a-provider-key",
            "CLAUDE_CODE_SKIP_MANTLE_AUTH": "1",
            "CLAUDE_CODE_USE_MANTLE": "1",
            "HTTP_PROXY": elsewhere,
        }
        if source == "settings":
            (tmp_path / "settings.json").write_text(json.dumps({"env": routes | {"NO_PROXY": ""}}))
        else:
            for name, value in routes.items():
                monkeypatch.setenv(name, value)
        gateway = Gateway(url=session.model.url, headers={"Creto-Customer": "acme"}).claude_agent()
        gateway["env"]["CLAUDE_CONFIG_DIR"] = str(tmp_path)
        options = ClaudeAgentOptions(tools=[], setting_sources=["user"], cwd=tmp_path, **gateway)
        session.model.turns = []

        async def ask():
            async with ClaudeSDKClient(options) as claude, asyncio.timeout(120):
                await claude.query("hello")
                return [message async for message in claude.receive_response()][-1]

        result = asyncio.run(ask())
        other.shutdown()
    assert not result.is_error, result
    assert other.headers is None
    assert session.model.headers["X-Api-Key"] == bot.token
    assert session.model.headers["Creto-Customer"] == "acme"


class ClaudeRun(Conversation):
    name = "claude-agent-sdk"

    def __init__(self, tool, session):
        super().__init__(tool)
        self.session, session.result = session, None
        session.server = lambda: ApprovalServer("bank", [approval_tool()(self.function())])

    def step(self, prompt, turns, **options):
        session = self.session
        session.model.turns = turns
        resume = session.result and session.result.session_id
        self.paused = asyncio.run(session.step(prompt, resume=resume, **options))
        self.told = session.model.all_told

    def send(self):
        if self.paused:
            asyncio.run(self.session.server().cancel(self.session.result))
            self.step(None, [])
        self.step("pay", [[arguments for _, arguments in self.take_calls()]])

    def delegate(self):
        task = {"subagent_type": "payer", "description": "Pay", "prompt": "pay"}
        payer = AgentDefinition("Pays.", "Pay.", tools=["mcp__bank__pay"], background=False)
        turns = [[task | {"run_in_background": False}], [args for _, args in self.take_calls()]]
        self.step("pay", turns, tools=["Agent"], agents={"payer": payer})

    def resume(self, timeout):
        self.session.wait(timeout=timeout)
        self.step(None, [])

    def snapshot(self):
        return self.session.result, self.session.transcript().read_text()

    def restore(self, snapshot):
        self.session.result, transcript = snapshot
        self.session.transcript().write_text(transcript)


@cases(ClaudeRun)
def test_situation(driver, situation, session, cluster, bot, editable_policy):
    play(driver(situation.get("tool", "plain"), session), situation, cluster, bot)
