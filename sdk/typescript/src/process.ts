// Input and output are addressed by offset, so a repeated request loses and repeats nothing.

import { randomUUID } from "node:crypto";
import { StringDecoder } from "node:string_decoder";

import { InvalidRequestError } from "./errors.js";
import type { Fields } from "./fields.js";
import { CALL_OPTIONS, checkOptions } from "./options.js";
import { CommandError, CommandTimeoutError, OutputLimitError, SandboxEndedError, SandboxError } from "./sandbox-errors.js";
import type {
  Command, CommandOptions, CommandOutput, CommandResult, RunOptions, StartOptions, TerminalSize, WaitOptions,
} from "./sandbox-types.js";
import type { Transport } from "./transport.js";
import type { CallOptions } from "./types.js";
import { toBytes, toEntries, toInteger, toText } from "./values.js";

/** @internal The most bytes in one request. */
export const CHUNK_BYTES = 256 << 10;
const MAX_OUTPUT_BYTES = 16 << 20;
const MAX_ARGUMENT_BYTES = 1 << 20;
/** How long a node holds a read or a write. */
const POLL_MS = 20_000;
/** Linux's numbers, which differ from those of other systems. */
const SIGNALS = {
  SIGHUP: 1, SIGINT: 2, SIGQUIT: 3, SIGKILL: 9, SIGUSR1: 10, SIGUSR2: 12, SIGTERM: 15, SIGCONT: 18, SIGSTOP: 19,
};
const COMMAND_OPTIONS = { env: "any", cwd: "string", timeoutMs: "number", ...CALL_OPTIONS } as const;
const WAIT_OPTIONS = { check: "boolean", maxOutputBytes: "number", ...CALL_OPTIONS } as const;

/** A command in a sandbox. Iterate over it with for await to get its output. */
export class Process implements AsyncIterable<CommandOutput> {
  /** The ID that attachProcess takes. */
  readonly id: string;
  readonly #api: Transport;
  readonly #collection: string;
  readonly #path: string;
  readonly #request: object;
  readonly #decoders = { stdout: new StringDecoder(), stderr: new StringDecoder() };
  readonly #output: CommandOutput[] = [];
  #outputBytes = 0;
  #outputOffset = 0n;
  #exitCode: number | undefined;
  #timedOut = false;
  /** Input that the node has not acknowledged. */
  #input: Buffer = Buffer.alloc(0);
  #inputOffset = 0n;
  #closing = false;
  #closed = false;

  private constructor(api: Transport, sandbox: string, request: object, id: string = randomUUID()) {
    this.id = id;
    this.#api = api;
    this.#collection = `${sandbox}/processes`;
    this.#path = `${this.#collection}/${id}`;
    this.#request = { process_id: id, ...request };
  }

  /** @internal */
  get timedOut(): boolean {
    return this.#timedOut;
  }

  /** @internal Continues where the last reader and writer of a listed command stopped. */
  static attach(api: Transport, sandbox: string, listed: Fields): Process {
    const process = new Process(api, sandbox, {}, listed.text("process_id"));
    process.#outputOffset = listed.integer("output_offset");
    process.#inputOffset = listed.integer("input_offset");
    process.#closing = process.#closed = listed.flag("input_closed");
    return process;
  }

  /** @internal */
  static async start(api: Transport, sandbox: string, command: Command, options: StartOptions): Promise<Process> {
    checkOptions(options, { terminal: "any", daemon: "boolean", ...COMMAND_OPTIONS });
    const process = new Process(api, sandbox, startRequest(command, options));
    await process.#begin(options);
    return process;
  }

  /** @internal */
  static async run(api: Transport, sandbox: string, command: Command, options: RunOptions): Promise<CommandResult> {
    checkOptions(options, { stdin: "any", ...COMMAND_OPTIONS, ...WAIT_OPTIONS });
    const wait = { check: options.check, maxOutputBytes: outputLimit(options) };
    return Process.supervise(api, sandbox, command, options, (process, call) => process.wait({ ...wait, ...call }));
  }

