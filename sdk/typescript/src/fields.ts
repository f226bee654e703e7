import { decode, encode, rfc8949EncodeOptions } from "cborg";

import { CretoError } from "./errors.js";

type Key = string | number;

function malformed(what: string): CretoError {
  return new CretoError(`cannot read the response: ${what}`, { kind: "bad_response" });
}

/**
 * Reads a JSON object or CBOR map and checks each field's type. Both encodings omit empty fields,
 * so an absent field reads as empty or zero unless it is required.
 */
export class Fields {
  readonly #values: ReadonlyMap<unknown, unknown>;

  constructor(value: unknown) {
    if (typeof value !== "object" || value === null || Array.isArray(value)) {
      throw malformed("it is not an object");
    }
    this.#values = value instanceof Map ? value : new Map(Object.entries(value));
  }

  static fromJson(text: string): Fields {
    try {
      return new Fields(JSON.parse(text));
    } catch {
      throw malformed("it is not a JSON object");
    }
  }

  static fromCbor(bytes: Uint8Array): Fields {
    try {
      return new Fields(decode(bytes, { useMaps: true, strict: true, rejectDuplicateMapKeys: true }));
    } catch {
      throw malformed("it is not a CBOR map");
    }
  }

  has(key: Key): boolean {
    return this.#values.get(key) != null;
  }

  require(...keys: Key[]): this {
    const missing = keys.find((key) => !this.has(key));
    if (missing !== undefined) throw malformed(`field ${missing} is missing`);
    return this;
  }

  raw(key: Key): unknown {
    return this.#values.get(key);
  }

  text(key: Key): string {
    const value = this.raw(key) ?? "";
    if (typeof value !== "string") throw malformed(`field ${key} is not text`);
    return value;
  }

  flag(key: Key): boolean {
    return this.raw(key) === true;
  }

  /** Refuses a JSON number that parsing may have rounded. */
  integer(key: Key): bigint {
    const value = this.raw(key) ?? 0n;
    if (typeof value === "bigint") return value;
    if (typeof value === "number" && Number.isSafeInteger(value)) return BigInt(value);
    if (typeof value === "string" && /^-?\d{1,20}$/.test(value)) return BigInt(value);
    throw malformed(`field ${key} is not an integer`);
  }

  bytes(key: Key): Buffer {
    const value = this.raw(key);
    return value instanceof Uint8Array ? Buffer.from(value) : Buffer.from(this.text(key), "base64");
  }

  object(key: Key): Fields {
    return new Fields(this.require(key).raw(key));
  }

  objects(key: Key): Fields[] {
    return this.#array(key).map((item) => new Fields(item));
  }

  texts(key: Key): string[] {
    return this.#array(key).map((item) => new Fields({ [key]: item }).text(key));
  }

  #array(key: Key): unknown[] {
    const value = this.raw(key) ?? [];
    if (!Array.isArray(value)) throw malformed(`field ${key} is not an array`);
    return value;
  }
}

/** Encodes a value as core deterministic CBOR (RFC 8949, 4.2.1). */
export function encodeCbor(value: unknown): Buffer {
  return Buffer.from(encode(value, rfc8949EncodeOptions));
}

/** Returns a map with integer keys for encodeCbor, without the undefined fields. */
export function cborMap(fields: Record<number, unknown>): Map<number, unknown> {
  const present = Object.entries(fields).filter(([, value]) => value !== undefined);
  return new Map(present.map(([key, value]) => [Number(key), value]));
}
