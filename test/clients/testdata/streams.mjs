// Reads one stream for each argument, all at once: streams.mjs CLIENT=MODEL...
// Prints a JSON object that has each model's text, or the error that its client raised.
import process from "node:process";

import Anthropic from "@anthropic-ai/sdk";
import OpenAI from "openai";

const openai = new OpenAI();
const anthropic = new Anthropic();
const input = "Read the three files.";
const messages = [{ role: "user", content: input }];

const clients = {
  chat: (model) => openai.chat.completions.stream({ model, messages }).finalContent(),
  responses: async (model) => (await openai.responses.stream({ model, input }).finalResponse()).output_text,
  messages: (model) => anthropic.messages.stream({ model, messages, max_tokens: 1000 }).finalText(),
};

async function read(argument) {
  const [client, model] = argument.split("=");
  try {
    return [model, { text: await clients[client](model) }];
  } catch (error) {
    return [model, { error: String(error) }];
  }
}

const results = await Promise.all(process.argv.slice(2).map(read));
process.stdout.write(JSON.stringify(Object.fromEntries(results)));
