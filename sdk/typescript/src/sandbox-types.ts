import type { Amount, CallOptions, WriteOptions } from "./types.js";

export interface SandboxOptions extends WriteOptions {
  /** The sandbox ends after this long unless it is extended. Default 600, at most a day. */
  timeoutSeconds?: number | undefined;
  /** Ends the sandbox after this long without a call or running command. */
  idleTimeoutSeconds?: number | undefined;
  /** Variables for all commands. They are not written to the log. */
  env?: Readonly<Record<string, string>> | undefined;
  /** The working directory, which is created. Default: the image's if it is writable, otherwise the home directory. */
  cwd?: string | undefined;
  /** What egress policies permit (the default), only the inference gateway, or nothing. */
  network?: "policy" | "inference" | "none" | undefined;
  /** Names of the node's secrets that the sandbox may use. */
  secrets?: readonly string[] | undefined;
  /** The weakest acceptable isolation, if the template's is too weak. */
  isolation?: "container" | "userspace-kernel" | "vm" | "confidential" | undefined;
  /** Cores. This and the next three can only lower the template's limits, and bypass the warm pool. */
  cpu?: number | undefined;
  memoryBytes?: number | undefined;
  processes?: number | undefined;
  diskBytes?: number | undefined;
  /** How long to wait for a node before a NoCapacityError. Default 30, at most 50. */
  waitSeconds?: number | undefined;
}

export interface SandboxInfo {
  id: bigint;
  state: string;
  /** Why the sandbox ended or is ending, such as killed or timeout. Empty while it runs. */
  endReason: string;
  template: string;
  imageDigest: string;
  isolation: string;
  /** True if the sandbox was taken from the warm pool. */
  warm: boolean;
  expiresAt: Date | undefined;
  /** The usage recorded so far, in the unit that each meter's name has. */
  usage: Record<string, Amount>;
  /** The number of egress denials recorded so far. */
  denials: number;
  /** The position of the sandbox's signed receipt in the log. */
  receiptIndex: bigint;
}

/** A program and its arguments, or a string for /bin/sh -c. */
export type Command = string | readonly string[];

export interface CommandOptions extends CallOptions {
  /** Variables to add to the sandbox's. */
  env?: Readonly<Record<string, string>> | undefined;
  /** Default: the sandbox's working directory. */
  cwd?: string | undefined;
  /** Kills the command after this long. Waiting for it then throws a CommandTimeoutError. */
  timeoutMs?: number | undefined;
}

export interface TerminalSize {
  rows: number;
  columns: number;
}

export interface StartOptions extends CommandOptions {
  /** Runs the command on a terminal. All output is then stdout. */
  terminal?: TerminalSize | undefined;
  /** The command does not keep the sandbox from reaching its idle timeout. */
  daemon?: boolean | undefined;
}

export interface WaitOptions extends CallOptions {
  /** Throws a CommandError if the exit code is not 0. */
  check?: boolean | undefined;
  /** More stdout and stderr than this is an OutputLimitError. Default 16 MiB. */
  maxOutputBytes?: number | undefined;
}

export interface RunOptions extends CommandOptions, WaitOptions {
  /** All of standard input. */
  stdin?: string | Uint8Array | undefined;
}

/** Text is UTF-8, with U+FFFD for invalid bytes. */
export interface CommandResult {
  stdout: string;
  stderr: string;
  /** 128 plus the signal's number if a signal ended the command. */
  exitCode: number;
  stdoutBytes: Uint8Array;
  stderrBytes: Uint8Array;
}

export interface CommandOutput {
  stream: "stdout" | "stderr";
  /** A character that is split between two pieces is in the second one's text. */
  text: string;
  data: Uint8Array;
}

export interface ReadFileOptions extends CallOptions {
  /** A larger file is an error. Default 64 MiB, and 1 GiB for download. A directory counts as a tar archive. */
  maxBytes?: number | undefined;
}

export interface DownloadOptions extends ReadFileOptions {
  /**
   * Also creates symbolic links that may point outside the directory. By default, everything else is
   * copied and a SandboxError names these links.
   */
  externalLinks?: boolean | undefined;
}

export interface RemoveOptions extends CallOptions {
  /** Also removes a directory's content. */
  recursive?: boolean | undefined;
}

export interface WriteFileOptions extends CallOptions {
  /** Permission bits. By default an existing file keeps its own, and a new one gets 0o644. */
  mode?: number | undefined;
}

export interface FileInfo {
  name: string;
  type: "file" | "directory" | "symlink" | "other";
  size: number;
  mode: number;
}

/** A command that runs, or recently ran, in a sandbox. */
export interface ProcessInfo {
  id: string;
  /** The program and its arguments, cut to 4 KiB. */
  command: string[];
  running: boolean;
  exitCode: number | undefined;
  startedAt: Date | undefined;
}

export interface RunCodeOptions extends CallOptions {
  /** Calls with the same name share variables and run one at a time. Default "default". */
  context?: string | undefined;
  /** Time until a CommandTimeoutError, including any wait for the kernel. Default 300,000; can be Infinity. */
  timeoutMs?: number | undefined;
  /** More output and results than this, as JSON, is an OutputLimitError. Default 16 MiB. */
  maxOutputBytes?: number | undefined;
  /** Receives output as it arrives, as do the next two. A returned promise is awaited. */
  onStdout?: ((text: string) => unknown) | undefined;
  onStderr?: ((text: string) => unknown) | undefined;
  onResult?: ((result: CodeResult) => unknown) | undefined;
}

/** A value or chart that code displayed. */
export interface CodeResult {
  /** Every format, by MIME type. */
  data: Record<string, unknown>;
  /** True for the value of the code's last expression. */
  isMainResult: boolean;
  text: string | undefined;
  html: string | undefined;
  markdown: string | undefined;
  svg: string | undefined;
  /** In base64, as is jpeg. */
  png: string | undefined;
  jpeg: string | undefined;
}

/** An exception that code raised in a sandbox. */
export interface CodeException {
  name: string;
  value: string;
  traceback: string;
}

/** What one runCode call produced. */
export interface CodeExecution {
  stdout: string;
  stderr: string;
  results: CodeResult[];
  /** The value of the last expression, as text. */
  text: string | undefined;
  error: CodeException | undefined;
  /** The number of the call in its context, from 1. It is 0 if the code did not finish. */
  executionCount: number;
}
