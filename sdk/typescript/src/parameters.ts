// Converts a function's arguments to JSON and back, as all of Creto's SDKs do. An action's arguments
// are any JSON object. Its parameters are what policies read: JSON without null members, fractions,
// large integers or reserved names.

import { InvalidRequestError } from "./errors.js";
import type { Argument, Arguments, Parameter, Parameters } from "./approval-types.js";

const MAX_BYTES = 1 << 20;
const MAX_DEPTH = 256;
/** The ledger's own context keys. Names that look escaped match too, so that two never share a key. */
const RESERVED = /^(approval|chain_depth|purpose|root_human)_*$/;
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

function isPlain(value: unknown): value is Record<string, unknown> {
  if (typeof value !== "object" || value === null) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Returns the JSON form, with members in a fixed order. */
export function toArguments(args: unknown): Arguments {
  if (!isPlain(args)) throw new InvalidRequestError("parameters must be a plain object");
  return toObject(args, "parameters", 1);
}

function toObject(value: Record<string, unknown>, path: string, depth: number): Arguments {
  const names = Object.keys(value).filter((name) => value[name] !== undefined).sort();
  return Object.fromEntries(names.map((name) => [name, toJson(value[name], `${path}.${name}`, depth + 1)]));
}

function toJson(value: unknown, path: string, depth: number): Argument {
  if (value === null || typeof value === "boolean") return value;
  if (typeof value === "string" && !/\p{Surrogate}/u.test(value)) return value;
  if (typeof value === "number" && Number.isFinite(value)) return value + 0; // turns -0 into 0
  if (typeof value === "bigint") return Number.isSafeInteger(Number(value)) ? Number(value) : String(value);
  if (value instanceof Date && !Number.isNaN(value.getTime())) return value.toISOString();
  if (depth > MAX_DEPTH) throw new InvalidRequestError(`${path.slice(0, 100)} is nested deeper than ${MAX_DEPTH} levels`);
  if (Array.isArray(value)) return Array.from(value, (item, i) => toJson(item, `${path}[${i}]`, depth + 1));
  if (isPlain(value)) return toObject(value, path, depth);
  throw new InvalidRequestError(`${path} cannot be a parameter`, {
    hint: "use valid text, a finite number, a bigint, a boolean, null, a Date, a plain object or an array",
  });
}

/** Returns the form that policies read. */
export function toParameters(args: Arguments): Parameters {
  return escapeNames(toParameter(args) as Parameters);
}

function toParameter(value: Argument): Parameter | null {
  if (typeof value === "number") return Number.isSafeInteger(value) ? value : String(value);
  if (Array.isArray(value)) return value.map(toParameter) as Parameter[];
  if (value === null || typeof value !== "object") return value;
  const members = Object.entries(value).filter(([, member]) => member !== null);
  return Object.fromEntries(members.map(([name, member]) => [name, toParameter(member)])) as Parameters;
}

export function stringifyArguments(args: Arguments): string {
  const text = JSON.stringify(args);
  const size = Buffer.byteLength(text);
  if (size <= MAX_BYTES) return text;
  throw new InvalidRequestError(`parameters have ${size} bytes as JSON, and the limit is ${MAX_BYTES}`, {
    hint: "pass a reference to the data instead",
  });
}

/** Parses arguments. A number that JavaScript would round becomes a string. */
export function parseArguments(text: string): Arguments {
  const digits = (number: string): string => /[1-9](?:[\d.]*[1-9])?/.exec(number.replace(/e.*/i, ""))?.[0].replace(".", "") ?? "";
  const isExact = (token: string): boolean => token.startsWith('"') || digits(token) === digits(String(Number(token)));
  return toArguments(JSON.parse(text.replace(STRING_OR_NUMBER, (token) => isExact(token) ? token : `"${token}"`)));
}

/** Appends an underscore to the reserved names among a function's arguments. */
export function escapeNames<T extends object>(args: T): T {
  return renameReserved(args, (name) => `${name}_`);
}

/** Reverses escapeNames. An object with a reserved name was not escaped, so it stays as it is. */
export function unescapeNames<T extends object>(members: T): T {
  if (Object.keys(members).some((name) => RESERVED.test(name) && !name.endsWith("_"))) return members;
  return renameReserved(members, (name) => name.slice(0, -1));
}

function renameReserved<T extends object>(members: T, rename: (name: string) => string): T {
  return Object.fromEntries(Object.entries(members).map(([name, value]) => [RESERVED.test(name) ? rename(name) : name, value])) as T;
}

export function sameArguments(a: Arguments, b: Arguments): boolean {
  return JSON.stringify(toArguments(a)) === JSON.stringify(toArguments(b));
}

/** Whether actual arguments are the approved ones, or their form for policies. */
export function covers(approved: Arguments, actual: Arguments): boolean {
  return sameArguments(actual, approved) || sameArguments(escapeNames(actual), toParameters(approved));
}

/**
 * Gives a suggested value the types that the original has in the same places. Set keepNulls if the
 * approver could not see the original's null members.
 */
export function restoreTypes(value: Argument, original: unknown, keepNulls: boolean): unknown {
  if (value === null) return null;
  if (Array.isArray(value)) {
    const before: unknown[] = Array.isArray(original) ? original : [];
    return value.map((item, i) => restoreTypes(item, before[Math.min(i, before.length - 1)], keepNulls));
  }
  if (typeof value === "object") {
    const before = new Map(Object.entries(isPlain(original) ? original : {}));
    const members = Object.entries(value).map(([name, member]) => [name, restoreTypes(member, before.get(name), keepNulls)]);
    return Object.fromEntries([...[...before].filter(([, member]) => keepNulls && member === null), ...members]);
  }
  let restored: unknown;
  if (typeof original === "bigint" && /^-?\d+$/.test(String(value))) restored = BigInt(String(value));
  else if (typeof original === "number" && Number.isFinite(Number(value))) restored = Number(value);
  else if (original instanceof Date && !Number.isNaN(Date.parse(String(value)))) restored = new Date(String(value));
  // Only if policies would read it as they read the suggestion.
  return restored !== undefined && toParameter(toJson(restored, "", 0)) === toParameter(value) ? restored : value;
}
