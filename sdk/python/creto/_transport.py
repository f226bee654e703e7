"""Requests with retries and failover, written once for blocking and asynchronous clients.

An operation is a generator. It yields a request to send, a number of seconds to sleep or an async
function to call, and receives the response. `run` and `run_async` do the I/O.
"""

from __future__ import annotations

import json
import logging
import random
import ssl
import time
import urllib.parse
from typing import Any

import anyio
import httpx

from ._config import Config
from ._credentials import Credentials, exchange_error
from ._responses import JSON, convert_refusal, problem_error, state
from ._steps import EXTERNAL, Reply
from ._steps import Steps as Steps
from ._unit import Unit
from ._values import meter_name
from .errors import (
    AuthenticationError,
    ConfigurationError,
    CretoError,
    NotFoundError,
    QuotaExceededError,
    UnavailableError,
)

_FIRST_BACKOFF, _MAX_BACKOFF = 0.05, 2.0
_NEXT_NODE = (408, 500, 502, 503, 504)
_UNIT_SECONDS = 60  # for which a meter's scale is used without another request
_UNKNOWN_ROUTE = "see /v1/openapi.json"  # the hint of that error
# Seconds to wait for a sandbox's node to reconnect, or for the ledger to declare it lost.
_SANDBOX_NODE_WAIT = 180

_log = logging.getLogger("creto")


def http_options(config: Config) -> dict[str, Any]:
    # Proxy variables would send a plain loopback request, and its token, to another machine.
    trust_env = all(httpx.URL(url).scheme == "https" for url in config.urls)
    return {"verify": config.tls, "trust_env": trust_env, "follow_redirects": False}


def run[T](http: httpx.Client, steps: Steps[T]) -> T:
    reply: Reply = None
    while True:
        try:
            step, reply = steps.send(reply), None
        except StopIteration as done:
            result: T = done.value
            return result
        if isinstance(step, httpx.Request):
            try:
                if EXTERNAL in step.extensions:
                    with httpx.Client(trust_env=step.url.scheme == "https") as external:
                        reply = external.send(step)
                else:
                    reply = http.send(step)
            except httpx.RequestError as error:
                reply = error
        elif callable(step):
            raise ConfigurationError("an async callback requires AsyncClient or an async function")
        else:
            time.sleep(step)


async def run_async[T](http: httpx.AsyncClient, steps: Steps[T]) -> T:
    reply: Reply = None
    while True:
        try:
            step, reply = steps.send(reply), None
        except StopIteration as done:
            result: T = done.value
            return result
        if isinstance(step, httpx.Request):
            try:
                if EXTERNAL in step.extensions:
                    async with httpx.AsyncClient(trust_env=step.url.scheme == "https") as external:
                        reply = await external.send(step)
                else:
                    reply = await http.send(step)
            except httpx.RequestError as error:
                reply = error
        elif callable(step):
            await step()
        else:
            await anyio.sleep(step)


