import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { inspect } from "node:util";

import { BudgetExceededError, ConfigurationError, CretoError, InvalidRequestError } from "creto";

import { closeBody, encodeEvent, reserveBody, sameRequest, signEvent, usageBody } from "../node_modules/creto/dist/event.js";
import { cborMap, encodeCbor, Fields } from "../node_modules/creto/dist/fields.js";
import { formatId, ID_PATTERN, parseId } from "../node_modules/creto/dist/ids.js";
import { parseKeyFile } from "../node_modules/creto/dist/key.js";
import { errorOfRefusal } from "../node_modules/creto/dist/results.js";
import { formatMoney, parseMoney } from "../node_modules/creto/dist/values.js";
import { assertHas } from "./helpers.js";

const vectors = JSON.parse(readFileSync(process.env.CRETO_SDK_VECTORS, "utf8"));
const key = parseKeyFile(vectors.key_file, "bot.key");
const hex = (text) => Buffer.from(text, "hex");

/** A seeded generator of integers below a bound. */
function seeded(state) {
  return (bound) => (state = (state * 48271) % 2147483647) % bound;
}

const bodies = {
  usage({ quantities, dims, happened }) {
    const amounts = new Map(Object.entries(quantities).map(([meter, n]) => [meter, BigInt(n)]));
    const body = usageBody(amounts, new Map(Object.entries(dims)));
    return happened ? body.set(6, true) : body;
  },
  // The client always sets a minimum and a TTL.
  "quota.reserve": ({ meter, want, min, ttl_ns }) =>
    min === want ? reserveBody(meter, BigInt(want), BigInt(ttl_ns)) : cborMap({ 1: meter, 2: BigInt(want) }),
  "quota.close": ({ lease, spent }) => closeBody(BigInt(lease), BigInt(spent)),
};

test("a key file gives the key ID, tenant and agent", () => {
  assert.equal(key.id.toString("hex"), vectors.key_id);
  assert.equal(formatId(key.tenant), vectors.tenant);
  assert.equal(formatId(key.owner), vectors.agent);
  assert.deepEqual(Object.keys(key).sort(), ["id", "owner", "tenant"]);
  assert.doesNotMatch(inspect(key, { showHidden: true, depth: null }), /mldsa|ed25519/i);
});

test("events have the same bytes and signatures as in Go", () => {
  assert.ok(vectors.events.length > 0);
  for (const event of vectors.events) {
    const payload = encodeEvent(key, {
      ledgerId: hex(vectors.ledger_id),
      idempotencyKey: event.idempotency_key,
      kind: event.kind,
      link: hex(vectors.link_id),
      instance: hex(event.instance),
      sequence: BigInt(event.seq),
      account: parseId(vectors.account),
      timeNs: BigInt(event.time_ns),
      nonce: hex(event.nonce),
      body: bodies[event.kind](event.input),
    });
    assert.equal(payload.toString("hex"), event.payload);
    assert.deepEqual(signEvent(key, payload), event.envelope);
  }
});

test("refusals become typed errors", () => {
  assert.ok(vectors.refusals.length > 0);
  for (const want of vectors.refusals) {
    const error = errorOfRefusal(Fields.fromCbor(hex(want.detail)));
    assert.equal(error instanceof BudgetExceededError, want.meter === "cost_usd");
    assertHas(error, { level: want.level, levelId: want.level_id, meter: want.meter, period: want.period });
    for (const name of ["limit", "remaining", "requested"]) {
      assert.equal(error.currency ? parseMoney(error[name], name) : error[name], BigInt(want[name]));
    }
    assert.equal(error.resetsAt?.getTime() ?? 0, Number(BigInt(want.resets_at_ns) / 1_000_000n));
  }
});

test("money converts exactly", () => {
  for (const [text, units, currency] of [
    ["0.00", 0n, "USD"], ["0.000000001", 1n, "USD"], ["5.00", 5_000_000_000n, "USD"], ["0.10", 100_000_000n, "EUR"],
    ["100", 100_000_000_000n, "JPY"], ["1.500", 1_500_000_000n, "KWD"], ["9223372036.854775807", 2n ** 63n - 1n, "USD"],
  ]) {
    assert.equal(parseMoney(text, "amount"), units);
    assert.equal(formatMoney(units, currency), text);
  }
  assert.equal(parseMoney("1.50000000000", "amount"), 1_500_000_000n);
  for (const bad of [-0.5, 1n, "", "-1", "1e3", "1,5", " 1", "1\n", "0.0000000001", "9223372036.854775808", "٣"]) {
    assert.throws(() => parseMoney(bad, "amount"), InvalidRequestError, inspect(bad));
  }
});

test("IDs and money survive a round trip", () => {
  const random = seeded(1);
  for (let i = 0; i < 500; i++) {
    const id = Buffer.from(Array.from({ length: 16 }, (_, at) => (at < i % 17 ? 0 : random(256))));
    assert.match(formatId(id), ID_PATTERN);
    assert.deepEqual(parseId(formatId(id)), id);
    const units = id.readBigUInt64BE(8) >> BigInt(1 + random(63));
    assert.equal(parseMoney(formatMoney(units, "USD"), "amount"), units);
  }
});

test("mutated key files and refusals never cause an untyped error or another key", () => {
  const random = seeded(2);
  const mutate = (bytes) => {
    const copy = Buffer.from(bytes);
    copy[random(copy.length)] ^= 1 + random(255);
    return random(4) === 0 ? copy.subarray(0, random(copy.length)) : copy;
  };
  const [header, encoded] = vectors.key_file.split("\n");
  for (let i = 0; i < 40; i++) {
    const text = `${header}\n${mutate(Buffer.from(encoded, "base64")).toString("base64")}\n`;
    try {
      assert.deepEqual(parseKeyFile(text, "bot.key").id, key.id);
    } catch (error) {
      assert.ok(error instanceof ConfigurationError, error.stack);
    }
  }
  for (let i = 0; i < 2000; i++) {
    try {
      throw errorOfRefusal(Fields.fromCbor(mutate(hex(vectors.refusals[i % 2].detail))));
    } catch (error) {
      assert.ok(error instanceof CretoError, error.stack);
    }
  }
});

test("a key of the second suite signs as the Go SDK does", () => {
  const path = join(dirname(process.env.CRETO_SDK_VECTORS), "composite-suite2.json");
  const { key_file: text, keys, cases: [first] } = JSON.parse(readFileSync(path, "utf8"));
  const second = parseKeyFile(text, "bot.key");
  assert.deepEqual(second.id, hex(keys.a.key_id));
  assert.deepEqual(second.sign(first.ctx, hex(first.msg)), hex(first.sig));
});

test("usage that was recorded again after a restore is the same request", () => {
  const event = (n, happened, token) => encodeCbor(cborMap({
    5: "usage", 12: cborMap({ 1: new Map([["calls", n]]), 6: happened }), 14: token && cborMap({ 1: Buffer.from(token) }),
  }));
  const lost = "creto/lost-usage/v1\0\0\0";
  assert.equal(sameRequest(event(2n, true, lost), event(2n)), true);
  assert.equal(sameRequest(event(3n, true, lost), event(2n)), false);
  assert.equal(sameRequest(event(2n, true, "a bearer token"), event(2n)), false);
});
