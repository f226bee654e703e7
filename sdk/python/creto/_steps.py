"""The type of an operation, which `_transport` runs."""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Generator

import httpx

Reply = httpx.Response | httpx.RequestError | None
type Steps[T] = Generator[httpx.Request | float | Callable[[], Awaitable[None]], Reply, T]

# A request with this extension is not for a node, so it is verified with the public CAs.
EXTERNAL = "creto_external"


def resolve[T](result: T | Awaitable[T]) -> Steps[T]:
    """Return the result of a callback that may be async."""
    if not inspect.isawaitable(result):
        return result
    results: list[T] = []

    async def finish() -> None:
        results.append(await result)

    yield finish
    return results[0]
