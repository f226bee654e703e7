import assert from "node:assert/strict";
import { test } from "node:test";

import {
  AuthenticationError, BudgetExceededError, Client, ConflictError, DeniedError, InvalidRequestError,
  QuotaExceededError, UnavailableError,
} from "creto";

import { assertHas, createAgent, creto, failure, lossyProxy, modes, nodes } from "./helpers.js";

for (const [mode, connect] of modes) {
  test(`${mode}: only declared dimensions are logged`, async () => {
    const agent = await createAgent();
    const [client, meter] = [connect(agent), `pages_${agent.account.slice(0, 12).toLowerCase()}`];
    const dims = { zone: "north", email: "ada@example.org" };
    const logged = async ({ index }) => {
      const event = await creto(["event", "get", String(index), "--addenda"]);
      assert.match(JSON.stringify(event.addenda), /ada@example.org/);
      return Object.keys(event.body.dims).sort();
    };
    const declare = (...names) => creto(["meter", "define", meter, "--unit", "page", ...names.map((name) => `--group-by=${name}`)]);
    const first = await client.record({ [meter]: 1 }, { idempotencyKey: "first", dims });
    assert.deepEqual(await logged(first), ["creto.omitted"]);
    await declare("zone");
    assert.deepEqual(await logged(await client.record({ [meter]: 1 }, { dims })), ["creto.omitted", "zone"]);

    // A retry is the same event, whatever has been declared since.
    for (const names of [["zone"], ["zone", "email"]]) {
      await declare(...names);
      assert.deepEqual(await connect(agent).record({ [meter]: 1 }, { idempotencyKey: "first", dims }), { ...first, duplicate: true });
      await failure(client.record({ [meter]: 1 }, { idempotencyKey: "first", dims: { ...dims, email: "bob" } }), ConflictError);
    }
  });

  test(`${mode}: usage counts once and stops at the quota of the parent`, async () => {
    const parent = await createAgent("--quota", "tokens=1000/24h");
    const agent = await createAgent("--parent", parent.name);
    const client = connect(agent);
    const first = await client.record({ tokens: 900, calls: 1 }, { idempotencyKey: "a", dims: { model: "é" } });
    assertHas(first, { duplicate: false, idempotencyKey: "a" });

    // A new client stands for a restarted program.
    const again = await connect(agent).record({ calls: 1n, tokens: 900 }, { idempotencyKey: "a", dims: { model: "é" } });
    assert.deepEqual(again, { ...first, duplicate: true });
    await failure(client.record({ tokens: 1 }, { idempotencyKey: "a" }), ConflictError);

    const limit = { level: "account", levelId: parent.account, meter: "tokens", period: "24h", limit: 1000n, remaining: 100n };
    for (let i = 0; i < 2; i++) {
      const error = await failure(client.record({ tokens: 200 }, { idempotencyKey: "b" }), QuotaExceededError);
      assertHas(error, { ...limit, requested: 200n, kind: "quota_exhausted", idempotencyKey: "b" });
      assert.ok(error.resetsAt > first.time);
      assert.match(error.hint, /`creto quota set`/);
    }
    const quotas = await client.quotas();
    assert.equal(quotas.length, 1);
    assertHas(quotas[0], { ...limit, mode: "block", used: 900n, reserved: 0n });
    assert.deepEqual(await client.quotas({ meter: "calls" }), []);

    const rows = await client.usage({ groupBy: ["agent", "account"] });
    assert.deepEqual(rows.map((row) => [row.meter, row.total, row.count]), [["calls", 1n, 1n], ["tokens", 900n, 1n]]);
    assertHas(rows[0], { agent: agent.id, account: agent.account, linkId: undefined, exact: true });
    const [hour] = await client.usage({ meter: "tokens", window: "hour", start: first.time });
    assertHas(hour, { total: 900n, end: new Date(hour.start.getTime() + 3_600_000) });
    assert.deepEqual(await client.usage({ end: hour.start }), []);
  });

  test(`${mode}: 64-bit quantities and money are exact`, async () => {
    const client = connect(await createAgent("--budget", "9000000000USD/total"));
    await client.record({ bytes: 2n ** 63n - 1n }, { cost: "8999999999.999999999" });
    assert.equal((await client.usage({ meter: "bytes" }))[0].total, 2n ** 63n - 1n);
    const want = { currency: "USD", period: "total", limit: "9000000000.00", remaining: "0.000000001", resetsAt: undefined };
    assertHas((await client.budgets())[0], { ...want, used: "8999999999.999999999" });
    assertHas(await failure(client.record({}, { cost: "0.01" }), BudgetExceededError), { ...want, requested: "0.01" });
    assert.deepEqual(await client.quotas(), []);
  });

  test(`${mode}: usage whose response is lost counts once`, async (t) => {
    const agent = await createAgent();
    const proxy = await lossyProxy(t, () => true);
    const client = connect(agent, { urls: [proxy.url, nodes.at(-1)] });
    assert.equal((await client.record({ tokens: 7 })).duplicate, true);

    // If every response is lost, the error has the key with which to finish the call.
    const error = await failure(connect(agent, { urls: proxy.url, timeoutMs: 500 }).record({ tokens: 5 }), UnavailableError);
    await client.record({ tokens: 5 }, { idempotencyKey: error.idempotencyKey });
    assertHas((await client.usage())[0], { total: 12n, count: 2n });
  });

  test(`${mode}: an account outside the delegation and a revoked agent are refused`, async () => {
    const agent = await createAgent();
    const outside = connect(agent, { account: process.env.CRETO_TENANT });
    await failure(outside.record({ tokens: 1 }), mode === "token" ? InvalidRequestError : DeniedError);
    await failure(outside.usage(), DeniedError);
    const client = connect(agent);
    await client.record({ tokens: 1 });
    await creto(["agent", "revoke", agent.name]);
    await failure(client.record({ tokens: 1 }), mode === "token" ? DeniedError : AuthenticationError);
  });
}

