"""The sandbox operations of both clients, without network I/O."""

from __future__ import annotations

import base64
import io
import logging
import os
import uuid
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO, Literal

from . import _values as values
from . import errors
from ._command import MAX_OUTPUT, Command, terminal_size
from ._config import StrPath
from ._operations import Operations, _idempotent
from ._responses import JSON
from ._transport import Nodes, Steps
from ._upload import Upload
from .models import CommandResult, FileInfo, SandboxInfo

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
            idle_timeout: End the sandbox after this many seconds without a command or file call.
            network: What egress policies permit, only the inference gateway, or nothing.
            secrets: The names of the node's secrets that the sandbox may use.
            isolation: The weakest acceptable isolation, if the template's is too weak.
            cpu: Cores. Like `memory` and `disk` (bytes) and `processes`, it can only lower the
                template's limit. A sandbox with other limits is not taken from the warm pool.
            wait: Seconds to wait for a node before raising NoCapacityError, at most 50.
            idempotency_key: The same key returns the same sandbox. Default: random.
        """
        self._check_token_client()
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
        return Session(self._nodes, path, int(answer["sandbox"]["claim"]))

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
class Run:
    """A command that is not started yet, and the steps that wait for its result."""

    command: Command
    result: Steps[CommandResult]


class Session:
    def __init__(self, nodes: Nodes, collection: str, sandbox_id: int) -> None:
        self.id = sandbox_id
        self._nodes, self._path = nodes, f"{collection}/{sandbox_id}"
        self._killed = False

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
    ) -> Run:
        """Run a command and return its output and exit code. An interrupted call kills it.

        Args:
            command: A program and its arguments, or a string for `/bin/sh -c`.
            stdin: All of standard input.
            env: Variables to add to the image's.
            cwd: The working directory. Default: the sandbox's home directory.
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
    ) -> Steps[Command]:
        """Start a command with open standard input. The arguments are those of `run`.

        With `terminal=(rows, columns)`, it runs on a terminal and all output is stdout.
        """
        request = _start_request(command, env, cwd, timeout)
        if terminal is not None:
            request["terminal"] = terminal_size(terminal)
        process = Command(self._nodes, self._path, request, None)
        yield from process.begin(wait=False)
        return process

    def read_file(self, path: str, *, max_bytes: int = 64 << 20) -> Steps[bytes]:
        """Return a file's content. Relative paths start in the sandbox's home directory."""
        content = io.BytesIO()
        yield from self._read(path, content.write, max_bytes)
        return content.getvalue()

    def write_file(self, path: str, data: str | bytes, *, mode: int = 0o644) -> Upload:
        """Create or replace a file, and create its parent directories. Text is UTF-8.

        The file is replaced only when all data has arrived.
        """
        content = io.BytesIO(values.data("data", data))
        return Upload(self._nodes, self._path, path, lambda: (content, mode))

    def upload(self, local: StrPath, path: str) -> Upload:
        """Copy a local file, with its permission bits. Only a complete copy replaces `path`."""

        def open_local() -> tuple[BinaryIO, int]:
            mode = os.stat(local).st_mode & 0o777
            return open(local, "rb"), mode

        return Upload(self._nodes, self._path, path, open_local)

    def download(self, path: str, local: StrPath, *, max_bytes: int = 1 << 30) -> Steps[None]:
        """Copy a file from the sandbox. `local` is replaced only when the copy is complete."""
        target = Path(local).resolve()
        if target.exists() and not target.is_file():
            raise errors.InvalidRequestError(f"{local} is not a regular file")
        partial = target.with_name(f".creto-{uuid.uuid4().hex}")
        try:
            with partial.open("xb") as file:
                if target.exists():
                    partial.chmod(target.stat().st_mode & 0o777)
                yield from self._read(path, file.write, max_bytes)
            partial.replace(target)
        finally:
            partial.unlink(missing_ok=True)

    def list_files(self, path: str = "") -> Steps[list[FileInfo]]:
        """List a directory of up to 10,000 entries. Default: the sandbox's home directory."""
        params = {"path": values.text("path", path, 0, 4096)}
        answer = yield from self._nodes.call("GET", f"{self._path}/files", params=params)
        return [FileInfo(f["name"], f["type"], int(f["size"]), f["mode"]) for f in answer["files"]]

    def _read(self, path: str, write: Callable[[bytes], object], max_bytes: int) -> Steps[None]:
        values.text("path", path, 1, 4096)
        values.quantity("max_bytes", max_bytes)
        offset = 0
        while True:
            params = {"path": path, "offset": offset}
            answer = yield from self._nodes.call("GET", f"{self._path}/file", params=params)
            data = base64.b64decode(answer["data"])
            offset += len(data)
            if offset > max_bytes:
                error = errors.SandboxError(f"{path} is larger than {max_bytes} bytes")
                error.kind, error.hint = "file_too_large", "raise max_bytes"
                raise error
            write(data)
            if answer["eof"] or not data:
                return


def _seconds(name: str, value: object, most: int = _DAY) -> int:
    return values.integer(name, value, 1, most, "seconds")


def _start_request(command: object, env: object, cwd: object, timeout: object) -> JSON:
    if isinstance(command, str):
        command = ["/bin/sh", "-c", command]
    args = values.texts("command", command)
    if not args:
        raise errors.InvalidRequestError("command must name a program")
    variables = values.mapping("env", env)
    names = values.texts("the names in env", list(variables))
    return {
        "command": args,
        "env": dict(zip(names, values.texts("the values in env", list(variables.values())))),
        "directory": "" if cwd is None else values.text("cwd", cwd, 1, 4096),
        "timeout_ms": 0 if timeout is None else values.thousandths("timeout", timeout),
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
        usage={quantity["meter"]: int(quantity["n"]) for quantity in sandbox["usage"]},
        denials=int(session["denials"]),
        receipt_index=int(session["receipt_index"]),
    )
