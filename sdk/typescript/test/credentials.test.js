import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { URLSearchParams } from "node:url";

import { AuthenticationError, Client, ConfigurationError, UnavailableError } from "creto";

import { failure, serve } from "./helpers.js";

const TENANT = "a".repeat(26);
const MINUTE = 60_000;

/** Plays a node, which accepts only node.valid, and the GitHub Actions runner. */
async function startNode(t, variables) {
  const directory = mkdtempSync(join(tmpdir(), "creto-credentials-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const node = { valid: "", jwts: [], file: join(directory, "token"), onRefusal: () => undefined, runner: [], isDown: () => false };
  const { url } = await serve(t, ({ url, headers, body }, response) => {
    const reply = (status, json) => response.writeHead(status).end(JSON.stringify(json));
    if (node.isDown()) return reply(503, {});
    if (url === `/oauth/tenants/${TENANT}/token`) {
      node.jwts.push(new URLSearchParams(body).get("subject_token"));
      if (node.jwts.at(-1) === "bad-jwt") return reply(400, { error: "invalid_grant", error_description: "wrong audience in bad-jwt" });
      node.valid = `token-${node.jwts.length}`;
      return reply(200, { access_token: node.valid, expires_in: 3600 });
    }
    if (url === "/runner?api-version=2.0&audience=creto" && headers.authorization === "Bearer runner") {
      return reply(node.runner.shift() ?? 200, { value: "github" });
    }
    if (headers.authorization === `Bearer ${node.valid}`) return reply(200, { read: {} });
    node.onRefusal();
    return reply(404, { detail: "not found" });
  });
  const saved = process.env;
  process.env = { CRETO_API_URL: url, CRETO_TENANT: TENANT, ...variables(node.file, url) };
  t.after(() => (process.env = saved));
  return node;
}

test("a workload's token is exchanged and refreshed", async (t) => {
  const node = await startNode(t, (file) => ({ CRETO_IDENTITY_TOKEN_FILE: file }));
  let now = Date.now();
  t.mock.method(Date, "now", () => now);
  const client = new Client();
  await failure(client.usage(), ConfigurationError);
  writeFileSync(node.file, "first-jwt\n");
  await client.usage();
  writeFileSync(node.file, "second-jwt\n");
  now += 39 * MINUTE;
  assert.equal(await client.apiKey(), "token-1");
  now += 2 * MINUTE;
  assert.equal(await client.apiKey(), "token-2");

  node.valid = "none"; // a refusal causes an exchange, but not right after one
  await failure(client.usage(), AuthenticationError);
  now += MINUTE;
  await client.usage();
  assert.deepEqual(node.jwts, ["first-jwt", "second-jwt", "second-jwt"]);

  writeFileSync(node.file, "bad-jwt");
  now += 50 * MINUTE;
  assert.deepEqual([await client.apiKey(), await client.apiKey(), node.jwts.length], ["token-3", "token-3", 4]);
  now += 10 * MINUTE;
  assert.match((await failure(client.apiKey(), AuthenticationError)).message, /wrong audience in \[redacted\]/);
});

test("calls on GitHub Actions share one exchange, which an aborted call leaves running", async (t) => {
  const node = await startNode(t, (_, url) => ({
    CRETO_IDENTITY_AUDIENCE: "creto", ACTIONS_ID_TOKEN_REQUEST_URL: `${url}/runner?api-version=2.0`, ACTIONS_ID_TOKEN_REQUEST_TOKEN: "runner",
  }));
  const [client, controller] = [new Client(), new AbortController()];
  const [aborted, ...keys] = [client.apiKey({ signal: controller.signal }), client.apiKey(), client.apiKey()];
  controller.abort();
  await assert.rejects(aborted, { name: "AbortError" });
  assert.deepEqual(await Promise.all(keys), ["token-1", "token-1"]);
  assert.deepEqual(node.jwts, ["github"]);
  delete process.env.ACTIONS_ID_TOKEN_REQUEST_URL;
  assert.throws(() => new Client(), /id-token: write/);
});

test("CRETO_TOKEN_FILE is read again when it changes or a call is refused", async (t) => {
  const node = await startNode(t, (file) => ({ CRETO_TOKEN_FILE: file }));
  writeFileSync(node.file, "old");
  const client = new Client();
  writeFileSync(node.file, "new\n");
  assert.equal(await client.apiKey(), "new");
  writeFileSync(node.file, "");
  assert.equal(await client.apiKey(), "new");
  node.valid = "newest";
  node.onRefusal = () => writeFileSync(node.file, node.valid);
  await client.usage();
});

test("a sub-agent's token is exchanged for its parent's, and renewed with it", async (t) => {
  const node = await startNode(t, (file) => ({ CRETO_IDENTITY_TOKEN_FILE: file }));
  let now = Date.now();
  t.mock.method(Date, "now", () => now);
  writeFileSync(node.file, "jwt");
  const checker = new Client().subagent("checker", ["inference.*"]);
  assert.equal(await checker.apiKey(), "token-2");
  now += 41 * MINUTE;
  assert.equal(await checker.apiKey(), "token-4");
  assert.deepEqual(node.jwts, ["jwt", "token-1", "jwt", "token-3"]);
});

for (const [status, requests] of [[503, 3], [429, 3], [403, 1]]) {
  test(`GitHub is asked ${requests} times if it starts with HTTP ${status}`, async (t) => {
    const node = await startNode(t, (_, url) => ({
      CRETO_IDENTITY_AUDIENCE: "creto", ACTIONS_ID_TOKEN_REQUEST_URL: `${url}/runner?api-version=2.0`, ACTIONS_ID_TOKEN_REQUEST_TOKEN: "runner",
    }));
    node.runner = [status, status, 200];
    const key = await new Client().apiKey().catch((error) => error.message);
    assert.match(key, requests === 1 ? /HTTP 403/ : /^token-1$/);
    assert.equal(node.runner.length, 3 - requests);
  });
}

test("timeoutMs limits every sandbox call", async (t) => {
  const node = await startNode(t, (file) => ({ CRETO_IDENTITY_TOKEN_FILE: file }));
  writeFileSync(node.file, "jwt");
  let now = 1;
  let until = 0;
  t.mock.method(Date, "now", () => now);
  t.mock.method(globalThis.performance, "now", () => now);
  node.isDown = () => now < until && (now += 40_000) > 0;
  const client = new Client();
  assert.deepEqual(await client.listSandboxes(), []);
  until = now + MINUTE;
  assert.match((await failure(client.listSandboxes(), UnavailableError)).message, /in 30000 ms/);
  until = now + MINUTE;
  assert.deepEqual(await new Client({ timeoutMs: 3 * MINUTE }).listSandboxes(), []);
});
