import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import { Client } from "creto";

import { createAgent } from "./helpers.js";

test("the README's setup ends if creto dev exits, and writes the test cluster's prices", async (t) => {
  const cwd = mkdtempSync(join(tmpdir(), "creto-readme-"));
  t.after(() => rmSync(cwd, { recursive: true }));
  writeFileSync(join(cwd, "creto"), "#!/bin/sh\nexit 1\n", { mode: 0o700 });
  const [script] = /^cat > prices\.json[^`]*/m.exec(readFileSync("node_modules/creto/README.md", "utf8"));
  const env = { PATH: `${cwd}:${process.env.PATH}` };
  assert.ifError(spawnSync("sh", ["-c", script], { cwd, env, timeout: 60_000 }).error);

  const prices = JSON.parse(readFileSync(join(cwd, "prices.json"), "utf8"))["mistral/maple"];
  const client = new Client({ agent: (await createAgent()).name });
  await client.recordResponse({ model: "maple", usage: { prompt_tokens: 1000, completion_tokens: 7 } }, "mistral");
  const want = 1000 * prices.input_cost_per_token + 7 * prices.output_cost_per_token;
  assert.equal(Number((await client.cost()).amount).toFixed(9), want.toFixed(9));
});
