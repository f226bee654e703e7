import base64
import json
import random
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import creto
from creto import _responses, _signing
from creto_verify import composite, events

VECTORS = json.loads((Path(__file__).parents[4] / "test/vectors/sdk.json").read_text("utf-8"))
URL = "http://127.0.0.1:1"  # for clients that send nothing


def test_environment_of_creto_env(agent, proxy, monkeypatch, tmp_path):
    for name, value in agent.cluster.env.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("HTTP_PROXY", proxy.url)
    monkeypatch.setenv("NO_PROXY", "")
    monkeypatch.setenv("no_proxy", "")
    with creto.Client(agent=agent.name, sign=True) as client:
        client.record({"tokens": 5})
        assert agent.token not in repr([client, vars(client), agent])
    assert proxy.posts == []
    with creto.Client(account=agent.account) as reader:  # CRETO_TOKEN is a read token
        assert reader.usage("tokens")[0].total == 5
        assert reader.budgets()[0].limit == 5
        for write in (
            lambda: reader.record({"tokens": 5}),
            lambda: reader.reserve_budget("1"),
            lambda: reader.record_response({"usage": {"input_tokens": 1}}, provider="openai"),
        ):
            with pytest.raises(creto.DeniedError, match="pass agent"):
                write()

    (tmp_path / "token").write_text(agent.token + "\r\n", encoding="utf-16")
    monkeypatch.setenv("CRETO_TOKEN_FILE", str(tmp_path / "token"))
    monkeypatch.delenv("CRETO_TOKEN")
    monkeypatch.delenv("CRETO_TENANT")
    with creto.Client() as client:
        client.reserve("tokens", 5).settle(1)
        assert client.quotas("tokens")[0].used == 6
        assert client.budgets()[0].level_id == agent.account


def test_urls_that_creto_dev_prints(agent):
    with agent.client(urls=agent.cluster.urls[0] + "/v1/") as client:
        assert not client.record({"tokens": 1}).duplicate
    with (
        agent.client(urls=agent.cluster.inference_url) as client,
        pytest.raises(creto.ConfigurationError, match="not a node's API URL"),
    ):
        client.record({"tokens": 1})


@pytest.mark.parametrize("token", [None, "sk-abc"])
def test_unknown_token(agent, token):
    token = token or agent.token[:-8] + "A" * 8
    with creto.Client(agent.cluster.urls, token=token) as client:
        with pytest.raises(creto.AuthenticationError):
            client.record({"tokens": 1})
        with pytest.raises(creto.AuthenticationError):
            client.budgets()


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"urls": None}, "CRETO_API_URL"),
        ({"urls": "127.0.0.1:1"}, "https://HOST:PORT"),
        ({"urls": "https://user:secret@127.0.0.1:1"}, "https://HOST:PORT"),
        ({"urls": "http://creto.example"}, "use https"),
        ({"urls": "https://127.0.0.1:1", "ca_file": __file__}, "CA file"),
        ({"token": None}, "CRETO_TOKEN"),
        ({"token": VECTORS["token"] + "\nsecret"}, "malformed"),
        ({"account": "secret"}, "26-character ID"),
        ({"agent": "../bot"}, "agent must be a name"),
        ({"agent": "nobody", "key_dir": Path(__file__).parent}, "nobody.json.*name.*CRETO_KEY_DIR"),
        ({"sign": True}, "requires agent"),
        ({"timeout": 0}, "positive"),
    ],
)
def test_invalid_settings(options, message):
    with pytest.raises(creto.ConfigurationError, match=message) as error:
        creto.Client(**{"urls": URL, "token": VECTORS["token"], **options})
    assert "secret" not in str(error.value)


def test_empty_token_does_not_select_the_environments(monkeypatch):
    monkeypatch.setenv("CRETO_TOKEN", VECTORS["token"])
    with pytest.raises(creto.ConfigurationError):
        creto.Client(URL, token="")


def test_unusable_key_files(agent, tmp_path):
    shutil.copytree(agent.cluster.env["CRETO_KEY_DIR"], tmp_path / "keys")
    path = tmp_path / "keys" / agent.cluster.env["CRETO_TENANT"] / f"{agent.name}.key"
    for text, mode, message in [
        (path.read_text(), 0o644, "chmod 600"),
        (VECTORS["key_file"], 0o600, "not the key of agent"),
        ("-----BEGIN AGE ENCRYPTED FILE-----\n", 0o600, "passphrase"),
        ("-----BEGIN CRETO ENCRYPTED FILE-----\n", 0o600, "passphrase"),
        ("x" * 20_000, 0o600, "larger than"),
        ("", 0o600, "damaged"),
    ]:
        path.write_text(text)
        path.chmod(mode)
        with pytest.raises(creto.ConfigurationError, match=message):
            agent.client(sign=True, key_dir=tmp_path / "keys")


