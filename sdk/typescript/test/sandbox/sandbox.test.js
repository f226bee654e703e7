// These tests need `creto dev --sandbox`; test/sandboxsdk runs them.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { chmod, mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";

import * as creto from "creto";

import { assertHas, createAgent, failure, nodes, serve } from "../helpers.js";

// More than the node's buffers for input and output together.
const LARGE = randomBytes(3 << 20);
const UNTIL_GONE = "while kill -0 $(cat pid); do sleep 0.01; done; rm pid";

const agent = (await createAgent()).name;
const client = new creto.Client({ agent });
const sandbox = await client.sandbox();
after(() => sandbox.close());

test("run", async () => {
  const result = await sandbox.run('cat; echo "$A $PWD" >&2; exit 3', { stdin: "é", env: { A: "b" }, cwd: "/tmp" });
  assertHas(result, { stdout: "é", stderr: "b /tmp\n", exitCode: 3 });
  assert.equal((await sandbox.run(["echo", "$HOME; *"])).stdout, "$HOME; *\n");
  assert.equal((await failure(sandbox.run("false", { check: true }), creto.CommandError)).result.exitCode, 1);
  await failure(sandbox.run(["sleep", "600"], { timeoutMs: 50 }), creto.CommandTimeoutError);
  await failure(sandbox.run(["no-such-program"]), creto.NotFoundError);
  for (const args of [[[]], [["echo", 1]], ["true", { timeout: 5 }], ["true", { timeoutMs: 0 }], ["true", { stdin: 5 }]]) {
    await failure(sandbox.run(...args), creto.InvalidRequestError);
  }
});

test("large input and output", async () => {
  assert.ok(LARGE.equals((await sandbox.run("cat >&2", { stdin: LARGE })).stderrBytes));
  assert.deepEqual((await sandbox.run(["head", "-c", "2"], { stdin: LARGE })).stdoutBytes, LARGE.subarray(0, 2));
});

test("too much output or an abort kills the command", async () => {
  await failure(sandbox.run("echo $$ > pid; exec yes", { maxOutputBytes: 1000 }), creto.OutputLimitError);
  await sandbox.run(UNTIL_GONE, { timeoutMs: 60_000, check: true });

  const controller = new AbortController();
  const running = failure(sandbox.run("echo $$ > pid; exec sleep 600", { signal: controller.signal }), RangeError);
  await sandbox.run("until [ -s pid ]; do sleep 0.01; done", { timeoutMs: 60_000 });
  controller.abort(new RangeError());
  await running;
  await sandbox.run(UNTIL_GONE, { timeoutMs: 60_000, check: true });
});

test("a character that is split between chunks", async () => {
  const child = await sandbox.start(String.raw`printf '\342\202'; read line; printf '\254'; printf '\342' >&2`);
  assertHas((await child.output().next()).value, { stream: "stdout", text: "", data: Buffer.from([0xe2, 0x82]) });
  await child.write("\n");
  assertHas(await child.wait(), { stdout: "€", stderr: "\ufffd", exitCode: 0 });
  assert.equal((await failure(child.write("late"), creto.SandboxError)).kind, "stdin_closed");
});

test("concurrent writes keep their order", async () => {
  const child = await sandbox.start(["cat"]);
  await Promise.all([child.write("a"), child.write("b"), child.write("c"), child.closeStdin()]);
  assert.equal((await child.wait()).stdout, "abc");
});

test("terminal and signal", async () => {
  const child = await sandbox.start("stty size; read line; stty size; exec sleep 600", { terminal: { rows: 24, columns: 80 } });
  const expect = async (want) => {
    let seen = "";
    for await (const { text } of child) if ((seen += text).includes(want)) return;
    assert.fail(`got ${seen}, want ${want}`);
  };
  await expect("24 80");
  await child.resize({ rows: 50, columns: 132 });
  await child.write("\n");
  await expect("50 132");
  await child.kill("SIGTERM");
  assert.equal((await child.wait()).exitCode, 143);
});

