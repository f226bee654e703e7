// Converts a function's arguments to an action's parameters and back, as all of Creto's SDKs do.

import { InvalidRequestError } from "./errors.js";
import type { Parameter, Parameters } from "./approval-types.js";

const MAX_DEPTH = 6;
/** The ledger's own context keys. Names that look escaped match too, so that two never share a key. */
const RESERVED = /^(approval|chain_depth|purpose|root_human)_*$/;

function isPlain(value: unknown): value is Record<string, unknown> {
  if (typeof value !== "object" || value === null) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Returns the form that policies read, with members in a fixed order. */
export function toParameters(args: unknown): Parameters {
  if (!isPlain(args)) throw new InvalidRequestError("parameters must be a plain object");
  return toObject(args, "parameters", 1);
}

function toObject(value: Record<string, unknown>, path: string, depth: number): Parameters {
  const names = Object.keys(value).filter((name) => value[name] != null).sort();
  return Object.fromEntries(names.map((name) => [name, toParameter(value[name], `${path}.${name}`, depth + 1)]));
}

function toParameter(value: unknown, path: string, depth: number): Parameter {
  if (typeof value === "boolean") return value;
  if (typeof value === "string" && !/\p{Surrogate}/u.test(value)) return value;
  if (typeof value === "bigint" || (typeof value === "number" && Number.isFinite(value))) {
    return Number.isSafeInteger(Number(value)) ? Number(value) + 0 : String(value); // + 0 turns -0 into 0
  }
  if (value instanceof Date && !Number.isNaN(value.getTime())) return value.toISOString();
  if (depth > MAX_DEPTH) throw new InvalidRequestError(`${path} is nested deeper than ${MAX_DEPTH} levels`);
  if (Array.isArray(value)) return Array.from(value, (item, i) => toParameter(item, `${path}[${i}]`, depth + 1));
  if (isPlain(value)) return toObject(value, path, depth);
  throw new InvalidRequestError(`${path} cannot be a parameter`, {
    hint: "use valid text, a finite number, a bigint, a boolean, a Date, a plain object or an array without null",
  });
}

/** Appends an underscore to the reserved names among a function's arguments. */
export function escapeNames(args: object): object {
  return renameReserved(args, (name) => `${name}_`);
}

/** Reverses escapeNames. */
export function unescapeNames(parameters: object): object {
  return renameReserved(parameters, (name) => name.replace(/_$/, ""));
}

function renameReserved(members: object, rename: (name: string) => string): object {
  return Object.fromEntries(Object.entries(members).map(([name, value]) => [RESERVED.test(name) ? rename(name) : name, value]));
}

export function sameParameters(a: Parameters, b: Parameters): boolean {
  return JSON.stringify(toParameters(a)) === JSON.stringify(toParameters(b));
}

/** Gives a suggested value the types that the original has in the same places. */
export function toArgument(value: Parameter, original: unknown): unknown {
  if (Array.isArray(value)) {
    const before: unknown[] = Array.isArray(original) ? original : [];
    return value.map((item, i) => toArgument(item, before[Math.min(i, before.length - 1)]));
  }
  if (typeof value === "object") {
    const before = new Map(Object.entries(isPlain(original) ? original : {}));
    const members = Object.entries(value).map(([name, member]) => [name, toArgument(member, before.get(name))]);
    return Object.fromEntries([...[...before].filter(([, member]) => member === null), ...members]);
  }
  let restored: unknown;
  if (typeof original === "bigint" && /^-?\d+$/.test(String(value))) restored = BigInt(value);
  else if (typeof original === "number" && Number.isFinite(Number(value))) restored = Number(value);
  else if (original instanceof Date && !Number.isNaN(Date.parse(String(value)))) restored = new Date(String(value));
  // Only if it converts back, because the claim must match the suggestion.
  return restored !== undefined && toParameter(restored, "", 0) === value ? restored : value;
}
