// Moves files and directories between this machine and a sandbox, in chunks.

import { randomUUID } from "node:crypto";
import * as fs from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { pack, unpack } from "./archive.js";
import { InvalidRequestError } from "./errors.js";
import { CHUNK_BYTES } from "./process.js";
import { SandboxError } from "./sandbox-errors.js";
import type { DownloadOptions } from "./sandbox-types.js";
import type { Transport } from "./transport.js";
import { toInteger, toText } from "./values.js";

/** Bounds the cleanup of a failed upload. The sandbox removes what is left later. */
const CANCEL_UPLOAD_MS = 3000;

type Content = Iterable<Uint8Array> | AsyncIterable<Uint8Array>;

/** @internal */
export function toPath(path: string, name = "path", minBytes = 1): string {
  return toText(path, name, minBytes, 4096);
}

/** @internal One transfer to or from a path in a sandbox. */
export class Transfer {
  readonly #api: Transport;
  readonly #sandbox: string;
  readonly #path: string;
  readonly #options: DownloadOptions;

  constructor(api: Transport, sandbox: string, path: string, options: DownloadOptions) {
    this.#api = api;
    this.#sandbox = sandbox;
    this.#path = toPath(path);
    this.#options = options;
  }

  async readFile(): Promise<Uint8Array> {
    const chunks: Buffer[] = [];
    for await (const chunk of this.#receive("file", {}, 64 << 20)) chunks.push(chunk);
    return Buffer.concat(chunks);
  }

  async writeFile(content: Content, mode: number | undefined): Promise<void> {
    if (mode !== undefined) toInteger(mode, "mode", 1, 0o777);
    await this.#send("file", { mode, upload_id: randomUUID() }, content);
  }

  async upload(local: string): Promise<void> {
    const status = await fs.stat(local);
    if (status.isDirectory()) return this.#send("archive", { transfer_id: randomUUID() }, pack(await fs.realpath(local)));
    const file = await fs.open(local);
    try {
      await this.writeFile(file.createReadStream({ highWaterMark: CHUNK_BYTES }), status.mode & 0o777);
    } finally {
      await file.close();
    }
  }

  async downloadFile(local: string): Promise<void> {
    const old = await fs.stat(local).catch(() => undefined);
    if (old && !old.isFile()) {
      throw new InvalidRequestError(`${local} is not a regular file, and the sandbox has no directory ${this.#path}`);
    }
    const target = old ? await fs.realpath(local) : local;
    const partial = join(dirname(target), `.creto-${randomUUID()}`);
    try {
      await fs.writeFile(partial, this.#receive("file", {}), { flag: "wx", mode: old ? old.mode & 0o777 : 0o666 });
      await fs.rename(partial, target);
    } finally {
      await fs.rm(partial, { force: true });
    }
  }

  async downloadDirectory(local: string): Promise<void> {
    const old = await fs.stat(local).catch(() => undefined);
    if (old && !old.isDirectory()) throw new InvalidRequestError(`${this.#path} is a directory, but ${local} is not`);
    const archive = join(tmpdir(), `creto-${randomUUID()}.tar`);
    try {
      await fs.writeFile(archive, this.#receive("archive", { transfer_id: randomUUID() }), { flag: "wx", mode: 0o600 });
      await unpack(archive, local, this.#options);
    } finally {
      await fs.rm(archive, { force: true });
    }
  }

  async *#receive(route: string, fields: Record<string, string>, defaultLimit = 1 << 30): AsyncGenerator<Buffer> {
    const url = `${this.#sandbox}/${route}?${new URLSearchParams({ path: this.#path, ...fields }).toString()}`;
    const maxBytes = toInteger(this.#options.maxBytes ?? defaultLimit, "maxBytes", 0);
    for (let offset = 0; ;) {
      const response = await this.#api.request(this.#api.begin(this.#options), `${url}&offset=${offset}`);
      const data = response.bytes("data");
      offset += data.length;
      if (offset > maxBytes) {
        throw new SandboxError(`${this.#path} is larger than ${maxBytes} bytes`, { kind: "file_too_large", hint: "raise maxBytes" });
      }
      yield data;
      if (response.flag("eof") || data.length === 0) return;
    }
  }

  async #send(route: string, fields: object, content: Content): Promise<void> {
    const url = `${this.#sandbox}/${route}`;
    const transfer = { path: this.#path, ...fields };
    let offset = 0;
    try {
      for await (const data of split(content)) {
        const chunk = { offset, data: data.toString("base64"), last: data.length < CHUNK_BYTES };
        await this.#api.request(this.#api.begin(this.#options), url, { ...transfer, ...chunk });
        offset += data.length;
      }
    } catch (error) {
      const call = this.#api.begin({ signal: AbortSignal.timeout(CANCEL_UPLOAD_MS) });
      await this.#api.request(call, url, { ...transfer, cancel: true }).catch(() => undefined);
      throw error;
    }
  }
}

/** Yields full chunks and then one shorter chunk, which can be empty. They share one buffer. */
async function* split(content: Content): AsyncGenerator<Buffer> {
  const chunk = Buffer.alloc(CHUNK_BYTES);
  let size = 0;
  for await (let data of content) {
    while (size + data.length >= CHUNK_BYTES) {
      chunk.set(data.subarray(0, CHUNK_BYTES - size), size);
      data = data.subarray(CHUNK_BYTES - size);
      size = 0;
      yield chunk;
    }
    chunk.set(data, size);
    size += data.length;
  }
  yield chunk.subarray(0, size);
}
