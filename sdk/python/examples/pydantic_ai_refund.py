"""A refund agent in Pydantic AI. See docs/guides/frameworks.md.

Usage: MODEL=NAME [THREAD=ID] python pydantic_ai_refund.py PROMPT
After a restart, the same THREAD continues from THREAD.json.
"""

import os
import sys
import uuid
from pathlib import Path

from anthropic import AsyncAnthropic
from pydantic_ai import Agent, DeferredToolRequests, ModelMessagesTypeAdapter
from pydantic_ai.models.anthropic import AnthropicModel
from pydantic_ai.providers.anthropic import AnthropicProvider

import creto
from creto.gateway import Gateway
from creto.pydantic_ai import require_approval, resume_sync

client = creto.Client()
provider = AnthropicProvider(anthropic_client=AsyncAnthropic(**Gateway(client).async_anthropic()))
model = AnthropicModel(os.environ["MODEL"], provider=provider, settings={"max_tokens": 1024})
agent = Agent(model, output_type=[str, DeferredToolRequests])


@agent.tool_plain
@require_approval(client=client, amounts="amount: USD, scale 2")
def refund(customer: str, amount: int) -> str:
    """Refund a customer. The amount is in USD cents."""
    print(f"refunded {amount} cents to {customer}", flush=True)
    return f"Refunded {amount} cents to {customer}."


saved = Path(f"{os.getenv('THREAD') or uuid.uuid4().hex}.json")
if saved.exists():
    history = ModelMessagesTypeAdapter.validate_json(saved.read_bytes())
    result = agent.run_sync(message_history=history)
else:
    result = agent.run_sync(sys.argv[1])
while isinstance(requests := result.output, DeferredToolRequests):
    saved.write_bytes(result.all_messages_json())
    for request in requests.metadata.values():
        print("waiting for approval", request["creto_approval"], request["url"], flush=True)
    results = resume_sync(requests, client=client)
    result = agent.run_sync(message_history=result.all_messages(), deferred_tool_results=results)
print("agent:", result.output)
