"""The state of one command in a sandbox, without I/O."""

from __future__ import annotations

import base64
import codecs
import logging
import threading
import uuid
from collections import deque
from typing import Literal

from . import _values as values
from . import errors
from ._responses import JSON
from ._transport import Nodes, Steps
from .models import CommandOutput, CommandResult

_log = logging.getLogger("creto")

CHUNK = 256 << 10  # the most bytes in one request
MAX_OUTPUT = 16 << 20
_POLL = 20  # seconds that a node holds a read or a write
_SIGKILL = 9
_STREAMS: tuple[Literal["stdout", "stderr"], ...] = ("stdout", "stderr")


def terminal_size(size: object) -> JSON:
    if not isinstance(size, tuple | list) or len(size) != 2:
        raise errors.InvalidRequestError("terminal must be (rows, columns), such as (24, 80)")
    rows, columns = size
    return {
        "rows": values.integer("rows", rows, 1, 65535),
        "columns": values.integer("columns", columns, 1, 65535),
    }


class Command:
    """Input and output are addressed by offset, so a repeated request loses and repeats nothing."""

    def __init__(self, nodes: Nodes, sandbox: str, request: JSON, stdin: bytes | None) -> None:
        """`stdin` is all of the input, or None to keep the input open."""
        self._nodes, self._sandbox = nodes, sandbox
        self._request = {"process_id": uuid.uuid4().hex, **request}
        self.id: str = self._request["process_id"]
        self._path = f"{sandbox}/processes/{self.id}"
        self._lock = threading.Lock()
        self._input, self._input_offset = bytearray(stdin or b""), 0
        self._closing, self._closed = stdin is not None, False
        self._input_error: Exception | None = None
        self._output: deque[CommandOutput] = deque()
        self._output_size = self._output_offset = 0
        self._decoders = {s: codecs.getincrementaldecoder("utf-8")("replace") for s in _STREAMS}
        self.timed_out = False
        self.exit_code: int | None = None

    @classmethod
    def attach(cls, nodes: Nodes, sandbox: str, listed: JSON) -> Command:
        """Continue where the last reader and writer of a listed command stopped."""
        command = cls(nodes, sandbox, {"process_id": listed["process_id"]}, None)
        command._output_offset = int(listed["output_offset"])
        command._input_offset = int(listed["input_offset"])
        command._closing = command._closed = listed["input_closed"]
        return command

    @property
    def has_input(self) -> bool:
        return bool(self._input)

    def begin(self, *, wait: bool) -> Steps[None]:
        first = self._input[:CHUNK]
        self._closed = self._closing and len(first) == len(self._input)
        seconds = _POLL if wait and self._closed else 0
        body = {
            **self._request,
            "stdin": base64.b64encode(first).decode(),
            "keep_stdin": not self._closed,
            "wait_ms": seconds * 1000,
        }
        path = f"{self._sandbox}/processes"
        yield from self._fetch(0, self._nodes.call("POST", path, body=body, wait=seconds))
        self._acknowledge(len(first))

    def write(self, data: str | bytes) -> Steps[None]:
        """Write to standard input. Like a pipe, it blocks while the command does not read.

        If this is interrupted, the next `write` or `close_stdin` sends the rest of `data` first.
        """
        encoded = values.data("data", data)
        if not self._closing:
            with self._lock:
                self._input += encoded
                end = self._input_offset + len(self._input)
            yield from self._flush()
            if self._input_offset >= end:
                return
        error = errors.SandboxError("cannot write: the command's standard input is closed")
        error.kind = "stdin_closed"
        raise error

    def close_stdin(self) -> Steps[None]:
        """Close standard input, so that the command reads the end of the file."""
        self._closing = True
        return self._flush()

    def signal(self, number: int) -> Steps[None]:
        """Send a Linux signal to the command's process group. A retry can deliver it twice."""
        body = {"signal": values.integer("signal", number, 1, 64)}
        yield from self._nodes.call("POST", f"{self._path}/signal", body=body)

    def kill(self) -> Steps[None]:
        """Send SIGKILL, unless the command has ended."""
        if self.exit_code is None:
            yield from self.signal(_SIGKILL)

    def resize(self, rows: int, columns: int) -> Steps[None]:
        """Change the size of the command's terminal."""
        body = {"terminal": terminal_size((rows, columns))}
        yield from self._nodes.call("POST", f"{self._path}/signal", body=body)

    def read(self) -> Steps[CommandOutput | None]:
        """Wait for the next output. Return None once the command has ended and all is read."""
        while not self._output and self.exit_code is None:
            yield from self._poll()
        with self._lock:
            if not self._output:
                return None
            self._output_size -= len(self._output[0].data)
            return self._output.popleft()

    def wait(self, *, check: bool = False, max_output: int = MAX_OUTPUT) -> Steps[CommandResult]:
        """Wait for the command to end, and return the output that was not read yet.

        It raises the same errors as `Sandbox.run`, but leaves the command running.
        """
        values.quantity("max_output", max_output)
        while self.exit_code is None and self._output_size <= max_output:
            yield from self._poll()
        result = self._result()
        error: errors.CommandError
        if self._output_size > max_output:
            error = errors.OutputLimitError(f"the command wrote more than {max_output} bytes")
            error.kind, error.hint = "output_limit", "raise max_output, or stream the output"
        elif self.timed_out:
            limit = self._request.get("timeout_ms")  # unknown after attaching
            after = f"{limit / 1000:g} s" if limit else "its timeout"
            error = errors.CommandTimeoutError(f"the command was killed after {after}")
            error.kind = "timed_out"
        elif check and result.exit_code:
            cause = f": {result.stderr[-1000:].strip()}" if result.stderr else ""
            error = errors.CommandError(f"the command exited with {result.exit_code}{cause}")
            error.kind = "exit_code"
        else:
            return result
        error.result = result
        raise error

    def feed(self) -> Steps[None]:
        """Send the remaining input while `wait` runs. `wait` raises this one's error."""
        try:
            yield from self._flush()
        except errors.SandboxEndedError:
            pass  # the reader gets the remaining output, and then this error
        except errors.CretoError as error:
            self._input_error = error
            yield from self.abandon(error)

    def abandon(self, failure: BaseException) -> Steps[None]:
        """Kill a command whose result nobody will read, without hiding `failure`."""
        self._closed = True
        if not isinstance(failure, errors.SandboxEndedError | errors.InvalidRequestError):
            try:
                yield from self.kill()
            except errors.CretoError as error:
                _log.debug("cannot kill the command: %s", error)

    def _flush(self) -> Steps[None]:
        while True:
            with self._lock:
                if self._closed or not (self._input or self._closing):
                    return
                offset, data = self._input_offset, self._input[:CHUNK]
                close = self._closing and len(data) == len(self._input)
            body = {"offset": str(offset), "data": base64.b64encode(data).decode(), "close": close}
            answer = yield from self._nodes.call(
                "POST", f"{self._path}/input", body=body, wait=_POLL
            )
            self._acknowledge(int(answer["next_offset"]))
            if answer["closed"] or (close and not self._input):
                self._closed = True

    def _acknowledge(self, offset: int) -> None:
        with self._lock:
            if offset > self._input_offset:
                del self._input[: offset - self._input_offset]
                self._input_offset = offset

    def _poll(self) -> Steps[None]:
        offset = self._output_offset
        params = {"offset": offset, "wait_ms": _POLL * 1000}
        path = f"{self._path}/output"
        yield from self._fetch(offset, self._nodes.call("GET", path, params=params, wait=_POLL))
        if self._input_error:
            raise self._input_error

    def _fetch(self, offset: int, call: Steps[JSON]) -> Steps[None]:
        try:
            self._receive(offset, (yield from call))
        except errors.SandboxEndedError as error:
            error.result = self._result()
            raise

    def _result(self) -> CommandResult:
        with self._lock:
            stdout, stderr = ([o for o in self._output if o.stream == s] for s in _STREAMS)
        return CommandResult(
            "".join(o.text for o in stdout),
            "".join(o.text for o in stderr),
            -1 if self.exit_code is None else self.exit_code,
            b"".join(o.data for o in stdout),
            b"".join(o.data for o in stderr),
        )

    def _receive(self, offset: int, answer: JSON) -> None:
        with self._lock:
            if offset != self._output_offset or self.exit_code is not None:
                return  # a concurrent read received this output
            for stream in _STREAMS:
                data = base64.b64decode(answer[stream])
                text = self._decoders[stream].decode(data, final=answer["exited"])
                if data or text:
                    self._output.append(CommandOutput(stream, text, data))
                    self._output_size += len(data)
            self._output_offset = int(answer["next_offset"])
            if answer["exited"]:
                self.exit_code, self.timed_out = answer["exit_code"], answer["timed_out"]
