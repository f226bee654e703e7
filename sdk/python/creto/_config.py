"""Client settings from arguments, the environment and an agent's credential files."""

from __future__ import annotations

import base64
import contextlib
import ipaddress
import json
import math
import os
import re
import ssl
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import httpx

from ._signing import Key
from ._steps import Steps
from ._values import format_id, id_bytes
from .errors import ConfigurationError, InvalidRequestError

StrPath = str | os.PathLike[str]

READ_TOKEN_PREFIX = "creto-read-"

_MAX_FILE = 16 << 10
_AGENT_TOKEN = re.compile(r"creto-api-([A-Za-z0-9_-]{64})")


@dataclass(frozen=True)
class GitHubActions:
    """Where a job requests its ID token."""

    url: httpx.URL
    bearer: str = field(repr=False)


@dataclass(frozen=True)
class SubAgent:
    """What a sub-agent asks for in exchange for its parent's token."""

    parent_token: Callable[[], Steps[str]]
    form: dict[str, str]


Workload = Path | GitHubActions | SubAgent  # the source of what is exchanged for a token


@dataclass(frozen=True)
class Config:
    urls: list[str]
    tenant: str
    account: str  # empty if the token or the caller names it
    link: str
    tls: ssl.SSLContext | bool
    timeout: float
    attempt_timeout: float
    token: str = field(repr=False)  # the first one; empty with a workload
    key: Key | None = field(repr=False)
    token_file: Path | None = None
    workload: Workload | None = None
    ca_file: StrPath | None = None


def load(
    urls: str | Sequence[str] | None,
    token: str | None,
    agent: str | None,
    sign: bool,
    tenant: str | None,
    account: str | None,
    ca_file: StrPath | None,
    key_dir: StrPath | None,
    timeout: float,
    attempt_timeout: float,
) -> Config:
    """Resolve and check the arguments that Client documents."""
    env = os.environ
    nodes = _urls(env.get("CRETO_API_URL", "") if urls is None else urls)
    if not (0 < timeout < math.inf and 0 < attempt_timeout < math.inf):
        raise ConfigurationError("timeout and attempt_timeout must be positive and finite")
    if sign and agent is None:
        raise ConfigurationError("sign=True requires agent, the name of the signing agent")

    # An empty token is an error, so that an unset secret never selects other credentials.
    token_file, workload = None, None
    if token is None and agent is None and not (token := env.get("CRETO_TOKEN")):
        if name := env.get("CRETO_TOKEN_FILE"):
            token_file = Path(name).absolute()
            token = read_token(token_file)
        else:
            workload = _workload()
    tenant = tenant or _tenant_of(token or "") or env.get("CRETO_TENANT", "")
    link, key = "", None
    if agent is not None:
        if not re.fullmatch(r"[^./\\:\0][^/\\:\0]*", agent):
            raise ConfigurationError("agent must be a name as given to `creto agent create`")
        directory = Path(key_dir or env.get("CRETO_KEY_DIR") or _default_key_dir())
        directory /= _id("tenant (CRETO_TENANT)", tenant)
        agent_id, own_account, link = _profile(directory / f"{agent}.json")
        account = own_account if account is None else account
        token = _read(directory / f"{agent}.token") if token is None else token
        if sign:
            path = directory / f"{agent}.key"
            key = Key(_read(path, private=True), path)
            if (format_id(key.tenant), format_id(key.owner)) != (tenant, agent_id):
                raise ConfigurationError(f"key file {path} is not the key of agent {agent!r}")

    token = (token or "").strip()
    if workload is None and not is_token(token):
        raise ConfigurationError(
            "missing or malformed API token; pass token or agent, or set CRETO_TOKEN"
        )
    # "-" is the token's tenant. With it, a node reports an invalid token as such.
    needs_tenant = tenant or workload or token.startswith(READ_TOKEN_PREFIX)
    ca_file = ca_file or env.get("CRETO_CA")
    return Config(
        urls=nodes,
        tenant=_id("tenant (CRETO_TENANT)", tenant) if needs_tenant else "-",
        account="" if account is None else _id("account", account),
        link=link,
        tls=_tls(nodes, ca_file),
        timeout=timeout,
        attempt_timeout=attempt_timeout,
        token=token,
        key=key,
        token_file=token_file,
        workload=workload,
        ca_file=ca_file,
    )


def is_token(text: object) -> bool:
    return isinstance(text, str) and re.fullmatch(r"[!-~]{1,512}", text) is not None


def read_token(path: Path, limit: int = _MAX_FILE) -> str:
    return _read(path, limit=limit).strip()


