// Retries, timeouts and errors, against scripted servers.

import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import { test } from "node:test";
import { inspect } from "node:util";

import {
  AuthenticationError, Client, ConfigurationError, ConflictError, CretoError, DeniedError, InvalidRequestError,
  NotFoundError, UnavailableError,
} from "creto";

import { assertHas, failure, serve } from "./helpers.js";

const token = `creto-api-${"s3cret".repeat(10)}`;
const result = (state, outcome) => JSON.stringify({ results: [{ state, outcome, index: "9007199254740993" }] });
const accept = (_, response) => response.end(result("STATE_SEQUENCED", "accepted"));
/** Usage that needs no meter's definition, so that it is one request. */
const cost = { cost: "1" };
const hang = () => {};
const stall = (_, response) => response.write("{");

for (const [name, fail] of Object.entries({
  "a closed connection": (_, response) => response.destroy(),
  "a truncated body": (_, response) => response.writeHead(200, { "content-length": 99 }).write("{", () => response.destroy()),
  "a body that never ends": stall,
  "no response": hang,
  "a body that is not JSON": (_, response) => response.end("<html>"),
  "status 502": (_, response) => response.writeHead(502).end("<html>"),
  "status 503": (_, response) => response.writeHead(503).end('{"retry_after_ms": 3600000}'),
  "a stale result": (_, response) => response.end(result("STATE_STALE", "undecided")),
})) {
  test(`after ${name}, the next node gets the same request and stays preferred`, async (t) => {
    const [bad, good] = [await serve(t, fail), await serve(t, accept)];
    const attemptTimeoutMs = fail === hang || fail === stall ? 1500 : 60_000;
    const client = new Client({ urls: [bad.url, good.url], token, attemptTimeoutMs });
    assert.equal((await client.record({}, cost)).index, 9007199254740993n);
    assert.equal(good.requests[0].body, bad.requests[0].body);
    const failed = bad.requests.length;
    await client.record({}, cost);
    assert.equal(bad.requests.length, failed);
    assert.notEqual(good.requests.at(-1).body, good.requests[0].body);
  });
}

test("a change without a backup is a process warning", async (t) => {
  const node = await serve(t, (request, response) => accept(request, response.setHeader("Creto-Backup", "pending")));
  const warned = once(process, "warning");
  await new Client({ urls: [node.url], token }).record({}, cost);
  const [warning] = await warned;
  assert.equal(warning.name, "CretoWarning");
  assert.match(warning.message, /in force, but has no backup yet/);
});

test("status 429 is retried at the same node", async (t) => {
  const busy = await serve(t, (request, response, n) =>
    n < 3 ? response.writeHead(429).end('{"retry_after_ms": 5}') : accept(request, response));
  const other = await serve(t, accept);
  await new Client({ urls: [busy.url, other.url], token }).record({}, cost);
  assert.deepEqual([busy.requests.length, other.requests.length], [3, 0]);
});

test("Retry-After is honored until the call's time limit", async (t) => {
  const busy = await serve(t, (_, response) => response.writeHead(429, { "retry-after": "3600" }).end());
  const error = await failure(new Client({ urls: busy.url, token, timeoutMs: 1000 }).record({}, cost), UnavailableError);
  assert.equal(busy.requests.length, 1);
  assertHas(error, { status: 429, idempotencyKey: JSON.parse(busy.requests[0].body).usage[0].id });
  assert.ok(error.message.includes(`${busy.url}: HTTP 429`), error.message);
});

for (const [status, type] of [
  [400, InvalidRequestError], [401, AuthenticationError], [403, DeniedError], [404, NotFoundError],
  [409, ConflictError], [500, CretoError], [307, CretoError],
]) {
  test(`status ${status} is a ${type.name} that is not retried and hides the token`, async (t) => {
    const server = await serve(t, ({ headers }, response) => response
      .writeHead(status, { location: "/elsewhere" })
      .end(JSON.stringify({ kind: "k", hint: "h", detail: `got ${headers.authorization}` })));
    const error = await failure(new Client({ urls: server.url, token }).record({}, cost), type);
    assertHas(error, { name: type.name, status, kind: "k", hint: "h", message: "got Bearer [redacted]; h" });
    assert.equal(server.requests.length, 1);
  });
}

test("a response of another service is not read as success or as empty", async (t) => {
  const client = new Client({ urls: (await serve(t, (_, response) => response.end("{}"))).url, token });
  for (const call of [
    () => client.record({ tokens: 1 }), () => client.reserve("tokens", 1), () => client.usage(),
    () => client.quotas(), () => client.budgets(), () => client.cost(),
  ]) {
    assert.equal((await failure(call(), CretoError)).kind, "bad_response");
  }
});

