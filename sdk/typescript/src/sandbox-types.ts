import type { CallOptions, WriteOptions } from "./types.js";

export interface SandboxOptions extends WriteOptions {
  /** The sandbox ends after this long unless it is extended. Default 600, at most a day. */
  timeoutSeconds?: number | undefined;
  /** Ends the sandbox after this long without a command or file call. */
  idleTimeoutSeconds?: number | undefined;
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
  /** The usage recorded so far, by meter. */
  usage: Record<string, bigint>;
  /** The number of egress denials recorded so far. */
  denials: number;
  /** The position of the sandbox's signed receipt in the log. */
  receiptIndex: bigint;
}

/** A program and its arguments, or a string for /bin/sh -c. */
export type Command = string | readonly string[];

export interface CommandOptions extends CallOptions {
  /** Variables to add to the image's. */
  env?: Readonly<Record<string, string>> | undefined;
  /** Default: the sandbox's home directory. */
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
  /** A larger file is an error. Default 64 MiB, and 1 GiB for download. */
  maxBytes?: number | undefined;
}

export interface WriteFileOptions extends CallOptions {
  /** Permission bits. Default 0o644. */
  mode?: number | undefined;
}

export interface FileInfo {
  name: string;
  type: "file" | "directory" | "symlink" | "other";
  size: number;
  mode: number;
}