def _workload() -> Workload | None:
    env = os.environ
    if name := env.get("CRETO_IDENTITY_TOKEN_FILE"):
        return Path(name).absolute()
    if not (audience := env.get("CRETO_IDENTITY_AUDIENCE")):
        return None
    text, bearer = (env.get(f"ACTIONS_ID_TOKEN_REQUEST_{part}") for part in ("URL", "TOKEN"))
    if not text or not bearer:
        raise ConfigurationError(
            "CRETO_IDENTITY_AUDIENCE is set, but GitHub Actions offers no ID token; "
            "give the job the permission id-token: write"
        )
    try:
        url = httpx.URL(text)
    except httpx.InvalidURL:
        url = httpx.URL()
    if url.scheme != "https" and (url.scheme != "http" or not _is_loopback(url.host)):
        raise ConfigurationError("ACTIONS_ID_TOKEN_REQUEST_URL is not an https URL")
    return GitHubActions(url.copy_set_param("audience", audience), bearer)


def _urls(urls: str | Sequence[str]) -> list[str]:
    listed = urls.split(",") if isinstance(urls, str) else urls
    nodes = [url for url in listed if url.strip()]
    if not nodes:
        raise ConfigurationError("no node URL; pass urls or set CRETO_API_URL")
    return [check_url(node, f"node URL {number}") for number, node in enumerate(nodes, 1)]


def check_url(text: str, name: str) -> str:
    """Return a base URL that may be sent a token."""
    text = text.strip().rstrip("/")
    try:
        url = httpx.URL(text)
    except httpx.InvalidURL:
        url = httpx.URL()
    extras = url.userinfo or "?" in text or "#" in text or (url.port or 0) > 65535
    if url.scheme not in ("http", "https") or not url.host or extras:
        # The URL is left out because it may hold a password.
        raise ConfigurationError(f"{name} is not of the form https://HOST:PORT")
    if url.scheme == "http" and not _is_loopback(url.host):
        raise ConfigurationError(f"{name}, {text}, would expose the token; use https")
    # `creto dev` prints URLs with /v1, and request paths add it again.
    return text.removesuffix("/v1") if url.path.endswith("/v1") else text


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _tls(urls: list[str], ca_file: StrPath | None) -> ssl.SSLContext | bool:
    if all(httpx.URL(url).scheme == "http" for url in urls):
        return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # skips loading the public CAs
    if not ca_file:
        return True
    try:
        return ssl.create_default_context(cafile=ca_file)
    except OSError as error:
        raise ConfigurationError(f"cannot load CA file {ca_file}: {error}") from None


def _id(name: str, value: str) -> str:
    try:
        return format_id(id_bytes(name, value))
    except InvalidRequestError:
        raise ConfigurationError(f"{name} must be set to a 26-character ID") from None


def _tenant_of(token: str) -> str:
    match = _AGENT_TOKEN.fullmatch(token.strip())
    return format_id(base64.urlsafe_b64decode(match[1])[:16]) if match else ""


def _default_key_dir() -> Path:
    if sys.platform == "win32":
        base = Path(os.environ.get("APPDATA", ""))
    elif sys.platform == "darwin":
        base = Path.home() / "Library" / "Application Support"
    else:
        base = Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config")
    return base / "creto" / "keys"


def _read(
    path: Path, *, private: bool = False, if_missing: str = "", limit: int = _MAX_FILE
) -> str:
    try:
        with path.open("rb") as file:
            mode = os.fstat(file.fileno()).st_mode
            data = file.read(limit + 1)
    except OSError as error:
        if if_missing and isinstance(error, FileNotFoundError):
            raise ConfigurationError(if_missing) from None
        raise ConfigurationError(f"cannot read {path}: {error.strerror}") from None
    if len(data) > limit:
        raise ConfigurationError(f"{path} is larger than {limit} bytes")
    if private and os.name == "posix" and mode & 0o077:
        raise ConfigurationError(f"key file {path} is accessible to other users; chmod 600 it")
    encoding = "utf-16" if data[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig"
    with contextlib.suppress(UnicodeDecodeError):  # the error holds the secret
        text = data.decode(encoding)
        if "\0" not in text:
            return text
    raise ConfigurationError(f"{path} is not UTF-8 text; save it as UTF-8")


def _profile(path: Path) -> tuple[str, str, str]:
    """Return the IDs of an agent, its account and its delegation."""
    missing = (
        f"cannot find the agent's credentials: {path} does not exist; check the agent's name, "
        "and set key_dir or CRETO_KEY_DIR to the directory that `creto agent create` used"
    )
    try:
        profile = json.loads(_read(path, if_missing=missing))
        if re.fullmatch("[0-9a-f]{64}", profile["link_id"]):
            return str(profile["id"]), str(profile["account"]), profile["link_id"]
    except (ValueError, LookupError, TypeError, RecursionError):
        pass
    raise ConfigurationError(f"{path} is not a complete agent profile; repeat `creto agent create`")