def test_mutated_key_files_never_yield_another_key():
    header, encoded = VECTORS["key_file"].splitlines()
    rng, refused = random.Random(1), 0
    for _ in range(500):
        data = bytearray(base64.b64decode(encoded))
        at = rng.randrange(len(data))
        data[at : at + rng.choice([1, 1, 2, 200])] = rng.randbytes(1)
        try:
            key = _signing.Key(f"{header}\n{base64.b64encode(data).decode()}\n", "bot.key")
            assert key.id.hex() == VECTORS["key_id"]
        except creto.ConfigurationError as error:
            assert error.__context__ is None
            refused += 1
    assert refused > 300


@pytest.mark.parametrize("case", VECTORS["events"], ids=lambda case: case["kind"])
def test_event_vectors(case, monkeypatch):
    given = case["input"]
    if case["kind"] == "usage":
        body = _signing.usage_body(
            {m: int(n) for m, n in given["quantities"].items()}, given["dims"]
        )
        body |= {6: True} if given["happened"] else {}
    elif case["kind"] == "quota.reserve":
        body = _signing.reserve_body(given["meter"], int(given["want"]), int(given["ttl_ns"]))
        body = body if given["min"] != "0" else {1: body[1], 2: body[2]}
    else:
        body = _signing.close_body(int(given["lease"]), int(given["spent"]))

    key = _signing.Key(VECTORS["key_file"], "bot.key")
    account = base64.b32decode(VECTORS["account"].upper() + "=" * 6)
    with monkeypatch.context() as patch:
        patch.setattr(
            "os.urandom", lambda n: bytes.fromhex(case["instance" if n == 8 else "nonce"])
        )
        patch.setattr("time.time_ns", lambda: int(case["time_ns"]))
        encoder = _signing.EventEncoder(
            bytes.fromhex(VECTORS["ledger_id"]), key, bytes.fromhex(VECTORS["link_id"]), account
        )
        for _ in range(int(case["seq"])):
            payload = encoder.encode(case["kind"], body, case["idempotency_key"])
    assert payload.hex() == case["payload"]

    envelope = key.envelope(payload)
    signature = base64.b64decode(envelope["signature"])
    assert envelope | {"signature": ""} == case["envelope"] | {"signature": ""}
    assert signature[-64:] == base64.b64decode(case["envelope"]["signature"])[-64:]
    public = composite.PublicKey(1, bytes.fromhex(VECTORS["public_key"]))
    assert public.verify(bytes.fromhex(case["pae"]), signature, composite.CTX_EVENT)


def test_signs_with_the_second_suite():
    path = Path(__file__).parents[4] / "test/vectors/composite-suite2.json"
    vectors = json.loads(path.read_text("utf-8"))
    envelope = _signing.Key(vectors["key_file"], "bot.key").envelope(b"payload")
    public = composite.PublicKey(2, bytes.fromhex(vectors["keys"]["a"]["pk"]))
    assert base64.b64decode(envelope["key_id"]) == public.id
    signature = base64.b64decode(envelope["signature"])
    assert public.verify(events.pae(b"payload"), signature, composite.CTX_EVENT)


@pytest.mark.parametrize("case", VECTORS["refusals"], ids=lambda case: case["level"])
def test_refusal_vectors(case):
    detail = base64.b64encode(bytes.fromhex(case["detail"]))
    error = _responses.result_error(
        {"state": "STATE_SEQUENCED", "outcome": "quota_exhausted", "detail": detail}
    )
    for name in ("level", "level_id", "meter", "period"):
        assert getattr(error, name) == case[name]
    for name in ("limit", "remaining", "requested"):
        assert getattr(error, name) * (10**9 if case["meter"] == "cost_usd" else 1) == int(
            case[name]
        )
    assert (error.resets_at.timestamp() if error.resets_at else 0) == int(
        case["resets_at_ns"]
    ) // 10**9


def test_plugin_costs_nothing_until_it_is_used(tmp_path, monkeypatch):
    (tmp_path / "test_user.py").write_text(
        "import sys\n"
        "def test_unrelated(): assert not {'creto', 'httpx', 'cryptography'} & set(sys.modules)\n"
        "def test_cluster(creto_cluster): pass\n"
    )
    monkeypatch.setenv("CRETO_BINARY", str(tmp_path / "missing"))
    result = subprocess.run(
        [sys.executable, "-m", "pytest"], cwd=tmp_path, capture_output=True, text=True
    )
    assert "1 passed, 1 error" in result.stdout
    assert "set CRETO_BINARY" in result.stdout


def test_cluster_reports_why_it_did_not_start(tmp_path):
    from creto.testing import DevCluster

    with pytest.raises(creto.CretoError, match=r"missing\.yaml"):
        DevCluster(["--prices", str(tmp_path / "missing.yaml")])
