"""The sandbox operations of both clients, without network I/O."""

from __future__ import annotations

import base64
import logging
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Literal

from . import _values as values
from . import errors
from ._code import Cell, bridge_command, bridge_source
from ._command import MAX_OUTPUT, Command, terminal_size
from ._files import Files
from ._operations import Operations, _idempotent
from ._responses import JSON
from ._transport import Nodes, Steps
from ._unit import Unit
from .models import CodeExecution, CodeResult, CommandResult, ProcessInfo, SandboxInfo

_log = logging.getLogger("creto")

_DAY = 86400
_KILL_WAIT = 10  # seconds that a node waits for the final usage


class Sandboxes(Operations):
    def sandbox(
        self,
        template: str = "python",
        *,
        timeout: int = 600,
        idle_timeout: int | None = None,
        env: Mapping[str, str] | None = None,
        cwd: str | None = None,
        network: Literal["policy", "inference", "none"] = "policy",
        secrets: Sequence[str] = (),
        isolation: str | None = None,
        cpu: float | None = None,
        memory: int | None = None,
        processes: int | None = None,
        disk: int | None = None,
        wait: int = 30,
        idempotency_key: str | None = None,
    ) -> Steps[Session]:
        """Create a sandbox. Leaving its `with` block kills it.

        Args:
            template: The name of a sandbox template.
            timeout: Seconds until the sandbox ends unless it is extended, at most a day.
            idle_timeout: End the sandbox after this many seconds without a call or running command.
            env: Variables for all commands. They are not written to the log.
            cwd: The working directory of commands and relative paths, which is created. Default:
                the image's if it is writable, otherwise the home directory.
            network: What egress policies permit, only the inference gateway, or nothing.
            secrets: The names of the node's secrets that the sandbox may use.
            isolation: The weakest acceptable isolation, if the template's is too weak.
            cpu: Cores. Like `memory` and `disk` (bytes) and `processes`, it can only lower the
                template's limit. A sandbox with other limits is not taken from the warm pool.
            wait: Seconds to wait for a node before raising NoCapacityError, at most 50.
            idempotency_key: The same key returns the same sandbox. Default: random.
        """
        self._check_token_client()
        settings = _settings(env, cwd)
        resources = {
            f"{name}_bytes": values.integer(name, n, 1, 2**53, "bytes")
            for name, n in (("memory", memory), ("disk", disk))
            if n is not None
        }
        body = {
            "template": values.text("template", template, 1, 64),
            "timeout_seconds": _seconds("timeout", timeout),
            "wait_seconds": _seconds("wait", wait, 50),
            "network": values.text("network", network, 1, 16),
            "secrets": values.texts("secrets", secrets),
            "resources": resources,
        }
        if processes is not None:
            resources["processes"] = values.integer("processes", processes, 1, 2**53)
        if cpu is not None:
            resources["cpu_millis"] = values.thousandths("cpu", cpu)
        if idle_timeout is not None:
            body["idle_timeout_seconds"] = _seconds("idle_timeout", idle_timeout)
        if isolation is not None:
            body["isolation"] = values.text("isolation", isolation, 1, 32)
        path = f"{self._tenant}/sandboxes"
        with _idempotent(idempotency_key) as key:
            body["idempotency_key"] = key
            answer = yield from self._nodes.call("POST", path, body=body, wait=wait)
        session = Session(self._nodes, path, int(answer["sandbox"]["claim"]))
        if env or cwd:
            try:
                yield from session.configure(settings)
            except errors.CretoError as error:
                if idempotency_key is None:  # otherwise a retry continues with this sandbox
                    yield from session.exit(error)
                raise
        return session

    def list_sandboxes(self) -> Steps[list[SandboxInfo]]:
        """Return the running sandboxes that this agent can attach to, newest first."""
        answer = yield from self._nodes.call("GET", f"{self._tenant}/running-sandboxes")
        return [_info({"sandbox": sandbox}) for sandbox in answer["sandboxes"]]

    def attach_sandbox(self, sandbox_id: int) -> Steps[Session]:
        """Return a sandbox that this agent created. Leaving its `with` block kills it."""
        self._check_token_client()
        path = f"{self._tenant}/sandboxes"
        session = Session(self._nodes, path, values.quantity("sandbox_id", sandbox_id))
        yield from session.info()
        return session

    def _check_token_client(self) -> None:
        if self._config.key is not None:
            raise errors.ConfigurationError(
                "this SDK cannot sign sandbox requests with the agent's own key; use a client "
                "without sign=True to have a node sign them"
            )
        self._check_can_write()