test("a key used with a token is a duplicate when the agent signs", async () => {
  const agent = await createAgent();
  const [first, second] = modes.map(([, connect]) => connect(agent));
  const recorded = await first.record({ tokens: 3 }, { idempotencyKey: "k" });
  assert.deepEqual(await second.record({ tokens: 3 }, { idempotencyKey: "k" }), { ...recorded, duplicate: true });
});

test("a quantity must be a whole number", async () => {
  const client = new Client({ token: (await createAgent()).token });
  for (const tokens of [2 ** 53, 2n ** 63n, -1, 1.5, NaN, "1", undefined]) await failure(client.record({ tokens }), InvalidRequestError);
  assert.deepEqual(await client.usage(), []);
});

test("an unknown token is an AuthenticationError", async () => {
  const { token } = await createAgent();
  const client = new Client({ token: token.slice(0, -4) + (token.endsWith("AAAA") ? "BBBB" : "AAAA") });
  assert.equal((await failure(client.record({}, { cost: 1 }), AuthenticationError)).status, 401);
  await failure(client.record({ tokens: 1 }), AuthenticationError);
  await failure(client.cost(), AuthenticationError);
  await failure(client.usage(), AuthenticationError);
  await failure(new Client({ token: "sk-abc" }).record({ tokens: 1 }), AuthenticationError);
});

test("a node URL may end in /v1", async () => {
  const client = new Client({ agent: (await createAgent()).name, urls: `${nodes[0]}/v1/` });
  assert.equal((await client.record({ tokens: 1 })).duplicate, false);
});

test("writing with a read token says to pass agent", async () => {
  const reader = new Client();
  for (const write of [() => reader.record({ tokens: 1 }), () => reader.reserveBudget("1")]) {
    assert.match((await failure(write(), DeniedError)).message, /pass agent/);
  }
});

test("results show what the price book does not cover", async () => {
  const client = new Client({ agent: (await createAgent("--budget", "5USD/total")).name });
  assert.deepEqual((await client.record({ widgets: 1 })).unpricedMeters, ["widgets"]);
  await client.record({}, { cost: "0.02" });
  await (await client.reserveBudget("0.50")).settle("0.12");
  assertHas(await client.cost(), { amount: "0.14", unpricedMeters: ["widgets"], ceilingMeters: [] });
  await client.recordResponse({ model: "other", usage: { prompt_tokens: 1000 } }, "mistral");
  assertHas(await client.cost(), { amount: "0.142", ceilingMeters: ["llm_tokens_input"] });
});

test("model responses are priced, and a read token can query an account", async () => {
  const agent = await createAgent("--budget", "0.01USD/total", "--quota", "calls=5/total");
  const client = new Client({ agent: agent.name });
  const response = { model: "maple", usage: { prompt_tokens: 1000, completion_tokens: 1000 } };
  await client.recordResponse(response, "mistral", { idempotencyKey: "r" });
  assert.equal((await client.recordResponse(response, "mistral", { idempotencyKey: "r" })).duplicate, true);
  await new Client({ agent: (await createAgent()).name }).record({ widgets: 1 });

  const reader = new Client({ account: agent.account });
  for (const each of [client, reader]) {
    assertHas(await each.cost({ groupBy: ["model"] }), {
      amount: "0.012", currency: "USD", unpricedMeters: [],
      groups: [{ dims: { model: "maple" }, amount: "0.012", unpriced: false }],
    });
    assertHas((await each.budgets())[0], { used: "0.012", remaining: "0.00" });
    assertHas((await each.quotas())[0], { meter: "calls", remaining: 5n });
  }
  assert.ok((await new Client().cost()).unpricedMeters.includes("widgets"));
});

test("signed usage leaves its time to a test ledger", async () => {
  const { index } = await new Client({ agent: (await createAgent()).name, sign: true }).record({ tokens: 1 });
  const { payload } = await creto(["event", "get", String(index)]);
  // In CBOR: key 10 with the time 0, and key 11 with a nonce of 16 bytes.
  assert.ok(Buffer.from(payload, "base64").includes(Buffer.from("0a000b50", "hex")));
});
