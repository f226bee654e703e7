"""Print what LiteLLM charges for sample calls of cloud model IDs by location, as JSON lines."""

import json
import sys
from collections.abc import Iterator
from typing import Any, NamedTuple

import litellm
from costs import calls
from litellm.types.utils import Usage

# The regions from which each kind of Bedrock ID is called, by inference profile.
BEDROCK_REGIONS = {
    "": ["us-east-1", "us-west-2", "eu-west-2", "eu-central-1", "ap-northeast-1", "sa-east-1",
         "us-gov-west-1"],
    "global": ["us-east-1", "eu-west-1", "ap-south-1"],
    "us": ["us-east-1", "us-west-1"],
    "eu": ["eu-central-1", "eu-west-1", "eu-west-3"],
    "apac": ["ap-northeast-1", "ap-southeast-2"],
    "us-gov": ["us-gov-east-1", "us-gov-west-1"],
    "au": ["ap-southeast-2"],
    "jp": ["ap-northeast-1"],
    "ca": ["ca-central-1"],
    "in": ["ap-south-1"],
}


class Case(NamedTuple):
    group: str
    platform: str
    region: str
    model: str
    arguments: dict[str, str]  # for litellm.cost_per_token
    deployment_type: str = ""


def bedrock_cases(name: str) -> Iterator[Case]:
    profile = name.split(".")[0]
    if profile not in BEDROCK_REGIONS:
        profile = ""
    for region in BEDROCK_REGIONS[profile]:
        arguments = {"model": name, "region_name": region}
        yield Case("Bedrock profiles" if profile else "Bedrock model IDs", "bedrock", region, name, arguments)
        # An ARN must cost what its ID costs.
        partition = "aws-us-gov" if region.startswith("us-gov-") else "aws"
        resource = "123456789012:inference-profile" if profile else ":foundation-model"
        arn = f"arn:{partition}:bedrock:{region}:{resource}/{name}"
        yield Case("Bedrock ARNs", "bedrock", region, arn, arguments)


def cases(name: str, provider: str) -> Iterator[Case]:
    model = name.removeprefix(provider + "/")
    if provider == "bedrock" and "/" not in name and "." in name:
        yield from bedrock_cases(name)
    elif provider == "vertex_ai" and model.startswith(("claude-", "gemini-")):
        for region in "global", "us-east5", "eu":
            group = "Vertex AI global" if region == "global" else "Vertex AI regional"
            yield Case(group, "vertex", region, model, {"model": model, "vertex_location": region})
    elif provider == "gemini" and name != model:
        yield Case("Gemini Developer API", "gemini", "", model, {"model": model})
    elif provider == "azure" and name != model:
        zone, _, model = model.rpartition("/")
        if zone in ("", "global", "global-standard"):
            yield Case("Azure global", "azure", "", model, {"model": name}, "global")
        else:
            yield Case("Azure data zones", "azure", zone, model, {"model": name}, "data_zone")


def main(path: str) -> None:
    with open(path, encoding="utf-8") as f:
        entries: dict[str, dict[str, Any]] = json.load(f)
    for name, entry in entries.items():
        if entry.get("mode") != "chat" or "input_cost_per_token" not in entry:
            continue
        provider = entry["litellm_provider"].split("-")[0].removesuffix("_converse")
        for case in cases(name, provider):
            for call, counts, tier in calls(entry):
                if tier == "batch":  # the gateway has no batch routes
                    continue
                cost = sum(litellm.cost_per_token(
                    custom_llm_provider=provider, usage_object=Usage(**counts), service_tier=tier,
                    prompt_tokens=counts["prompt_tokens"],
                    completion_tokens=counts["completion_tokens"], **case.arguments))
                print(json.dumps({
                    "entry": name, "group": case.group, "call": call, "cost": cost,
                    "endpoint": {"Platform": case.platform, "Provider": provider,
                                 "Region": case.region, "DeploymentType": case.deployment_type},
                    "model": case.model,
                    "response": {"model": case.model, "service_tier": tier, "usage": counts}}))


if __name__ == "__main__":
    main(sys.argv[1])