@dataclass(frozen=True)
class Run[T]:
    """A command that is not started yet, and the steps that wait for its result."""

    command: Command
    result: Steps[T]


class Session(Files):
    def __init__(self, nodes: Nodes, collection: str, sandbox_id: int) -> None:
        super().__init__(nodes, f"{collection}/{sandbox_id}")
        self.id = sandbox_id
        self._killed = False

    def configure(self, settings: JSON) -> Steps[str]:
        answer = yield from self._nodes.call("POST", f"{self._path}/configure", body=settings)
        return str(answer["directory"])

    def working_directory(self) -> Steps[str]:
        """Return the directory in which commands and relative paths start."""
        return self.configure({})

    def info(self) -> Steps[SandboxInfo]:
        """Return the sandbox's state and its recorded usage, also after it has ended."""
        return _info((yield from self._nodes.call("GET", self._path)))

    def extend(self, timeout: int) -> Steps[SandboxInfo]:
        """Make the sandbox end `timeout` seconds from now."""
        body = {"timeout_seconds": _seconds("timeout", timeout)}
        return _info((yield from self._nodes.call("POST", f"{self._path}/extend", body=body)))

    def kill(self) -> Steps[SandboxInfo]:
        """End the sandbox and wait up to 10 seconds for its final usage. It is safe to repeat."""
        answer = yield from self._nodes.call("POST", f"{self._path}/kill", body={}, wait=_KILL_WAIT)
        self._killed = True
        return _info(answer)

    def exit(self, failure: BaseException | None) -> Steps[None]:
        try:
            if not self._killed:
                yield from self.kill()
        except errors.SandboxEndedError:
            pass
        except errors.CretoError as error:
            # A revoked agent cannot kill its sandbox, which the revocation has ended.
            revoked = isinstance(error, errors.AuthenticationError | errors.DeniedError)
            if failure is None and not revoked:
                raise
            _log.warning("cannot kill sandbox %d: %s", self.id, error)

    def run(
        self,
        command: str | Sequence[str],
        *,
        stdin: str | bytes = b"",
        env: Mapping[str, str] | None = None,
        cwd: str | None = None,
        timeout: float | None = None,
        check: bool = False,
        max_output: int = MAX_OUTPUT,
    ) -> Run[CommandResult]:
        """Run a command and return its output and exit code. An interrupted call kills it.

        Args:
            command: A program and its arguments, or a string for `/bin/sh -c`.
            stdin: All of standard input.
            env: Variables to add to the sandbox's.
            cwd: The working directory. Default: the sandbox's.
            timeout: Seconds until the command is killed and CommandTimeoutError is raised.
            check: Raise CommandError if the exit code is not 0.
            max_output: Bytes of stdout and stderr together beyond which the command is killed and
                OutputLimitError is raised.
        """
        values.quantity("max_output", max_output)
        request = _start_request(command, env, cwd, timeout)
        process = Command(self._nodes, self._path, request, values.data("stdin", stdin))
        return Run(process, process.wait(check=check, max_output=max_output))

    def start(
        self,
        command: str | Sequence[str],
        *,
        env: Mapping[str, str] | None = None,
        cwd: str | None = None,
        timeout: float | None = None,
        terminal: tuple[int, int] | None = None,
        daemon: bool = False,
    ) -> Steps[Command]:
        """Start a command with open standard input. The arguments are those of `run`.

        With `terminal=(rows, columns)`, it runs on a terminal and all output is stdout. With
        `daemon=True`, it does not keep the sandbox from reaching its idle timeout.
        """
        request = _start_request(command, env, cwd, timeout)
        if daemon:
            request["daemon"] = True
        if terminal is not None:
            request["terminal"] = terminal_size(terminal)
        process = Command(self._nodes, self._path, request, None)
        yield from process.begin(wait=False)
        return process

    def list_processes(self) -> Steps[list[ProcessInfo]]:
        """Return up to 128 running and ended commands, oldest first."""
        answer = yield from self._nodes.call("GET", f"{self._path}/processes")
        return [
            ProcessInfo(
                id=listed["process_id"],
                command=listed["command"],
                running=listed["running"],
                exit_code=None if listed["exit_code"] < 0 else listed["exit_code"],
                started_at=values.optional_time(listed["started_ns"]),
            )
            for listed in answer["processes"]
        ]

    def attach_process(self, process_id: str) -> Steps[Command]:
        """Rejoin a command. Its previous reader must have stopped.

        The output continues where that reader stopped, and can repeat its last read.
        """
        values.text("process_id", process_id, 1, 64)
        answer = yield from self._nodes.call("GET", f"{self._path}/processes")
        for listed in answer["processes"]:
            if listed["process_id"] == process_id:
                return Command.attach(self._nodes, self._path, listed)
        error = errors.NotFoundError(f"sandbox {self.id} has no process {process_id!r}")
        error.kind = "no_process"
        raise error

    def run_code(
        self,
        code: str,
        *,
        context: str = "default",
        timeout: float | None = 300,
        max_output: int = MAX_OUTPUT,
        on_stdout: Callable[[str], object] | None = None,
        on_stderr: Callable[[str], object] | None = None,
        on_result: Callable[[CodeResult], object] | None = None,
    ) -> Run[CodeExecution]:
        """Run Python code as a notebook cell. The sandbox's `python3` needs ipykernel.

        An exception in the code is returned as `error`. A timeout, too much output or an
        interrupted call interrupts the code, and the context keeps its variables.

        Args:
            context: Calls with the same name share variables and run one at a time.
            timeout: Seconds until CommandTimeoutError, including any wait for the kernel.
            max_output: Bytes of output and results, as JSON, until OutputLimitError.
            on_stdout: Receives output as it arrives, as do `on_stderr` and `on_result`. With
                AsyncClient, they can be async.
        """
        values.quantity("max_output", max_output)
        cell = Cell({"stdout": on_stdout, "stderr": on_stderr, "result": on_result})
        stdin = bridge_source() + values.text("code", code, 0, 16 << 20).encode()
        request = _start_request(bridge_command("run", context), None, None, timeout)
        process = Command(self._nodes, self._path, request, stdin)
        return Run(process, cell.wait(process, max_output))

    def reset_code(self, context: str = "default") -> Steps[None]:
        """Stop a context's kernel, even if it is busy. The next `run_code` starts a new one."""
        job = self.run(bridge_command("reset", context), stdin=bridge_source(), check=True)
        yield from job.command.begin(wait=True)
        yield from job.result


