import assert from "node:assert/strict";
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { inspect } from "node:util";

import { Client, ConfigurationError } from "creto";

import { serve } from "./helpers.js";

const vectors = JSON.parse(readFileSync(process.env.CRETO_SDK_VECTORS, "utf8"));
const { tenant, token } = vectors;
const keyText = vectors.key_file.split("\n")[1];

/** Writes the credential files of the agent "bot" and returns the options that read them. */
function credentials(t, overrides = {}) {
  const keyDir = mkdtempSync(join(tmpdir(), "creto-keys-"));
  t.after(() => rmSync(keyDir, { recursive: true }));
  mkdirSync(join(keyDir, tenant));
  const json = JSON.stringify({ id: vectors.agent, account: vectors.account, link_id: vectors.link_id });
  for (const [extension, text] of Object.entries({ json, token: `${token}\r\n`, key: vectors.key_file, ...overrides })) {
    writeFileSync(join(keyDir, tenant, `bot.${extension}`), text, { mode: 0o600 });
  }
  return { agent: "bot", sign: true, keyDir, tenant };
}

function setEnv(t, variables) {
  const saved = process.env;
  process.env = { ...saved, ...variables };
  t.after(() => (process.env = saved));
}

function assertRefused(options, message) {
  assert.throws(() => new Client(options), (error) => {
    assert.ok(error instanceof ConfigurationError, error.stack);
    assert.match(error.message, message);
    const text = inspect(error, { showHidden: true, depth: null });
    for (const secret of [token.slice(10, 40), keyText.slice(80, 110), "hunter2"]) assert.ok(!text.includes(secret), text);
    return true;
  });
}

test("the token comes from the option, the agent, CRETO_TOKEN or CRETO_TOKEN_FILE, in that order", async (t) => {
  const server = await serve(t, (_, response) => response.end('{"read": {}}'));
  const agent = credentials(t);
  const file = join(agent.keyDir, "token");
  writeFileSync(file, "\ufefffrom-file\n");
  setEnv(t, { CRETO_API_URL: `${server.url}/prefix/, ${server.url}`, CRETO_TOKEN: "from-env", CRETO_TOKEN_FILE: file });
  for (const options of [{ ...agent, token: "from-option" }, agent, {}]) await new Client(options).usage();
  process.env.CRETO_TOKEN = "";
  await new Client().usage();
  assert.deepEqual(
    server.requests.map(({ headers }) => headers.authorization),
    ["from-option", token, "from-env", "from-file"].map((text) => `Bearer ${text}`),
  );
  assert.match(server.requests[0].url, /^\/prefix\/v1\/tenants\//);
});

test("bad options are refused without quoting secrets", (t) => {
  assertRefused({ urls: "http://192.0.2.1:7404" }, /unencrypted/);
  assertRefused({ urls: "http://127.0.0.1.example.invalid" }, /unencrypted/);
  assertRefused({ urls: "https://user:hunter2@localhost" }, /URL 1/);
  assertRefused({ urls: "https://localhost,localhost:7404" }, /URL 2/);
  assertRefused({ urls: "https://localhost", caFile: token }, /cannot read.*ENOENT/);
  assertRefused({ token: vectors.key_file }, /malformed/);
  assertRefused({ token: "" }, /empty/);
  assertRefused({ account: "research" }, /account must be an ID/);
  assertRefused({ agent: "../bot" }, /agent must be a name/);
  assertRefused({ agent: "absent" }, /absent\.token does not exist.*name.*CRETO_KEY_DIR/);
  assertRefused(token, /plain object/);
  assertRefused({ url: "https://localhost" }, /unknown option "url".*urls/);
  assertRefused({ agent: "bot", sign: "false" }, /sign must be true or false/);
  assertRefused({ sign: true }, /requires agent/);
  assertRefused({ timeoutMs: Infinity }, /timeoutMs/);
  setEnv(t, { CRETO_API_URL: "", CRETO_TOKEN: "", CRETO_TENANT: "" });
  assertRefused({}, /CRETO_API_URL/);
  assertRefused({ urls: "https://localhost" }, /no token/);
  assertRefused({ urls: "https://localhost", token: "creto-read-1" }, /CRETO_TENANT/);
});

test("bad credential files are refused", (t) => {
  assertRefused(credentials(t, { key: "-----BEGIN AGE ENCRYPTED FILE-----\nYWdl\n" }), /bot\.key is encrypted/);
  assertRefused(credentials(t, { key: "-----BEGIN CRETO ENCRYPTED FILE-----\nAQ==\n" }), /bot\.key is encrypted/);
  assertRefused(credentials(t, { key: vectors.key_file.slice(0, -9) }), /bot\.key is damaged/);
  assertRefused(credentials(t, { json: token }), /bot\.json is damaged/);
  const other = JSON.stringify({ id: vectors.account, account: vectors.account, link_id: vectors.link_id });
  assertRefused(credentials(t, { json: other }), /another agent/);
  const shared = credentials(t);
  chmodSync(join(shared.keyDir, tenant, "bot.key"), 0o644);
  assertRefused(shared, /chmod 600/);
});

test("inspecting a client shows nothing", (t) => {
  assert.equal(inspect(new Client(credentials(t)), { showHidden: true, depth: null }), "Client {}");
});
