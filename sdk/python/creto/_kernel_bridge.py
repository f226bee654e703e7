"""Runs inside a sandbox, on Python 3.8 or later, and connects one command to an IPython kernel.

The last two arguments are "run" or "reset", and the name of a context. "run" reads code from
standard input and prints one JSON event per line. The last event has the type "done" or "failure".

The first command of a context forks a server, which owns the kernel and serves one command at a
time. If a command is killed, the server interrupts its code, so the kernel keeps its state.
Different SDK versions can share a server: an incompatible change needs a new ADDRESS.
"""

from __future__ import annotations

import errno
import json
import os
import re
import select
import signal
import site
import socket
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from queue import Empty

ADDRESS = "\0creto-kernel-1/{}/{}"  # abstract sockets disappear with their process
POLL_SECONDS = 0.1
INTERRUPT_SECONDS = 3  # between interrupts, because code can miss or catch one
START_SECONDS = 300
# With "python -m", older versions of ipykernel let a file such as ./json.py replace their imports.
# IPython runs "!command" with pexpect, which reports the end of the output without reading it if
# the command exits just after a poll has timed out. A second read finds that output.
LAUNCH = """
import sys
sys.path[:] = filter(None, sys.path)
import pexpect
from ipykernel.kernelapp import launch_new_instance

def read_to_end(child, size=1, timeout=-1, read=pexpect.spawn.read_nonblocking, end=pexpect.EOF):
    try:
        return read(child, size, timeout)
    except end:
        return read(child, size, timeout)

pexpect.spawn.read_nonblocking = read_to_end
launch_new_instance()
"""


class KernelError(Exception):
    """The arguments are the kind and the message of a failure event."""


class Caller:
    """The server's connection to a command."""

    def __init__(self, connection: socket.socket) -> None:
        self.connection = connection

    def read_code(self) -> str | None:
        with suppress(OSError, ValueError), self.connection.makefile("rb") as lines:
            return str(json.loads(lines.readline()))
        return None

    def has_left(self) -> bool:
        return bool(select.select([self.connection], [], [], 0)[0])

    def send(self, event: dict[str, object]) -> None:
        with suppress(OSError):
            self.connection.sendall(json.dumps(event).encode() + b"\n")


class Kernel:
    """Reads through the client's methods: its channels are asynchronous in jupyter_client 7."""

    def __init__(self, cleanup: ExitStack) -> None:
        # Only the server pays for these imports.
        import importlib.util
        import tempfile

        if importlib.util.find_spec("ipykernel") is None:
            raise KernelError(
                "no_kernel",
                f"the sandbox's {sys.executable} has no ipykernel; install it in the template's "
                "image, with matplotlib for charts",
            )
        import zmq
        from jupyter_client import KernelManager
        from jupyter_client.kernelspec import KernelSpecManager

        # pip installs here in a read-only image. Python searches it only if it exists at the start.
        if site.ENABLE_USER_SITE:
            with suppress(OSError):
                os.makedirs(site.getusersitepackages(), exist_ok=True)
        os.environ.pop("MPLBACKEND", None)  # ipykernel then selects inline charts
        try:
            directory = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="creto-kernel-"))
        except OSError as error:
            raise KernelError(
                "kernel_died",
                f"the kernel cannot start; if the sandbox's disk is full, delete files: {error}",
            ) from None
        self.manager = KernelManager(
            kernel_spec_manager=KernelSpecManager(kernel_dirs=[]),  # selects this interpreter
            connection_file=f"{directory}/connection.json",
            transport="ipc",
            ip=f"{directory}/socket",
        )
        if spec := self.manager.kernel_spec:
            spec.argv = [sys.executable, "-c", LAUNCH, "-f", "{connection_file}"]
        options = ["--HistoryManager.enabled=False", "--InteractiveShell.display_page=True"]
        self.manager.start_kernel(extra_arguments=options)
        cleanup.callback(self.manager.shutdown_kernel, now=True)
        self.client = self.manager.client()
        self.client.context.setsockopt(zmq.RCVHWM, 0)  # a full queue would drop output
        self.client.start_channels(stdin=False, hb=False, control=False)
        self.client.wait_for_ready(timeout=START_SECONDS)

    def discard_output(self) -> None:
        """Drop replies, and what background threads print between calls."""
        for receive in self.client.get_iopub_msg, self.client.get_shell_msg:
            deadline = time.monotonic() + POLL_SECONDS
            with suppress(Empty):
                while time.monotonic() < deadline:
                    receive(timeout=0)

    def execute(self, code: str, caller: Caller) -> Iterator[dict[str, object]]:
        request = self.client.execute(code, allow_stdin=False, stop_on_error=False)
        count, next_interrupt = None, 0.0
        while True:
            if count is not None and time.monotonic() >= next_interrupt and caller.has_left():
                self.manager.interrupt_kernel()
                self.client.kernel_info()  # the signal alone does not wake a cell that awaits
                next_interrupt = time.monotonic() + INTERRUPT_SECONDS
            try:
                message = self.client.get_iopub_msg(timeout=POLL_SECONDS)
            except Empty:
                if not self.manager.is_alive():
                    raise KernelError(
                        "kernel_died",
                        "the kernel exited or ran out of memory, and its variables are lost; "
                        "the next call starts a new one",
                    ) from None
                continue
            if message["parent_header"].get("msg_id") != request:
                continue
            kind, content = message["msg_type"], message["content"]
            if kind == "execute_input":
                count = content["execution_count"]
            elif kind == "stream":
                yield {"type": content["name"], "text": content["text"]}
            elif kind in ("execute_result", "display_data", "update_display_data"):
                yield {"type": "result", "data": content["data"], "main": kind == "execute_result"}
            elif kind == "error":
                yield {
                    "type": "error",
                    "name": content["ename"],
                    "value": content["evalue"],
                    "traceback": re.sub(r"\x1b\[[0-9;]*m", "", "\n".join(content["traceback"])),
                }
            elif kind == "status" and content["execution_state"] == "idle":
                yield {"type": "done", "count": count or 0}
                return


