"""Sandboxes and their processes. Both variants run the operations in _sandboxes and _command."""

from __future__ import annotations

import functools
import threading
from collections.abc import AsyncIterator, Callable, Coroutine, Generator, Iterator
from contextlib import closing, suppress
from typing import Any, Concatenate

import anyio
import httpx

from ._command import Command
from ._sandboxes import Run, Session
from ._transport import Steps, run, run_async
from ._upload import Upload
from .models import CommandOutput


class _Handle[HTTP: (httpx.Client, httpx.AsyncClient), State]:
    def __init__(self, http: HTTP, state: State) -> None:
        self._http: HTTP = http
        self._state = state


def _blocking[State, **P, T](
    operation: Callable[Concatenate[State, P], Steps[T]],
) -> Callable[Concatenate[_Handle[httpx.Client, State], P], T]:
    def method(self: _Handle[httpx.Client, State], /, *args: P.args, **kwargs: P.kwargs) -> T:
        with closing(operation(self._state, *args, **kwargs)) as steps:  # they may hold a file
            return run(self._http, steps)

    return functools.wraps(operation)(method)


def _awaitable[State, **P, T](
    operation: Callable[Concatenate[State, P], Steps[T]],
) -> Callable[Concatenate[_Handle[httpx.AsyncClient, State], P], Coroutine[Any, Any, T]]:
    async def method(
        self: _Handle[httpx.AsyncClient, State], /, *args: P.args, **kwargs: P.kwargs
    ) -> T:
        with closing(operation(self._state, *args, **kwargs)) as steps:
            return await run_async(self._http, steps)

    return functools.wraps(operation)(method)


def _blocking_start[**P](
    operation: Callable[Concatenate[Session, P], Steps[Command]],
) -> Callable[Concatenate[Sandbox, P], Process]:
    def method(self: Sandbox, /, *args: P.args, **kwargs: P.kwargs) -> Process:
        return Process(self._http, run(self._http, operation(self._state, *args, **kwargs)))

    return functools.wraps(operation)(method)


def _awaitable_start[**P](
    operation: Callable[Concatenate[Session, P], Steps[Command]],
) -> Callable[Concatenate[AsyncSandbox, P], Coroutine[Any, Any, AsyncProcess]]:
    async def method(self: AsyncSandbox, /, *args: P.args, **kwargs: P.kwargs) -> AsyncProcess:
        steps = operation(self._state, *args, **kwargs)
        return AsyncProcess(self._http, await run_async(self._http, steps))

    return functools.wraps(operation)(method)


def _blocking_run[**P, T](
    operation: Callable[Concatenate[Session, P], Run[T]],
) -> Callable[Concatenate[Sandbox, P], T]:
    def method(self: Sandbox, /, *args: P.args, **kwargs: P.kwargs) -> T:
        job = operation(self._state, *args, **kwargs)
        command = job.command

        def feed() -> None:
            with suppress(RuntimeError):  # the caller returned and closed the client
                run(self._http, command.feed())

        try:
            run(self._http, command.begin(wait=True))
            if command.has_input:  # a command may not read more until its output is read
                threading.Thread(target=feed, name="creto-stdin", daemon=True).start()
            return run(self._http, job.result)
        except BaseException as failure:
            run(self._http, command.abandon(failure))
            raise

    return functools.wraps(operation)(method)


def _awaitable_run[**P, T](
    operation: Callable[Concatenate[Session, P], Run[T]],
) -> Callable[Concatenate[AsyncSandbox, P], Coroutine[Any, Any, T]]:
    async def method(self: AsyncSandbox, /, *args: P.args, **kwargs: P.kwargs) -> T:
        job = operation(self._state, *args, **kwargs)
        try:
            await run_async(self._http, job.command.begin(wait=True))
            return await _wait_while_feeding(self._http, job)
        except BaseException as failure:
            with anyio.CancelScope(shield=True):
                await run_async(self._http, job.command.abandon(failure))
            raise

    return functools.wraps(operation)(method)


def _blocking_upload[**P](
    operation: Callable[Concatenate[Session, P], Upload],
) -> Callable[Concatenate[Sandbox, P], None]:
    def method(self: Sandbox, /, *args: P.args, **kwargs: P.kwargs) -> None:
        upload = operation(self._state, *args, **kwargs)
        try:
            with closing(upload.send()) as steps:
                run(self._http, steps)
        except BaseException as failure:
            run(self._http, upload.abandon(failure))
            raise

    return functools.wraps(operation)(method)


def _awaitable_upload[**P](
    operation: Callable[Concatenate[Session, P], Upload],
) -> Callable[Concatenate[AsyncSandbox, P], Coroutine[Any, Any, None]]:
    async def method(self: AsyncSandbox, /, *args: P.args, **kwargs: P.kwargs) -> None:
        upload = operation(self._state, *args, **kwargs)
        try:
            with closing(upload.send()) as steps:
                await run_async(self._http, steps)
        except BaseException as failure:
            with anyio.CancelScope(shield=True):
                await run_async(self._http, upload.abandon(failure))
            raise

    return functools.wraps(operation)(method)


