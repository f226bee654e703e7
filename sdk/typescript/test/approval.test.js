// The cluster's policy forbids pay above 100000, and requires approval above 50000 and for ask.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { describe, test } from "node:test";
import { promisify } from "node:util";

import {
  ActionMismatchError, AlreadyClaimedError, ApprovalDeniedError, ApprovalEditedError, ApprovalExpiredError,
  ApprovalPendingError, Client, ConfigurationError, ConflictError, DeniedError, InvalidRequestError, UnavailableError,
} from "creto";

import { assertHas, createAgent, creto, failure, lossyProxy, nodes, serve } from "./helpers.js";

const agent = await createAgent("--scope", "pay,ask");
const client = new Client({ token: agent.token });
const large = { amount: 60000 };

function decide(verb, { id }, ...args) {
  return creto(["approval", verb, String(id), ...args, "--as", "dev-approver", "--yes"]);
}

/** Returns a wrapped function that keeps the arguments of its runs. */
function wrap(options, through = client) {
  const runs = [];
  return Object.assign(through.requireApproval((input) => runs.push(input), { operation: "pay", ...options }), { runs });
}

async function pending(promise) {
  return (await failure(promise, ApprovalPendingError)).approval;
}

describe("approvals", { concurrency: true }, () => {
  test("policy allows and forbids without a request", async () => {
    const pay = wrap();
    await pay({ amount: 5, rate: 0.5, memo: null });
    assert.match((await failure(pay({ amount: 200000 }), DeniedError)).message, /max-payment/);
    await failure(pay({ amount: 5.5 }), DeniedError);
    assert.deepEqual(pay.runs, [{ amount: 5, rate: 0.5, memo: null }]);
  });

  test("a claim has a call token on request", async () => {
    const options = { callToken: true };
    const payload = ({ callToken }) => JSON.parse(Buffer.from(callToken.split(".")[1], "base64url"));
    const allowed = await client.requestApproval("pay", { amount: 5 }, options);
    assert.equal(payload(await client.claimApproval(allowed, { amount: 5 }, options)).log_index, Number(allowed.id));
    const request = await client.requestApproval("pay", large, options);
    await decide("approve", request);
    assert.equal(payload(await client.claimApproval(request, large, options)).approval.request, Number(request.id));
    const without = await client.requestApproval("pay", { amount: 5 }, { record: true });
    await failure(client.claimApproval(without, { amount: 5 }, options), InvalidRequestError);
    assert.equal((await client.claimApproval(without, { amount: 5 })).callToken, undefined);
  });

  test("parameters have the shared encoding", async () => {
    const input = { amount: 60000n, list: [0.1, 1e21, -0, 2n ** 60n], at: new Date(0), none: null, in: { gone: undefined } };
    assert.deepEqual((await client.requestApproval("pay", input)).parameters, {
      amount: 60000, list: ["0.1", "1e+21", 0, "1152921504606846976"], at: "1970-01-01T00:00:00.000Z", in: {},
    });
    const cycle = {};
    cycle.self = cycle;
    for (const bad of [NaN, Infinity, [undefined], new Map(), Buffer.of(1), "\ud800", () => 1, cycle]) {
      await failure(client.requestApproval("pay", { amount: 1, bad }), InvalidRequestError);
    }
  });

  test("any JSON up to 1 MiB is approved as it is", async () => {
    let deep = { text: 'é"'.repeat(250_000) };
    for (let i = 0; i < 40; i++) deep = { child: [deep] };
    const input = { ...large, "a b": [null, 0.5, 1e21], "": null, deep };
    const pay = wrap({ idempotencyKey: "json", timeoutMs: 0 });
    const request = await pending(pay(input));
    assert.deepEqual(request.arguments, input);
    await decide("approve", request);
    await failure(client.claimApproval(request, { ...input, email: null }), ActionMismatchError);
    await pay(input);
    assert.deepEqual(pay.runs, [input]);
    assert.match((await failure(pay({ text: "x".repeat(1 << 20) }), InvalidRequestError)).message, /the limit is 1048576/);
  });

  test("an edit's numbers are not rounded", async () => {
    const pay = wrap({ idempotencyKey: "exact", timeoutMs: 0 });
    await decide("edit", await pending(pay({ ...large, id: 1n })), "--params", '{"amount":1,"id":12345678901234567891}');
    await pay({ ...large, id: 1n });
    assert.deepEqual(pay.runs, [{ amount: 1, id: 12345678901234567891n }]);
  });

  test("an allowed call runs once for its key, also if it threw", async () => {
    const paid = [];
    const pay = client.requireApproval(({ invoice }) => {
      paid.push(invoice);
      if (invoice === "timeout") throw new RangeError();
    }, { operation: "pay", idempotencyKey: ({ invoice }) => invoice });
    await pay({ invoice: "good", amount: 5 });
    await failure(pay({ invoice: "timeout", amount: 5 }), RangeError);
    for (const [invoice, outcome] of [["good", "executed"], ["timeout", "failed"]]) {
      assertHas((await failure(pay({ invoice, amount: 5 }), AlreadyClaimedError)).approval, { outcome, recorded: true });
    }
    assert.deepEqual(paid, ["good", "timeout"]);
    const asked = await client.requestApproval("pay", { invoice: "good", amount: 5 }, { idempotencyKey: "good", record: false });
    assertHas(asked, { outcome: "allowed", id: 0n });
  });

  test("an allowed request is claimed once for its key", async () => {
    const claim = async () => client.claimApproval(await client.requestApproval("pay", { amount: 5 }, { idempotencyKey: "steps" }), { amount: 5 });
    await (await claim()).report("executed");
    assert.match((await failure(claim(), AlreadyClaimedError)).hint, /new idempotency key/);
  });

  test("an allowed call without a key runs each time", async () => {
    const pay = wrap({});
    await pay({ amount: 5 });
    await pay({ amount: 5 });
    assert.equal(pay.runs.length, 2);
  });

  test("conversations with the same key do not share an approval", async () => {
    const [first, second] = ["a", "b"].map((conversation) => wrap({ idempotencyKey: "call_0", conversation, timeoutMs: 0 }));
    const request = await pending(first(large));
    await decide("approve", request);
    await pending(second(large));
    await assert.rejects(client.claimApproval(request, large, { conversation: "b" }), { kind: "other_conversation" });
    await first(large);
    assert.deepEqual([first.runs, second.runs], [[large], []]);
  });

  test("an invalid request is sent once", async (t) => {
    const proxy = await lossyProxy(t, () => false);
    await failure(wrap({ resource: "a space" }, new Client({ token: agent.token, urls: proxy.url }))(large), InvalidRequestError);
    assert.equal(proxy.requests.length, 1);
  });

  test("a denial and feedback run nothing", async () => {
    for (const [verb, ...args] of [["deny", "--reason", "too much"], ["respond", "too much"]]) {
      const pay = wrap({ idempotencyKey: verb, timeoutMs: 0 });
      await decide(verb, await pending(pay(large)), ...args);
      assert.match((await failure(pay(large), ApprovalDeniedError)).message, /too much/);
      assert.deepEqual(pay.runs, []);
    }
  });

  test("an unreachable cluster runs nothing, even after an approval", async (t) => {
    await decide("approve", await client.requestApproval("pay", large, { idempotencyKey: "down" }));
    const down = await serve(t, (_, response) => response.destroy());
    const pay = wrap({ idempotencyKey: "down" }, new Client({ agent: agent.name, urls: down.url, timeoutMs: 200 }));
    await failure(pay(large), UnavailableError);
    await failure(pay({ amount: 1 }), UnavailableError);
    assert.deepEqual(pay.runs, []);
  });

  test("replays and lost responses run once", async (t) => {
    const request = await client.requestApproval("pay", large, { idempotencyKey: "replay" });
    await decide("approve", request);
    const seen = new Set();
    const proxy = await lossyProxy(t, ({ body }) => !seen.has(body) && seen.add(body));
    const pay = wrap({ idempotencyKey: "replay" }, new Client({ token: agent.token, urls: proxy.url }));
    const results = await Promise.allSettled([pay(large), pay(large), pay(large)]);
    assert.equal(results.filter(({ reason }) => reason instanceof AlreadyClaimedError).length, 2);
    await failure(pay(large), AlreadyClaimedError);
    assert.deepEqual(pay.runs, [large]);
    assert.equal((await client.getApproval(request)).outcome, "executed");
  });

  test("a new process resumes the request with its encrypted checkpoint", async () => {
    const key = randomBytes(32);
    const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", `
      import { Client } from "creto";
      const { id } = await new Client({ agent: "${agent.name}" }).requestApproval("pay", { amount: 60000 }, {
        idempotencyKey: "restart", checkpoint: Buffer.from("step 4"), checkpointKey: Buffer.from("${key.toString("hex")}", "hex"),
      });
      console.log(String(id));`]);
    const request = await client.getApproval(BigInt(stdout));
    assert.equal(Buffer.from(await request.checkpoint(key)).toString(), "step 4");
    await failure(request.checkpoint(), InvalidRequestError);
    await failure(request.checkpoint(randomBytes(32)), InvalidRequestError);
    const pay = wrap({ idempotencyKey: "restart" });
    await Promise.all([pay(large), decide("approve", request)]);
    assert.deepEqual(pay.runs, [large]);
    assert.equal((await client.getApproval(request)).outcome, "executed");
  });

  test("edits are followed with the original types", async () => {
    const options = { idempotencyKey: "edit", timeoutMs: 0 };
    const pay = wrap(options);
    const input = { amount: 90000n, rate: 0.5, memo: null };
    await decide("edit", await pending(pay(input)), "--params", '{"amount":70000,"rate":"0.5"}');
    await failure(wrap({ ...options, followEdits: false })(input), ApprovalEditedError);
    await decide("edit", await pending(pay(input)), "--params", '{"amount":100.0,"rate":0.250,"memo":null}');
    await pay(input);
    await failure(pay(input), AlreadyClaimedError);
    assert.deepEqual(pay.runs, [{ amount: 100n, rate: 0.25, memo: null }]);
  });

  test("reserved argument names get an underscore", async () => {
    const pay = wrap({ idempotencyKey: "reserved", timeoutMs: 0 });
    const input = { ...large, purpose: "a", purpose_: 0.5 };
    const request = await pending(pay(input));
    assert.deepEqual(request.parameters, { ...large, purpose_: "a", purpose__: "0.5" });
    await decide("edit", request, "--params", '{"amount":100,"purpose":"b","purpose_":"0.25"}');
    await pay(input);
    assert.deepEqual(pay.runs, [{ amount: 100, purpose: "b", purpose_: 0.25 }]);
  });

  test("a claim is for the approved parameters, and reports a failure", async () => {
    const request = await client.requestApproval("pay", large);
    await failure(client.claimApproval(request, large), ApprovalPendingError);
    await decide("approve", request);
    await failure(client.claimApproval(request, { amount: 60001 }), ActionMismatchError);
    const claim = await client.claimApproval(request.id, large);
    await failure(claim.run(() => Promise.reject(new RangeError())), RangeError);
    await failure(claim.run(assert.fail), ConflictError);
    assert.equal((await client.getApproval(request)).outcome, "failed");
  });

  test("a wait survives a lost node and answers questions", async (t) => {
    const request = await client.requestApproval("pay", large);
    const lost = await serve(t, (_, response) => response.destroy());
    const polling = new Client({ token: agent.token, urls: [lost.url, ...nodes] });
    const waiting = polling.awaitApproval(request, { onQuestion: ({ author, text }) => `${author} asked: ${text}` });
    await creto(["approval", "comment", String(request.id), "Why?", "--as", "dev-approver"]);
    while ((await client.getApproval(request)).comments.length < 2) await new Promise((resolve) => setTimeout(resolve, 20));
    await decide("approve", request);
    const { outcome, comments } = await waiting;
    assert.equal(outcome, "approved");
    assertHas(comments[1], { text: "dev-approver asked: Why?", fromAgent: true });
  });

  test("a wait ends with its signal, or cancels a request that nobody can resume", async () => {
    const request = await client.requestApproval("pay", large);
    await assert.rejects(client.awaitApproval(request, { signal: AbortSignal.timeout(50) }), { name: "TimeoutError" });
    const { approval } = await failure(wrap({ timeoutMs: 10 })(large), ApprovalExpiredError);
    assert.equal(approval.outcome, "cancelled");
  });

  test("askHuman returns the answer", async () => {
    await decide("respond", await pending(client.askHuman("Which?", { idempotencyKey: "q", timeoutMs: 0 })), "The blue one");
    assert.equal(await client.askHuman("Which?", { idempotencyKey: "q" }), "The blue one");
  });

  test("a client with its own key refuses to let a node sign", async () => {
    const pay = wrap({}, new Client({ agent: agent.name, sign: true }));
    assert.match((await failure(pay({ amount: 1 }), ConfigurationError)).message, /own key/);
    assert.deepEqual(pay.runs, []);
  });
});
