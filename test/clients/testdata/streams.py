"""Reads one stream for each argument, all at once: streams.py CLIENT=MODEL...

Prints a JSON object that has each model's text, or the error that its client raised.
"""

import json
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import anthropic
import boto3
import openai
from google import genai

PROMPT = "Read the three files."
MESSAGES = [{"role": "user", "content": PROMPT}]


def chat(completions, model):
    with completions.stream(model=model, messages=MESSAGES) as stream:
        return stream.get_final_completion().choices[0].message.content


def responses(resource, model):
    with resource.stream(model=model, input=PROMPT) as stream:
        return stream.get_final_response().output_text


def messages(resource, model):
    with resource.stream(model=model, max_tokens=1000, messages=MESSAGES) as stream:
        return stream.get_final_text()


def converse(client, model):
    turn = {"role": "user", "content": [{"text": PROMPT}]}
    events = client.converse_stream(modelId=model, messages=[turn])["stream"]
    deltas = (e["contentBlockDelta"]["delta"] for e in events if "contentBlockDelta" in e)
    return "".join(delta["text"] for delta in deltas)


def invoke(client, model):
    body = {"anthropic_version": "bedrock-2023-05-31", "max_tokens": 1000, "messages": MESSAGES}
    response = client.invoke_model_with_response_stream(modelId=model, body=json.dumps(body))
    # As in most programs, this fails on an event that is not a chunk.
    events = (json.loads(e["chunk"]["bytes"]) for e in response["body"])
    return "".join(e["delta"]["text"] for e in events if e["type"] == "content_block_delta")


def generate(client, model):
    chunks = client.models.generate_content_stream(model=model, contents=PROMPT)
    return "".join(chunk.text or "" for chunk in chunks)


CLIENTS = {
    "chat": partial(chat, openai.OpenAI().chat.completions),
    "responses": partial(responses, openai.OpenAI().responses),
    "messages": partial(messages, anthropic.Anthropic().messages),
    "anthropic-bedrock": partial(messages, anthropic.AnthropicBedrock().messages),
    "boto3-converse": partial(converse, boto3.client("bedrock-runtime")),
    "boto3-invoke": partial(invoke, boto3.client("bedrock-runtime")),
    "genai": partial(generate, genai.Client()),
}

with ThreadPoolExecutor(len(sys.argv)) as pool:
    pairs = (argument.split("=") for argument in sys.argv[1:])
    calls = {model: pool.submit(CLIENTS[client], model) for client, model in pairs}
results = {
    model: {"error": repr(call.exception())} if call.exception() else {"text": call.result()}
    for model, call in calls.items()
}
print(json.dumps(results))
