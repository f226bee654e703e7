import asyncio
import random
import re
import signal
from pathlib import Path

import anyio
import httpx
import pytest

import creto

ROOT = Path(__file__).parents[4]
# More than the node's buffers for input and output together.
LARGE = random.Random(1).randbytes(3 << 20)
SPLIT_EURO = r"printf '\342\202'; read line; printf '\254'; printf '\342' >&2"
SLEEPER = "echo $$ > pid; exec sleep 600"
UNTIL_STARTED = "until [ -s pid ]; do sleep 0.01; done"
UNTIL_GONE = "while kill -0 $(cat pid); do sleep 0.01; done; rm pid"


def test_run(sandbox):
    result = sandbox.run('cat; echo "$A $PWD" >&2; exit 3', stdin="é", env={"A": "b"}, cwd="/tmp")
    assert (result.stdout, result.stderr, result.exit_code) == ("é", "b /tmp\n", 3)
    assert sandbox.run(["echo", "$HOME; *"]).stdout == "$HOME; *\n"
    assert sandbox.run(["cat"]).stdout == ""
    with pytest.raises(creto.CommandError, match="exited with 1: why") as error:
        sandbox.run("echo why >&2; false", check=True)
    assert error.value.result.exit_code == 1
    with pytest.raises(creto.CommandTimeoutError):
        sandbox.run(["sleep", "600"], timeout=0.05)
    with pytest.raises(creto.NotFoundError, match="no-such-program"):
        sandbox.run(["no-such-program"])


def test_large_input_and_output(sandbox):
    assert sandbox.run("cat >&2", stdin=LARGE).stderr_bytes == LARGE
    assert sandbox.run(["head", "-c", "2"], stdin=LARGE).stdout_bytes == LARGE[:2]


def test_too_much_output_kills_the_command(sandbox):
    with pytest.raises(creto.OutputLimitError) as error:
        sandbox.run("echo $$ > pid; exec yes", max_output=1000)
    assert error.value.result.stdout.startswith("y\ny\n")
    sandbox.run(UNTIL_GONE, timeout=60, check=True)


def test_streaming(sandbox):
    process = sandbox.start(SPLIT_EURO)
    assert process.read() == creto.CommandOutput("stdout", "", b"\xe2\x82")
    process.write("\n")
    rest = list(process)
    assert "".join(o.text for o in rest if o.stream == "stdout") == "€"
    assert "".join(o.text for o in rest if o.stream == "stderr") == "\ufffd"
    assert process.wait(check=True).stdout == ""
    with pytest.raises(creto.SandboxError, match="closed"):
        process.write("late")

    process = sandbox.start(["wc", "-c"])
    process.write(LARGE[:300_000])
    process.close_stdin()
    assert int(process.wait().stdout) == 300_000


def test_terminal_and_signal(sandbox):
    process = sandbox.start("stty size; read line; stty size; exec sleep 600", terminal=(24, 80))

    def expect(text):
        seen = ""
        while text not in seen:
            seen += process.read().text

    expect("24 80")
    process.resize(50, 132)
    process.write("\n")
    expect("50 132")
    process.signal(signal.SIGTERM)
    assert process.wait().exit_code == 128 + signal.SIGTERM


def test_files(sandbox, tmp_path):
    name = "files/a b&c=é+%.txt"
    sandbox.write_file(name, "longer text")
    sandbox.write_file(name, "")
    assert sandbox.read_file(name) == b""
    source, copy = tmp_path / "source", tmp_path / "copy"
    source.write_bytes(LARGE[: 512 << 10])
    source.chmod(0o750)
    sandbox.upload(source, "files/tool")
    assert sandbox.list_files("files") == [
        creto.FileInfo(Path(name).name, "file", 0, 0o644),
        creto.FileInfo("tool", "file", 512 << 10, 0o750),
    ]
    sandbox.download("files/tool", copy)
    with pytest.raises(creto.NotFoundError):
        sandbox.download("missing", copy)
    with pytest.raises(creto.SandboxError, match="larger than 300000"):
        sandbox.download("files/tool", copy, max_bytes=300_000)
    assert copy.read_bytes() == source.read_bytes()
    assert sorted(tmp_path.iterdir()) == [copy, source]
    with pytest.raises(creto.SandboxError) as error:
        sandbox.write_file("/usr/file", "x")
    assert error.value.kind == "read_only"


