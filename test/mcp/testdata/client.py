"""Runs the steps on standard input with the official Python client, and prints their results.

Usage: client.py URL, with the agent's token in TOKEN.
"""

import asyncio
import json
import os
import sys
from typing import Any

import httpx2
from mcp import Client, types
from mcp.client.streamable_http import streamable_http_client


async def decline(context: object, params: object) -> types.ElicitResult:
    return types.ElicitResult(action="decline")


async def run(client: Client, step: dict[str, Any]) -> str:
    if not step.get("tool"):
        return " ".join(sorted(tool.name for tool in (await client.list_tools()).tools))
    result = await client.call_tool(step["tool"], step["arguments"])
    return ("error: " if result.is_error else "") + "\n".join(c.text for c in result.content)


async def main() -> None:
    headers = {"Authorization": "Bearer " + os.environ["TOKEN"]}
    async with httpx2.AsyncClient(headers=headers, timeout=120) as http:
        transport = streamable_http_client(sys.argv[1], http_client=http)
        async with Client(transport, elicitation_callback=decline) as client:
            print(json.dumps([await run(client, step) for step in json.load(sys.stdin)]))


asyncio.run(main())
