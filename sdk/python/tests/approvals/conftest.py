"""test/python runs these tests in environments that have the agent frameworks."""

import json
import os
import socket
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

SOFT = """
@id("pay") @oversight("default")
forbid (principal, action == Action::"pay", resource) when { context.amount > 500 };
@id("ask") @oversight("default") forbid (principal, action == Action::"ask", resource);
"""
HARD = """
@id("all") permit (principal, action, resource);
@id("max") forbid (principal, action == Action::"pay", resource) when { context.amount > 100000 };
@id("converted") forbid (principal, action == Action::"pay", resource) when {
  context has purpose_ && context has fee && context.fee == "1.50" && context.rate == "0.1" &&
  !(context has note)
};
"""
CHAINS = "- {name: default, steps: [{eligible: [dev-approver], approve: 1, timeout: 1h}]}"

for name in (
    "AGENT_FRAMEWORK_USER_AGENT_DISABLED",
    "CREWAI_DISABLE_TELEMETRY",
    "CREWAI_DISABLE_TRACKING",
    "CREWAI_DISABLE_VERSION_CHECK",
    "OPENAI_AGENTS_DISABLE_TRACING",
    "OTEL_SDK_DISABLED",
):
    os.environ[name] = "true"
for name in ("ANONYMIZED_TELEMETRY", "CREWAI_TRACING_ENABLED", "LANGSMITH_TRACING"):
    os.environ[name] = "false"


@pytest.fixture(scope="session")
def cluster(creto_cluster):
    creto_cluster.publish_policy(SOFT, hard=HARD)
    return creto_cluster


@pytest.fixture
def editable_policy(cluster):
    """Lets a test publish other policies."""
    yield
    with tempfile.TemporaryDirectory() as directory:
        files = {"soft.cedar": SOFT, "hard.cedar": HARD, "chains.yaml": CHAINS, "totals.yaml": "[]"}
        for name, text in files.items():
            Path(directory, name).write_text(text)
        cluster.run("policy", "publish", "--dir", directory)


@pytest.fixture
def bot(cluster, monkeypatch):
    """A new agent, which is also the one in the environment."""
    agent = cluster.create_agent(scope="pay,ask,quota.reserve,quota.close", budget="5USD/day")
    monkeypatch.setenv("CRETO_API_URL", ",".join(cluster.urls))
    monkeypatch.setenv("CRETO_TOKEN", agent.token)
    return agent


@pytest.fixture
def client(bot):
    with bot.client() as client:
        yield client


@pytest.fixture
def recorded(cluster, bot):
    """Returns the states of the agent's actions that needed no approval."""

    def recorded():
        listed = json.loads(cluster.run("approval", "list", "--allowed", "--limit=0", "-o", "json"))
        return [r["state"] for r in listed if r["agent"] == bot.id and r.get("allowed")]

    return recorded


@pytest.fixture
def unreachable(bot):
    """A client of a port that this test holds and does not listen on."""
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with bot.client(urls=f"http://127.0.0.1:{closed.getsockname()[1]}", timeout=0.1) as client:
            yield client


@pytest.fixture
def background():
    with ThreadPoolExecutor() as pool:
        yield pool.submit
