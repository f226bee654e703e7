"""End-to-end encrypted messages, through the sidecar that `creto enforce --messages` runs."""

from __future__ import annotations

import asyncio
import functools
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from typing import Any, Concatenate

import httpx

from ._config import StrPath
from ._held import HeldMessages
from ._messages import Messages
from ._sidecar import Sidecar
from ._transport import Steps, run, run_async
from .message import Message


def _blocking[**P, T](
    operation: Callable[Concatenate[Messages, P], Steps[T]],
) -> Callable[Concatenate[Mailbox, P], T]:
    def method(self: Mailbox, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return run(self._http, operation(self._operations, *args, **kwargs))

    return functools.wraps(operation)(method)


def _awaitable[**P, T](
    operation: Callable[Concatenate[Messages, P], Steps[T]],
) -> Callable[Concatenate[AsyncMailbox, P], Coroutine[Any, Any, T]]:
    async def method(self: AsyncMailbox, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await run_async(self._http, operation(self._operations, *args, **kwargs))

    return functools.wraps(operation)(method)


class Mailbox:
    """The mailbox of the agent that a sidecar acts as. Safe to share between threads.

    `directory` is the sidecar's --dir, which has its Unix socket. With `url`, the mailbox uses the
    sidecar's --listen port instead, and `token` or the token in the directory. A call retries for
    `timeout` seconds, so it survives a restart of the sidecar.
    """

    def __init__(
        self,
        directory: StrPath = "creto-enforcer",
        *,
        url: str | None = None,
        token: str | None = None,
        timeout: float = 30,
    ) -> None:
        sidecar = Sidecar(directory, url, token, timeout)
        transport = httpx.HTTPTransport(**sidecar.transport_options())
        self._http = httpx.Client(transport=transport, trust_env=False)
        self._operations = Messages(sidecar)

    info = _blocking(Messages.info)
    send = _blocking(Messages.send)
    reply = _blocking(Messages.reply)
    receive = _blocking(Messages.receive)
    ack = _blocking(Messages.ack)
    status = _blocking(Messages.status)
    disclose = _blocking(Messages.disclose)

    def messages(self, *, wait: float | None = None) -> Iterator[Message]:
        """Yield messages, and acknowledge each when the loop asks for the next one.

        A message whose loop body raises, breaks or returns is delivered again. The loop ends once
        no message has arrived for `wait` seconds; by default it never ends. Messages whose
        sender's keys were rejected stay pending, and arrive again once those are accepted.
        """
        held = HeldMessages(wait)
        while (batch := held.skip(self.receive(wait=wait))) is not None:
            if not batch:
                time.sleep(held.PAUSE)
            for message in batch:
                yield message
                if not held.hold(message):
                    self.ack(message)

    def close(self) -> None:
        """Close the connections."""
        self._http.close()

    def __enter__(self) -> Mailbox:
        return self

    def __exit__(self, *_exception: object) -> None:
        self.close()


class AsyncMailbox:
    """Like Mailbox, with coroutines."""

    def __init__(
        self,
        directory: StrPath = "creto-enforcer",
        *,
        url: str | None = None,
        token: str | None = None,
        timeout: float = 30,
    ) -> None:
        sidecar = Sidecar(directory, url, token, timeout)
        transport = httpx.AsyncHTTPTransport(**sidecar.transport_options())
        self._http = httpx.AsyncClient(transport=transport, trust_env=False)
        self._operations = Messages(sidecar)

    info = _awaitable(Messages.info)
    send = _awaitable(Messages.send)
    reply = _awaitable(Messages.reply)
    receive = _awaitable(Messages.receive)
    ack = _awaitable(Messages.ack)
    status = _awaitable(Messages.status)
    disclose = _awaitable(Messages.disclose)

    async def messages(self, *, wait: float | None = None) -> AsyncIterator[Message]:
        """Like `Mailbox.messages`, for `async for`."""
        held = HeldMessages(wait)
        while (batch := held.skip(await self.receive(wait=wait))) is not None:
            if not batch:
                await asyncio.sleep(held.PAUSE)
            for message in batch:
                yield message
                if not held.hold(message):
                    await self.ack(message)

    async def aclose(self) -> None:
        """Close the connections."""
        await self._http.aclose()

    async def __aenter__(self) -> AsyncMailbox:
        return self

    async def __aexit__(self, *_exception: object) -> None:
        await self.aclose()