def test_file_management(sandbox):
    sandbox.write_file("managed/tool", "old", mode=0o755)
    sandbox.write_file("managed/tool", "newer")
    sandbox.rename("managed/tool", "managed/bin/tool")
    assert sandbox.stat("managed/bin/tool") == creto.FileInfo("tool", "file", 5, 0o755)
    sandbox.make_dir("managed/a/b")
    with pytest.raises(creto.SandboxError):
        sandbox.remove("managed")
    assert sandbox.exists("managed/a/b")
    sandbox.remove("managed", recursive=True)
    assert not sandbox.exists("managed")


def test_settings_listing_and_output_after_the_end(client):
    with client.sandbox(env={"A": "1", "B": "2"}, cwd="work") as sandbox:
        attached = client.attach_sandbox(client.list_sandboxes()[0].id)
        assert attached.working_directory() == "/home/sandbox/work"
        attached.write_file("note", "x")
        assert attached.run("echo $A $B *", env={"B": "3"}).stdout == "1 3 note\n"
        process = sandbox.start(f"read line; echo partial; {SLEEPER}", daemon=True)
        process.write("\n")
        sandbox.run(UNTIL_STARTED, timeout=60)
    with pytest.raises(creto.SandboxEndedError) as error:
        process.wait()
    assert (error.value.kind, error.value.result.stdout) == ("killed", "partial\n")

    running = [info.id for info in client.list_sandboxes()]
    assert sandbox.id not in running
    with pytest.raises(creto.SandboxError):
        client.sandbox(cwd="/usr/read-only")
    assert [info.id for info in client.list_sandboxes()] == running


def test_rejoin_a_command(client, sandbox):
    process = sandbox.start(["cat"])
    for text in "ab":
        process.write(text)
        assert process.read().text == text
    listed = sandbox.list_processes()[-1]
    assert (listed.id, listed.command, listed.running) == (process.id, ["cat"], True)
    rejoined = client.attach_sandbox(sandbox.id).attach_process(listed.id)
    rejoined.write("c")
    rejoined.close_stdin()
    assert rejoined.wait().stdout == "bc"
    assert (listed.exit_code, sandbox.list_processes()[-1].exit_code) == (None, 0)
    with pytest.raises(creto.NotFoundError):
        sandbox.attach_process("unknown")


def test_waits_until_a_node_is_declared_lost(sandbox, monkeypatch):
    clock = [0]

    def send(http, request):
        clock[0] += 30
        status, kind = (503, "node_unreachable") if clock[0] < 120 else (400, "node_lost")
        return httpx.Response(status, json={"kind": kind, "detail": kind})

    monkeypatch.setattr(httpx.Client, "send", send)
    monkeypatch.setattr("time.monotonic", lambda: clock[0])
    with pytest.raises(creto.SandboxEndedError, match="node_lost"):
        sandbox.run("true")


def test_server_without_the_newer_routes(sandbox, monkeypatch, tmp_path):
    send = httpx.Client.send

    def without_stat(http, request):
        request.url = httpx.URL(str(request.url).replace("/file/stat", "/file/unknown"))
        return send(http, request)

    monkeypatch.setattr(httpx.Client, "send", without_stat)
    sandbox.write_file("plain", "text")
    sandbox.download("plain", tmp_path / "plain")
    assert (tmp_path / "plain").read_text() == "text"
    with pytest.raises(creto.ConfigurationError, match="upgrade the server"):
        sandbox.exists("plain")


def test_interrupted_upload_keeps_the_file(sandbox, monkeypatch):
    sandbox.write_file("kept/file", "old")
    send = httpx.Client.send

    def interrupt_second_chunk(http, request):
        if b'"offset": "262144"' in request.content:
            raise KeyboardInterrupt
        return send(http, request)

    monkeypatch.setattr(httpx.Client, "send", interrupt_second_chunk)
    with pytest.raises(KeyboardInterrupt):
        sandbox.write_file("kept/file", LARGE)
    assert sandbox.list_files("kept") == [creto.FileInfo("file", "file", 3, 0o644)]


@pytest.mark.parametrize(
    "call",
    [
        lambda s: s.run([]),
        lambda s: s.run(["echo", 1]),
        lambda s: s.run("true", timeout=0),
        lambda s: s.run("true", env={"A": 1}),
        lambda s: s.run("true", stdin=5),
        lambda s: s.start("true", terminal=True),
        lambda s: s.write_file("", "x"),
        lambda s: s.download("x", "/"),
        lambda s: s.extend(0),
        lambda s: s.remove(""),
        lambda s: s.attach_process(1),
        lambda s: s.run_code(None),
        lambda s: s.run_code("1", context="a/b"),
        lambda s: s.run_code("1", on_stdout="print"),
    ],
)
def test_invalid_arguments(sandbox, call):
    with pytest.raises(creto.InvalidRequestError):
        call(sandbox)