test("the inference gateway's URL is reported as such", async (t) => {
  const gateway = await serve(t, (_, response) => response.writeHead(404).end('{"error": {"code": "not_found"}}'));
  const error = await failure(new Client({ urls: `${gateway.url}/v1`, token }).budgets(), ConfigurationError);
  assert.match(error.message, /not a node's API URL/);
});

test("a signal stops a request, a pause and a call that has not started", async (t) => {
  const reason = new Error("stop");
  for (const handle of [hang, (_, response) => response.writeHead(503, { "retry-after": "3600" }).end()]) {
    const controller = new AbortController();
    const server = await serve(t, (request, response) => {
      handle(request, response);
      setTimeout(() => controller.abort(reason), 50);
    });
    const client = new Client({ urls: server.url, token, timeoutMs: 1e7, attemptTimeoutMs: 1e7 });
    const { signal } = controller;
    assert.equal(await failure(client.record({}, { ...cost, signal }), Error), reason);
    assert.equal(await failure(client.usage({ signal }), Error), reason);
    assert.equal(server.requests.length, 1);
    assert.equal(getEventListeners(signal, "abort").length, 0);
  }
});

test("the token is absent from a client and from a network error", async (t) => {
  const server = await serve(t, (_, response) => response.destroy());
  const client = new Client({ urls: server.url, token, timeoutMs: 100 });
  const error = await failure(client.usage(), UnavailableError);
  for (const value of [client, error]) {
    assert.doesNotMatch(inspect(value, { showHidden: true, depth: null }) + JSON.stringify(value), /s3cret/);
  }
});

test("invalid arguments send nothing", async (t) => {
  const server = await serve(t, accept);
  const client = new Client({ urls: server.url, token });
  for (const call of [
    ...[-0.1, NaN, Infinity, 1e21, 1n, "1.", ".5"].map((cost) => () => client.record({}, { cost })),
    () => client.record({}),
    () => client.record(new Map([["tokens", 1]]), { cost: "1" }),
    () => client.record({ Tokens: 1 }),
    () => client.record({ cost_usd: 5 }),
    () => client.record({}, { cost: "1", currency: "USS1" }),
    () => client.record({ tokens: 1 }, { dims: { model: 4 } }),
    () => client.record({ tokens: 1 }, { dims: { model: "é".repeat(65) } }),
    () => client.record({ tokens: 1 }, { idempotencyKey: "" }),
    () => client.record({ tokens: 1 }, { idempotencyKey: "\ud800" }),
    () => client.recordResponse({ model: "m", usage: null }, "p"),
    () => client.reserveBudget(0),
    () => client.reserve("cost_usd", 5),
    () => client.reserveBudget(1, { ttlSeconds: 86_401 }),
    () => client.reserveBudget("0.0000000001"),
    () => client.usage({ start: new Date("never") }),
    () => client.cost({ end: new Date(0) }),
    () => client.usage("tokens"),
    () => client.usage({ window: "week" }),
    () => client.usage({ groupBy: "agent" }),
    () => client.quotas("tokens"),
    () => client.budgets(null),
    () => client.budgets({ signal: 5 }),
    () => client.cost({ groupBy: "model" }),
    () => client.cost({ group_by: ["model"] }),
    () => client.record({ tokens: 1 }, { idempotency_key: "k" }),
    () => client.recordResponse(undefined, "p"),
    () => client.reserve("tokens", 1, { ttl: 5 }),
    () => client.reserveBudget("1", "EUR"),
  ]) {
    await assert.rejects(call, InvalidRequestError, String(call));
  }
  assert.equal(server.requests.length, 0);
});

test("recordResponse sends no generated content", async (t) => {
  const server = await serve(t, accept);
  await new Client({ urls: server.url, token }).recordResponse({
    model: "m", usage: { input_tokens: 3 }, output_text: "private", choices: [{ text: "private" }],
    output: [
      { type: "web_search_call", status: "completed", action: { type: "search", query: "private" } },
      { type: "message", content: "private" },
    ],
  }, "p");
  assert.deepEqual(JSON.parse(server.requests[0].body).data["gen_ai.response"], {
    model: "m", usage: { input_tokens: 3 },
    output: [{ type: "web_search_call", status: "completed", action: { type: "search" } }],
  });
});

test("quotas asks for a customer's defaults only with orDefault", async (t) => {
  const server = await serve(t, (_, response) => response.end(JSON.stringify({ account: "a", link_id: "", read: {}, counters: [] })));
  const client = new Client({ urls: [server.url], token });
  await client.quotas({ customer: "a/b" });
  assert.match(server.requests.at(-1).url, /\/accounts\/customer:a%2Fb\/quotas/);
  await client.quotas({ customer: "a/b", orDefault: true });
  assert.match(server.requests.at(-1).url, /\/accounts\/customer-or-default:a%2Fb\/quotas/);
});
