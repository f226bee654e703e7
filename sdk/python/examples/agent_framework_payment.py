"""An Agent Framework agent whose payment waits for approval. See docs/guides/frameworks.md."""

import asyncio
from collections.abc import Sequence
from typing import Any

from agent_framework import (
    Agent,
    BaseChatClient,
    ChatResponse,
    Content,
    FunctionInvocationLayer,
    Message,
    tool,
)

from creto.agent_framework import ApprovalMiddleware, require_approval, resume


@tool
@require_approval(reason="Invoice 1042 is due today.")
def pay(to: str, amount: int, currency: str = "EUR") -> str:
    """Pay a supplier. The amount is in cents."""
    print(f"paid {amount} {currency} cents to {to}", flush=True)
    return f"Sent {amount} {currency} cents to {to}."


class ScriptedClient(FunctionInvocationLayer[Any], BaseChatClient[Any]):
    """Stands in for a chat model: it calls the tool, then repeats the result."""

    async def _inner_get_response(self, *, messages: Sequence[Message], **_: Any) -> ChatResponse:
        results = [c.result for m in messages for c in m.contents if c.type == "function_result"]
        arguments = {"to": "acme", "amount": 60000}
        call = Content.from_function_call("call-1", "pay", arguments=arguments)
        return ChatResponse(messages=Message("assistant", results or [call]))


async def main() -> None:
    agent = Agent(ScriptedClient(), tools=[pay], middleware=[ApprovalMiddleware()])
    session = agent.create_session()
    response = await agent.run("Pay invoice 1042.", session=session)
    while requests := response.user_input_requests:
        for request in requests:
            print(
                "waiting for approval", request.additional_properties["creto_approval"], flush=True
            )
        response = await agent.run(await resume(requests), session=session)
    print("agent:", response.text)


asyncio.run(main())
