// Makes the calls on standard input with the official clients, and prints what each returned.
// The clients read their base URLs and API keys from the environment. See harness_test.go for the
// format of calls and results.
import process from "node:process";
import { json } from "node:stream/consumers";

import Anthropic from "@anthropic-ai/sdk";
import OpenAI from "openai";

const openai = new OpenAI();
const anthropic = new Anthropic();

// Returns the parsed response and a result that has its call ID.
async function create(resource, params) {
  const { data, response } = await resource.create(params).withResponse();
  return [data, { call_id: response.headers.get("Creto-Call-Id") }];
}

async function chat(mode, params) {
  const resource = openai.chat.completions;
  const tokens = (usage) => ({ input: usage.prompt_tokens, output: usage.completion_tokens });
  if (mode === "stream") {
    const [stream, result] = await create(resource, { ...params, stream: true });
    result.text = "";
    for await (const chunk of stream) {
      if (chunk.usage && params.stream_options) {
        Object.assign(result, tokens(chunk.usage));
      } else {
        // As in most programs, this fails on a usage chunk that was not requested.
        result.text += chunk.choices[0].delta.content ?? "";
      }
    }
    return result;
  }
  const [completion, result] =
    mode === "helper"
      ? [await resource.stream(params).finalChatCompletion(), {}]
      : await create(resource, params);
  const { content, tool_calls: calls } = completion.choices[0].message;
  for (const call of calls ?? []) {
    result.tool = call.function.name;
    result.arguments = JSON.parse(call.function.arguments);
  }
  return { ...result, text: content, ...tokens(completion.usage) };
}

async function responses(mode, params) {
  const resource = openai.responses;
  const summary = ({ id, usage }) => ({ id, input: usage.input_tokens, output: usage.output_tokens });
  if (mode === "stream") {
    const [stream, result] = await create(resource, { ...params, stream: true });
    let last;
    result.text = "";
    for await (const event of stream) {
      if (event.type === "response.output_text.delta") result.text += event.delta;
      last = event;
    }
    return { ...result, ...summary(last.response) };
  }
  const [response, result] =
    mode === "helper"
      ? [await resource.stream(params).finalResponse(), {}]
      : await create(resource, params);
  for (const item of response.output.filter((item) => item.type === "function_call")) {
    result.tool = item.name;
    result.arguments = JSON.parse(item.arguments);
  }
  return { ...result, text: response.output_text, ...summary(response) };
}

function allInput(usage) {
  const cached = (usage.cache_read_input_tokens ?? 0) + (usage.cache_creation_input_tokens ?? 0);
  return usage.input_tokens + cached;
}

async function messages(mode, params) {
  const resource = anthropic.messages;
  if (mode === "stream") {
    const [stream, result] = await create(resource, { ...params, stream: true });
    result.text = "";
    for await (const event of stream) {
      if (event.type === "message_start") result.input = allInput(event.message.usage);
      if (event.type === "content_block_delta") result.text += event.delta.text;
      if (event.type === "message_delta") result.output = event.usage.output_tokens;
    }
    return result;
  }
  const [message, result] =
    mode === "helper"
      ? [await resource.stream(params).finalMessage(), {}]
      : await create(resource, params);
  for (const block of message.content) {
    if (block.type === "tool_use") {
      result.tool = block.name;
      result.arguments = block.input;
    } else {
      result.text = block.text;
    }
  }
  return { ...result, input: allInput(message.usage), output: message.usage.output_tokens };
}

async function embeddings(_mode, params) {
  const [{ data, usage }, result] = await create(openai.embeddings, params);
  return { ...result, vectors: data.map((item) => item.embedding), input: usage.prompt_tokens };
}

async function countTokens(_mode, params) {
  return { input: (await anthropic.messages.countTokens(params)).input_tokens };
}

async function listModels(client) {
  const models = [];
  for await (const model of client.models.list()) models.push(model.id);
  return { models };
}

const apis = {
  chat,
  responses,
  messages,
  embeddings,
  count_tokens: countTokens,
  openai_models: () => listModels(openai),
  anthropic_models: () => listModels(anthropic),
};

let previous;
for (const call of await json(process.stdin)) {
  const params = { ...call.params, ...call.extra };
  if (call.continue) params.previous_response_id = previous.id;
  try {
    previous = await apis[call.api](call.mode, params);
  } catch (error) {
    if (!error.status) throw error;
    const code = error instanceof OpenAI.APIError ? error.code : error.error.error.details?.code;
    const { status, message: text } = error;
    previous = { error: { class: error.constructor.name, status, code, text } };
  }
  process.stdout.write(`${JSON.stringify(previous)}\n`);
}
