import json
import os
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from pathlib import Path

import httpx

README = (Path(__file__).parents[2] / "README.md").read_text("utf-8")
EXAMPLES = re.findall(r"```python\n(.*?)```", README, re.S)


def test_examples(creto_cluster, monkeypatch, tmp_path):
    bot = creto_cluster.create_agent("bot", budget="5USD/day", quota="tokens=1000/day")
    for name, value in creto_cluster.env.items():
        monkeypatch.setenv(name, value)
    monkeypatch.chdir(tmp_path)
    with bot.client() as client:
        index = client.record({"calls": 1}).index
    creto_cluster.run("ledger", "proof", str(index), "--out", "leaf-42.creto-proof")
    Path("trust.txt").write_bytes(Path(creto_cluster.env["CRETO_TRUST"]).read_bytes())

    usage = {"prompt_tokens": 1000, "completion_tokens": 100}
    scope = {"run_job": lambda: Decimal("0.12"), "response": {"model": "gpt-x", "usage": usage}}
    for example in EXAMPLES:
        exec(example, scope)
    scope["test_budget_stops_the_agent"](creto_cluster)
    assert scope["report"].ok
    with scope["client"] as client:
        assert client.budgets()[0].used == Decimal("0.143")
        assert client.cost().amount == Decimal("0.143")
    scope["test_payment_needs_approval"](creto_cluster, monkeypatch)
    payer = creto_cluster.create_agent(scope="pay,quota.reserve,quota.close", budget="5USD/day")
    with payer.client() as client, ThreadPoolExecutor() as pool:
        call = pool.submit(scope["pay_with_checkpoint"], client, os.urandom(32))
        creto_cluster.approve(*creto_cluster.pending(payer))
        call.result()
        assert client.budgets()[0].used == Decimal("0.12")


def test_setup_ends_if_the_cluster_does_not_start(tmp_path):
    (tmp_path / "creto").write_text("#!/bin/sh\nexit 7\n")
    (tmp_path / "creto").chmod(0o700)
    script = re.search(r"```sh\n(.*?)```", README, re.S)[1]
    env = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    assert subprocess.run(["sh", "-c", script], cwd=tmp_path, env=env, timeout=60).returncode == 7
    assert "openai/gpt-x" in json.loads((tmp_path / "prices.json").read_text())


def test_waiting_for_a_gateway_call(agent, provider):
    scope = {}
    exec(next(example for example in EXAMPLES if "wait_for_settlement" in example), scope)
    usage = {"prompt_tokens": 10, "completion_tokens": 5, "total_tokens": 15}
    answer = json.dumps({"id": "a", "model": "gpt-x", "choices": [], "usage": usage})
    provider.faults.append((200, {"Content-Type": "application/json"}, answer))
    response = httpx.post(
        agent.cluster.inference_url + "/chat/completions",
        headers={"Authorization": f"Bearer {agent.token}"},
        json={"model": "gpt-x", "messages": [{"role": "user", "content": "hi"}], "max_tokens": 9},
        trust_env=False,
        timeout=60,
    )
    assert response.status_code == 200, response.text
    with agent.client() as client:
        scope["wait_for_settlement"](client)
        cost = client.cost()
        assert cost.amount == Decimal("0.00007")
