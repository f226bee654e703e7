"""A refund agent in the Claude Agent SDK. See docs/guides/frameworks.md.

Usage: MODEL=NAME [THREAD=ID] python claude_agent_sdk_refund.py PROMPT
After a restart, the same THREAD continues the session that THREAD.session names.
"""

import asyncio
import os
import sys
import uuid
from pathlib import Path

from claude_agent_sdk import ClaudeAgentOptions, ClaudeSDKClient, ResultMessage

import creto
from creto.claude_agent_sdk import ApprovalServer, approval_tool
from creto.gateway import Gateway

client = creto.Client()


@approval_tool(client=client, amounts="amount: USD, scale 2")
def refund(customer: str, amount: int) -> str:
    """Refund a customer. The amount is in USD cents."""
    print(f"refunded {amount} cents to {customer}", flush=True)
    return f"Refunded {amount} cents to {customer}."


server = ApprovalServer("support", [refund])


async def run(session: str | None) -> ResultMessage:
    """Send the prompt to a new session, or continue a session's deferred call."""
    options = ClaudeAgentOptions(
        model=os.environ["MODEL"],
        tools=[],
        setting_sources=[],
        resume=session,
        **Gateway(client).claude_agent(),
    )
    async with ClaudeSDKClient(server.add_to(options)) as claude:
        if session is None:
            await claude.query(sys.argv[1])
        *_, result = [message async for message in claude.receive_response()]
    if not isinstance(result, ResultMessage) or result.is_error:
        raise RuntimeError(f"Claude Code failed: {result}")
    return result


async def main() -> None:
    saved = Path(f"{os.getenv('THREAD') or uuid.uuid4().hex}.session")
    result = await run(saved.read_text() if saved.exists() else None)
    while result.deferred_tool_use:
        saved.write_text(result.session_id)
        request = await server.wait(result, timeout=0)
        print("waiting for approval", request.id, request.url, flush=True)
        await server.wait(result)
        result = await run(result.session_id)
    saved.unlink(missing_ok=True)  # a session without a deferred call would wait for a prompt
    print("agent:", result.result)


asyncio.run(main())
