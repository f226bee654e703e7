// Lets a tool's input survive saving. When the AI SDK resumes a call, it parses the model's input
// again, and rejects the call unless the result equals the saved input. That fails if JSON has turned
// a Date into a string, or if the schema generates a default.

import { isDeepStrictEqual } from "node:util";

/** A paused call's two parts in the messages. */
export interface SavedCall {
  call: { input?: unknown };
  /** inputSchemaInput is the model's input, if the schema changed it. */
  request: { type: string; inputSchemaInput?: unknown };
}

interface Result {
  value?: unknown;
  success?: boolean;
  issues?: unknown;
}

/** A Standard Schema, such as Zod's, or one from the AI SDK's jsonSchema. */
interface Schema {
  "~standard"?: { validate(value: unknown): Result | PromiseLike<Result> };
  validate?(value: unknown): Result | PromiseLike<Result>;
}

/**
 * Updates a saved call so that the AI SDK accepts it. The JSON form of the input, which people
 * approve, stays the same. Returns false if every parse gives another result.
 */
export async function restoreInput(schema: unknown, { call, request }: SavedCall): Promise<boolean> {
  const given = "inputSchemaInput" in request ? request.inputSchemaInput : call.input;
  const parsed = await parse(schema, given);
  if (parsed === undefined || isDeepStrictEqual(parsed, call.input)) return true;
  const completed = withDefaults(given, toJson(parsed), toJson(call.input));
  const restored = await parse(schema, completed);
  if (isDeepStrictEqual(toJson(restored), toJson(call.input))) {
    call.input = restored;
    request.inputSchemaInput = completed;
    return true;
  }
  // A difference that is stable comes from outside the schema, as from refineToolInput.
  return isDeepStrictEqual(toJson(restored), toJson(await parse(schema, completed)));
}

/** Returns undefined for an invalid value, or a schema that cannot parse. */
async function parse(schema: unknown, value: unknown): Promise<unknown> {
  const isLazy = typeof schema === "function" && !("~standard" in schema);
  const resolved = (isLazy ? (schema as () => unknown)() : schema) as Schema | undefined;
  try {
    const result = await (resolved?.["~standard"] ?? resolved)?.validate?.(structuredClone(value));
    return result?.issues || result?.success === false ? undefined : result?.value;
  } catch {
    return undefined; // the AI SDK reports it
  }
}

/** Adds the saved values of the members that the model omitted, and that now get another default. */
function withDefaults(given: unknown, parsed: unknown, saved: unknown): unknown {
  if (!isObject(given) || !isObject(parsed) || !isObject(saved)) return given;
  if (Array.isArray(given)) return given.map((item, i) => withDefaults(item, parsed[i], saved[i]));
  const generated = Object.entries(saved).filter(([name, value]) => Object.hasOwn(parsed, name) && !isDeepStrictEqual(parsed[name], value));
  const members = Object.entries(given).map(([name, value]) => [name, withDefaults(value, parsed[name], saved[name])] as const);
  return Object.fromEntries([...generated, ...members]);
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null;
}

function toJson(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value ?? null, (_name, member: unknown) => typeof member === "bigint" ? String(member) : member));
}