async def _wait_while_feeding[T](http: httpx.AsyncClient, job: Run[T]) -> T:
    outcome: T | Exception
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(run_async, http, job.command.feed())
        try:
            outcome = await run_async(http, job.result)
        except Exception as error:  # the task group would wrap it in an ExceptionGroup
            outcome = error
        tasks.cancel_scope.cancel()
    if isinstance(outcome, Exception):
        raise outcome
    return outcome


class _Process[HTTP: (httpx.Client, httpx.AsyncClient)](_Handle[HTTP, Command]):
    @property
    def id(self) -> str:
        """The ID that `attach_process` takes."""
        return self._state.id


class Process(_Process[httpx.Client]):
    """A command in a sandbox. Iterate over it for its output, while another thread may write."""

    read = _blocking(Command.read)
    write = _blocking(Command.write)
    close_stdin = _blocking(Command.close_stdin)
    signal = _blocking(Command.signal)
    kill = _blocking(Command.kill)
    resize = _blocking(Command.resize)
    wait = _blocking(Command.wait)

    def __iter__(self) -> Iterator[CommandOutput]:
        return iter(self.read, None)


class AsyncProcess(_Process[httpx.AsyncClient]):
    """Like Process, with methods to await and `async for`."""

    read = _awaitable(Command.read)
    write = _awaitable(Command.write)
    close_stdin = _awaitable(Command.close_stdin)
    signal = _awaitable(Command.signal)
    kill = _awaitable(Command.kill)
    resize = _awaitable(Command.resize)
    wait = _awaitable(Command.wait)

    async def __aiter__(self) -> AsyncIterator[CommandOutput]:
        while output := await self.read():
            yield output


class _Sandbox[HTTP: (httpx.Client, httpx.AsyncClient)](_Handle[HTTP, Session]):
    @property
    def id(self) -> int:
        """The ID that `attach_sandbox` and the `creto sandbox` commands take."""
        return self._state.id

    def __repr__(self) -> str:
        return f"{type(self).__name__}(id={self.id})"


class Sandbox(_Sandbox[httpx.Client]):
    """An isolated environment for commands and files. Leaving its `with` block kills it."""

    run = _blocking_run(Session.run)
    start = _blocking_start(Session.start)
    list_processes = _blocking(Session.list_processes)
    attach_process = _blocking_start(Session.attach_process)
    run_code = _blocking_run(Session.run_code)
    reset_code = _blocking(Session.reset_code)
    read_file = _blocking(Session.read_file)
    write_file = _blocking_upload(Session.write_file)
    upload = _blocking_upload(Session.upload)
    download = _blocking(Session.download)
    list_files = _blocking(Session.list_files)
    stat = _blocking(Session.stat)
    exists = _blocking(Session.exists)
    make_dir = _blocking(Session.make_dir)
    rename = _blocking(Session.rename)
    remove = _blocking(Session.remove)
    working_directory = _blocking(Session.working_directory)
    info = _blocking(Session.info)
    extend = _blocking(Session.extend)
    kill = _blocking(Session.kill)

    def __enter__(self) -> Sandbox:
        return self

    def __exit__(self, _type: object, error: BaseException | None, _trace: object) -> None:
        run(self._http, self._state.exit(error))


class AsyncSandbox(_Sandbox[httpx.AsyncClient]):
    """Like Sandbox, with methods to await."""

    run = _awaitable_run(Session.run)
    start = _awaitable_start(Session.start)
    list_processes = _awaitable(Session.list_processes)
    attach_process = _awaitable_start(Session.attach_process)
    run_code = _awaitable_run(Session.run_code)
    reset_code = _awaitable(Session.reset_code)
    read_file = _awaitable(Session.read_file)
    write_file = _awaitable_upload(Session.write_file)
    upload = _awaitable_upload(Session.upload)
    download = _awaitable(Session.download)
    list_files = _awaitable(Session.list_files)
    stat = _awaitable(Session.stat)
    exists = _awaitable(Session.exists)
    make_dir = _awaitable(Session.make_dir)
    rename = _awaitable(Session.rename)
    remove = _awaitable(Session.remove)
    working_directory = _awaitable(Session.working_directory)
    info = _awaitable(Session.info)
    extend = _awaitable(Session.extend)
    kill = _awaitable(Session.kill)

    async def __aenter__(self) -> AsyncSandbox:
        return self

    async def __aexit__(self, _type: object, error: BaseException | None, _trace: object) -> None:
        with anyio.CancelScope(shield=True):  # a cancelled scope would cancel this request too
            await run_async(self._http, self._state.exit(error))


class SandboxRequest:
    """Gives an AsyncSandbox when it is awaited or entered with `async with`."""

    def __init__(self, http: httpx.AsyncClient, steps: Steps[Session]) -> None:
        self._http, self._steps = http, steps
        self._sandbox: AsyncSandbox | None = None

    def __await__(self) -> Generator[Any, None, AsyncSandbox]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> AsyncSandbox:
        if self._sandbox is None:
            self._sandbox = AsyncSandbox(self._http, await run_async(self._http, self._steps))
        return self._sandbox

    async def __aexit__(self, _type: object, error: BaseException | None, _trace: object) -> None:
        if self._sandbox is not None:
            await self._sandbox.__aexit__(_type, error, _trace)
