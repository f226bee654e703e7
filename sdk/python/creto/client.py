"""The blocking and asynchronous clients. Both run the same operations."""

from __future__ import annotations

import copy
import dataclasses
import functools
from collections.abc import Callable, Coroutine, Sequence
from decimal import Decimal
from typing import Any, Concatenate

import httpx

from ._approvals import Approvals
from ._config import StrPath, SubAgent, load
from ._execution import Execution
from ._hold import Hold
from ._operations import Operations
from ._recovery import Recovery
from ._sandboxes import Sandboxes, Session
from ._transport import Steps, http_options, run, run_async
from .claim import AsyncClaim, Claim
from .errors import InvalidRequestError
from .reservation import AsyncReservation, Reservation
from .sandbox import Sandbox, SandboxRequest


class _Operations(Recovery, Sandboxes):
    pass


def _blocking[**P, T](
    operation: Callable[Concatenate[_Operations, P], Steps[T]],
) -> Callable[Concatenate[Client, P], T]:
    def method(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return run(self._http, operation(self._operations, *args, **kwargs))

    return functools.wraps(operation)(method)


def _blocking_reserve[Amount: int | Decimal, **P](
    operation: Callable[Concatenate[Approvals, P], Steps[Hold[Amount]]],
) -> Callable[Concatenate[Client, P], Reservation[Amount]]:
    def method(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> Reservation[Amount]:
        steps = operation(self._operations, *args, **kwargs)
        return Reservation(self._http, run(self._http, steps))

    return functools.wraps(operation)(method)


def _blocking_claim[**P](
    operation: Callable[Concatenate[Approvals, P], Steps[Execution]],
) -> Callable[Concatenate[Client, P], Claim]:
    def method(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> Claim:
        return Claim(self._http, run(self._http, operation(self._operations, *args, **kwargs)))

    return functools.wraps(operation)(method)


def _blocking_sandbox[**P](
    operation: Callable[Concatenate[Sandboxes, P], Steps[Session]],
) -> Callable[Concatenate[Client, P], Sandbox]:
    def method(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> Sandbox:
        return Sandbox(self._http, run(self._http, operation(self._operations, *args, **kwargs)))

    return functools.wraps(operation)(method)


def _awaitable[**P, T](
    operation: Callable[Concatenate[_Operations, P], Steps[T]],
) -> Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, T]]:
    async def method(self: AsyncClient, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await run_async(self._http, operation(self._operations, *args, **kwargs))

    return functools.wraps(operation)(method)


def _awaitable_reserve[Amount: int | Decimal, **P](
    operation: Callable[Concatenate[Approvals, P], Steps[Hold[Amount]]],
) -> Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, AsyncReservation[Amount]]]:
    async def method(
        self: AsyncClient, /, *args: P.args, **kwargs: P.kwargs
    ) -> AsyncReservation[Amount]:
        steps = operation(self._operations, *args, **kwargs)
        return AsyncReservation(self._http, await run_async(self._http, steps))

    return functools.wraps(operation)(method)


def _awaitable_claim[**P](
    operation: Callable[Concatenate[Approvals, P], Steps[Execution]],
) -> Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, AsyncClaim]]:
    async def method(self: AsyncClient, /, *args: P.args, **kwargs: P.kwargs) -> AsyncClaim:
        steps = operation(self._operations, *args, **kwargs)
        return AsyncClaim(self._http, await run_async(self._http, steps))

    return functools.wraps(operation)(method)


def _awaitable_sandbox[**P](
    operation: Callable[Concatenate[Sandboxes, P], Steps[Session]],
) -> Callable[Concatenate[AsyncClient, P], SandboxRequest]:
    def method(self: AsyncClient, /, *args: P.args, **kwargs: P.kwargs) -> SandboxRequest:
        return SandboxRequest(self._http, operation(self._operations, *args, **kwargs))

    return functools.wraps(operation)(method)