def serve(calls: socket.socket, resets: socket.socket) -> None:
    """Run the code of each caller until the context is reset."""
    import threading

    def await_reset() -> None:
        resets.accept()[0].detach()  # stays open, so that the command sees this process exit
        signal.pthread_kill(main_thread, signal.SIGTERM)

    main_thread = threading.get_ident()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    threading.Thread(target=await_reset, daemon=True).start()
    kernel = None
    with calls, resets, ExitStack() as cleanup:
        while True:
            if kernel:
                kernel.discard_output()
            if not select.select([calls], [], [], 1)[0]:
                continue
            caller = Caller(calls.accept()[0])
            try:
                code = caller.read_code()
                kernel = kernel or Kernel(cleanup)
                if code is not None and not caller.has_left():
                    for event in kernel.execute(code, caller):
                        caller.send(event)
            except Exception as error:
                kind, message = "kernel_died", f"the kernel failed: {error!r}"
                if isinstance(error, KernelError):
                    kind, message = error.args
                caller.send({"type": "failure", "kind": kind, "message": message})
                caller.connection.detach()  # the command ends when a new server can start
                return
            caller.connection.close()


def start_server(context: str) -> None:
    """Fork the context's server, unless another command is doing so."""
    with socket.socket(socket.AF_UNIX) as calls, socket.socket(socket.AF_UNIX) as resets:
        try:
            resets.bind(ADDRESS.format(context, "reset"))
            calls.bind(ADDRESS.format(context, "run"))
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
            time.sleep(POLL_SECONDS)
            return
        resets.listen()
        calls.listen()
        if os.fork() == 0:
            try:
                os.setsid()  # killing a command kills its process group
                null = os.open(os.devnull, os.O_RDWR)
                for stream in range(3):
                    os.dup2(null, stream)
                serve(calls, resets)
            finally:
                os._exit(0)


def connect(context: str, action: str) -> socket.socket | None:
    server = socket.socket(socket.AF_UNIX)
    try:
        server.connect(ADDRESS.format(context, action))
    except (ConnectionRefusedError, FileNotFoundError):
        server.close()
        return None
    return server


def main(action: str, context: str) -> None:
    code = sys.stdin.buffer.read().decode()
    while (server := connect(context, action)) is None:
        if action == "reset":
            return
        start_server(context)
    with server, suppress(ConnectionError):
        server.sendall(json.dumps(code).encode() + b"\n")
        while data := server.recv(1 << 16):
            sys.stdout.buffer.write(data)
            sys.stdout.buffer.flush()


if __name__ == "__main__":
    main(*sys.argv[-2:])
