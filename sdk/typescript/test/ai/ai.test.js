// The real AI SDK with a scripted model. The policy requires approval for pay above 50000, and
// forbids it above 100000.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { describe, test } from "node:test";

import { createAnthropic } from "@ai-sdk/anthropic";
import { generateText, isStepCount, simulateReadableStream, streamText, tool } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { ApprovalPendingError, Client, ConfigurationError, InvalidRequestError } from "creto";
import { gatewaySettings, ToolApprovals } from "creto/ai";
import { z } from "zod";

import { createAgent, creto, failure, serve } from "../helpers.js";

const agent = await createAgent("--scope", "pay");
const client = new Client({ token: agent.token });
const usage = { inputTokens: { total: 1 }, outputTokens: { total: 1 } };

function decide(verb, { id }, ...args) {
  return creto(["approval", verb, String(id), ...args, "--as", "dev-approver", "--yes"]);
}

/** A chat whose model answers each prompt with one call for each amount, and reuses the calls' IDs. */
class Chat {
  conversation = randomUUID();
  client = client;
  messages = [];
  paid = [];
  execute = ({ amount }) => {
    this.paid.push(amount);
    return "sent";
  };

  constructor(...amounts) {
    this.amounts = amounts;
  }

  /** Returns new tools each time, as after a restart. */
  get approvals() {
    const pay = tool({ inputSchema: z.object({ amount: z.int(), currency: z.string().default("EUR") }), execute: this.execute });
    return new ToolApprovals(this.client, { pay }, { conversation: this.conversation, tools: this.tools });
  }

  get told() {
    return JSON.stringify(this.messages);
  }

  #answer({ prompt }) {
    const calls = this.amounts.map((amount, i) => ({ type: "tool-call", toolCallId: `call_${i}`, toolName: "pay", input: JSON.stringify({ amount }) }));
    const isPrompt = prompt.at(-1).role === "user";
    return { content: isPrompt ? calls : [], finishReason: { unified: isPrompt ? "tool-calls" : "stop" }, usage, warnings: [] };
  }

  /** Appends a message, generates, and returns the requests that wait. */
  async send(message = { role: "user", content: "pay" }) {
    const model = new MockLanguageModelV4({
      doGenerate: async (options) => this.#answer(options),
      doStream: async (options) => {
        const { content, finishReason } = this.#answer(options);
        return { stream: simulateReadableStream({ chunks: [...content, { type: "finish", finishReason, usage }] }) };
      },
    });
    const { tools, toolApproval } = this.approvals;
    const messages = [...this.messages, message];
    const result = await (this.stream ? streamText : generateText)({ model, tools, toolApproval, messages, stopWhen: isStepCount(5) });
    this.messages = JSON.parse(JSON.stringify([...messages, ...await result.responseMessages]));
    return this.approvals.requests(this.messages);
  }

  async resume() {
    return this.send(await this.approvals.resume(this.messages));
  }

  /** Approves in the messages only, as a browser can. */
  force() {
    const requests = this.messages.flatMap(({ content }) => content).filter(({ type }) => type === "tool-approval-request");
    return this.send({ role: "tool", content: requests.map(({ approvalId }) => ({ type: "tool-approval-response", approvalId, approved: true })) });
  }
}

