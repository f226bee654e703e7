"""An OpenAI Agents agent whose payment waits for approval. See docs/guides/frameworks.md."""

import asyncio
import uuid

from agents import Agent, Runner, set_tracing_disabled
from agents.testing import ModelCall, ModelStep, ScriptedModel, assistant_message, function_call

from creto.openai_agents import approval_tool, resume


@approval_tool(reason="Invoice 1042 is due today.")
def pay(to: str, amount: int, currency: str = "EUR") -> str:
    """Pay a supplier. The amount is in cents."""
    print(f"paid {amount} {currency} cents to {to}", flush=True)
    return f"Sent {amount} {currency} cents to {to}."


def repeat_result(call: ModelCall) -> ModelStep:
    return ModelStep(output=[assistant_message(call.input[-1]["output"])])


async def main() -> None:
    set_tracing_disabled(True)
    # The script stands in for a model: it calls the tool, then repeats the result.
    call = function_call("pay", {"to": "acme", "amount": 60000}, call_id=uuid.uuid4().hex)
    model = ScriptedModel([[call], ModelStep.respond(repeat_result)])
    agent = Agent(name="payer", model=model, tools=[pay])
    result = await Runner.run(agent, "Pay invoice 1042.")
    while result.interruptions:
        print("waiting for approval", flush=True)
        result = await Runner.run(agent, await resume(result.to_state()))
    print("agent:", result.final_output)


asyncio.run(main())
