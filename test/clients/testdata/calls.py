"""Makes the calls on standard input with the official clients, and prints what each returned.

The clients read their base URLs and API keys from the environment. See harness_test.go for the
format of calls and results.
"""

import json
import sys

import anthropic
import openai

OPENAI = openai.OpenAI()
ANTHROPIC = anthropic.Anthropic()


def create(resource, **params):
    """Returns the parsed response and a result that has its call ID."""
    raw = resource.with_raw_response.create(**params)
    return raw.parse(), {"call_id": raw.headers.get("Creto-Call-Id", "")}


def chat(mode, params):
    if mode == "stream":
        stream, result = create(OPENAI.chat.completions, stream=True, **params)
        result["text"] = ""
        for chunk in stream:
            if chunk.usage and "stream_options" in params:
                result.update(input=chunk.usage.prompt_tokens, output=chunk.usage.completion_tokens)
            else:
                # As in most programs, this fails on a usage chunk that was not requested.
                result["text"] += chunk.choices[0].delta.content or ""
        return result
    if mode == "helper":
        with OPENAI.chat.completions.stream(**params) as stream:
            completion, result = stream.get_final_completion(), {}
    else:
        completion, result = create(OPENAI.chat.completions, **params)
    message, usage = completion.choices[0].message, completion.usage
    result.update(text=message.content, input=usage.prompt_tokens, output=usage.completion_tokens)
    for call in message.tool_calls or []:
        result.update(tool=call.function.name, arguments=json.loads(call.function.arguments))
    return result


def responses(mode, params):
    if mode == "stream":
        stream, result = create(OPENAI.responses, stream=True, **params)
        events = list(stream)
        response = events[-1].response
        text = "".join(e.delta for e in events if e.type == "response.output_text.delta")
    elif mode == "helper":
        with OPENAI.responses.stream(**params) as stream:
            response, result = stream.get_final_response(), {}
        text = response.output_text
    else:
        response, result = create(OPENAI.responses, **params)
        text = response.output_text
    usage = response.usage
    result.update(id=response.id, text=text, input=usage.input_tokens, output=usage.output_tokens)
    for item in response.output:
        if item.type == "function_call":
            result.update(tool=item.name, arguments=json.loads(item.arguments))
    return result


def all_input(usage):
    cached = (usage.cache_read_input_tokens or 0) + (usage.cache_creation_input_tokens or 0)
    return usage.input_tokens + cached


def messages(mode, params):
    if mode == "stream":
        stream, result = create(ANTHROPIC.messages, stream=True, **params)
        result["text"] = ""
        for event in stream:
            if event.type == "message_start":
                result["input"] = all_input(event.message.usage)
            elif event.type == "content_block_delta":
                result["text"] += event.delta.text
            elif event.type == "message_delta":
                result["output"] = event.usage.output_tokens
        return result
    if mode == "helper":
        with ANTHROPIC.messages.stream(**params) as stream:
            message, result = stream.get_final_message(), {}
    else:
        message, result = create(ANTHROPIC.messages, **params)
    result.update(input=all_input(message.usage), output=message.usage.output_tokens)
    for block in message.content:
        if block.type == "tool_use":
            result.update(tool=block.name, arguments=block.input)
        else:
            result["text"] = block.text
    return result


def embeddings(_mode, params):
    response, result = create(OPENAI.embeddings, **params)
    vectors = [item.embedding for item in response.data]
    return {**result, "vectors": vectors, "input": response.usage.prompt_tokens}


APIS = {
    "chat": chat,
    "responses": responses,
    "messages": messages,
    "embeddings": embeddings,
    "count_tokens": lambda _, p: {"input": ANTHROPIC.messages.count_tokens(**p).input_tokens},
    "openai_models": lambda *_: {"models": [m.id for m in OPENAI.models.list()]},
    "anthropic_models": lambda *_: {"models": [m.id for m in ANTHROPIC.models.list()]},
}


def failure(error, code):
    name = type(error).__name__
    return {"error": {"class": name, "status": error.status_code, "code": code, "text": str(error)}}


def main():
    previous = {}
    for call in json.load(sys.stdin):
        params = call["params"] or {}
        if call.get("extra"):
            params["extra_body"] = call["extra"]
        if call.get("continue"):
            params["previous_response_id"] = previous["id"]
        try:
            previous = APIS[call["api"]](call["mode"], params)
        except openai.APIStatusError as error:
            previous = failure(error, error.code)
        except anthropic.APIStatusError as error:
            previous = failure(error, error.body["error"].get("details", {}).get("code"))
        print(json.dumps(previous))


if __name__ == "__main__":
    main()
