// Runs sdk/testdata/situations.json, which describes its steps, with the real AI SDK and a scripted
// model. It publishes policies, so it needs its own cluster.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual, promisify } from "node:util";

import { generateText, isStepCount, tool } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { ApprovalPendingError, Client } from "creto";
import { ToolApprovals } from "creto/ai";
import { z } from "zod";

import { createAgent, creto, nodes } from "../helpers.js";

const ADAPTER = "vercel-ai";
const TIMEOUT_MS = 60_000;
const table = JSON.parse(await readFile(process.env.CRETO_SITUATIONS, "utf8"));
const usage = { inputTokens: { total: 1 }, outputTokens: { total: 1 } };

const amount = z.int();
/** Each tool's schema, and the model's input beside the amount. */
const TOOLS = {
  plain: [{ amount }],
  flaky: [{ amount }],
  date: [{ amount, due: z.iso.datetime().transform((text) => new Date(text)) }, { due: "2030-01-02T03:04:05Z" }],
  generated: [{ amount, order: z.object({ item: z.string(), reference: z.string().default(() => randomUUID()) }) }, { order: { item: "desk" } }],
  scaled: [{ amount: amount.transform((n) => n * 10) }],
  unstable: [{ amount, note: z.string().transform((text) => text + randomUUID()) }, { note: "n" }],
};

class Chat {
  conversation = randomUUID();
  saved = "[]";
  paid = [];
  paused = false;
  amounts = [];

  constructor(client, kind) {
    Object.assign(this, { client, kind, failures: kind === "flaky" ? 1 : 0 });
  }

  get approvals() {
    const execute = (input) => {
      if (this.failures-- > 0) throw new Error("the bank did not answer");
      if (this.kind === "date") assert.equal(input.due.getUTCFullYear(), 2030);
      this.paid.push(input.amount);
      return "sent";
    };
    const pay = tool({ inputSchema: z.object(TOOLS[this.kind][0]), execute });
    return new ToolApprovals(this.client, { pay }, { conversation: this.conversation });
  }

  async generate(messages) {
    const model = scripted(() => this.amounts.splice(0).map((n) => ["pay", { amount: n, ...TOOLS[this.kind][1] }]));
    const { tools, toolApproval } = this.approvals;
    const result = await generateText({ model, tools, toolApproval, messages, stopWhen: isStepCount(5) });
    this.saved = JSON.stringify([...messages, ...result.responseMessages]);
    this.paused = (await this.approvals.requests(JSON.parse(this.saved))).length > 0;
  }

  /** The AI SDK takes no prompt while calls have no result, so this denies them. */
  send() {
    const messages = JSON.parse(this.saved);
    if (this.paused) {
      const requests = messages.findLast(({ role }) => role === "assistant").content.filter(({ type }) => type === "tool-approval-request");
      const content = requests.map(({ toolCallId }) => ({ type: "tool-result", toolCallId, toolName: "pay", output: { type: "execution-denied" } }));
      messages.push({ role: "tool", content });
    }
    return this.generate([...messages, { role: "user", content: "pay" }]);
  }

  async resume(timeoutMs) {
    const messages = JSON.parse(this.saved);
    const answer = await this.approvals.resume(messages, { timeoutMs }).catch((error) => {
      if (timeoutMs > 0 || !(error instanceof ApprovalPendingError)) throw error;
    });
    if (answer) await this.generate([...messages, answer]);
  }

  async finish() {
    while (this.paused) await this.resume(TIMEOUT_MS);
  }

  /** A sub-agent is a tool that generates, so it waits inside that tool. */
  delegate() {
    const turns = [[["payer", {}]]];
    const payer = tool({ inputSchema: z.object({}), execute: () => this.send().then(() => this.finish()) });
    return generateText({ model: scripted(() => turns.pop() ?? []), tools: { payer }, prompt: "pay", stopWhen: isStepCount(5) });
  }
}

/** Returns a model that makes the calls that next returns, and reuses their IDs. */
function scripted(next) {
  return new MockLanguageModelV4({
    doGenerate: async () => {
      const content = next().map(([toolName, input], i) => ({ type: "tool-call", toolCallId: `call_${i}`, toolName, input: JSON.stringify(input) }));
      return { content, finishReason: { unified: content.length > 0 ? "tool-calls" : "stop" }, usage, warnings: [] };
    },
  });
}

class Player {
  constructor(agent, kind) {
    this.agent = agent;
    this.client = new Client({ token: agent.token });
    this.chat = new Chat(this.client, kind);
  }

  async send(amounts) {
    this.chat.amounts = [...amounts];
    await this.chat.send();
    this.firstPause ??= this.chat.saved;
  }

  delegate(amounts) {
    this.chat.amounts = [...amounts];
    this.running = this.chat.delegate();
  }

  run() {
    this.running ??= this.chat.finish();
  }

  poll() {
    return this.chat.resume(0);
  }

  replay() {
    this.chat.saved = this.firstPause;
    return this.chat.resume(0);
  }

