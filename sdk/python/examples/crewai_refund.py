"""A refund agent in CrewAI. See docs/guides/frameworks.md.

Usage: MODEL=NAME [THREAD=ID] python crewai_refund.py PROMPT
After a restart, the same THREAD starts again, and finds the request for the same refund.
"""

import os
import sys
import uuid

for name in ("CREWAI_DISABLE_TELEMETRY", "CREWAI_DISABLE_VERSION_CHECK", "OTEL_SDK_DISABLED"):
    os.environ.setdefault(name, "true")

from crewai import Agent, Crew, Task  # noqa: E402
from crewai.tools import tool  # noqa: E402

import creto  # noqa: E402
from creto.crewai import gateway_llm, require_approval  # noqa: E402
from creto.gateway import Gateway  # noqa: E402

client = creto.Client()
thread = os.getenv("THREAD") or uuid.uuid4().hex


@tool
@require_approval(client=client, amounts="amount: USD, scale 2", idempotency_key=thread)
def refund(customer: str, amount: int) -> str:
    """Refund a customer. The amount is in USD cents."""
    print(f"refunded {amount} cents to {customer}", flush=True)
    return f"Refunded {amount} cents to {customer}."


llm = gateway_llm(Gateway(client), os.environ["MODEL"])
agent = Agent(role="Support", goal="Help customers", backstory="A clerk.", llm=llm, tools=[refund])
task = Task(description=sys.argv[1], expected_output="The result.", agent=agent)
print("agent:", Crew(agents=[agent], tasks=[task], tracing=False).kickoff())