  /** @internal Starts a command and sends its input while read runs. A failure kills the command. */
  static async supervise<T>(
    api: Transport, sandbox: string, command: Command, options: RunOptions,
    read: (process: Process, call: CallOptions) => Promise<T>,
  ): Promise<T> {
    const { stdin = "", signal } = options;
    const process = new Process(api, sandbox, startRequest(command, options));
    process.#input = toBytes(stdin, "stdin");
    process.#closing = true;
    signal?.throwIfAborted();
    const stop = new AbortController();
    const abort = (): void => { stop.abort(signal?.reason); };
    signal?.addEventListener("abort", abort);
    try {
      await process.#begin(stop);
      // A command may not read more until its output is read.
      process.#flush(stop).catch((error: unknown) => {
        // After the sandbox's end, the reader gets the remaining output and then this error.
        if (!(error instanceof SandboxEndedError)) stop.abort(error);
      });
      return await read(process, { signal: stop.signal });
    } catch (error) {
      if (!(error instanceof SandboxEndedError || error instanceof InvalidRequestError)) {
        await process.kill().catch(() => undefined);
      }
      throw error;
    } finally {
      signal?.removeEventListener("abort", abort);
      stop.abort();
    }
  }

  /**
   * Writes to standard input. Like a pipe, it waits while the command does not read. If it fails,
   * the next write or closeStdin sends the rest of the data first.
   */
  async write(data: string | Uint8Array, options: CallOptions = {}): Promise<void> {
    checkOptions(options, CALL_OPTIONS);
    if (!this.#closing) {
      this.#input = Buffer.concat([this.#input, toBytes(data, "data")]);
      const end = this.#inputOffset + BigInt(this.#input.length);
      await this.#flush(options);
      if (this.#inputOffset >= end) return;
    }
    throw new SandboxError("cannot write: the command's standard input is closed", { kind: "stdin_closed" });
  }

  /** Closes standard input, so that the command reads the end of the file. */
  async closeStdin(options: CallOptions = {}): Promise<void> {
    checkOptions(options, CALL_OPTIONS);
    this.#closing = true;
    await this.#flush(options);
  }

  /** Sends a Linux signal to the command's process group. A retry can deliver it twice. */
  async kill(signal: keyof typeof SIGNALS | number = "SIGKILL", options: CallOptions = {}): Promise<void> {
    checkOptions(options, CALL_OPTIONS);
    const body = { signal: toInteger(typeof signal === "string" ? SIGNALS[signal] : signal, "signal", 1, 64) };
    if (this.#exitCode === undefined) await this.#api.request(this.#api.begin(options), `${this.#path}/signal`, body);
  }

  /** Changes the size of the command's terminal. */
  async resize(size: TerminalSize, options: CallOptions = {}): Promise<void> {
    checkOptions(options, CALL_OPTIONS);
    await this.#api.request(this.#api.begin(options), `${this.#path}/signal`, { terminal: toTerminal(size) });
  }

  /** Yields output until the command ends. After a break, another call continues from there. */
  async *output(options: CallOptions = {}): AsyncGenerator<CommandOutput, void> {
    checkOptions(options, CALL_OPTIONS);
    for (;;) {
      const next = this.#output.shift();
      if (next) {
        this.#outputBytes -= next.data.length;
        yield next;
      } else if (this.#exitCode === undefined) {
        await this.#poll(options);
      } else {
        return;
      }
    }
  }

  [Symbol.asyncIterator](): AsyncGenerator<CommandOutput, void> {
    return this.output();
  }

  /**
   * Waits for the command to end, and returns the output that was not read yet. It throws the same
   * errors as Sandbox.run, but leaves the command running.
   */
  async wait(options: WaitOptions = {}): Promise<CommandResult> {
    checkOptions(options, WAIT_OPTIONS);
    const limit = outputLimit(options);
    while (this.#exitCode === undefined && this.#outputBytes <= limit) await this.#poll(options);
    const result = this.#result();
    if (this.#outputBytes > limit) {
      throw new OutputLimitError(`the command wrote more than ${limit} bytes`, result, {
        kind: "output_limit", hint: "raise maxOutputBytes, or stream the output",
      });
    }
    if (this.#timedOut) throw new CommandTimeoutError("the command was killed after timeoutMs", result, { kind: "timed_out" });
    if (options.check && result.exitCode !== 0) {
      const cause = result.stderr && `: ${result.stderr.slice(-1000).trim()}`;
      throw new CommandError(`the command exited with ${result.exitCode}${cause}`, result, { kind: "exit_code" });
    }
    return result;
  }

  async #begin(options: CallOptions): Promise<void> {
    const first = this.#input.subarray(0, CHUNK_BYTES);
    this.#closed = this.#closing && first.length === this.#input.length;
    const waitMs = this.#closed ? POLL_MS : 0;
    const body = { ...this.#request, stdin: first.toString("base64"), keep_stdin: !this.#closed, wait_ms: waitMs };
    await this.#fetch(0n, this.#api.request(this.#api.begin(options, waitMs), this.#collection, body));
    this.#acknowledge(BigInt(first.length));
  }

  async #flush(options: CallOptions): Promise<void> {
    while (!this.#closed && (this.#input.length > 0 || this.#closing)) {
      const data = this.#input.subarray(0, CHUNK_BYTES);
      const close = this.#closing && data.length === this.#input.length;
      const body = { offset: String(this.#inputOffset), data: data.toString("base64"), close };
      const response = await this.#api.request(this.#api.begin(options, POLL_MS), `${this.#path}/input`, body);
      this.#acknowledge(response.require("next_offset").integer("next_offset"));
      if (response.flag("closed") || (close && this.#input.length === 0)) this.#closed = true;
    }
  }

  #acknowledge(offset: bigint): void {
    if (offset <= this.#inputOffset) return;
    this.#input = this.#input.subarray(Number(offset - this.#inputOffset));
    this.#inputOffset = offset;
  }

  async #poll(options: CallOptions): Promise<void> {
    const offset = this.#outputOffset;
    const path = `${this.#path}/output?offset=${offset}&wait_ms=${POLL_MS}`;
    await this.#fetch(offset, this.#api.request(this.#api.begin(options, POLL_MS), path));
  }

  async #fetch(offset: bigint, response: Promise<Fields>): Promise<void> {
    try {
      this.#receive(offset, await response);
    } catch (error) {
      if (error instanceof SandboxEndedError) error.result = this.#result();
      throw error;
    }
  }

  #result(): CommandResult {
    const stdout = this.#output.filter(({ stream }) => stream === "stdout");
    const stderr = this.#output.filter(({ stream }) => stream === "stderr");
    return {
      stdout: stdout.map(({ text }) => text).join(""),
      stderr: stderr.map(({ text }) => text).join(""),
      exitCode: this.#exitCode ?? -1,
      stdoutBytes: Buffer.concat(stdout.map(({ data }) => data)),
      stderrBytes: Buffer.concat(stderr.map(({ data }) => data)),
    };
  }

  #receive(offset: bigint, response: Fields): void {
    // A concurrent read may have received this output.
    if (offset !== this.#outputOffset || this.#exitCode !== undefined) return;
    const exited = response.require("next_offset").flag("exited");
    for (const stream of ["stdout", "stderr"] as const) {
      const data = response.bytes(stream);
      const text = exited ? this.#decoders[stream].end(data) : this.#decoders[stream].write(data);
      if (data.length > 0 || text) this.#output.push({ stream, text, data });
      this.#outputBytes += data.length;
    }
    this.#outputOffset = response.integer("next_offset");
    if (exited) {
      this.#exitCode = Number(response.integer("exit_code"));
      this.#timedOut = response.flag("timed_out");
    }
  }
}

function startRequest(command: unknown, { env, cwd, timeoutMs, terminal, daemon }: StartOptions): object {
  const args: unknown = typeof command === "string" ? ["/bin/sh", "-c", command] : command;
  if (!Array.isArray(args) || args.length === 0) {
    throw new InvalidRequestError("command must be a string, or an array of a program and its arguments");
  }
  return {
    command: args.map((arg) => toText(arg, "each item of command", 0, MAX_ARGUMENT_BYTES)),
    ...toSettings({ env, cwd }),
    daemon: Boolean(daemon),
    timeout_ms: timeoutMs === undefined ? undefined : toInteger(Math.ceil(timeoutMs), "timeoutMs", 1, 2 ** 32 - 1),
    terminal: terminal === undefined ? undefined : toTerminal(terminal),
  };
}

/** @internal */
export function toSettings({ env = {}, cwd }: CommandOptions): object {
  return {
    env: Object.fromEntries(toEntries(env, "env", 256).map(([name, value]) =>
      [name, toText(value, `variable ${name}`, 0, MAX_ARGUMENT_BYTES)])),
    directory: cwd === undefined ? undefined : toText(cwd, "cwd", 1, 4096),
  };
}

function toTerminal(size: TerminalSize): TerminalSize {
  checkOptions(size, { rows: "number", columns: "number" });
  return { rows: toInteger(size.rows, "rows", 1, 65535), columns: toInteger(size.columns, "columns", 1, 65535) };
}

/** @internal */
export function outputLimit({ maxOutputBytes = MAX_OUTPUT_BYTES }: WaitOptions): number {
  return toInteger(maxOutputBytes, "maxOutputBytes", 0);
}
