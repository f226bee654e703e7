import re
from decimal import Decimal
from pathlib import Path

EXAMPLES = re.findall(
    r"```python\n(.*?)```", (Path(__file__).parents[2] / "README.md").read_text("utf-8"), re.S
)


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
