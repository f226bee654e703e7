"""A refund agent in Microsoft Agent Framework. See docs/guides/frameworks.md.

Usage: MODEL=NAME [THREAD=ID] python agent_framework_refund.py PROMPT
After a restart, the same THREAD continues from THREAD.json.
"""

import asyncio
import json
import os
import sys
import uuid
from pathlib import Path

from agent_framework import Agent, AgentSession, Content, tool
from agent_framework.openai import OpenAIChatCompletionClient
from openai import AsyncOpenAI

import creto
from creto.agent_framework import ApprovalMiddleware, require_approval, resume
from creto.gateway import Gateway

client = creto.Client()


@tool
@require_approval(client=client, amounts="amount: USD, scale 2")
def refund(customer: str, amount: int) -> str:
    """Refund a customer. The amount is in USD cents."""
    print(f"refunded {amount} cents to {customer}", flush=True)
    return f"Refunded {amount} cents to {customer}."


async def main() -> None:
    openai = AsyncOpenAI(**Gateway(client).async_openai())
    chat = OpenAIChatCompletionClient(model=os.environ["MODEL"], async_client=openai)
    agent = Agent(chat, tools=[refund], middleware=[ApprovalMiddleware()])
    saved = Path(f"{os.getenv('THREAD') or uuid.uuid4().hex}.json")
    if saved.exists():
        state = json.loads(saved.read_text())
        session = AgentSession.from_dict(state["session"])
        requests = [Content.from_dict(request) for request in state["requests"]]
    else:
        session = agent.create_session()
        response = await agent.run(sys.argv[1], session=session)
        requests = response.user_input_requests
    while requests:
        state = {"session": session.to_dict(), "requests": [r.to_dict() for r in requests]}
        saved.write_text(json.dumps(state))
        for request in requests:
            details = request.additional_properties
            print("waiting for approval", details["creto_approval"], details["url"], flush=True)
        response = await agent.run(await resume(requests, client=client), session=session)
        requests = response.user_input_requests
    print("agent:", response.text)


asyncio.run(main())