def test_lifecycle(client):
    with pytest.raises(ZeroDivisionError), client.sandbox(timeout=60, network="none") as sandbox:
        sandbox.write_file("note", "kept")
        info = sandbox.info()
        assert (info.state, info.isolation) == ("running", "userspace-kernel")
        assert sandbox.extend(3600).expires_at > info.expires_at
        assert client.attach_sandbox(sandbox.id).read_file("note") == b"kept"
        raise ZeroDivisionError
    assert sandbox.info().end_reason == "killed"
    assert sandbox.kill().usage["sandbox_wall_ns"] > 0
    with pytest.raises(creto.SandboxEndedError) as error:
        sandbox.run("true")
    assert error.value.kind == "killed"


def test_limits(client):
    with client.sandbox(memory=96 << 20, disk=1 << 20, processes=16) as sandbox:
        sandbox.write_file("~/large", "old")
        with pytest.raises(creto.DiskLimitError):
            sandbox.write_file("large", LARGE)
        assert sandbox.list_files() == [creto.FileInfo("large", "file", 3, 0o644)]
        sleepers = []
        with pytest.raises(creto.ProcessLimitError):
            for _ in range(17):
                sleepers.append(sandbox.start(["sleep", "600"]))
        for process in sleepers:
            process.kill()
            process.wait()
        with pytest.raises(creto.MemoryLimitError):
            sandbox.run("dd if=/dev/zero of=/dev/null bs=1500M count=1")


def test_refusals(client, agent, create_agent, sandbox):
    with pytest.raises(creto.NotFoundError, match="no-such-template"):
        client.sandbox("no-such-template")
    with pytest.raises(creto.SandboxError) as error:
        client.sandbox(isolation="confidential")
    assert error.value.kind == "isolation_unavailable"
    with pytest.raises(creto.InvalidRequestError):
        client.sandbox(secrets="one-name")
    with pytest.raises(creto.InvalidRequestError, match="number of bytes"):
        client.sandbox(memory="128MiB")
    with creto.Client(agent=agent, sign=True) as signing, pytest.raises(creto.ConfigurationError):
        signing.sandbox()
    with creto.Client(agent=create_agent("--scope=usage")) as other:
        with pytest.raises(creto.DeniedError):
            other.sandbox()
        with pytest.raises((creto.NotFoundError, creto.DeniedError, creto.AuthenticationError)):
            other.attach_sandbox(sandbox.id).run("true")
    with (
        creto.Client(agent=create_agent("--quota=sandbox_wall_ns=0.000000001s/day")) as poor,
        pytest.raises(creto.QuotaExceededError),
    ):
        poor.sandbox()


def test_lost_responses_lose_and_repeat_nothing(agent, lossy_url):
    data = LARGE[:300_000]
    with creto.Client(lossy_url, agent=agent) as client, client.sandbox() as sandbox:
        assert sandbox.run("echo once >> log; cat", stdin=data).stdout_bytes == data
        assert sandbox.read_file("log") == b"once\n"
        sandbox.write_file("data", data)
        assert sandbox.read_file("data") == data


@pytest.mark.anyio
async def test_async(agent, sandbox):
    async with creto.AsyncClient(agent=agent) as client:
        attached = await client.attach_sandbox(sandbox.id)
        assert (await attached.run(["cat"], stdin=LARGE)).stdout_bytes == LARGE
        with pytest.raises(creto.CommandError):
            await attached.run("false", stdin=LARGE, check=True)

        process = await attached.start(["cat"])
        await asyncio.gather(*(process.write(letter) for letter in "abc"), process.close_stdin())
        assert "".join([output.text async for output in process]) == "abc"

        running = asyncio.create_task(attached.run(SLEEPER))
        await attached.run(UNTIL_STARTED, timeout=60)
        running.cancel()
        with pytest.raises(asyncio.CancelledError):
            await running
        await attached.run(UNTIL_GONE, timeout=60, check=True)

        with anyio.CancelScope() as scope:
            async with client.sandbox() as cancelled:
                scope.cancel()
                await cancelled.run("true")
        assert (await cancelled.info()).end_reason == "killed"


def test_documented_examples(client, capsys):
    scope = {"creto": creto}
    readme = (ROOT / "sdk/python/README.md").read_text("utf-8")
    exec(re.search(r"## Sandboxes\n.*?```python\n(.*?)```", readme, re.S)[1], scope)
    scope["use_sandbox"](client)
    assert capsys.readouterr().out == "42\nHELLO\n"
    guide = (ROOT / "docs/guides/sandboxes.md").read_text("utf-8")
    exec(re.search(r"```python\n(.*?)```", guide, re.S)[1], {})
    assert capsys.readouterr().out == "42\n"
