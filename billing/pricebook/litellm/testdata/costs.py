"""Print what LiteLLM charges for sample calls of every chat and embedding model, as JSON lines."""

import json
import sys
from collections.abc import Iterator
from typing import Any

import litellm
from litellm.types.utils import Usage

litellm.suppress_debug_info = True


def usage(prompt: int, completion: int, **details: dict[str, Any]) -> dict[str, Any]:
    return {
        "prompt_tokens": prompt,
        "completion_tokens": completion,
        "total_tokens": prompt + completion,
        **details,
    }


def calls(entry: dict[str, Any]) -> Iterator[tuple[str, dict[str, Any], str | None]]:
    """Yield the name, usage object and service tier of each call."""
    output = 700 if entry["mode"] == "chat" else 0
    cached = {"cached_tokens": 6000, "cache_creation_tokens": 1500}
    yield "plain", usage(3000, output), None
    yield "cached", usage(9000, output, prompt_tokens_details=cached), None
    yield "long", usage(300_000, output, prompt_tokens_details={"cached_tokens": 120_000}), None
    if not output:
        return
    yield "reasoning", usage(3000, 5000, completion_tokens_details={"reasoning_tokens": 4000}), None

    # The remaining calls are made only for models that have such prices.
    keys = " ".join(entry)
    if "_tokens " in keys.replace("put_tokens", "") and "_above_" in keys or "tiered_pricing" in keys:
        for size in 32_000, 32_001, 128_000, 128_001, 200_000, 200_001, 272_000, 272_001, 600_000:
            yield "threshold", usage(size, output, prompt_tokens_details=cached,
                                     completion_tokens_details={"reasoning_tokens": 300}), None
    if "_above_1hr" in keys or "_above_12hr" in keys:
        lifetimes = {"ephemeral_1h_input_tokens": 500, "ephemeral_12h_input_tokens": 300}
        for size in 9000, 300_000:
            details = {**cached, "cache_creation_token_details": lifetimes}
            yield "lifetimes", usage(size, output, prompt_tokens_details=details), None
    if "_audio_token" in keys or "_image_token" in keys or "_video_token" in keys:
        media = {"audio_tokens": 200, "image_tokens": 100, "video_tokens": 50}
        yield "media", usage(3000, output, prompt_tokens_details=media,
                             completion_tokens_details=media), None
    for suffix, tier in ("flex", "flex"), ("priority", "priority"), ("batches", "batch"):
        if "input_cost_per_token_" + suffix in entry:
            for size in 9000, 300_000:
                yield tier, usage(size, output, prompt_tokens_details={"cached_tokens": 6000},
                                  completion_tokens_details={"reasoning_tokens": 300}), tier


def main(path: str) -> None:
    with open(path, encoding="utf-8") as f:
        entries = json.load(f)
    for name, entry in entries.items():
        if entry.get("mode") not in ("chat", "embedding"):
            continue
        # Name the provider and the model apart, as a call does.
        provider = entry["litellm_provider"]
        for family in "vertex_ai", "fireworks_ai":
            provider = family if provider.startswith(family) else provider
        provider = "bedrock" if provider == "bedrock_converse" else provider
        model = name
        if name.startswith(provider + "/"):
            model = name.removeprefix(provider + "/")
        for call, counts, tier in calls(entry):
            line = {"entry": name, "provider": provider, "call": call,
                    "response": {"model": model, "service_tier": tier, "usage": counts}}
            call_type = "completion" if entry["mode"] == "chat" else "embedding"
            try:
                line["cost"] = sum(litellm.cost_per_token(
                    model=name, custom_llm_provider=provider, usage_object=Usage(**counts),
                    prompt_tokens=counts["prompt_tokens"],
                    completion_tokens=counts["completion_tokens"], service_tier=tier,
                    call_type="retrieve_batch" if tier == "batch" else call_type))
            except Exception as e:  # LiteLLM raises plain exceptions for models it cannot price
                line["error"] = str(e)[:200]
            print(json.dumps(line))


if __name__ == "__main__":
    main(sys.argv[1])
