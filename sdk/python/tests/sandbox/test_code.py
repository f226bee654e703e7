"""`run_code` on a real IPython kernel."""

import asyncio
import re
import subprocess
import sys
from pathlib import Path

import pytest

import creto

ATTACH = """
import creto, sys
print(creto.Client(agent=sys.argv[1]).attach_sandbox(int(sys.argv[2])).run_code("kept").text)
"""


@pytest.fixture(scope="module")
def notebook(client):
    with client.sandbox(env={"MPLBACKEND": "Agg", "GREETING": "hi"}) as sandbox:
        sandbox.write_file("json.py", "raise SystemExit('this shadows the standard library')")
        assert sandbox.run_code("import os, sys, time; kept = 42").execution_count == 1
        yield sandbox


def test_output_and_results(notebook):
    notebook.write_file("helper.py", "WORD = 'é'")
    seen = []
    execution = notebook.run_code(
        "import helper; print(helper.WORD); print(os.environ['GREETING'], file=sys.stderr)\n"
        "display({'text/html': '<b>x</b>'}, raw=True)\nkept + 1",
        on_result=seen.append,
    )
    assert (execution.stdout, execution.stderr, execution.text) == ("é\n", "hi\n", "43")
    assert (execution.error, execution.results[0].html) == (None, "<b>x</b>")
    assert seen == execution.results
    assert "number of items" in notebook.run_code("len?").results[0].text
    assert notebook.run_code("").results == []
    shell = notebook.run_code("!echo shell")
    assert shell.stdout.strip() == "shell", shell
    assert notebook.run_code(f"print('{'x' * 300_000}')").stdout == "x" * 300_000 + "\n"


# Each poll times out, and the command exits before pexpect looks at it again.
LATE_POLL = """
import pexpect.pty_spawn, unittest.mock
def poll(read, write, errors, timeout, real=pexpect.pty_spawn.select_ignore_interrupts):
    if not timeout:
        return real(read, write, errors, timeout)
    open("polled", "w").close()
    os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT)
    return [], [], []
with unittest.mock.patch("pexpect.pty_spawn.select_ignore_interrupts", poll):
    !until test -e polled; do sleep 0.01; done; echo late
"""


def test_shell_output_survives_a_late_poll(notebook):
    execution = notebook.run_code(LATE_POLL)
    assert (execution.error, execution.stdout.strip()) == (None, "late")


@pytest.mark.parametrize(
    ("code", "name"),
    [
        ("1 / 0", "ZeroDivisionError"),
        ("def", "SyntaxError"),
        ("input()", "StdinNotImplementedError"),
        ("sys.exit(1)", "SystemExit"),
    ],
)
def test_exception(notebook, code, name):
    error = notebook.run_code(code).error
    assert error.name == name
    assert name in error.traceback and "\x1b" not in error.traceback
    assert notebook.run_code("kept").text == "42"


def test_documented_chart(notebook):
    scope = {"creto": creto}
    readme = (Path(__file__).parents[2] / "README.md").read_text("utf-8")
    exec(re.search(r"## Run Python code\n.*?```python\n(.*?)```", readme, re.S)[1], scope)
    assert scope["plot"](notebook).startswith(b"\x89PNG\r\n")


def test_state_outlives_limits_and_the_client(agent, notebook):
    with pytest.raises(creto.CommandTimeoutError):
        notebook.run_code("time.sleep(3600)", timeout=1)
    with pytest.raises(creto.OutputLimitError) as error:
        notebook.run_code("while True: print('y', flush=True); time.sleep(0.01)", max_output=200)
    assert error.value.result.stdout == error.value.execution.stdout
    assert error.value.execution.stdout.startswith("y\ny\n")
    assert subprocess.check_output([sys.executable, "-c", ATTACH, agent, str(notebook.id)]) == b"42\n"
    assert not any(process.running for process in notebook.list_processes())


@pytest.mark.anyio
async def test_concurrent_calls(agent, notebook):
    async with creto.AsyncClient(agent=agent) as client:
        sandbox = await client.attach_sandbox(notebook.id)
        printed = asyncio.Queue()
        code = "import asyncio; print('started'); await asyncio.sleep(3600)"
        running = asyncio.create_task(sandbox.run_code(code, on_stdout=printed.put))
        await asyncio.wait_for(printed.get(), 60)
        with pytest.raises(creto.CommandTimeoutError):
            await sandbox.run_code("kept = 'a call that timed out in the queue ran'", timeout=0.5)
        assert not running.done()
        running.cancel()
        with pytest.raises(asyncio.CancelledError):
            await running
        executions = await asyncio.gather(*(sandbox.run_code(f"kept + {n}") for n in range(3)))
        assert [execution.text for execution in executions] == ["42", "43", "44"]


def test_reset_and_crash_affect_one_context(notebook):
    notebook.reset_code("other")
    stuck = "import signal; kept = signal.signal(2, signal.SIG_IGN); print(); signal.pause()"
    with pytest.raises(creto.SandboxError, match="reset"):
        notebook.run_code(stuck, context="other", on_stdout=lambda _: notebook.reset_code("other"))
    assert notebook.run_code("kept", context="other").error.name == "NameError"
    with pytest.raises(creto.SandboxError) as error:
        notebook.run_code("import os; os._exit(1)", context="other")
    assert error.value.kind == "kernel_died"
    assert notebook.run_code("kept").text == "42"


def test_python_without_ipykernel(client, sandbox):
    python = sandbox.run("command -v python3").stdout.strip()
    with client.sandbox(env={"PATH": "/tmp/bare/bin"}) as bare:
        bare.run([python, "-m", "venv", "--without-pip", "/tmp/bare"], check=True)
        for _ in range(2):
            with pytest.raises(creto.SandboxError, match="has no ipykernel") as error:
                bare.run_code("1")
            assert error.value.kind == "no_kernel"
