"""The client's side of `run_code`, without I/O. `_kernel_bridge` describes the protocol."""

from __future__ import annotations

import functools
import json
import re
from collections.abc import Callable, Mapping
from importlib import resources
from typing import Any

from . import errors
from ._command import Command
from ._steps import Steps, resolve
from .models import CodeException, CodeExecution, CodeResult, CommandResult

# Reads the bridge from standard input. Files in the working directory must not shadow its imports.
_LOADER = (
    "import sys; sys.path[:] = filter(None, sys.path); "
    "exec(sys.stdin.buffer.read(int(sys.argv[1])))"
)


@functools.cache
def bridge_source() -> bytes:
    return resources.files("creto").joinpath("_kernel_bridge.py").read_bytes()


def bridge_command(action: str, context: object) -> list[str]:
    if not isinstance(context, str) or not re.fullmatch(r"[A-Za-z0-9_-]{1,64}", context):
        raise errors.InvalidRequestError("context must be 1 to 64 letters, digits, - or _")
    return ["python3", "-c", _LOADER, str(len(bridge_source())), action, context]


class Cell:
    """Collects the events of one `run_code` call. They come from untrusted code."""

    def __init__(self, callbacks: Mapping[str, Callable[[Any], object] | None]) -> None:
        for name, callback in callbacks.items():
            if callback is not None and not callable(callback):
                raise errors.InvalidRequestError(f"on_{name} must be a function")
        self._callbacks = callbacks
        self._text: dict[str, list[str]] = {"stdout": [], "stderr": []}
        self._results: list[CodeResult] = []
        self._error: CodeException | None = None
        self._count: int | None = None

    def wait(self, command: Command, max_output: int) -> Steps[CodeExecution]:
        try:
            yield from self._read(command, max_output)
        except errors.SandboxError as error:
            error.execution = self._execution()
            if isinstance(error, errors.CommandError | errors.SandboxEndedError):
                out, err = error.execution.stdout, error.execution.stderr
                encoded = out.encode(errors="replace"), err.encode(errors="replace")
                error.result = CommandResult(out, err, -1, *encoded)
            raise
        return self._execution()

    def _read(self, command: Command, max_output: int) -> Steps[None]:
        error: errors.SandboxError
        size, pending, diagnostics = 0, "", ""
        while output := (yield from command.read()):
            if output.stream == "stderr":
                diagnostics = (diagnostics + output.text)[-1000:]
            else:
                *lines, pending = (pending + output.text).split("\n")
                for line in lines:
                    yield from self._receive(line)
            size += len(output.data)
            if size > max_output:
                error = errors.OutputLimitError(f"the code wrote more than {max_output} bytes")
                error.kind, error.hint = "output_limit", "raise max_output, or write to a file"
                raise error
        if self._count is not None:
            return
        if command.timed_out:
            error = errors.CommandTimeoutError("the code was interrupted at its timeout")
            error.kind, error.hint = "timed_out", "if the context stays busy, call reset_code"
        else:
            cause = diagnostics.strip() or "it was reset or killed"
            error = errors.SandboxError(f"the kernel did not finish the code: {cause}")
            error.kind = "kernel_died"
        raise error

    def _receive(self, line: str) -> Steps[None]:
        try:
            event = json.loads(line)
        except (ValueError, RecursionError):
            event = None
        kind = _field(event, "type", str)
        value: str | CodeResult | None = None
        if kind in self._text:
            self._text[kind].append(value := _field(event, "text", str))
        elif kind == "result":
            value = CodeResult(_field(event, "data", dict), _field(event, "main", bool))
            self._results.append(value)
        elif kind == "error":
            names = "name", "value", "traceback"
            self._error = CodeException(*(_field(event, name, str) for name in names))
        elif kind == "done":
            self._count = _field(event, "count", int)
        elif kind == "failure":
            error = errors.SandboxError(_field(event, "message", str))
            error.kind = "no_kernel" if event.get("kind") == "no_kernel" else "kernel_died"
            raise error
        if callback := self._callbacks.get(kind):
            yield from resolve(callback(value))

    def _execution(self) -> CodeExecution:
        stdout, stderr = map("".join, self._text.values())
        return CodeExecution(stdout, stderr, self._results, self._error, self._count or 0)


def _field[T](event: object, name: str, expected: type[T]) -> T:
    value = event.get(name) if isinstance(event, dict) else None
    if not isinstance(value, expected):
        error = errors.CretoError(f"the kernel sent an event without a valid {name!r}")
        error.kind = "bad_response"
        raise error
    return value
