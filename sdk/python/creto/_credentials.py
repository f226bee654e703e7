"""Tokens that change while a client runs: from a file, or exchanged for a workload's JWT."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable
from pathlib import Path

import httpx

from ._config import Config, GitHubActions, SubAgent, Workload, is_token, read_token
from ._responses import JSON
from ._steps import EXTERNAL, Steps
from .errors import AuthenticationError, ConfigurationError, CretoError, UnavailableError

# Limits the exchanges that refused calls and failed refreshes cause.
_MIN_EXCHANGE_INTERVAL = 10.0
# Limits how long a refresh delays a call whose token is still valid.
_REFRESH_TIMEOUT = 5.0
_POLL_INTERVAL = 0.02
_MAX_JWT = 64 << 10
_GITHUB_ATTEMPTS = 10  # as in GitHub's own client
_GITHUB_TIMEOUT = 20.0  # of one attempt

# Posts a form to the token endpoint, with a timeout in seconds.
PostForm = Callable[[dict[str, str], float], Steps[JSON]]


class Credentials:
    """Supplies the token for each request. Threads and tasks can share one."""

    def __init__(self, config: Config, post: PostForm) -> None:
        self._config, self._post, self._token = config, post, config.token
        self._lock = threading.Lock()  # never held across a yield
        # Wall-clock times, because the monotonic clock stops while a machine sleeps.
        self._expires = self._refresh = self._attempted = self._busy_until = 0.0

    def get(self, refused: str = "") -> Steps[str]:
        """Return the current token. `refused` is one that a node has just refused."""
        if self._config.workload is not None:
            return (yield from self._exchanged(self._config.workload, refused))
        if self._config.token_file is not None:
            # `creto run` replaces the file. While it is missing or empty, the token stays in use.
            with contextlib.suppress(ConfigurationError):
                if is_token(token := read_token(self._config.token_file)):
                    self._token = token
        return self._token

    def _exchanged(self, workload: Workload, refused: str) -> Steps[str]:
        while True:
            with self._lock:
                now, token = time.time(), self._token
                is_refused = token == refused and now - self._attempted >= _MIN_EXCHANGE_INTERVAL
                usable = now < self._expires and not is_refused
                busy = now < self._busy_until
                if usable and (busy or now < self._refresh):
                    return token
                if not busy:
                    # A deadline, because a cancelled task may never resume this generator.
                    self._busy_until = now + _REFRESH_TIMEOUT
                    break
            yield _POLL_INTERVAL
        try:
            return (yield from self._exchange(workload, usable))
        except CretoError:
            self._refresh = time.time() + _MIN_EXCHANGE_INTERVAL
            if usable and time.time() < self._expires:
                return token
            raise
        finally:
            self._attempted, self._busy_until = time.time(), 0.0

    def _exchange(self, workload: Workload, has_token: bool) -> Steps[str]:
        timeout = min(self._config.timeout, _REFRESH_TIMEOUT) if has_token else self._config.timeout
        form = {"grant_type": "urn:ietf:params:oauth:grant-type:token-exchange"}
        if isinstance(workload, SubAgent):
            form |= workload.form
            form["subject_token_type"] = "urn:ietf:params:oauth:token-type:access_token"
            form["subject_token"] = yield from workload.parent_token()
        else:
            form["subject_token_type"] = "urn:ietf:params:oauth:token-type:jwt"
            form["subject_token"] = yield from _identity_token(workload, timeout)
        sent = time.time()
        answer = yield from self._post(form, timeout)
        token, lifetime = answer["access_token"], answer["expires_in"]
        if not is_token(token) or not isinstance(lifetime, int) or lifetime <= 0:
            raise CretoError("the token exchange returned no valid token; check CRETO_API_URL")
        with self._lock:
            self._token = token
            self._expires, self._refresh = sent + lifetime, sent + lifetime * 2 / 3
        return str(token)


def exchange_error(status: int, problem: JSON) -> CretoError:
    """Return the error for an RFC 6749 error response."""
    cause = problem.get("error_description") or problem.get("error") or f"HTTP {status}"
    error = AuthenticationError(f"token exchange refused: {cause}")
    error.kind, error.status = "unauthenticated", status
    return error


def _identity_token(workload: Path | GitHubActions, timeout: float) -> Steps[str]:
    if isinstance(workload, Path):
        if jwt := read_token(workload, _MAX_JWT):
            return jwt
        raise ConfigurationError(f"{workload} (CRETO_IDENTITY_TOKEN_FILE) does not contain a JWT")
    deadline = time.monotonic() + timeout
    for attempt in range(_GITHUB_ATTEMPTS):
        limit = min(max(deadline - time.monotonic(), _POLL_INTERVAL), _GITHUB_TIMEOUT)
        reply = yield httpx.Request(
            "GET",
            workload.url,
            headers={"Authorization": f"Bearer {workload.bearer}"},
            extensions={"timeout": httpx.Timeout(limit).as_dict(), EXTERNAL: True},
        )
        cause = type(reply).__name__
        if isinstance(reply, httpx.Response):
            cause = f"HTTP {reply.status_code}"
            with contextlib.suppress(ValueError, LookupError, TypeError):
                if reply.status_code == 200 and isinstance(value := reply.json()["value"], str):
                    return value
            if reply.status_code < 500 and reply.status_code not in (408, 429):
                break
        delay = min(0.05 * 2**attempt, 2.0)
        if time.monotonic() + delay >= deadline:
            break
        yield delay
    error = UnavailableError(f"cannot get an ID token from GitHub Actions: {cause}")
    error.kind = "unavailable"
    raise error
