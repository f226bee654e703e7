// A refund agent in Vercel's AI SDK. See docs/guides/frameworks.md.
//
// Usage: MODEL=NAME [THREAD=ID] node ai-refund.mts PROMPT
// After a restart, the same THREAD continues from THREAD.json.

import { randomUUID } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";

import { createAnthropic } from "@ai-sdk/anthropic";
import { generateText, isStepCount, type ModelMessage, tool } from "ai";
import { Client } from "creto";
import { gatewaySettings, ToolApprovals } from "creto/ai";
import { z } from "zod";

const { MODEL, THREAD = randomUUID() } = process.env;
const prompt = process.argv[2];
if (!MODEL || !prompt) throw new Error("usage: MODEL=NAME node ai-refund.mts PROMPT");

const refund = tool({
  description: "Refund a customer. The amount is in USD cents.",
  inputSchema: z.object({ customer: z.string(), amount: z.int() }),
  execute: ({ customer, amount }) => {
    console.log(`refunded ${amount} cents to ${customer}`);
    return `Refunded ${amount} cents to ${customer}.`;
  },
});

const client = new Client();
const model = createAnthropic(gatewaySettings(client))(MODEL);
const approvals = new ToolApprovals(client, { refund }, { conversation: THREAD, tools: { refund: { amounts: "amount: USD, scale 2" } } });
const { tools, toolApproval } = approvals;

const saved = `${THREAD}.json`;
const messages: ModelMessage[] = existsSync(saved) ? JSON.parse(readFileSync(saved, "utf8")) : [{ role: "user", content: prompt }];
for (;;) {
  const requests = await approvals.requests(messages);
  if (requests.length > 0) {
    writeFileSync(saved, JSON.stringify(messages));
    for (const { id, url } of requests) console.log(`waiting for approval ${id} ${url}`);
    messages.push(await approvals.resume(messages));
  }
  const result = await generateText({ model, tools, toolApproval, messages, maxOutputTokens: 1024, stopWhen: isStepCount(10) });
  messages.push(...result.responseMessages);
  if (!result.content.some(({ type }) => type === "tool-approval-request")) {
    console.log("agent:", result.text);
    break;
  }
}
client.close();
