/// <reference lib="esnext.disposable" preserve="true" />

import { randomUUID } from "node:crypto";

import { resetCode, runCode } from "./code.js";
import { CretoError, InvalidRequestError, NotFoundError, UnavailableError } from "./errors.js";
import type { Fields } from "./fields.js";
import { CALL_OPTIONS, checkOptions } from "./options.js";
import { Process, toSettings } from "./process.js";
import { SandboxEndedError } from "./sandbox-errors.js";
import type {
  CodeExecution, Command, CommandResult, DownloadOptions, FileInfo, ProcessInfo, ReadFileOptions, RemoveOptions,
  RunCodeOptions, RunOptions, SandboxInfo, SandboxOptions, StartOptions, WriteFileOptions,
} from "./sandbox-types.js";
import { toPath, Transfer } from "./transfer.js";
import type { Transport } from "./transport.js";
import type { Amount, CallOptions } from "./types.js";
import { toAmount, toBytes, toInteger, toResetTime, toText } from "./values.js";

const DAY_SECONDS = 86_400;
/** How long a node waits for a killed sandbox's final usage. */
const KILL_WAIT_MS = 10_000;
const READ_OPTIONS = { maxBytes: "number", ...CALL_OPTIONS } as const;

/** An isolated environment for commands and files. Relative paths start in its working directory. */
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
    const settings = toSettings(options);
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
    const sandbox = new Sandbox(api, readInfo(response).id);
    try {
      if (options.env ?? options.cwd) await sandbox.#call("/configure", { signal: options.signal }, settings);
    } catch (error) {
      // With a key, a retry continues with this sandbox.
      if (options.idempotencyKey === undefined) await sandbox.close();
      throw error;
    }
    return sandbox;
  }

  /** @internal */
  static async list(api: Transport, options: CallOptions): Promise<SandboxInfo[]> {
    checkOptions(options, CALL_OPTIONS);
    return (await api.request(api.begin(options), api.path("/running-sandboxes"))).objects("sandboxes").map(readSandbox);
  }

  /** Runs a command and returns its output and exit code. An abort or too much output kills it. */
  run(command: Command, options: RunOptions = {}): Promise<CommandResult> {
    return Process.run(this.#api, this.#path, command, options);
  }

  /** Starts a command with open standard input. The signal applies only to starting it. */
  start(command: Command, options: StartOptions = {}): Promise<Process> {
    return Process.start(this.#api, this.#path, command, options);
  }

  /** Returns up to 128 running and ended commands, oldest first. */
  async listProcesses(options: CallOptions = {}): Promise<ProcessInfo[]> {
    return (await this.#call("/processes", options)).objects("processes").map((listed) => ({
      id: listed.text("process_id"),
      command: listed.texts("command"),
      running: listed.flag("running"),
      exitCode: listed.integer("exit_code") < 0n ? undefined : Number(listed.integer("exit_code")),
      startedAt: toResetTime(listed.integer("started_ns")),
    }));
  }

  /**
   * Rejoins a command. Its previous reader must have stopped. The output continues where that reader
   * stopped, and can repeat its last read.
   */
  async attachProcess(id: string, options: CallOptions = {}): Promise<Process> {
    toText(id, "id", 1, 64);
    const listed = (await this.#call("/processes", options)).objects("processes").find((each) => each.text("process_id") === id);
    if (!listed) throw new NotFoundError(`sandbox ${this.id} has no process ${JSON.stringify(id)}`, { kind: "no_process" });
    return Process.attach(this.#api, this.#path, listed);
  }

  /**
   * Runs Python code as a notebook cell. The sandbox's python3 needs ipykernel. An exception in the
   * code is returned as error. A timeout, too much output or an abort interrupts the code, and the
   * context keeps its variables.
   */
  runCode(code: string, options: RunCodeOptions = {}): Promise<CodeExecution> {
    return runCode(this.#api, this.#path, code, options);
  }

  /** Stops a context's kernel, even if it is busy. The next runCode starts a new one. */
  resetCode(context = "default", options: CallOptions = {}): Promise<void> {
    return resetCode(this.#api, this.#path, context, options);
  }

  /** Returns a file's content. */
  async readFile(path: string, options: ReadFileOptions = {}): Promise<Uint8Array> {
    checkOptions(options, READ_OPTIONS);
    return new Transfer(this.#api, this.#path, path, options).readFile();
  }

  /** Creates a file and its parent directories, or replaces it once all data has arrived. Text is UTF-8. */
  async writeFile(path: string, data: string | Uint8Array, options: WriteFileOptions = {}): Promise<void> {
    checkOptions(options, { mode: "number", ...CALL_OPTIONS });
    await new Transfer(this.#api, this.#path, path, options).writeFile([toBytes(data, "data")], options.mode);
  }

  /**
   * Copies a local file or directory, with its permission bits. Only a complete copy replaces a file.
   * A directory's content is merged into the path, with its empty directories and symbolic links.
   */
  async upload(local: string, path: string, options: CallOptions = {}): Promise<void> {
    checkOptions(options, CALL_OPTIONS);
    await new Transfer(this.#api, this.#path, path, options).upload(local);
  }

  /**
   * Copies a file or directory from the sandbox. The local path changes only once all has arrived.
   * A directory's content is merged into it, and nothing is written outside it.
   */
  async download(path: string, local: string, options: DownloadOptions = {}): Promise<void> {
    checkOptions(options, { externalLinks: "boolean", ...READ_OPTIONS });
    const transfer = new Transfer(this.#api, this.#path, path, options);
    if (await this.#isDirectory(path, { signal: options.signal })) await transfer.downloadDirectory(local);
    else await transfer.downloadFile(local);
  }

  /** Lists a directory of up to 10,000 entries. */
  async listFiles(path = "", options: CallOptions = {}): Promise<FileInfo[]> {
    const response = await this.#call(`/files?path=${encodeURIComponent(toPath(path, "path", 0))}`, options);
    return response.objects("files").map(readFileInfo);
  }

  /** Describes a file. A symbolic link is not followed. */
  async stat(path: string, options: CallOptions = {}): Promise<FileInfo> {
    return readFileInfo((await this.#call(`/file/stat?path=${encodeURIComponent(toPath(path))}`, options)).object("file"));
  }

  /** Reports whether a file, directory or symbolic link exists. */
  async exists(path: string, options: CallOptions = {}): Promise<boolean> {
    try {
      await this.stat(path, options);
      return true;
    } catch (error) {
      if (error instanceof NotFoundError && error.kind === "no_file") return false;
      throw error;
    }
  }

  /** Creates a directory and its parents, unless it exists. */
  async makeDir(path: string, options: CallOptions = {}): Promise<void> {
    await this.#call("/directory", options, { path: toPath(path) });
  }

  /** Moves a file or directory. It creates the parents of newPath, and replaces a file. */
  async rename(path: string, newPath: string, options: CallOptions = {}): Promise<void> {
    await this.#call("/file/rename", options, { path: toPath(path), new_path: toPath(newPath, "newPath"), request_id: randomUUID() });
  }

  /** Removes a file if it exists. A directory with content needs recursive. */
  async remove(path: string, options: RemoveOptions = {}): Promise<void> {
    checkOptions(options, { recursive: "boolean", ...CALL_OPTIONS });
    await this.#call("/file/remove", { signal: options.signal }, { path: toPath(path), recursive: options.recursive });
  }

  /** Returns the directory in which commands and relative paths start. */
  async workingDirectory(options: CallOptions = {}): Promise<string> {
    return (await this.#call("/configure", options, {})).text("directory");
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

  #call(route: string, options: CallOptions, body?: object): Promise<Fields> {
    checkOptions(options, CALL_OPTIONS);
    return this.#api.request(this.#api.begin(options), this.#path + route, body);
  }

  async #isDirectory(path: string, options: CallOptions): Promise<boolean> {
    try {
      const { type } = await this.stat(path, options);
      if (type === "symlink") await this.listFiles(path, options);
      return type === "directory" || type === "symlink";
    } catch (error) {
      if (!(error instanceof CretoError) || error instanceof UnavailableError) throw error;
      return false; // reading the file reports the cause
    }
  }
}

function readFileInfo(file: Fields): FileInfo {
  return {
    name: file.text("name"),
    type: file.text("type") as FileInfo["type"],
    size: Number(file.integer("size")),
    mode: Number(file.integer("mode")),
  };
}

function readInfo(response: Fields): SandboxInfo {
  return readSandbox(response.object("sandbox"));
}

function readSandbox(sandbox: Fields): SandboxInfo {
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
    usage: Object.fromEntries(sandbox.objects("usage").map(readUsed)),
    denials: Number(session.integer("denials")),
    receiptIndex: session.integer("receipt_index"),
  };
}

/** A node measures memory in thousandths, and the other meters as their names say. */
function readUsed(used: Fields): [string, Amount] {
  const meter = used.text("meter");
  return [meter, toAmount(used.integer("n"), meter, { scale: meter === "memory_gib_seconds" ? 3 : 0, symbol: "" })];
}
