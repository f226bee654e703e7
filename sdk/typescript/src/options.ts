// Checks options objects, because JavaScript callers have no compiler to do it.

import { type CretoError, InvalidRequestError } from "./errors.js";

/** The description of each type for error messages, and its test. */
const TYPES = {
  string: ["a string", (value) => typeof value === "string"],
  number: ["a number", (value) => typeof value === "number"],
  boolean: ["true or false", (value) => typeof value === "boolean"],
  strings: ['an array of strings, such as ["a"]', isStrings],
  urls: ["a string or an array of strings", (value) => typeof value === "string" || isStrings(value)],
  function: ["a function", (value) => typeof value === "function"],
  derived: ["a string or a function", (value) => typeof value === "string" || typeof value === "function"],
  signal: ["an AbortSignal", (value) => value instanceof Object && "throwIfAborted" in value],
  /** For a value that is checked where it is converted. */
  any: ["", () => true],
} satisfies Record<string, [string, (value: unknown) => boolean]>;

/** The type of every option in T. */
export type Schema<T> = Record<keyof T, keyof typeof TYPES>;

function isStrings(value: unknown): boolean {
  return Array.isArray(value) && value.every((item) => typeof item === "string");
}

/** Refuses anything but an object with known options. Errors never quote a value. */
export function checkOptions<T extends object>(
  options: T, schema: Schema<T>, errorType: typeof CretoError = InvalidRequestError,
): void {
  const types = new Map<string, keyof typeof TYPES>(Object.entries(schema));
  const hint = `the options are ${[...types.keys()].join(", ")}`;
  if (Object.prototype.toString.call(options) !== "[object Object]") {
    throw new errorType("options must be a plain object", { hint });
  }
  for (const [name, value] of Object.entries(options)) {
    const type = types.get(name);
    if (type === undefined) throw new errorType(`unknown option ${JSON.stringify(name)}`, { hint });
    const [description, test] = TYPES[type];
    if (value !== undefined && !test(value)) throw new errorType(`${name} must be ${description}`);
  }
}

export const CALL_OPTIONS = { signal: "signal" } as const;
export const WRITE_OPTIONS = { idempotencyKey: "string", ...CALL_OPTIONS } as const;
export const RESERVE_OPTIONS = { ttlSeconds: "number", resume: "boolean", customer: "string", ...WRITE_OPTIONS } as const;
export const AWAIT_OPTIONS = { timeoutMs: "number", onQuestion: "function", ...CALL_OPTIONS } as const;
export const RANGE_OPTIONS = { start: "any", end: "any", ...CALL_OPTIONS } as const;
