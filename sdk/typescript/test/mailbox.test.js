// Mailbox against scripted responses. test/typescript also runs it against real sidecars.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import {
  AuthenticationError, ConfigurationError, DeniedError, InvalidRequestError, Mailbox, MailboxFullError,
  MessageTooLargeError, PeerKeyError, QuotaExceededError, UnavailableError, UnreadableMessageError,
} from "creto";

import { assertHas, failure, serve } from "./helpers.js";

/** Answers each request with the next [status, body]. Without one, it never answers. */
async function scripted(t, ...responses) {
  const { url, requests } = await serve(t, (_, response, n) => {
    const [status, body] = responses[n - 1] ?? [];
    if (status === "lose") response.destroy();
    else if (status) response.writeHead(status).end(JSON.stringify(body));
  });
  const mailbox = new Mailbox({ url, token: "secret" });
  t.after(() => mailbox.close());
  return { mailbox, bodies: () => requests.map((request) => JSON.parse(request.body)) };
}

test("send retries with one key, and keeps large IDs exact", async (t) => {
  const sent = [200, { id: "9007199254740993" }];
  const { mailbox, bodies } = await scripted(t, ["lose"], [503, { code: "pending", error: "x" }], sent, sent);
  const first = await mailbox.send("bob", "x");
  assert.equal(first.id, 9007199254740993n);
  await mailbox.send("bob", Uint8Array.of(0, 255), { replyTo: first });
  assert.deepEqual(bodies().map((body) => body.idempotency_key === bodies()[0].idempotency_key), [true, true, true, false]);
  assertHas(bodies()[3], { content: "AP8=", reply_to: "9007199254740993" });
});

test("the loop acknowledges only finished messages", async (t) => {
  const messages = [{ id: "1", content: "77u/YQ==" }, { id: "2", content: "/w==" }];
  const { mailbox, bodies } = await scripted(t, [200, { messages }], [200, {}]);
  const texts = [];
  await assert.rejects(async () => {
    for await (const message of mailbox.messages()) texts.push(message.text);
  }, TypeError);
  assert.deepEqual(texts, ["\ufeffa"]);
  assert.deepEqual(bodies().slice(1), [{ ids: ["1"] }]);
});

test("the loop keeps a message that new keys can decrypt", async (t) => {
  const unreadable = { code: "key_changed", error: "x", fingerprint: "f" };
  const held = Array.from({ length: 99 }, (_, i) => ({ id: String(i + 1), unreadable }));
  const batch = (...messages) => [200, { messages }];
  const later = batch(...held.slice(0, 9), { id: "100", content: "" });
  const { mailbox, bodies } = await scripted(t, batch(...held), later, [200, {}], batch(...held));
  const messages = await Array.fromAsync(mailbox.messages({ waitMs: 0 }));
  assert.deepEqual(messages.map((message) => String(message.id)), [...held.map(({ id }) => id), "100"]);
  assert.deepEqual(bodies().filter((body) => body.ids), [{ ids: ["100"] }]);
});

test("an unreadable message is not an empty one", async (t) => {
  const messages = [{ id: "1", unreadable: { code: "altered", error: "x" } }, { id: "2", content: "" }];
  const { mailbox } = await scripted(t, [200, { messages }]);
  const [unreadable, empty] = await mailbox.receive();
  assert.deepEqual([empty.error, empty.text, unreadable.error.kind], [undefined, "", "altered"]);
  assert.throws(() => unreadable.content, UnreadableMessageError);
  assert.throws(() => unreadable.text, UnreadableMessageError);
  await failure(mailbox.reply(unreadable, "who?"), InvalidRequestError);
});

test("info, status and disclose", async (t) => {
  const { mailbox, bodies } = await scripted(t,
    [200, { agent: "a", prekeys: 96, pending_bytes: 3 }],
    [200, { id: "7", from: "a", to: "b", state: "pending", expires_ns: "2000000" }],
    [200, { disclosure: "AP8=" }]);
  assertHas(await mailbox.info(), { agent: "a", prekeys: 96, pendingBytes: 3 });
  assertHas(await mailbox.status(7n), { sender: "a", recipient: "b", state: "pending", expiresAt: new Date(2) });
  assert.deepEqual(await mailbox.disclose(7n, { content: "a" }), Uint8Array.of(0, 255));
  assert.deepEqual(bodies()[2], { id: "7", content: "YQ==" });
});

test("errors are typed", async (t) => {
  const detail = Buffer.from("\xa2\x02\x68messages\x03\x05", "latin1").toString("base64");
  for (const [status, code, type, want] of [
    [429, "sender_limit", MailboxFullError],
    [429, "quota_exhausted", QuotaExceededError, { meter: "messages", limit: 5n }],
    [403, "revoked", DeniedError],
    [409, "key_changed", PeerKeyError, { fingerprint: "f" }],
    [401, "unauthenticated", AuthenticationError],
  ]) {
    const { mailbox } = await scripted(t, [status, { code, error: "x", fingerprint: "f", detail }]);
    const error = await failure(mailbox.send("bob", "x", { idempotencyKey: "k" }), type);
    assertHas(error, { kind: code, idempotencyKey: "k", ...want });
  }
});

test("bad arguments send nothing", async (t) => {
  const { mailbox, bodies } = await scripted(t);
  await failure(mailbox.send("bob", "\ud800"), InvalidRequestError);
  await failure(mailbox.send("bob", "x", { ttl: 1 }), InvalidRequestError);
  await failure(mailbox.send("bob", "é".repeat(32769)), MessageTooLargeError);
  await failure(mailbox.ack([1n, 2]), InvalidRequestError);
  await failure(mailbox.receive({ waitMs: NaN }), InvalidRequestError);
  assert.throws(() => new Mailbox({ url: "http://sidecar.invalid", token: "t" }), ConfigurationError);
  assert.deepEqual(bodies(), []);
});

test("an abort or close ends a long poll", async (t) => {
  const { mailbox } = await scripted(t);
  await assert.rejects(mailbox.receive({ waitMs: Infinity, signal: AbortSignal.timeout(20) }), { name: "TimeoutError" });
  const poll = mailbox.receive({ waitMs: Infinity });
  mailbox.close();
  await failure(poll, ConfigurationError);
});

test("a call uses the new token of a restarted sidecar, and fails without a sidecar", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), "creto-"));
  t.after(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, "token"), "old\n");
  const { url } = await serve(t, (request, response) => {
    writeFileSync(join(directory, "token"), "new\n");
    response.writeHead(request.headers.authorization === "Bearer new" ? 200 : 401).end('{"error":"x","messages":[]}');
  });
  assert.deepEqual(await new Mailbox({ directory, url }).receive(), []);
  await failure(new Mailbox({ directory, timeoutMs: 50 }).info(), UnavailableError);
});
