import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";

import { BudgetExceededError, ConflictError, InvalidRequestError, NotFoundError, QuotaExceededError } from "creto";

import { assertHas, createAgent, failure, lossyProxy, modes, nodes, serve } from "./helpers.js";

async function assertBudget(client, used, reserved) {
  assertHas((await client.budgets())[0], { used, reserved });
}

for (const [mode, connect] of modes) {
  test(`${mode}: a reservation holds its amount until it is settled`, async () => {
    const agent = await createAgent("--quota", "tokens=1000/total");
    const client = connect(agent);
    const reservation = await client.reserve("tokens", 800, { idempotencyKey: "job" });
    assertHas(reservation, { meter: "tokens", amount: 800n });
    assertHas(await failure(client.reserve("tokens", 300), QuotaExceededError), {
      level: "account", levelId: agent.account, period: "total", remaining: 200n, requested: 300n, resetsAt: undefined,
    });
    const [same, third] = await Promise.all([1, 2].map(() => client.reserve("tokens", 800, { idempotencyKey: "job" })));
    assertHas(same, { id: reservation.id, expiresAt: reservation.expiresAt });
    await failure(client.reserve("tokens", 1, { idempotencyKey: "job" }), ConflictError);

    await reservation.settle(300);
    await reservation.settle(300n);
    await same.settle(300);
    await failure(reservation.settle(0), ConflictError);
    await failure(third.settle(0), ConflictError);
    await failure(reservation.run(assert.fail), ConflictError);
    await failure(client.reserve("tokens", 800, { idempotencyKey: "job" }), ConflictError);
    const resume = () => client.reserve("tokens", 800, { idempotencyKey: "job", resume: true });
    await (await resume()).settle(300);
    await failure((await resume()).settle(0), ConflictError);
    await failure(client.reserve("tokens", 800, { resume: true }), InvalidRequestError);

    await (await client.reserve("tokens", 100)).settle(350);
    await client.record({ tokens: 1 }, { idempotencyKey: "job" });
    assertHas((await client.quotas())[0], { used: 651n, reserved: 0n });
  });

  test(`${mode}: run charges the full amount unless the work settles`, async () => {
    const client = connect(await createAgent("--budget", "10USD/total"));
    const run = async (work) => (await client.reserveBudget("1")).run(work);
    const boom = new Error("boom");

    assert.equal(await run(async (reservation) => {
      await assertBudget(client, "0.00", "1.00");
      await reservation.settle("0.25");
      return "answer";
    }), "answer");
    await assertBudget(client, "0.25", "0.00");

    const warned = once(process, "warning");
    await run(() => "forgot to settle");
    assert.match((await warned)[0].message, /not settled; charging all of it, 1\.00 USD/);
    await assertBudget(client, "1.25", "0.00");

    assert.equal(await failure(run(() => Promise.reject(boom)), Error), boom);
    await assertBudget(client, "2.25", "0.00");

    const error = await failure(run((reservation) => reservation.settle(0.1)), InvalidRequestError);
    assert.match(error.message, /write "0\.1"/);
    await assertBudget(client, "3.25", "0.00");

    await run((reservation) => void reservation.settle("0.01"));
    await assertBudget(client, "3.26", "0.00");

    const signal = AbortSignal.abort(boom);
    assert.equal(await failure(run((reservation) => reservation.settle("0.02", { signal })), Error), boom);
    await assertBudget(client, "3.28", "0.00");
  });

  test(`${mode}: concurrent reservations stay within a budget`, async () => {
    const client = connect(await createAgent("--budget", "1EUR/total"));
    const results = await Promise.allSettled(
      Array.from({ length: 8 }, () => client.reserveBudget("0.30", { currency: "eur" })));
    const errors = results.filter(({ status }) => status === "rejected").map(({ reason }) => reason);
    assert.equal(errors.length, 5);
    for (const error of errors) {
      assert.ok(error instanceof BudgetExceededError, error.stack);
      assertHas(error, { currency: "EUR", limit: "1.00", remaining: "0.10", requested: "0.30" });
      assert.match(error.hint, /`creto budget raise`/);
    }
    await assertBudget(client, "0.00", "0.90");
  });

  test(`${mode}: lost responses reserve once and settle once`, async (t) => {
    const agent = await createAgent("--budget", "10USD/total");
    const seen = new Set();
    const everyFirst = await lossyProxy(t, ({ body }) => !seen.has(body) && seen.add(body));
    const client = connect(agent, { urls: everyFirst.url });
    await (await client.reserveBudget("1")).run((reservation) => reservation.settle("0.40"));
    assert.equal(seen.size, 2);
    await assertBudget(client, "0.40", "0.00");

    // The work gives up on a settlement that did count; run repeats it instead of charging in full.
    let controller;
    const proxy = await lossyProxy(t, () => {
      const lose = controller?.signal.aborted === false;
      controller?.abort();
      return lose;
    });
    await (await connect(agent, { urls: proxy.url }).reserveBudget("1")).run(async (reservation) => {
      controller = new AbortController();
      await assert.rejects(reservation.settle("0.10", { signal: controller.signal }), { name: "AbortError" });
    });
    assert.equal(proxy.requests.filter(({ method }) => method === "POST").length, 3);
    await assertBudget(client, "0.50", "0.00");
  });
}

test("own key: a reservation whose ID a restore has reused is not settled", async (t) => {
  const { url } = await serve(t, async (request, response) => {
    const upstream = await fetch(nodes[0] + request.url, {
      method: request.method,
      headers: { authorization: request.headers.authorization, "content-type": "application/json" },
      body: request.body || undefined,
    });
    const body = await upstream.json();
    if (request.url.includes("/leases/")) body.expires_ns = "1";
    response.writeHead(upstream.status, { "content-type": "application/json" }).end(JSON.stringify(body));
  });
  const client = Object.fromEntries(modes)["own key"](await createAgent("--budget", "5USD/day"), { urls: url });
  const reservation = await client.reserveBudget("2");
  assert.match((await failure(reservation.settle("1"), NotFoundError)).hint, /same idempotency key/);
  await assertBudget(client, "0.00", "2.00");
});
