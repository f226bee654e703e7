"""A refund agent in OpenAI Agents. See docs/guides/frameworks.md.

Usage: MODEL=NAME [THREAD=ID] python openai_agents_refund.py PROMPT
After a restart, the same THREAD continues from THREAD.json.
"""

import asyncio
import os
import sys
import uuid
from pathlib import Path

from agents import Agent, OpenAIResponsesModel, Runner, RunState, set_tracing_disabled
from openai import AsyncOpenAI

import creto
from creto.gateway import Gateway
from creto.openai_agents import approval_tool, resume

client = creto.Client()


@approval_tool(client=client, amounts="amount: USD, scale 2")
def refund(customer: str, amount: int) -> str:
    """Refund a customer. The amount is in USD cents."""
    print(f"refunded {amount} cents to {customer}", flush=True)
    return f"Refunded {amount} cents to {customer}."


async def main() -> None:
    set_tracing_disabled(True)  # traces would go to OpenAI
    model = OpenAIResponsesModel(os.environ["MODEL"], AsyncOpenAI(**Gateway(client).async_openai()))
    agent = Agent(name="support", model=model, tools=[refund])
    saved = Path(f"{os.getenv('THREAD') or uuid.uuid4().hex}.json")
    if saved.exists():
        result = await Runner.run(agent, await RunState.from_string(agent, saved.read_text()))
    else:
        result = await Runner.run(agent, sys.argv[1])
    while result.interruptions:
        state = result.to_state()
        saved.write_text(state.to_string())
        print("waiting for approval", flush=True)
        result = await Runner.run(agent, await resume(state))
    print("agent:", result.final_output)


asyncio.run(main())
