// The client's side of runCode. The script in kernel-bridge.ts describes the protocol.

import { InvalidRequestError } from "./errors.js";
import { Fields } from "./fields.js";
import { BRIDGE } from "./kernel-bridge.js";
import { CALL_OPTIONS, checkOptions } from "./options.js";
import { outputLimit, Process } from "./process.js";
import { CommandTimeoutError, OutputLimitError, SandboxEndedError, SandboxError } from "./sandbox-errors.js";
import type { CodeExecution, CodeResult, CommandResult, RunCodeOptions } from "./sandbox-types.js";
import type { Transport } from "./transport.js";
import type { CallOptions } from "./types.js";
import { toText } from "./values.js";

/** Reads the bridge from standard input. Files in the working directory must not shadow its imports. */
const LOADER = "import sys; sys.path[:] = filter(None, sys.path); exec(sys.stdin.buffer.read(int(sys.argv[1])))";

/** @internal */
export async function runCode(api: Transport, sandbox: string, code: string, options: RunCodeOptions): Promise<CodeExecution> {
  checkOptions(options, {
    context: "string", timeoutMs: "number", maxOutputBytes: "number", onStdout: "function", onStderr: "function",
    onResult: "function", ...CALL_OPTIONS,
  });
  const { context = "default", timeoutMs = 300_000, signal } = options;
  const stdin = BRIDGE + toText(code, "code", 0, 16 << 20);
  const cell = new Cell(options);
  const start = { stdin, signal, timeoutMs: timeoutMs === Infinity ? undefined : timeoutMs };
  return Process.supervise(api, sandbox, bridgeCommand("run", context), start, (bridge, call) => cell.wait(bridge, call));
}

/** @internal */
export async function resetCode(api: Transport, sandbox: string, context: string, options: CallOptions): Promise<void> {
  checkOptions(options, CALL_OPTIONS);
  await Process.run(api, sandbox, bridgeCommand("reset", context), { ...options, stdin: BRIDGE, check: true });
}

function bridgeCommand(action: string, context: unknown): string[] {
  if (typeof context !== "string" || !/^[\w-]{1,64}$/.test(context)) {
    throw new InvalidRequestError("context must be 1 to 64 letters, digits, - or _");
  }
  return ["python3", "-c", LOADER, String(Buffer.byteLength(BRIDGE)), action, context];
}

/** Collects the events of one call. They come from untrusted code. */
class Cell {
  readonly #options: RunCodeOptions;
  readonly #limit: number;
  readonly #execution: CodeExecution = { stdout: "", stderr: "", results: [], text: undefined, error: undefined, executionCount: 0 };
  #done = false;

  constructor(options: RunCodeOptions) {
    this.#options = options;
    this.#limit = outputLimit(options);
  }

  async wait(bridge: Process, call: CallOptions): Promise<CodeExecution> {
    try {
      await this.#read(bridge, call);
      return this.#execution;
    } catch (error) {
      if (error instanceof SandboxError) error.execution = this.#execution;
      if (error instanceof SandboxEndedError) error.result = this.#output();
      throw error;
    }
  }

  async #read(bridge: Process, call: CallOptions): Promise<void> {
    let [size, pending, diagnostics] = [0, "", ""];
    for await (const { stream, text, data } of bridge.output(call)) {
      if (stream === "stderr") {
        diagnostics = (diagnostics + text).slice(-1000);
      } else {
        const lines = (pending + text).split("\n");
        pending = lines.pop() ?? "";
        for (const line of lines) await this.#receive(Fields.fromJson(line));
      }
      size += data.length;
      if (size > this.#limit) {
        throw new OutputLimitError(`the code wrote more than ${this.#limit} bytes`, this.#output(), {
          kind: "output_limit", hint: "raise maxOutputBytes, or write to a file",
        });
      }
    }
    if (this.#done) return;
    if (bridge.timedOut) {
      throw new CommandTimeoutError("the code was interrupted at its timeout", this.#output(), {
        kind: "timed_out", hint: "if the context stays busy, call resetCode",
      });
    }
    throw new SandboxError(`the kernel did not finish the code: ${diagnostics.trim() || "it was reset or killed"}`, { kind: "kernel_died" });
  }

  async #receive(event: Fields): Promise<void> {
    const execution = this.#execution;
    switch (event.text("type")) {
      case "stdout":
        execution.stdout += event.text("text");
        await this.#options.onStdout?.(event.text("text"));
        break;
      case "stderr":
        execution.stderr += event.text("text");
        await this.#options.onStderr?.(event.text("text"));
        break;
      case "result": {
        const result = readResult(event);
        execution.results.push(result);
        if (result.isMainResult) execution.text ??= result.text;
        await this.#options.onResult?.(result);
        break;
      }
      case "error":
        execution.error = { name: event.text("name"), value: event.text("value"), traceback: event.text("traceback") };
        break;
      case "done":
        execution.executionCount = Number(event.integer("count"));
        this.#done = true;
        break;
      case "failure":
        throw new SandboxError(event.text("message"), { kind: event.text("kind") === "no_kernel" ? "no_kernel" : "kernel_died" });
    }
  }

  #output(): CommandResult {
    const { stdout, stderr } = this.#execution;
    return { stdout, stderr, exitCode: -1, stdoutBytes: Buffer.from(stdout), stderrBytes: Buffer.from(stderr) };
  }
}

function readResult(event: Fields): CodeResult {
  const data = event.object("data");
  const format = (type: string): string | undefined => typeof data.raw(type) === "string" ? data.text(type) : undefined;
  return {
    data: event.raw("data") as Record<string, unknown>,
    isMainResult: event.flag("main"),
    text: format("text/plain"),
    html: format("text/html"),
    markdown: format("text/markdown"),
    svg: format("image/svg+xml"),
    png: format("image/png"),
    jpeg: format("image/jpeg"),
  };
}
