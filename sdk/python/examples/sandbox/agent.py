"""An agent that works in a sandbox until it is revoked. run.sh starts it."""

import sys
from pathlib import Path

import creto

ENV = {"PIP_INDEX_URL": "https://pypi.example.test/simple/", "PYTHONPATH": "/home/sandbox/packages"}
JOB = [
    "python3 -m pip install --quiet --disable-pip-version-check --no-compile -t ~/packages pytest",
    "python3 -m pytest --quiet --junit-xml report.xml",
    "git add report.xml && git commit --quiet -m 'Add the test report'",
]

# This program runs in the sandbox.
FETCH = """
import os, sys, urllib.error, urllib.request
request = urllib.request.Request(sys.argv[1], headers={"Authorization": "Bearer " + os.environ["API_KEY"]})
try:
    print(urllib.request.urlopen(request).read().decode())
except urllib.error.URLError as error:
    print("failed:", error.reason)
"""

with (
    creto.Client(agent="bot") as client,
    client.sandbox("python", timeout=3600, env=ENV, secrets=["api-key"]) as sandbox,
):
    info = sandbox.info()
    print(f"sandbox {info.id}: isolation {info.isolation}, {'warm' if info.warm else 'cold'}")

    sandbox.upload("project", "project")
    for command in JOB:
        print("$", command)
        print(sandbox.run(command, cwd="project", check=True).stdout, end="")
    sandbox.download("project", "result")

    print("API_KEY in the sandbox:", sandbox.run("echo $API_KEY", check=True).stdout, end="")
    sandbox.write_file("fetch.py", FETCH)
    for host in "api.example.test", "other.example.test":
        result = sandbox.run(["python3", "fetch.py", f"https://{host}/report"], check=True)
        print(f"{host}: {result.stdout}", end="")

    job = sandbox.start(["sleep", "3600"])
    Path("sandbox-id").write_text(str(sandbox.id))
    try:
        job.wait()
    except (creto.SandboxEndedError, creto.AuthenticationError) as error:
        print("agent stopped:", error)
    else:
        sys.exit("the agent was not revoked")
