import json
import os
import re
import socket
import subprocess
import time
from contextlib import ExitStack

import pytest

import creto

STALE = json.dumps({"results": [{"state": "STATE_STALE", "outcome": "undecided"}]})


def test_lost_responses_count_once(creto_cluster, connect, proxy):
    def client():
        proxy.faults = ["lose"]
        return connect(urls=[proxy.url, creto_cluster.urls[1]])

    last = client()
    assert last.record({"tokens": 10}).duplicate
    assert not last.record({"tokens": 1}).duplicate
    assert len(proxy.posts) == 1  # the client stays with the node that answered

    reservation = client().reserve("tokens", 100)
    assert last.quotas("tokens")[0].reserved == 100
    reservation.settle(0)
    reservation = connect(urls=proxy.url).reserve("tokens", 100)
    proxy.faults = ["lose"]
    reservation.settle(20)
    (quota,) = last.quotas("tokens")
    assert (quota.used, quota.reserved) == (31, 0)


def test_silent_node_is_skipped(creto_cluster, connect, proxy):
    proxy.faults = ["hang"]
    client = connect(urls=[proxy.url, creto_cluster.urls[1]], attempt_timeout=1)
    client.record({"tokens": 10})
    assert proxy.posts
    assert client.usage("tokens")[0].total == 10


def test_temporary_errors_resend_the_same_bytes(connect, proxy):
    proxy.faults = [(503, {}, "<html>"), (429, {}, '{"retry_after_ms": 1}'), (200, {}, STALE)]
    assert not connect(urls=proxy.url).record({"tokens": 1}).duplicate
    assert len(proxy.posts) == 4
    assert len(set(proxy.posts)) == 1


def test_no_capacity_is_not_retried(agent, proxy):
    proxy.faults = [(429, {}, '{"kind": "no_capacity", "detail": "full", "retry_after_ms": 1}')]
    with agent.client(urls=proxy.url) as client, pytest.raises(creto.NoCapacityError):
        client.sandbox()
    assert len(proxy.posts) == 1


def test_failure_to_kill_a_sandbox_hides_no_exception(agent, proxy, caplog):
    created, refused = (200, {}, '{"sandbox": {"claim": "7"}}'), (409, {}, '{"detail": "no"}')
    proxy.faults = [created, refused, created, refused]
    with agent.client(urls=proxy.url) as client:
        with pytest.raises(ZeroDivisionError), client.sandbox():
            raise ZeroDivisionError
        assert "cannot kill sandbox 7" in caplog.text
        with pytest.raises(creto.ConflictError), client.sandbox():
            pass


def test_change_without_a_backup_is_logged(agent, proxy, caplog):
    result = {"state": "STATE_SEQUENCED", "outcome": "accepted", "index": "1", "time_ns": "1"}
    body = json.dumps({"results": [result]})
    proxy.faults = [(200, {}, body), (200, {"Creto-Backup": "pending"}, body)]
    with agent.client(urls=proxy.url) as client:
        for warnings in range(2):
            client.record({}, cost="1")
            assert caplog.text.count("in force, but has no backup yet") == warnings


def test_timeout_reports_the_key_to_retry_with(connect, proxy):
    client = connect(urls=proxy.url)
    proxy.faults = ["lose", (429, {"Retry-After": "3600"}, "{}")]
    with pytest.raises(creto.UnavailableError, match="HTTP 429") as error:
        client.record({"tokens": 10})
    assert client.record({"tokens": 10}, idempotency_key=error.value.idempotency_key).duplicate
    assert client.usage("tokens")[0].total == 10


def test_unreachable_cluster(agent):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{unused.getsockname()[1]}"
        with (
            agent.client(urls=url, timeout=0.2) as client,
            pytest.raises(creto.UnavailableError, match=url),
        ):
            client.budgets()


