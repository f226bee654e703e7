"""A development cluster for tests. The pytest fixture `creto_cluster` provides one."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import tempfile
import time
import uuid
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from .client import AsyncClient, Client
from .errors import ConfigurationError, CretoError

_TIMEOUT = 120  # seconds for startup and for each command
_APPROVER = ("--as", "dev-approver", "--yes")
_CHAINS = "- {name: default, steps: [{eligible: [dev-approver], approve: 1, timeout: 1h}]}"


@dataclass(frozen=True)
class Agent:
    """An agent in a DevCluster."""

    name: str
    id: str
    account: str
    token: str = field(repr=False)
    """The API token, which is also the API key for the inference gateway."""
    cluster: DevCluster = field(repr=False)

    def client(self, **options: Any) -> Client:
        """Return a client that acts as this agent. `options` are Client's arguments."""
        return Client(**self._options() | options)

    def async_client(self, **options: Any) -> AsyncClient:
        """Like `client`, for AsyncClient."""
        return AsyncClient(**self._options() | options)

    def _options(self) -> dict[str, Any]:
        env = self.cluster.env
        return {
            "urls": self.cluster.urls,
            "agent": self.name,
            "tenant": env["CRETO_TENANT"],
            "key_dir": env["CRETO_KEY_DIR"],
        }


class DevCluster:
    """Runs `creto dev` with extra arguments on free loopback ports, until `close`.

    The program is `binary`, or CRETO_BINARY, or `creto` on the PATH. Other CRETO_ variables and
    the user's configuration file are ignored, so tests cannot reach a real cluster by accident.
    """

    env: dict[str, str]
    """The variables that `creto env` prints."""
    urls: list[str]
    """The HTTP API of each node."""
    inference_url: str | None
    """The gateway's base URL, if the arguments include --upstream."""

    def __init__(self, args: Sequence[str] = (), *, binary: str | None = None) -> None:
        name = binary or os.environ.get("CRETO_BINARY") or "creto"
        found = shutil.which(name)
        if found is None:
            raise ConfigurationError(
                f"cannot find the program {name}; add creto to the PATH or set CRETO_BINARY"
            )
        self._binary = os.path.abspath(found)
        with ExitStack() as cleanup:
            directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="creto-")))
            ready, log, config = (directory / n for n in ("ready.json", "dev.log", "config.yaml"))
            config.write_text("{}\n")
            self.env = {}
            self._base_env = {k: v for k, v in os.environ.items() if not k.startswith("CRETO_")}
            self._base_env |= {"CRETO_CONFIG": str(config), "CRETO_HEADS": "off"}
            self._base_env["CRETO_DISCOVERY"] = "off"  # the user's commands must not find it
            with log.open("wb") as output:
                process = subprocess.Popen(
                    [self._binary, "dev", "--port", "0", "--ready", str(ready), *args],
                    env=self._base_env,
                    stdin=subprocess.DEVNULL,
                    stdout=subprocess.DEVNULL,
                    stderr=output,
                )
            cleanup.callback(_stop, process)
            deadline = time.monotonic() + _TIMEOUT
            while not ready.exists():
                if process.poll() is not None or time.monotonic() > deadline:
                    raise CretoError(f"creto dev did not start: {log.read_text(errors='replace')}")
                time.sleep(0.02)
            self.env = json.loads(self.run("env", "--ready", str(ready), "-o", "json"))
            self.urls = self.env["CRETO_API_URL"].split(",")
            self.inference_url = self.env.get("CRETO_INFERENCE_URL")
            self._cleanup = cleanup.pop_all()

    def run(self, *args: str) -> str:
        """Run a creto command against the cluster and return its standard output."""
        result = subprocess.run(
            [self._binary, *args],
            env=self._base_env | self.env,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
            timeout=_TIMEOUT,
        )
        if result.returncode:
            command = " ".join(args[:2])
            raise CretoError(f"creto {command} exited with {result.returncode}: {result.stderr}")
        return result.stdout

    def create_agent(
        self,
        name: str | None = None,
        *,
        budget: str | None = None,
        quota: str | Sequence[str] = (),
        parent: Agent | None = None,
        scope: str | None = None,
    ) -> Agent:
        """Create an agent, for example with budget="5USD/day" and quota="tokens=1000/day".

        The default name is unique, so tests that share a cluster do not share limits. `scope`
        replaces the default actions, as in scope="pay,usage".
        """
        name = name or f"agent-{uuid.uuid4().hex[:12]}"
        flags = [f"--quota={q}" for q in ([quota] if isinstance(quota, str) else quota)]
        if budget is not None:
            flags.append(f"--budget={budget}")
        if parent is not None:
            flags.append(f"--parent={parent.name}")
        if scope is not None:
            flags.append(f"--scope={scope}")
        created = json.loads(self.run("agent", "create", "-o", "json", *flags, "--", name))
        return Agent(name, created["id"], created["account"], created["token"], self)

    def publish_policy(self, soft: str, *, hard: str | None = None, chains: str = _CHAINS) -> None:
        """Replace the tenant's policy with this Cedar and YAML text.

        Without `chains`, rules with @oversight("default") ask dev-approver.
        """
        with tempfile.TemporaryDirectory(prefix="creto-") as directory:
            flags = []
            for name, text in {"soft": soft, "hard": hard, "chains": chains}.items():
                if text is not None:
                    Path(directory, name).write_text(text, encoding="utf-8")
                    flags.append(f"--{name}={Path(directory, name)}")
            self.run("policy", "publish", "--prune", *flags)

    def pending(self, agent: Agent, *, count: int = 1, timeout: float = 60) -> list[int]:
        """Wait until the agent has `count` pending requests, and return all, oldest first."""
        deadline = time.monotonic() + timeout
        while True:
            listed = self.run("approval", "list", "--state=pending", "--limit=0", "-o", "json")
            ids = sorted(r["request_id"] for r in json.loads(listed) if r["agent"] == agent.id)
            if len(ids) >= count:
                return ids
            if time.monotonic() > deadline:
                raise CretoError(f"{agent.name} has {len(ids)} pending requests, not {count}")
            time.sleep(0.05)

    def approve(self, request: int) -> None:
        """Approve a request as dev-approver, like the other decisions here."""
        self.run("approval", "approve", str(request), *_APPROVER)

    def deny(self, request: int, reason: str = "") -> None:
        """Deny a request."""
        self.run("approval", "deny", str(request), f"--reason={reason}", *_APPROVER)

    def edit(self, request: int, parameters: Mapping[str, Any]) -> None:
        """Suggest parameters that replace all of a request's parameters."""
        self.run("approval", "edit", str(request), f"--params={json.dumps(parameters)}", *_APPROVER)

    def respond(self, request: int, text: str) -> None:
        """End a request with feedback, or with the answer to `ask_human`."""
        self.run("approval", "respond", *_APPROVER, "--", str(request), text)

    def comment(self, request: int, text: str) -> None:
        """Ask the agent a question."""
        self.run("approval", "comment", "--as=dev-approver", "--", str(request), text)

    def close(self) -> None:
        """Stop the cluster and delete its data."""
        self._cleanup.close()

    def __enter__(self) -> DevCluster:
        return self

    def __exit__(self, *_exception: object) -> None:
        self.close()


def _stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    try:
        process.wait(30)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()
