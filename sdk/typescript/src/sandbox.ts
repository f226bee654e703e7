/// <reference lib="esnext.disposable" preserve="true" />

import { randomUUID } from "node:crypto";
import * as fs from "node:fs/promises";
import { dirname, join } from "node:path";

import { InvalidRequestError } from "./errors.js";
import type { Fields } from "./fields.js";
import { CALL_OPTIONS, checkOptions } from "./options.js";
import { CHUNK_BYTES, Process } from "./process.js";
import { SandboxEndedError, SandboxError } from "./sandbox-errors.js";
import type {
  Command, CommandResult, FileInfo, ReadFileOptions, RunOptions, SandboxInfo, SandboxOptions, StartOptions,
  WriteFileOptions,
} from "./sandbox-types.js";
import type { Transport } from "./transport.js";
import type { CallOptions } from "./types.js";
import { toBytes, toInteger, toResetTime, toText } from "./values.js";

const DAY_SECONDS = 86_400;
const MAX_PATH_BYTES = 4096;
/** How long a node waits for a killed sandbox's final usage. */
const KILL_WAIT_MS = 10_000;
/** Bounds the cleanup of a failed upload. The sandbox removes what is left later. */
const CANCEL_UPLOAD_MS = 3000;
const READ_OPTIONS = { maxBytes: "number", ...CALL_OPTIONS } as const;

/** An isolated environment for commands and files. Relative paths start in its home directory. */
export class Sandbox implements AsyncDisposable {
  /** The ID that attachSandbox and the `creto sandbox` commands take. */
  readonly id: bigint;
  readonly #api: Transport;
  readonly #path: string;
  #killed = false;

  /** @internal */
  constructor(api: Transport, id: bigint) {
    this.id = id;
    this.#api = api;
    this.#path = api.path(`/sandboxes/${id}`);
  }

  /** @internal */
  static async create(api: Transport, template: string, key: string, options: SandboxOptions): Promise<Sandbox> {
    const { timeoutSeconds = 600, waitSeconds = 30, network, secrets, isolation, cpu } = options;
    const optional = (name: "idleTimeoutSeconds" | "memoryBytes" | "processes" | "diskBytes"): number | undefined =>
      options[name] === undefined ? undefined : toInteger(options[name], name, 1);
    const body = {
      template: toText(template, "template", 1, 64),
      idempotency_key: key,
      timeout_seconds: toInteger(timeoutSeconds, "timeoutSeconds", 1, DAY_SECONDS),
      idle_timeout_seconds: optional("idleTimeoutSeconds"),
      wait_seconds: toInteger(waitSeconds, "waitSeconds", 1, 50),
      network,
      secrets,
      isolation,
      resources: {
        cpu_millis: cpu === undefined ? undefined : toInteger(Math.round(cpu * 1000), "cpu in thousandths of a core", 1),
        memory_bytes: optional("memoryBytes"),
        processes: optional("processes"),
        disk_bytes: optional("diskBytes"),
      },
    };
    const response = await api.request(api.begin(options, waitSeconds * 1000), api.path("/sandboxes"), body);
    return new Sandbox(api, readInfo(response).id);
  }