test("files", async (t) => {
  const dir = await mkdtemp(join(tmpdir(), "creto-files-"));
  t.after(() => rm(dir, { recursive: true }));
  const [source, copy, name, data] = [join(dir, "source"), join(dir, "copy"), "a b&c=é+%.txt", LARGE.subarray(0, 512 << 10)];
  await sandbox.writeFile(`files/${name}`, "longer text");
  await sandbox.writeFile(`files/${name}`, "");
  assert.equal((await sandbox.readFile(`files/${name}`)).length, 0);
  await writeFile(source, data);
  await chmod(source, 0o750);
  await sandbox.upload(source, "files/tool");
  assert.deepEqual(await sandbox.listFiles("files"), [
    { name, type: "file", size: 0, mode: 0o644 }, { name: "tool", type: "file", size: data.length, mode: 0o750 },
  ]);
  await sandbox.download("files/tool", copy);
  await failure(sandbox.download("missing", copy), creto.NotFoundError);
  await failure(sandbox.download("files/tool", copy, { maxBytes: 300_000 }), creto.SandboxError);
  assert.ok(data.equals(await readFile(copy)));
  assert.deepEqual(await readdir(dir), ["copy", "source"]);
  assert.equal((await failure(sandbox.upload(source, "/usr/file"), creto.SandboxError)).kind, "read_only");
});

test("lost responses lose and repeat nothing", async (t) => {
  const lost = new Set();
  const proxy = await serve(t, async ({ url, method, headers, body }, response, count) => {
    const upstream = await fetch(nodes[count % nodes.length] + url, {
      method, headers: { authorization: headers.authorization, "content-type": "application/json" }, body: body || undefined,
    });
    const text = await upstream.text();
    if (lost.has(url + body)) response.writeHead(upstream.status).end(text);
    else response.destroy();
    lost.add(url + body);
  });
  const data = LARGE.subarray(0, 300_000);
  const lossy = await new creto.Client({ agent, urls: proxy.url }).sandbox("python", { timeoutSeconds: 60 });
  assert.ok(data.equals((await lossy.run("echo once >> log; cat", { stdin: data })).stdoutBytes));
  await lossy.writeFile("data", data);
  assert.ok(data.equals(await lossy.readFile("data")));

  const attached = await client.attachSandbox(lossy.id);
  assert.equal(String(await attached.readFile("log")), "once\n");
  const info = await attached.info();
  assertHas(info, { state: "running", isolation: "userspace-kernel" });
  assert.ok((await lossy.extend(3600)).expiresAt > info.expiresAt);
  await lossy[Symbol.asyncDispose]();
  assert.equal((await failure(attached.run("true"), creto.SandboxEndedError)).kind, "killed");
  assert.ok((await attached.kill()).usage.sandbox_wall_ns > 0n);
});

test("limits and refusals", async () => {
  const small = await client.sandbox("python", { memoryBytes: 96 << 20, diskBytes: 1 << 20 });
  await small.writeFile("large", "old");
  await failure(small.writeFile("large", LARGE), creto.DiskLimitError);
  assert.deepEqual(await small.listFiles(), [{ name: "large", type: "file", size: 3, mode: 0o644 }]);
  await failure(small.run("dd if=/dev/zero of=/dev/null bs=1500M count=1"), creto.MemoryLimitError);
  await small.close();
  await failure(client.sandbox("no-such-template"), creto.NotFoundError);
  await failure(new creto.Client({ agent, sign: true }).sandbox(), creto.ConfigurationError);
});

