// Directory transfer. test/sandboxsdk runs this.

import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, readlinkSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";

import * as creto from "creto";
import { packTar } from "modern-tar";

import { unpack } from "../../dist/archive.js";
import { createAgent, failure } from "../helpers.js";

const SNAPSHOT = String.raw`find . -mindepth 1 -printf '%p %M %l\n' -type f -printf '%p %Ts\n' -exec cksum {} + | LC_ALL=C sort`;

const sandbox = await new creto.Client({ agent: (await createAgent()).name }).sandbox();
const dir = mkdtempSync(join(tmpdir(), "creto-directory-"));
const shell = (script, cwd = "") => execSync(script, { cwd: join(dir, cwd), encoding: "utf8" });
after(() => {
  rmSync(dir, { recursive: true });
  return sandbox.close();
});

test("round trip", async () => {
  const long = "é".repeat(120);
  shell(`mkdir -p source/a/empty; cd source; head -c 3000000 /dev/urandom >tool; chmod 700 tool; touch -d 2001-01-01 tool a/${long}
    ln -s ../tool a/link; ln -s a alias; ln -s missing/${long} dangling; echo x >'b\\c: d'; chmod 500 a`);
  await sandbox.upload(join(dir, "source"), "tree");
  assert.equal((await sandbox.run(SNAPSHOT, { cwd: "tree" })).stdout, shell(SNAPSHOT, "source"));
  await sandbox.download("tree", join(dir, "copy"));
  assert.equal(shell(SNAPSHOT, "copy"), shell(SNAPSHOT, "source"));

  await sandbox.download("tree/a/empty", join(dir, "empty"));
  await sandbox.upload(join(dir, "empty"), "empty");
  assert.deepEqual(await sandbox.listFiles("empty"), []);
  await failure(sandbox.download("tree", join(dir, "limited"), { maxBytes: 300_000 }), creto.SandboxError);
  assert.equal(existsSync(join(dir, "limited")), false);
  assert.equal((await failure(sandbox.upload(join(dir, "source"), "/usr/tree"), creto.SandboxError)).kind, "read_only");
});

test("external links and special files", async () => {
  await sandbox.run("mkdir links; cd links; ln -s /missing out; mkfifo pipe; touch z", { check: true });
  const local = join(dir, "links");
  assert.equal((await failure(sandbox.download("links", local), creto.SandboxError)).kind, "external_link");
  assert.deepEqual(readdirSync(local), ["z"]);
  await sandbox.download("links", local, { externalLinks: true });
  assert.equal(readlinkSync(join(local, "out")), "/missing");
});

test("a name that is not UTF-8 is an error", async (t) => {
  const script = String.raw`mkdir latin; touch latin/$(printf '\377')`;
  shell(script);
  t.after(() => shell("rm -r latin"));
  await sandbox.run(script, { check: true });
  await assert.rejects(sandbox.upload(join(dir, "latin"), "latin"), /UTF-8/);
  await assert.rejects(sandbox.download("latin", join(dir, "latin")), /UTF-8/);
});

test("an invalid archive writes nothing outside the destination", async () => {
  shell("mkdir root outside; echo kept >outside/file; ln -s ../outside root/old; ln -s ../outside/file root/file");
  const before = shell(SNAPSHOT, "outside");
  const archive = (...headers) => packTar(headers.map(([name, type, linkname]) => ({ header: { name, type, linkname, size: 0 } })));
  const extract = async (data) => {
    writeFileSync(join(dir, "archive.tar"), await data);
    await unpack(join(dir, "archive.tar"), join(dir, "root"), {});
  };
  for (const data of [
    archive(["../outside/file"]), archive([join(dir, "outside/file")]), archive(["old/file"]), archive(["old", "directory"]),
    archive(["hard", "link", "../outside/file"]), archive(["up", "symlink", ".."]),
    archive(["here", "symlink", "."], ["up", "symlink", "here/.."]), Buffer.alloc(2048, "x"),
    packTar([{ header: { name: "../outside/file", size: 4 << 20 }, body: Buffer.alloc(4 << 20) }]),
  ]) {
    await failure(extract(data), creto.SandboxError);
  }
  await extract(archive(["file"]));
  assert.equal(shell(SNAPSHOT, "outside"), before);
});