class _Base:
    def __init__(
        self,
        urls: str | Sequence[str] | None = None,
        *,
        token: str | None = None,
        agent: str | None = None,
        sign: bool = False,
        tenant: str | None = None,
        account: str | None = None,
        ca_file: StrPath | None = None,
        key_dir: StrPath | None = None,
        timeout: float = 30,
        attempt_timeout: float = 10,
    ) -> None:
        """Create a client. This reads local files but sends no request.

        Args:
            urls: The nodes' HTTP API URLs. Default: CRETO_API_URL, separated by commas.
            token: An API token. Default: the agent's, or CRETO_TOKEN, or CRETO_TOKEN_FILE, or
                one exchanged for the JWT of CRETO_IDENTITY_TOKEN_FILE or CRETO_IDENTITY_AUDIENCE.
            agent: The name of an agent whose files from `creto agent create` are in key_dir.
            sign: Sign events with the agent's own key instead of having a node sign them.
            tenant: The tenant ID. Default: the one in an agent's token, or CRETO_TENANT.
            account: The ID of the account to charge and query. Default: the agent's.
            ca_file: The cluster's CA bundle. Default: CRETO_CA, or the public CAs.
            key_dir: Default: CRETO_KEY_DIR, or creto/keys in the user's configuration directory.
            timeout: Seconds for one request, including its retries.
            attempt_timeout: Seconds to wait for one node before trying the next.
        """
        self._config = load(
            urls, token, agent, sign, tenant, account, ca_file, key_dir, timeout, attempt_timeout
        )
        self._operations = _Operations(self._config)
        self._open()

    def subagent[C: _Base](self: C, name: str, scope: Sequence[str], *, budget: str | None = None) -> C:
        """Return a client of a sub-agent, whose token renews itself. This sends no request.

        The sub-agent has only the actions in `scope`, which must be part of this workload's. It
        charges this agent's account. `budget`, such as "5USD/day", is a further limit.
        """
        if isinstance(scope, str) or not scope:
            raise InvalidRequestError('scope must be a list of actions, such as ["inference.*"]')
        form = {"subagent": name, "scope": " ".join(scope)}
        if budget is not None:
            form["budget"] = budget
        child = copy.copy(self)
        child._config = dataclasses.replace(
            self._config,
            workload=SubAgent(self._operations.api_key, form),
            token="",
            token_file=None,
            key=None,
            link="",
        )
        child._operations = _Operations(child._config)
        child._open()
        return child

    def _open(self) -> None:
        raise NotImplementedError

    def __repr__(self) -> str:
        return f"{type(self).__name__}(urls={self._config.urls}, tenant={self._config.tenant!r})"


class Client(_Base):
    """A client of a Creto cluster. Threads can share one."""

    api_key = _blocking(Operations.api_key)
    record = _blocking(Operations.record)
    record_response = _blocking(Operations.record_response)
    reserve = _blocking_reserve(Operations.reserve)
    reserve_budget = _blocking_reserve(Operations.reserve_budget)
    quotas = _blocking(Operations.quotas)
    budgets = _blocking(Operations.budgets)
    usage = _blocking(Operations.usage)
    cost = _blocking(Operations.cost)
    request_approval = _blocking(Approvals.request_approval)
    get_approval = _blocking(Approvals.get_approval)
    await_approval = _blocking(Approvals.await_approval)
    cancel_approval = _blocking(Approvals.cancel_approval)
    comment_on_approval = _blocking(Approvals.comment_on_approval)
    ask_human = _blocking(Approvals.ask_human)
    find_approval = _blocking(Recovery.find_approval)
    list_approvals = _blocking(Recovery.list_approvals)
    report_approval = _blocking(Recovery.report_approval)
    claim_approval = _blocking_claim(Approvals.claim_approval)
    sandbox = _blocking_sandbox(Sandboxes.sandbox)
    attach_sandbox = _blocking_sandbox(Sandboxes.attach_sandbox)
    list_sandboxes = _blocking(Sandboxes.list_sandboxes)

    def _open(self) -> None:
        self._http = httpx.Client(**http_options(self._config))

    def close(self) -> None:
        """Close the client's connections."""
        self._http.close()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_exception: object) -> None:
        self.close()


class AsyncClient(_Base):
    """Like Client, with methods to await. The tasks of one event loop can share one."""

    api_key = _awaitable(Operations.api_key)
    record = _awaitable(Operations.record)
    record_response = _awaitable(Operations.record_response)
    reserve = _awaitable_reserve(Operations.reserve)
    reserve_budget = _awaitable_reserve(Operations.reserve_budget)
    quotas = _awaitable(Operations.quotas)
    budgets = _awaitable(Operations.budgets)
    usage = _awaitable(Operations.usage)
    cost = _awaitable(Operations.cost)
    request_approval = _awaitable(Approvals.request_approval)
    get_approval = _awaitable(Approvals.get_approval)
    await_approval = _awaitable(Approvals.await_approval)
    cancel_approval = _awaitable(Approvals.cancel_approval)
    comment_on_approval = _awaitable(Approvals.comment_on_approval)
    ask_human = _awaitable(Approvals.ask_human)
    find_approval = _awaitable(Recovery.find_approval)
    list_approvals = _awaitable(Recovery.list_approvals)
    report_approval = _awaitable(Recovery.report_approval)
    claim_approval = _awaitable_claim(Approvals.claim_approval)
    sandbox = _awaitable_sandbox(Sandboxes.sandbox)
    attach_sandbox = _awaitable_sandbox(Sandboxes.attach_sandbox)
    list_sandboxes = _awaitable(Sandboxes.list_sandboxes)

    def _open(self) -> None:
        self._http = httpx.AsyncClient(**http_options(self._config))

    async def aclose(self) -> None:
        """Close the client's connections."""
        await self._http.aclose()

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_exception: object) -> None:
        await self.aclose()