  /** Runs a command and returns its output and exit code. An abort or too much output kills it. */
  run(command: Command, options: RunOptions = {}): Promise<CommandResult> {
    return Process.run(this.#api, this.#path, command, options);
  }

  /** Starts a command with open standard input. The signal applies only to starting it. */
  start(command: Command, options: StartOptions = {}): Promise<Process> {
    return Process.start(this.#api, this.#path, command, options);
  }

  /** Returns a file's content. */
  async readFile(path: string, options: ReadFileOptions = {}): Promise<Uint8Array> {
    checkOptions(options, READ_OPTIONS);
    const chunks: Buffer[] = [];
    for await (const chunk of this.#read(path, options.maxBytes ?? 64 << 20, options)) chunks.push(chunk);
    return Buffer.concat(chunks);
  }

  /** Creates a file and its parent directories, or replaces it once all data has arrived. Text is UTF-8. */
  async writeFile(path: string, data: string | Uint8Array, options: WriteFileOptions = {}): Promise<void> {
    checkOptions(options, { mode: "number", ...CALL_OPTIONS });
    await this.#write(path, split(toBytes(data, "data")), options.mode ?? 0o644, options);
  }

  /** Copies a local file, with its permission bits. Only a complete copy replaces the path. */
  async upload(local: string, path: string, options: CallOptions = {}): Promise<void> {
    checkOptions(options, CALL_OPTIONS);
    const file = await fs.open(local);
    try {
      const { mode } = await file.stat();
      await this.#write(path, file.createReadStream({ highWaterMark: CHUNK_BYTES }), mode & 0o777, options);
    } finally {
      await file.close();
    }
  }

  /** Copies a file from the sandbox. The local file is replaced only when the copy is complete. */
  async download(path: string, local: string, options: ReadFileOptions = {}): Promise<void> {
    checkOptions(options, READ_OPTIONS);
    const old = await fs.stat(local).catch(() => undefined);
    if (old && !old.isFile()) throw new InvalidRequestError(`${local} is not a regular file`);
    const target = old ? await fs.realpath(local) : local;
    const partial = join(dirname(target), `.creto-${randomUUID()}`);
    try {
      const chunks = this.#read(path, options.maxBytes ?? 1 << 30, options);
      await fs.writeFile(partial, chunks, { flag: "wx", mode: old ? old.mode & 0o777 : 0o666 });
      await fs.rename(partial, target);
    } finally {
      await fs.rm(partial, { force: true });
    }
  }

  /** Lists a directory of up to 10,000 entries. */
  async listFiles(path = "", options: CallOptions = {}): Promise<FileInfo[]> {
    checkOptions(options, CALL_OPTIONS);
    const query = encodeURIComponent(toText(path, "path", 0, MAX_PATH_BYTES));
    const response = await this.#api.request(this.#api.begin(options), `${this.#path}/files?path=${query}`);
    return response.objects("files").map((file) => ({
      name: file.text("name"),
      type: file.text("type") as FileInfo["type"],
      size: Number(file.integer("size")),
      mode: Number(file.integer("mode")),
    }));
  }

  /** Returns the sandbox's state and its recorded usage, also after it has ended. */
  async info(options: CallOptions = {}): Promise<SandboxInfo> {
    checkOptions(options, CALL_OPTIONS);
    return readInfo(await this.#api.request(this.#api.begin(options), this.#path));
  }

  /** Makes the sandbox end this many seconds from now. */
  async extend(timeoutSeconds: number, options: CallOptions = {}): Promise<SandboxInfo> {
    checkOptions(options, CALL_OPTIONS);
    const body = { timeout_seconds: toInteger(timeoutSeconds, "timeoutSeconds", 1, DAY_SECONDS) };
    return readInfo(await this.#api.request(this.#api.begin(options), `${this.#path}/extend`, body));
  }

  /** Ends the sandbox and waits up to 10 seconds for its final usage. It is safe to repeat. */
  async kill(options: CallOptions = {}): Promise<SandboxInfo> {
    checkOptions(options, CALL_OPTIONS);
    const response = await this.#api.request(this.#api.begin(options, KILL_WAIT_MS), `${this.#path}/kill`, {});
    this.#killed = true;
    return readInfo(response);
  }

  /** Like kill, but a failure is only a process warning, so that it hides no earlier error. */
  async close(): Promise<void> {
    try {
      if (!this.#killed) await this.kill();
    } catch (error) {
      if (error instanceof SandboxEndedError) return;
      process.emitWarning(`cannot kill sandbox ${this.id}: ${String(error)}`, "CretoWarning");
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async *#read(path: string, maxBytes: number, options: CallOptions): AsyncGenerator<Buffer> {
    const file = `${this.#path}/file?path=${encodeURIComponent(toText(path, "path", 1, MAX_PATH_BYTES))}`;
    toInteger(maxBytes, "maxBytes", 0);
    for (let offset = 0; ;) {
      const response = await this.#api.request(this.#api.begin(options), `${file}&offset=${offset}`);
      const data = response.bytes("data");
      offset += data.length;
      if (offset > maxBytes) {
        throw new SandboxError(`${path} is larger than ${maxBytes} bytes`, { kind: "file_too_large", hint: "raise maxBytes" });
      }
      yield data;
      if (response.flag("eof") || data.length === 0) return;
    }
  }

  async #write(path: string, chunks: Iterable<Buffer> | AsyncIterable<Buffer>, mode: number, options: CallOptions): Promise<void> {
    const file = { path: toText(path, "path", 1, MAX_PATH_BYTES), mode: toInteger(mode, "mode", 1, 0o777), upload_id: randomUUID() };
    const url = `${this.#path}/file`;
    let offset = 0;
    const send = async (data: Buffer, last: boolean): Promise<void> => {
      await this.#api.request(this.#api.begin(options), url, { ...file, offset, data: data.toString("base64"), last });
      offset += data.length;
    };
    try {
      let held: Buffer | undefined; // until it is known whether it is the last
      for await (const chunk of chunks) {
        if (held) await send(held, false);
        held = chunk;
      }
      await send(held ?? Buffer.alloc(0), true);
    } catch (error) {
      const call = this.#api.begin({ signal: AbortSignal.timeout(CANCEL_UPLOAD_MS) });
      await this.#api.request(call, url, { ...file, cancel: true }).catch(() => undefined);
      throw error;
    }
  }
}

function* split(data: Buffer): Generator<Buffer> {
  for (let offset = 0; offset < data.length; offset += CHUNK_BYTES) yield data.subarray(offset, offset + CHUNK_BYTES);
}

function readInfo(response: Fields): SandboxInfo {
  const sandbox = response.object("sandbox");
  const id = sandbox.integer("claim");
  if (!sandbox.has("session")) throw new InvalidRequestError(`${id} is a batch run, not a sandbox`);
  const session = sandbox.object("session");
  return {
    id,
    state: sandbox.text("state"),
    endReason: session.text("end_reason"),
    template: sandbox.text("template"),
    imageDigest: `sha256:${sandbox.bytes("rootfs_digest").toString("hex")}`,
    isolation: sandbox.text("isolation"),
    warm: session.flag("warm"),
    expiresAt: toResetTime(session.integer("expires_ns")),
    usage: Object.fromEntries(sandbox.objects("usage").map((quantity) => [quantity.text("meter"), quantity.integer("n")])),
    denials: Number(session.integer("denials")),
    receiptIndex: session.integer("receipt_index"),
  };
}
