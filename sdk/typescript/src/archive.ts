// Converts between local directories and tar archives. An archive from a sandbox is untrusted.

import { randomUUID } from "node:crypto";
import { createReadStream } from "node:fs";
import * as fs from "node:fs/promises";
import { dirname, join, sep } from "node:path";
import { Readable } from "node:stream";

import { createTarDecoder, createTarPacker, type ParsedTarEntry, type TarPackController } from "modern-tar";

import { SandboxError } from "./sandbox-errors.js";
import type { DownloadOptions } from "./sandbox-types.js";

const MAX_ENTRIES = 1_000_000;
/** Windows reads these names as another path, a stream or a device. */
const WINDOWS_SPECIAL = /[\\:]|[. ]$|^(con(in\$|out\$)?|prn|aux|nul|com\d|lpt\d) *(\.|$)/i;

/** @internal Yields an archive of a directory's content. Links are copied, not followed. */
export async function* pack(root: string): AsyncGenerator<Uint8Array> {
  const { readable, controller } = createTarPacker();
  addDirectory(controller, root, "")
    .then(() => { controller.finalize(); })
    .catch((error: unknown) => { controller.error(error); });
  yield* readable;
}

async function addDirectory(archive: TarPackController, directory: string, prefix: string): Promise<void> {
  for (const child of (await fs.readdir(directory)).sort()) {
    const path = join(directory, checkEncoding(child));
    const status = await fs.lstat(path);
    const header = { name: prefix + child, mode: status.mode & 0o777, mtime: status.mtime, size: 0 };
    if (status.isDirectory()) {
      await archive.add({ ...header, type: "directory" }).close();
      await addDirectory(archive, path, `${header.name}/`);
    } else if (status.isSymbolicLink()) {
      const linkname = checkEncoding(await fs.readlink(path)).replaceAll(sep, "/");
      await archive.add({ ...header, type: "symlink", linkname }).close();
    } else if (status.isFile()) {
      const writer = archive.add({ ...header, type: "file", size: status.size }).getWriter();
      if (status.size > 0) {
        for await (const chunk of createReadStream(path, { end: status.size - 1 })) await writer.write(chunk as Buffer);
      }
      await writer.close();
    } else {
      warnSkipped(path);
    }
  }
}

/** @internal Merges an archive file into a directory. */
export async function unpack(archive: string, local: string, { externalLinks, signal }: DownloadOptions): Promise<void> {
  await fs.mkdir(local, { recursive: true });
  const root = await fs.realpath(local);
  const restricted: [string, number][] = [];
  const skipped: string[] = [];
  for await (const entry of entries(archive)) {
    signal?.throwIfAborted();
    const { type, mode = 0, linkname = "" } = entry.header;
    const name = entry.header.name.replace(/\/$/, "");
    const path = await destination(root, name);
    const old = await fs.lstat(path).catch(() => undefined);
    if (type === "fifo") {
      warnSkipped(name);
    } else if (type === "symlink" && !externalLinks && isExternal(name, linkname)) {
      skipped.push(JSON.stringify(name));
    } else if (old && old.isDirectory() !== (type === "directory")) {
      throw fileError(`cannot replace ${JSON.stringify(path)}: only one side is a directory`);
    } else if (type !== "directory") {
      await replace(path, entry);
    } else if (!old) {
      await fs.mkdir(path, mode & 0o777 | 0o700);
      if ((mode & 0o700) !== 0o700) restricted.push([path, mode]);
    }
    if (type !== "file") await entry.body.cancel();
  }
  for (const [path, mode] of restricted.reverse()) await fs.chmod(path, (await fs.stat(path)).mode & mode & 0o777);
  if (skipped.length > 0) {
    const names = skipped.slice(0, 10).join(", ") + (skipped.length > 10 ? ", ..." : "");
    throw new SandboxError(`copied all but the links that may leave ${root}: ${names}`, {
      kind: "external_link", hint: "pass externalLinks: true to create them",
    });
  }
}

async function* entries(archive: string): AsyncGenerator<ParsedTarEntry> {
  const file = createReadStream(archive);
  let count = 0;
  try {
    for await (const entry of Readable.toWeb(file).pipeThrough<ParsedTarEntry>(createTarDecoder({ strict: true }))) {
      const { name, type = "" } = entry.header;
      if (++count > MAX_ENTRIES) throw new SandboxError(`the directory has over ${MAX_ENTRIES} entries`, { kind: "file_too_large" });
      if (!["file", "directory", "symlink", "fifo"].includes(type)) throw new Error(`${JSON.stringify(name)} has an unsupported type`);
      yield entry;
    }
  } catch (error) {
    throw error instanceof SandboxError ? error : fileError(`the sandbox sent an invalid archive: ${(error as Error).message}`);
  } finally {
    file.destroy();
  }
}

async function destination(root: string, name: string): Promise<string> {
  let path = root;
  for (const part of checkEncoding(name).split("/")) {
    const parent = await fs.lstat(path).catch(() => undefined);
    if (!isPlain(part) || !parent?.isDirectory()) throw fileError(`the sandbox sent the unsafe file name ${JSON.stringify(name)}`);
    path = join(path, part);
  }
  return path;
}

function isPlain(part: string): boolean {
  if (process.platform === "win32" && WINDOWS_SPECIAL.test(part)) return false;
  return !["", ".", ".."].includes(part) && !part.includes("\0");
}

/** A target such as "a/.." counts as external, because "a" can be another link. */
function isExternal(name: string, target: string): boolean {
  const parts = target.split("/").filter((part) => part !== "" && part !== ".");
  const up = parts.filter((part) => part === "..").length;
  return target.startsWith("/") || up >= name.split("/").length || !parts.slice(up).every(isPlain);
}

/** Renaming replaces an existing link instead of writing through it. */
async function replace(path: string, { header, body }: ParsedTarEntry): Promise<void> {
  const { type, mode = 0, linkname = "", mtime } = header;
  const partial = join(dirname(path), `.creto-${randomUUID()}`);
  try {
    if (type === "symlink") {
      await fs.symlink(checkEncoding(linkname), partial);
    } else {
      await fs.writeFile(partial, body, { flag: "wx", mode: mode & 0o777 });
      if (mtime) await fs.utimes(partial, mtime, mtime);
    }
    await fs.rename(partial, path);
  } finally {
    await fs.rm(partial, { force: true });
  }
}

/** Decoding replaces invalid bytes, which would silently rename a file. */
function checkEncoding(name: string): string {
  if (name.includes("\ufffd")) throw fileError(`the file name ${JSON.stringify(name)} is not valid UTF-8; rename the file`);
  return name;
}

function warnSkipped(name: string): void {
  process.emitWarning(`skipped ${JSON.stringify(name)}: it is a socket, pipe or device`, "CretoWarning");
}

function fileError(message: string): SandboxError {
  return new SandboxError(message, { kind: "file_error" });
}
