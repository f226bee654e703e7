"""A CrewAI agent whose payment waits for approval. See docs/guides/frameworks.md."""

import os
from typing import Any

for name in ("CREWAI_DISABLE_TELEMETRY", "CREWAI_DISABLE_VERSION_CHECK", "OTEL_SDK_DISABLED"):
    os.environ.setdefault(name, "true")

from crewai import Agent, BaseLLM, Crew, Task  # noqa: E402
from crewai.tools import tool  # noqa: E402

from creto.crewai import require_approval  # noqa: E402


@tool
@require_approval(reason="Invoice 1042 is due today.")
def pay(to: str, amount: int, currency: str = "EUR") -> str:
    """Pay a supplier. The amount is in cents."""
    print(f"paid {amount} {currency} cents to {to}", flush=True)
    return f"Sent {amount} {currency} cents to {to}."


class ScriptedLLM(BaseLLM):
    """Stands in for a chat model: it calls the tool, then repeats the result."""

    def call(self, messages: Any, *args: Any, **kwargs: Any) -> str:
        for message in messages:
            if message["role"] == "assistant":
                return f"Final Answer: {message['content'].partition('Observation: ')[2]}"
        print("waiting for approval", flush=True)
        return 'Thought: Pay.\nAction: pay\nAction Input: {"to": "acme", "amount": 60000}'


llm = ScriptedLLM(model="scripted")
agent = Agent(role="Payer", goal="Pay invoices", backstory="An accountant.", llm=llm, tools=[pay])
task = Task(description="Pay invoice 1042.", expected_output="The result.", agent=agent)
print("agent:", Crew(agents=[agent], tasks=[task], tracing=False).kickoff())
