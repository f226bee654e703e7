#!/usr/bin/env python3
"""A minimal coding agent: it asks the model for one shell command and runs it."""

import json
import os
import subprocess
import sys
import urllib.error
import urllib.request


def main() -> None:
    body = {
        "model": sys.argv[sys.argv.index("--model") + 1],
        "max_tokens": 1000,
        "messages": [{"role": "user", "content": "Fix the failing test"}],
        "tools": [{"name": "Bash", "input_schema": {"type": "object"}}],
    }
    headers = {
        "X-Api-Key": os.environ["OPENAI_API_KEY"],
        "Anthropic-Version": "2023-06-01",
        "Content-Type": "application/json",
    }
    url = os.environ["ANTHROPIC_BASE_URL"] + "/v1/messages"
    request = urllib.request.Request(url, json.dumps(body).encode(), headers)
    try:
        reply = json.load(urllib.request.urlopen(request))
    except urllib.error.HTTPError as error:
        sys.exit(f"status {error.code}: {error.read().decode()}")
    subprocess.run(["sh", "-c", reply["content"][0]["input"]["command"]], check=True)


main()
