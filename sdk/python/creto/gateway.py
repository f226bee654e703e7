"""Model calls through the inference gateway, with a token that renews itself.

`python -m creto.gateway` prints a current token, for programs that run a command to get their key.
"""

from __future__ import annotations

import json
import os
import shlex
import ssl
import sys
from collections.abc import AsyncGenerator, Generator, Mapping
from pathlib import Path
from typing import Any

import anyio.to_thread
import httpx
import httpx2

from ._config import GitHubActions, SubAgent, check_url
from ._transport import http_options, run
from .client import AsyncClient, Client
from .errors import ConfigurationError, CretoError

__all__ = ["Gateway"]

# Model clients refuse to start without a key, or look for a provider's key in the environment.
_PLACEHOLDER_KEY = "replaced-by-creto"
# These outrank the key helper or the base URL. A test compares them with those of `creto run`.
_CLAUDE_OVERRIDES = (
    "ANTHROPIC_API_KEY",
    "ANTHROPIC_AUTH_TOKEN",
    "ANTHROPIC_UNIX_SOCKET",
    "CLAUDE_CODE_USE_ANTHROPIC_AWS",
    "CLAUDE_CODE_USE_ANTHROPIC_GOOGLE_CLOUD",
    "CLAUDE_CODE_USE_BEDROCK",
    "CLAUDE_CODE_USE_FOUNDRY",
    "CLAUDE_CODE_USE_GATEWAY",
    "CLAUDE_CODE_USE_MANTLE",
    "CLAUDE_CODE_USE_VERTEX",
)


