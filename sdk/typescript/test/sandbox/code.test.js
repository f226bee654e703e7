// runCode on a real IPython kernel. test/sandboxsdk runs this, and compiles the README's example.

import assert from "node:assert/strict";
import { after, test } from "node:test";

import * as creto from "creto";

import { plot } from "../../dist/readme-code.js";
import { assertHas, createAgent, failure } from "../helpers.js";

const agent = (await createAgent()).name;
const sandbox = await new creto.Client({ agent }).sandbox();
after(() => sandbox.close());
await sandbox.runCode("import sys, time; kept = 42", { timeoutMs: Infinity });

test("output, results and exceptions", async () => {
  const results = [];
  const execution = await sandbox.runCode("print('é' * 100_000); print('b', file=sys.stderr); kept + 1", {
    onResult: (result) => results.push(result),
  });
  assertHas(execution, { stdout: `${"é".repeat(100_000)}\n`, stderr: "b\n", text: "43", error: undefined, executionCount: 2, results });
  assertHas((await sandbox.runCode("1 / 0")).error, { name: "ZeroDivisionError", value: "division by zero" });
  for (const args of [[1], ["1", { context: "a/b" }], ["1", { timeout: 1 }]]) {
    await failure(sandbox.runCode(...args), creto.InvalidRequestError);
  }
});

test("the README's chart", async () => {
  assert.equal(Buffer.from(await plot(sandbox), "base64").toString("latin1", 0, 4), "\x89PNG");
});

test("state outlives a timeout, an abort and too much output", async () => {
  await failure(sandbox.runCode("time.sleep(3600)", { timeoutMs: 1000 }), creto.CommandTimeoutError);
  const controller = new AbortController();
  const options = { signal: controller.signal, onStdout: () => controller.abort(new RangeError()) };
  await failure(sandbox.runCode("print(); time.sleep(3600)", options), RangeError);
  const flood = sandbox.runCode("while True: print('y', flush=True); time.sleep(0.01)", { maxOutputBytes: 200 });
  assert.match((await failure(flood, creto.OutputLimitError)).execution.stdout, /^y\ny\n/);
  const attached = await new creto.Client({ agent }).attachSandbox(sandbox.id);
  assert.equal((await attached.runCode("kept")).text, "42");
});

test("a reset ends running code", async () => {
  const running = sandbox.runCode("print(); time.sleep(3600)", { onStdout: () => sandbox.resetCode() });
  assert.equal((await failure(running, creto.SandboxError)).kind, "kernel_died");
});

test("a Python without ipykernel", async (t) => {
  const python = (await sandbox.run("command -v python3")).stdout.trim();
  const bare = await new creto.Client({ agent }).sandbox("python", { env: { PATH: "/tmp/bare/bin" } });
  t.after(() => bare.close());
  await bare.run([python, "-m", "venv", "--without-pip", "/tmp/bare"], { check: true });
  assert.equal((await failure(bare.runCode("1"), creto.SandboxError)).kind, "no_kernel");
});