def _seconds(name: str, value: object, most: int = _DAY) -> int:
    return values.integer(name, value, 1, most, "seconds")


def _start_request(command: object, env: object, cwd: object, timeout: object) -> JSON:
    if isinstance(command, str):
        command = ["/bin/sh", "-c", command]
    args = values.texts("command", command)
    if not args:
        raise errors.InvalidRequestError("command must name a program")
    return {
        "command": args,
        **_settings(env, cwd),
        "timeout_ms": 0 if timeout is None else values.thousandths("timeout", timeout),
    }


def _settings(env: object, cwd: object) -> JSON:
    variables = values.mapping("env", env)
    names = values.texts("the names in env", list(variables))
    return {
        "env": dict(zip(names, values.texts("the values in env", list(variables.values())))),
        "directory": "" if cwd is None else values.text("cwd", cwd, 1, 4096),
    }


def _info(answer: JSON) -> SandboxInfo:
    sandbox = answer["sandbox"]
    session = sandbox.get("session")
    if not session:
        raise errors.InvalidRequestError(f"{sandbox['claim']} is a batch run, not a sandbox")
    return SandboxInfo(
        id=int(sandbox["claim"]),
        state=sandbox["state"],
        end_reason=session["end_reason"],
        template=sandbox["template"],
        image_digest="sha256:" + base64.b64decode(sandbox["rootfs_digest"]).hex(),
        isolation=sandbox["isolation"],
        warm=session["warm"],
        expires_at=values.optional_time(session["expires_ns"]),
        usage={used["meter"]: _amount(used["meter"], int(used["n"])) for used in sandbox["usage"]},
        denials=int(session["denials"]),
        receipt_index=int(session["receipt_index"]),
    )


def _amount(meter: str, n: int) -> int | Decimal:
    """A node measures memory in thousandths, and the other meters as their names say."""
    return Unit(meter, scale=3).amount(n) if meter == "memory_gib_seconds" else n
