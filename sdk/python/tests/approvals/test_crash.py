import os
import subprocess
import sys

AGENT = """
import creto
creto.require_approval("pay", idempotency_key="invoice-1")(lambda amount: print("paid"))(900)
"""


def test_crash(cluster, bot, client):
    with subprocess.Popen([sys.executable, "-c", AGENT]) as crashed:
        try:
            [request] = cluster.pending(bot)
        finally:
            crashed.kill()
    options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    env = os.environ | {"CRETO_API_URL": cluster.urls[-1]}
    restarts = [
        subprocess.Popen([sys.executable, "-c", AGENT], env=env, **options) for _ in range(2)
    ]
    cluster.approve(request)
    outputs = sorted((p.communicate(timeout=60)[0] for p in restarts), key=len)
    assert outputs[0] == "paid\n" and "AlreadyClaimedError" in outputs[1]
    assert client.get_approval(request).outcome == "executed"
    assert cluster.pending(bot, count=0) == []