test("an aborted upload keeps the file", async (t) => {
  const controller = new AbortController();
  const proxy = await serve(t, async ({ url, method, headers, body }, response) => {
    const upstream = await fetch(nodes[0] + url, {
      method, headers: { authorization: headers.authorization, "content-type": "application/json" }, body: body || undefined,
    });
    if (body) controller.abort(new RangeError());
    response.writeHead(upstream.status).end(await upstream.text());
  });
  await sandbox.writeFile("kept/file", "old");
  const attached = await new creto.Client({ agent, urls: proxy.url }).attachSandbox(sandbox.id);
  await failure(attached.writeFile("kept/file", LARGE, { signal: controller.signal }), RangeError);
  assert.deepEqual(await sandbox.listFiles("kept"), [{ name: "file", type: "file", size: 3, mode: 0o644 }]);
});

test("no capacity is not retried", async (t) => {
  const server = await serve(t, (_, response) => {
    response.writeHead(429).end(JSON.stringify({ kind: "no_capacity", detail: "all nodes are full", retry_after_ms: 1 }));
  });
  await failure(new creto.Client({ agent, urls: server.url }).sandbox(), creto.NoCapacityError);
  assert.equal(server.requests.length, 1);
});

test("file management", async () => {
  await sandbox.writeFile("managed/tool", "old", { mode: 0o755 });
  await sandbox.writeFile("managed/tool", "newer");
  await sandbox.rename("managed/tool", "managed/bin/tool");
  assert.deepEqual(await sandbox.stat("managed/bin/tool"), { name: "tool", type: "file", size: 5, mode: 0o755 });
  await sandbox.makeDir("managed/a/b");
  await failure(sandbox.remove("managed"), creto.SandboxError);
  assert.equal(await sandbox.exists("managed/a/b"), true);
  await sandbox.remove("managed", { recursive: true });
  assert.equal(await sandbox.exists("managed"), false);
});

test("settings, listing and output after the end", async () => {
  const created = await client.sandbox("python", { env: { A: "1", B: "2" }, cwd: "work" });
  const attached = await client.attachSandbox((await client.listSandboxes())[0].id);
  assert.equal(await attached.workingDirectory(), "/home/sandbox/work");
  assert.equal((await attached.run("echo $A $B", { env: { B: "3" } })).stdout, "1 3\n");
  const child = await created.start("read line; echo partial; touch started; exec sleep 600", { daemon: true });
  await child.write("\n");
  await created.run("until [ -e started ]; do sleep 0.01; done", { timeoutMs: 60_000 });
  await created.kill();
  assert.equal((await failure(child.wait(), creto.SandboxEndedError)).result.stdout, "partial\n");
  await failure(client.sandbox("python", { cwd: "/usr/read-only" }), creto.SandboxError);
  assert.deepEqual((await client.listSandboxes()).map(({ id }) => id), [sandbox.id]);
});

test("rejoin a command", async () => {
  const child = await sandbox.start(["cat"]);
  for (const text of "ab") {
    await child.write(text);
    assert.equal((await child.output().next()).value.text, text);
  }
  assertHas((await sandbox.listProcesses()).at(-1), { id: child.id, command: ["cat"], running: true, exitCode: undefined });
  const rejoined = await sandbox.attachProcess(child.id);
  await rejoined.write("c");
  await rejoined.closeStdin();
  assert.equal((await rejoined.wait()).stdout, "bc");
  await failure(sandbox.attachProcess("unknown"), creto.NotFoundError);
});

test("a call waits until its node is declared lost", async (t) => {
  let now = 0;
  t.mock.method(globalThis.performance, "now", () => now);
  const server = await serve(t, ({ method }, response) => {
    if (method === "GET") return response.end(JSON.stringify({ sandbox: { session: {} } }));
    const [status, kind] = (now += 30_000) < 120_000 ? [503, "node_unreachable"] : [400, "node_lost"];
    response.writeHead(status).end(JSON.stringify({ kind, detail: kind }));
  });
  const lost = await new creto.Client({ agent, urls: server.url }).attachSandbox(1);
  assert.equal((await failure(lost.run("true"), creto.SandboxEndedError)).kind, "node_lost");
});