class Gateway:
    """Supplies the arguments of model clients, as in `Anthropic(**gateway.anthropic())`."""

    url: str
    """The gateway's base URL, without /v1."""

    def __init__(
        self,
        client: Client | AsyncClient | None = None,
        *,
        url: str | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> None:
        """This reads local files but sends no request.

        Args:
            client: Its token is used. Default: one configured by the environment.
            url: Default: CRETO_INFERENCE_URL, or /inference at the client's first URL.
            headers: Added to every model call.
        """
        client = client or Client()
        self._config, self._credentials = client._config, client._operations._nodes.credentials
        own = isinstance(client._http, httpx.Client)
        self._http: Any = client._http if own else httpx.Client(**http_options(self._config))
        url = url or os.environ.get("CRETO_INFERENCE_URL") or f"{self._config.urls[0]}/inference"
        self.url = check_url(url, "the gateway's URL (CRETO_INFERENCE_URL)")
        self.headers = dict(headers or {})

    def anthropic(self) -> dict[str, Any]:
        """Return arguments for `anthropic.Anthropic`."""
        return self._arguments("", httpx2.Client)

    def async_anthropic(self) -> dict[str, Any]:
        """Return arguments for `anthropic.AsyncAnthropic`."""
        return self._arguments("", httpx2.AsyncClient)

    def langchain_anthropic(self) -> dict[str, Any]:
        """Return arguments for `ChatAnthropic`, which makes blocking and asynchronous calls."""
        return self.anthropic() | {"http_async_client": self.async_anthropic()["http_client"]}

    def openai(self) -> dict[str, Any]:
        """Return arguments for `openai.OpenAI`."""
        return self._arguments("/v1", httpx2.Client)

    def async_openai(self) -> dict[str, Any]:
        """Return arguments for `openai.AsyncOpenAI`."""
        return self._arguments("/v1", httpx2.AsyncClient)

    def claude_agent(self) -> dict[str, Any]:
        """Return the `env` and `settings` of `ClaudeAgentOptions`.

        Claude Code calls the model from its own process, and runs this module to get each token.
        Its settings files outrank its environment, so `settings` repeats the variables.
        """
        config = self._config
        if isinstance(config.workload, SubAgent):
            raise ConfigurationError(
                "Claude Code cannot renew a sub-agent's token; pass Client(token=sub.api_key())"
            )
        jwt_file = config.workload if isinstance(config.workload, Path) else ""
        env = {
            "ANTHROPIC_BASE_URL": self.url,
            "ANTHROPIC_CUSTOM_HEADERS": "\n".join(f"{k}: {v}" for k, v in self.headers.items()),
            **dict.fromkeys(_CLAUDE_OVERRIDES, ""),
            "CRETO_API_URL": ",".join(config.urls),
            "CRETO_TENANT": "" if config.tenant == "-" else config.tenant,
            "CRETO_TOKEN": "" if config.token_file else config.token,
            "CRETO_TOKEN_FILE": str(config.token_file or ""),
            "CRETO_IDENTITY_TOKEN_FILE": str(jwt_file),
        }
        if config.ca_file:
            env["CRETO_CA"] = env["NODE_EXTRA_CA_CERTS"] = os.path.abspath(config.ca_file)
        if not isinstance(config.workload, GitHubActions):
            env["CRETO_IDENTITY_AUDIENCE"] = ""
        if (url := httpx.URL(self.url)).scheme == "http":  # a proxy would read the token
            direct = os.environ.get("no_proxy") or os.environ.get("NO_PROXY")
            hosts = "*" if direct == "*" else ",".join(filter(None, (direct, url.host)))
            env["NO_PROXY"] = env["no_proxy"] = hosts

        # The settings are on a command line, which other users can read.
        pinned = dict(env)
        if env["CRETO_TOKEN"]:
            del pinned["CRETO_TOKEN"]
        if {name.lower()[:6] for name in self.headers} != {"creto-"}:
            del pinned["ANTHROPIC_CUSTOM_HEADERS"]
        helper = shlex.join([sys.executable, "-m", "creto.gateway"])
        return {"env": env, "settings": json.dumps({"apiKeyHelper": helper, "env": pinned})}

    def _arguments(self, path: str, http_client: Any) -> dict[str, Any]:
        # Proxy variables would send a plain loopback request, and its token, to another machine.
        secure = httpx.URL(self.url).scheme == "https"
        http = http_client(
            auth=_Auth(self), headers=self.headers, verify=self._tls(), trust_env=secure
        )
        return {"base_url": self.url + path, "api_key": _PLACEHOLDER_KEY, "http_client": http}

    def _tls(self) -> ssl.SSLContext:
        """Trust the public CAs and the cluster's, since a gateway can have either certificate."""
        context = httpx.create_ssl_context()
        if ca_file := self._config.ca_file:
            try:
                context.load_verify_locations(ca_file)
            except OSError as error:
                raise ConfigurationError(f"cannot load CA file {ca_file}: {error}") from None
        return context

    def _token(self, refused: str = "") -> str:
        return run(self._http, self._credentials.get(refused))


class _Auth(httpx2.Auth):  # type: ignore[misc]  # mypy skips httpx2
    """Sends the current token. A refused request is repeated once if there is a newer one."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway

    def sync_auth_flow(self, request: Any) -> Generator[Any, Any]:
        token = self._gateway._token()
        response = yield self._authorize(request, token)
        if response.status_code == 401 and (fresh := self._gateway._token(token)) != token:
            yield self._authorize(request, fresh)

    async def async_auth_flow(self, request: Any) -> AsyncGenerator[Any, Any]:
        token = await anyio.to_thread.run_sync(self._gateway._token)
        response = yield self._authorize(request, token)
        if response.status_code == 401:
            fresh = await anyio.to_thread.run_sync(self._gateway._token, token)
            if fresh != token:
                yield self._authorize(request, fresh)

    def _authorize(self, request: Any, token: str) -> Any:
        if not str(request.url).startswith(str(httpx2.URL(f"{self._gateway.url}/"))):
            raise ConfigurationError(f"this HTTP client calls only {self._gateway.url}")
        request.headers.pop("X-Api-Key", None)
        request.headers["Authorization"] = f"Bearer {token}"
        return request


if __name__ == "__main__":
    try:
        print(Client().api_key())
    except CretoError as error:
        sys.exit(f"cannot get a Creto token: {error}")