def test_other_responses_are_errors_and_never_show_the_token(creto_cluster, agent, proxy):
    with agent.client(urls=proxy.url) as client:
        for fault, expected in [
            ((200, {}, "<html>"), creto.CretoError),
            ((200, {}, "{}"), creto.CretoError),
            (
                (307, {"Location": creto_cluster.urls[0] + "/v1/tenants/-/usage"}, ""),
                creto.CretoError,
            ),
            (
                (401, {}, json.dumps({"detail": f"bad token {agent.token}"})),
                creto.AuthenticationError,
            ),
        ]:
            proxy.faults = [fault]
            with pytest.raises(expected) as error:
                client.record({"tokens": 1})
            assert agent.token not in f"{error.value} {error.value!r} {vars(error.value)}"
        assert client.usage() == []


def test_tls_cluster_survives_a_killed_node(tmp_path, creto_cluster):
    """Uses three server processes, because the nodes of `creto dev` share one and have no TLS."""
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(9)]
        peer, grpc, api = (
            [f"127.0.0.1:{s.getsockname()[1]}" for s in sockets[i::3]] for i in range(3)
        )
    binary = os.environ.get("CRETO_BINARY", "creto")
    env = {**os.environ, "XDG_CONFIG_HOME": str(tmp_path), "CRETO_KEY_DIR": str(tmp_path / "keys")}

    def run(command):
        args = [binary, *command.split()]
        return subprocess.run(
            args, cwd=tmp_path, env=env, stdout=subprocess.PIPE, text=True, check=True
        ).stdout

    run("init --dir c --plain " + " ".join(f"--node {p},{g}" for p, g in zip(peer, grpc)))
    with ExitStack() as stack:
        nodes = []
        for number, address in enumerate(api, 1):
            config = tmp_path / f"c/node{number}/node.yaml"
            config.write_text(
                re.sub(r"(?m)^listen:\n( +)", rf"\g<0>api: {address}\n\1", config.read_text())
            )
            args = [binary, "server", "--dir", f"c/node{number}"]
            nodes.append(stack.enter_context(subprocess.Popen(args, cwd=tmp_path, env=env)))
            stack.callback(nodes[-1].kill)
        env |= {"CRETO_ADDR": ",".join(grpc), "CRETO_CA": "c/admin/bundle.pem"}
        env |= {"CRETO_CERT": "c/admin/cert.pem", "CRETO_KEY": "c/admin/key.pem"}
        deadline = time.monotonic() + 60
        while not re.search(
            r'"active_level":[1-9]',
            subprocess.run(
                [binary, "cluster", "status", "-o", "jsonl"],
                cwd=tmp_path,
                env=env,
                capture_output=True,
                text=True,
            ).stdout,
        ):
            assert time.monotonic() < deadline
            time.sleep(0.2)
        tenant = run(
            "tenant create --strict-time=false --name t --dir t --plain --as c/admin/admin.key -q"
        ).strip()
        env |= {
            "CRETO_TENANT": tenant,
            "CRETO_TOKEN_FILE": "t/read-token",
            "CRETO_AUTHORITY": "t/authority.key",
        }
        run("identity create --type human --name ada --plain")
        run("agent create bot --as ada --quota tokens=1000/day")

        options = {
            "urls": [f"https://{a}" for a in api],
            "agent": "bot",
            "tenant": tenant,
            "key_dir": tmp_path / "keys",
        }
        for wrong_ca in (None, creto_cluster.env["CRETO_CA"]):
            with (
                creto.Client(ca_file=wrong_ca, **options) as client,
                pytest.raises(creto.ConfigurationError, match="CRETO_CA"),
            ):
                client.record({"tokens": 1})

        options |= {"ca_file": tmp_path / "c/admin/bundle.pem", "timeout": 60}
        with creto.Client(**options) as by_token, creto.Client(sign=True, **options) as by_key:
            reservations = [client.reserve("tokens", 100) for client in (by_token, by_key)]
            nodes[0].kill()
            for client, reservation in zip((by_token, by_key), reservations):
                client.record({"tokens": 1})
                reservation.settle(10)
            (quota,) = by_token.quotas("tokens")
            assert (quota.used, quota.reserved) == (22, 0)
