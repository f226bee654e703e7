import { CretoError, type ErrorDetails } from "./errors.js";
import type { CodeExecution, CommandResult } from "./sandbox-types.js";

/** A sandbox cannot do what was asked. The kind gives the reason. */
export class SandboxError extends CretoError {
  /** What the code of a runCode call had produced. */
  declare execution?: CodeExecution;
}
/** No node had room for the sandbox in time. Retry later with a new idempotency key. */
export class NoCapacityError extends SandboxError {}
/** The sandbox has ended. The kind says why, such as timeout, idle or killed. */
export class SandboxEndedError extends SandboxError {
  /** The unread output, if the call ran or waited for a command. The exit code is -1. */
  declare result?: CommandResult;
}
/** The sandbox exceeded its memory limit, which ended it. */
export class MemoryLimitError extends SandboxEndedError {}
/** The sandbox has too many processes to start another. */
export class ProcessLimitError extends SandboxError {}
/** The sandbox has no space left for the file. */
export class DiskLimitError extends SandboxError {}

/** A command failed. The result has the output so far, and the exit code -1 if it had not ended. */
export class CommandError extends SandboxError {
  constructor(message: string, readonly result: CommandResult, details: ErrorDetails) {
    super(message, details);
  }
}

/** The command was killed because of its timeout. */
export class CommandTimeoutError extends CommandError {}
/** The command wrote more than maxOutputBytes. */
export class OutputLimitError extends CommandError {}

const ENDS = [
  "killed", "timeout", "idle", "revoked", "quota_exhausted", "crashed", "node_stopped", "node_lost", "no_capacity",
];
const FAILURES = ["isolation_unavailable", "start_failed", "read_only", "file_error"];
const ERRORS = new Map<string, typeof SandboxError>([
  ...ENDS.map((kind) => [`400 ${kind}`, SandboxEndedError] as const),
  ...FAILURES.map((kind) => [`400 ${kind}`, SandboxError] as const),
  ["400 memory_limit", MemoryLimitError], ["400 process_limit", ProcessLimitError],
  ["400 disk_limit", DiskLimitError], ["429 no_capacity", NoCapacityError],
]);

/** @internal */
export function sandboxErrorType(status: number, kind: string): typeof SandboxError | undefined {
  return ERRORS.get(`${status} ${kind}`);
}