describe("ToolApprovals", { concurrency: true }, () => {
  for (const stream of [false, true]) {
    test(`only the approved call runs, and only once; stream: ${stream}`, async () => {
      const chat = Object.assign(new Chat(60000), { stream });
      const [request] = await chat.send();
      const paused = chat.told;
      assert.deepEqual(request.parameters, { amount: 60000, currency: "EUR" });
      await failure(chat.approvals.resume(chat.messages, { timeoutMs: 0 }), ApprovalPendingError);
      await chat.force();
      assert.match(chat.told, /This call was not run: .* is pending/);

      await decide("approve", request);
      chat.messages = JSON.parse(paused.replaceAll('"amount":60000', '"amount":60001'));
      await chat.force();
      assert.match(chat.told, /This call was not run: .* is pending/);
      assert.deepEqual(chat.paid, []);

      chat.messages = JSON.parse(paused);
      assert.deepEqual(await chat.resume(), []);
      assert.deepEqual(chat.paid, [60000]);
      assert.equal((await client.getApproval(request)).outcome, "executed");

      chat.messages = JSON.parse(paused);
      await chat.force();
      assert.match(chat.told, /This call already ran/);
      assert.deepEqual(chat.paid, [60000]);
    });
  }

  test("another conversation cannot use an approval", async () => {
    const [chat, other] = [new Chat(60000), new Chat(60000)];
    const [request] = await chat.send();
    await decide("approve", request);
    other.messages = chat.messages;
    await other.force();
    assert.deepEqual(other.paid, []);
    assert.equal((await client.getApproval(request)).outcome, "approved");
  });

  test("a call with the application's own key runs once in all conversations", async () => {
    const tools = { pay: { idempotencyKey: randomUUID() } };
    const chats = [new Chat(5), new Chat(5)];
    for (const chat of chats) await Object.assign(chat, { tools }).send();
    assert.deepEqual(chats.map(({ paid }) => paid), [[5], []]);
    assert.match(chats[1].told, /This call already ran/);
  });

  test("parallel calls are decided separately", async () => {
    const chat = new Chat(5, 60000, 70000, 80000, 200000);
    const requests = await chat.send();
    assert.deepEqual(requests.map(({ parameters }) => parameters.amount), [60000, 70000, 80000]);
    await decide("deny", requests[0], "--reason", "wrong supplier");
    await decide("approve", requests[1]);
    await decide("edit", requests[2], "--params", '{"amount": 80, "currency": "EUR"}');
    await chat.resume();
    assert.deepEqual(chat.paid.toSorted((a, b) => a - b), [5, 80, 70000]);
    assert.match(chat.told, /wrong supplier/);
    assert.match(chat.told, /max-payment/);
  });

  test("later turns may reuse a call ID, and a replay repeats no allowed call", async () => {
    const chat = new Chat(5, 60000);
    for (let turn = 0; turn < 2; turn++) {
      const [request] = await chat.send();
      await decide("approve", request);
      await chat.resume();
    }
    assert.deepEqual(chat.paid, [5, 60000, 5, 60000]);
    chat.messages = [];
    await chat.send();
    assert.equal(chat.paid.length, 4);
  });

  test("a streaming tool runs within its claim", async () => {
    const chat = new Chat(60000);
    const [request] = await chat.send();
    await decide("approve", request);
    chat.execute = async function* () {
      yield "starting";
      yield `state ${(await client.getApproval(request)).outcome}`;
    };
    await chat.resume();
    assert.match(chat.told, /state claimed/);
  });

  test("the tool's own error is not reported as a refusal", async () => {
    const chat = new Chat(5);
    chat.execute = () => Promise.reject(new InvalidRequestError("half done"));
    await chat.send();
    assert.match(chat.told, /half done/);
    assert.doesNotMatch(chat.told, /not run/);
  });

  test("an unreachable cluster runs nothing", async (t) => {
    const { url } = await serve(t, (_request, response) => response.writeHead(503).end());
    const chat = Object.assign(new Chat(5), { client: new Client({ urls: url, token: agent.token, timeoutMs: 100 }) });
    await assert.rejects(chat.send(), /no node completed/);
    assert.deepEqual(chat.paid, []);
  });

  test("bad input", async () => {
    assert.throws(() => new ToolApprovals(client, {}, {}), /conversation is required/);
    assert.throws(() => new ToolApprovals(client, { pay: {} }, { conversation: "c" }), /no execute/);
    assert.throws(() => new ToolApprovals(client, {}, { conversation: "c", tools: { pay: {} } }), /no such tool/);
    await failure(new Chat().approvals.resume([]), InvalidRequestError);
  });
});

test("one provider uses renewed tokens", async (t) => {
  let issued = 0;
  let valid;
  const { url, requests } = await serve(t, (request, response) => {
    if (request.url.startsWith("/oauth/")) {
      valid = `token-${++issued}`;
      return response.end(JSON.stringify({ access_token: valid, expires_in: 3600 }));
    }
    const message = { type: "message", content: [{ type: "text", text: "hello" }], usage: { input_tokens: 1, output_tokens: 1 } };
    response.writeHead(request.headers.authorization === `Bearer ${valid}` ? 200 : 401).end(JSON.stringify(message));
  });
  // Any readable file serves as the JWT of this mock.
  t.mock.property(process, "env", { CRETO_API_URL: url, CRETO_TENANT: process.env.CRETO_TENANT, CRETO_IDENTITY_TOKEN_FILE: "package.json" });
  t.mock.timers.enable({ apis: ["Date"], now: Date.now() });
  // With NODE_USE_ENV_PROXY, the global fetch would show a plain request to a proxy.
  t.mock.method(globalThis, "fetch", () => assert.fail("the global fetch got a plain request"));
  const settings = gatewaySettings(new Client(), { headers: { "Creto-Customer": "acme" } });
  const call = () => generateText({ model: createAnthropic(settings)("m"), prompt: "hi", maxOutputTokens: 5 });
  await call();
  t.mock.timers.tick(3600_000);
  await call();
  valid = "revoked";
  t.mock.timers.tick(60_000);
  await call();

  const calls = requests.filter((request) => request.url === "/inference/v1/messages");
  assert.deepEqual(calls.map(({ headers }) => headers.authorization), [1, 2, 2, 3].map((n) => `Bearer token-${n}`));
  for (const { headers, body } of calls) {
    assert.equal(headers["creto-customer"], "acme");
    assert.equal(headers["x-api-key"], undefined);
    assert.equal(JSON.parse(body).model, "m");
  }
  await failure(settings.fetch(`${url}/inference-other`), ConfigurationError);
});