  publish(threshold, total) {
    const rule = `@id("pay") @oversight("default") forbid (principal, action == Action::"pay", resource) when { context.amount > ${threshold} };`;
    return this.publishRules(rule, total);
  }

  async publishRules(soft, total = 2000) {
    const directory = await mkdtemp(join(tmpdir(), "policy-"));
    const files = {
      "soft.cedar": soft,
      "hard.cedar": `@id("all") permit (principal, action, resource);
        @id("daily") forbid (principal, action == Action::"pay", resource) when { context.totals.paid > ${total} };`,
      "chains.yaml": "- {name: default, steps: [{eligible: [dev-approver], approve: 1, timeout: 1h}]}",
      "totals.yaml": "- {name: paid, operations: [pay], amount: amount, scope: agent, period: day}",
    };
    await Promise.all(Object.entries(files).map(([name, text]) => writeFile(join(directory, name), text)));
    await promisify(execFile)("creto", ["policy", "publish", "--dir", directory]).finally(() => rm(directory, { recursive: true }));
  }

  async approve(index) {
    await this.until(async () => (await this.list()).length > index);
    await this.decide("approve", (await this.list())[index]);
  }

  async edit(n) {
    await this.decide("edit", (await this.list()).at(-1), "--params", JSON.stringify({ amount: n }));
  }

  requests(outcomes) {
    return this.until(async () => isDeepStrictEqual(await this.outcomes(), outcomes));
  }

  async paid(amounts) {
    await this.running;
    this.running = undefined;
    assert.equal(this.chat.paused, false);
    assert.deepEqual(this.chat.paid.toSorted((a, b) => a - b), amounts, this.chat.saved);
  }

  told(text) {
    assert.ok(this.chat.saved.includes(text), this.chat.saved);
  }

  decide(verb, { id }, ...args) {
    return creto(["approval", verb, String(id), ...args, "--as", "dev-approver", "--yes"]);
  }

  async list() {
    const url = `${nodes[0]}/v1/tenants/${process.env.CRETO_TENANT}/approvals?include_allowed=true`;
    const { approvals } = await (await fetch(url, { headers: { authorization: `Bearer ${this.agent.token}` } })).json();
    return Promise.all(approvals.toReversed().map(({ request_id: id }) => this.client.getApproval(BigInt(id))));
  }

  async outcomes() {
    return (await this.list()).map(({ outcome }) => outcome);
  }

  async until(condition) {
    const deadline = Date.now() + TIMEOUT_MS;
    while (!await condition()) {
      if (Date.now() > deadline) assert.fail(`the requests are ${await this.outcomes()}, and the messages ${this.chat.saved}`);
      await sleep(200);
    }
  }
}

async function play(kind, steps) {
  const player = new Player(await createAgent("--scope", "pay"), kind);
  await player.publish(500);
  for (const [step, ...args] of steps) await player[step](...args);
  assert.deepEqual((await player.outcomes()).filter((outcome) => outcome === "pending" || outcome === "approved"), []);
}

for (const { name, tool: kind = "plain", steps, instead, cannot_occur: excused } of table.situations) {
  if (!excused?.[ADAPTER]) test(name, () => play(kind, instead?.[ADAPTER] ?? steps));
}

test("an input that every parse changes", () => play("unstable", [
  ["send", [900]], ["requests", ["cancelled"]], ["run"], ["paid", []], ["told", "its schema generates a value"],
]));

test("requireApproval and askHuman ask again without a key", async () => {
  const player = new Player(await createAgent("--scope", "pay,ask"), "plain");
  const publish = (id) => player.publishRules(`@id("${id}") @oversight("default") forbid (principal, action, resource)
    when { action == Action::"pay" || action == Action::"ask" };`);
  await publish("first");
  const results = Promise.all([
    player.client.requireApproval((input) => input.amount, { operation: "pay", timeoutMs: TIMEOUT_MS })({ amount: 900 }),
    player.client.askHuman("Which account?", { timeoutMs: TIMEOUT_MS }),
  ]);
  await player.requests(["pending", "pending"]);
  await publish("second");
  await player.requests(["cancelled", "cancelled", "pending", "pending"]);
  assert.equal((await player.client.awaitApproval((await player.list())[0])).voided, true);
  await player.approve(2);
  await player.approve(3);
  assert.deepEqual(await results, [900, "approved"]);
});

test("a rule edit just before the claim asks again", async (t) => {
  const player = new Player(await createAgent("--scope", "pay"), "plain");
  await player.publish(500);
  const claim = player.client.claimApproval.bind(player.client);
  t.mock.method(player.client, "claimApproval").mock.mockImplementationOnce((...args) => player.publish(400).then(() => claim(...args)));
  const paid = player.client.requireApproval((input) => input.amount, { operation: "pay", timeoutMs: TIMEOUT_MS })({ amount: 900 });
  await player.approve(0);
  await player.approve(1);
  assert.equal(await paid, 900);
});