class Nodes:
    """Sends requests to the node that answered last, and moves on when it fails."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._current = 0
        self._units: dict[str, tuple[float, Unit]] = {}
        self.credentials = Credentials(config, self._post_form)

    def call(
        self,
        method: str,
        path: str,
        *,
        params: JSON | None = None,
        body: JSON | None = None,
        headers: dict[str, str] | None = None,
        wait: float = 0,
    ) -> Steps[JSON]:
        """Send the same bytes until a node answers or the timeout ends. Writes are idempotent.

        `wait` is how long the node may hold a long poll. It extends both timeouts.
        """
        content = None if body is None else json.dumps(body).encode()

        def send(token: str) -> Steps[JSON]:
            limit = self._config.timeout
            try:
                return (
                    yield from self._send(method, path, params, content, token, limit, wait, headers)
                )
            except QuotaExceededError as error:
                yield from self.convert_amounts(error)
                raise

        token = yield from self.credentials.get()
        try:
            return (yield from send(token))
        except AuthenticationError:
            fresh = yield from self.credentials.get(refused=token)
            if fresh == token:
                raise
        return (yield from send(fresh))

    def unit(self, meter: str) -> Steps[Unit]:
        """Return the unit and scale of a meter."""
        until, unit = self._units.get(meter_name(meter), (0, Unit(meter)))
        if time.monotonic() < until:
            return unit
        path = f"/v1/tenants/{self._config.tenant}/meters/{meter}"
        try:
            found = (yield from self.call("GET", path))["meter"]
            unit = Unit(meter, scale=found["scale"], symbol=found["unit"])
        except NotFoundError:  # a meter needs no definition
            unit = Unit(meter)
        self._units[meter] = time.monotonic() + _UNIT_SECONDS, unit
        return unit

    def convert_amounts(self, error: CretoError) -> Steps[None]:
        """Put the amounts of a quota's refusal in its meter's unit."""
        if not isinstance(error, QuotaExceededError):
            return
        try:
            convert_refusal(error, (yield from self.unit(error.meter)))
        except CretoError:  # the refusal matters more
            error.args = (f"{error.args[0]}; these are stored integers, as the unit is unknown",)

    def _post_form(self, form: dict[str, str], timeout: float) -> Steps[JSON]:
        path = f"/oauth/tenants/{self._config.tenant}/token"
        content = urllib.parse.urlencode(form).encode()
        return self._send("POST", path, None, content, form["subject_token"], timeout, oauth=True)

    def _send(
        self,
        method: str,
        path: str,
        params: JSON | None,
        content: bytes | None,
        secret: str,
        limit: float,
        wait: float = 0,
        more_headers: dict[str, str] | None = None,
        oauth: bool = False,
    ) -> Steps[JSON]:
        """`secret` is the bearer token, or with `oauth` the JWT in the form. Errors omit it."""
        config = self._config
        headers = {"Authorization": f"Bearer {secret}", "Content-Type": "application/json"}
        headers |= more_headers or {}
        detail, error_of = "detail", problem_error
        if oauth:
            headers = {"Content-Type": "application/x-www-form-urlencoded"}
            detail, error_of = "error_description", exchange_error
        started = time.monotonic()
        deadline = started + limit + wait
        node, attempts, backoff = self._current, 0, _FIRST_BACKOFF
        failures: dict[str, str] = {}
        untrusted: set[str] = set()
        while (left := deadline - time.monotonic()) > 0:
            url = config.urls[node]
            timeout = httpx.Timeout(min(config.attempt_timeout + wait, left))
            reply = yield httpx.Request(
                method,
                url + path,
                params=params,
                headers=headers,
                content=content,
                extensions={"timeout": timeout.as_dict()},
            )
            if isinstance(reply, httpx.Response):
                status, answer = reply.status_code, _json(reply, secret)
                failures[url] = f"HTTP {status} {(answer or {}).get(detail, '')}".strip()
                if (answer or {}).get("kind") == "node_unreachable":
                    limit = max(limit, _SANDBOX_NODE_WAIT)
                    deadline = started + limit + wait
                # All nodes forward to one leader, so stay with this one. A request for a sandbox
                # has already waited for capacity.
                if status == 429 and (answer or {}).get("kind") != "no_capacity":
                    delay = max(_retry_after(reply, answer or {}), backoff)
                    delay *= random.uniform(1, 1.25)
                    if delay >= deadline - time.monotonic():
                        break
                    yield delay
                    backoff = min(backoff * 2, _MAX_BACKOFF)
                    continue
                if (answer or {}).get("hint") == _UNKNOWN_ROUTE and "sandboxes" in path:
                    outdated = ConfigurationError(f"{url} has no route {path}; upgrade the server")
                    outdated.status = status
                    raise outdated
                if status == 404 and detail not in (answer or {}):  # a node's errors have one
                    raise ConfigurationError(
                        f"{url} is not a node's API URL (HTTP 404); use the URL in CRETO_API_URL, "
                        "not the inference gateway's"
                    )
                if status not in _NEXT_NODE:
                    if answer is None:
                        raise CretoError(f"{url} is not Creto's HTTP API: HTTP {status}, no JSON")
                    if status >= 300:
                        raise error_of(status, answer)
                    if not any(state(result) == "stale" for result in answer.get("results", [])):
                        self._current = node
                        if reply.headers.get("Creto-Backup") == "pending":
                            _log.warning(
                                "%s %s: the change is in force, but has no backup yet, so a "
                                "restore could lose it; `creto doctor` shows the cause",
                                method,
                                path,
                            )
                        return answer
                    failures[url] = "the event was not recorded (stale)"
            else:
                failures[url] = f"{type(reply).__name__}: {reply}".replace(secret, "[token]")
                if _is_certificate_error(reply):
                    untrusted.add(url)
                    if untrusted == set(config.urls):
                        raise ConfigurationError(
                            f"cannot verify {url}: {reply}; set ca_file or CRETO_CA to the "
                            "cluster's CA, and use a host name that the node's certificate lists"
                        )
            node = self._current = (node + 1) % len(config.urls)
            attempts += 1
            if attempts % len(config.urls) == 0:
                yield max(0.0, min(backoff * random.uniform(0.5, 1), deadline - time.monotonic()))
                backoff = min(backoff * 2, _MAX_BACKOFF)
        causes = "; ".join(f"{url}: {why}" for url, why in failures.items())
        error = UnavailableError(f"no node can answer within {limit:g} s: {causes}")
        error.kind = "unavailable"
        raise error


def _json(response: httpx.Response, secret: str) -> JSON | None:
    try:
        answer = json.loads(response.text.replace(secret, "[token]"), object_hook=_Object)
    except ValueError:
        return None
    return answer if isinstance(answer, dict) else None


class _Object(JSON):
    def __missing__(self, name: str) -> None:
        raise CretoError(f"the response lacks the field {name!r}; check the URL and server version")


def _retry_after(response: httpx.Response, problem: JSON) -> float:
    if "retry_after_ms" in problem:
        return float(problem["retry_after_ms"]) / 1000
    seconds = response.headers.get("Retry-After", "")
    return float(seconds) if seconds.isdecimal() else 0.0


def _is_certificate_error(error: BaseException | None) -> bool:
    while error is not None and not isinstance(error, ssl.SSLCertVerificationError):
        error = error.__cause__ or error.__context__
    return error is not None
