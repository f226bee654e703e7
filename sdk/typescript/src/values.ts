// Checks and conversions of quantities, money, times and text. Only a number that is money is rounded.

import { InvalidRequestError } from "./errors.js";
import type { Amount, Money } from "./types.js";

const MAX_QUANTITY = 2n ** 63n - 1n;
export const MONEY_SCALE = 9;
export const NS_PER_MS = 1_000_000n;
const ROUNDED_UP = new Intl.NumberFormat("en-US", { maximumFractionDigits: MONEY_SCALE, roundingMode: "ceil", useGrouping: false });

/** A meter stores 10^-scale of the unit that has this symbol. */
export interface Scale {
  scale: number;
  symbol: string;
}

/** ISO 4217 codes. The listed ones are missing from the tables of some Node versions. */
const CURRENCIES = new Set([...Intl.supportedValuesOf("currency"), "SLE", "UYW", "VED", "XCG", "ZWG"]);

/** ISO 4217 exponents other than 2. Intl's differ for some currencies. */
const PLACES: [number, string][] = [
  [0, "BIF CLP DJF GNF ISK JPY KMF KRW PYG RWF UGX UYI VND VUV XAF XOF XPF"],
  [3, "BHD IQD JOD KWD LYD OMR TND"],
  [4, "CLF UYW"],
];

/** Describes a rejected value for an error message. */
function show(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(value.slice(0, 64));
  return typeof value === "number" || typeof value === "bigint" ? String(value) : typeof value;
}

export function toQuantity(value: unknown, name: string, hint = "use a bigint above Number.MAX_SAFE_INTEGER"): bigint {
  const n = typeof value === "number" && Number.isSafeInteger(value) ? BigInt(value) : value;
  if (typeof n !== "bigint" || n < 0n || n > MAX_QUANTITY) {
    throw new InvalidRequestError(`${name} must be an integer from 0 to 2^63-1, got ${show(value)}`, { hint });
  }
  return n;
}

/** Converts money to the billionths that a money meter counts. */
export function parseMoney(value: unknown, name: string): bigint {
  if (typeof value !== "number" || !(value >= 0 && value < Infinity)) return parseDecimal(value, name, MONEY_SCALE);
  // A number has 15 reliable digits, so 0.1 + 0.2 is 0.3. What is below a billionth is rounded up.
  return parseDecimal(ROUNDED_UP.format(Math.abs(value).toPrecision(15) as `${number}`), name, MONEY_SCALE);
}

/** Converts an amount of a meter to the integer that the ledger stores. */
export function parseAmount(value: unknown, meter: string, { scale, symbol }: Scale): bigint {
  if (scale > 0 && typeof value === "string") {
    return parseDecimal(symbol && value.endsWith(symbol) ? value.slice(0, -symbol.length).trimEnd() : value, meter, scale);
  }
  const n = toQuantity(value, meter, scale > 0 ? `write a string, such as "2.5 ${symbol}"` : undefined);
  if (scale === 0 || n === 0n) return n;
  throw new InvalidRequestError(`${n} of ${meter} has two readings, because the meter stores fractions`, {
    hint: `write "${n} ${symbol}" or "${formatDecimal(n, scale, 0)} ${symbol}"`,
  });
}

/** Seconds under such a name would be read as nanoseconds. */
function isNanoseconds(meter: string, { scale, symbol }: Scale): boolean {
  return meter.endsWith("_ns") && scale === 9 && symbol === "s";
}

/** Converts an integer that the ledger stores to the amount of a result. */
export function toAmount(units: bigint, meter: string, scale: Scale): Amount {
  return scale.scale === 0 || isNanoseconds(meter, scale) ? units : formatDecimal(units, scale.scale, 0);
}

/** Returns what the result of toAmount counts. It is empty for a meter without a definition. */
export function unitOf(meter: string, scale: Scale): string {
  return isNanoseconds(meter, scale) ? "ns" : scale.symbol;
}

function parseDecimal(value: unknown, name: string, scale: number): bigint {
  const [, whole, fraction = ""] = typeof value === "string" && /^(\d{1,20})(?:\.(?=\d)(\d{0,20}?)0*)?$/.exec(value) || [];
  if (whole === undefined || fraction.length > scale) {
    throw new InvalidRequestError(`${name} must be a decimal with at most ${scale} places, such as "0.5", got ${show(value)}`);
  }
  const units = BigInt(whole + fraction.padEnd(scale, "0"));
  if (units > MAX_QUANTITY) throw new InvalidRequestError(`${name} ${show(value)} is above ${formatDecimal(MAX_QUANTITY, scale, 0)}`);
  return units;
}

function formatDecimal(units: bigint, scale: number, places: number): string {
  const digits = units.toString().padStart(scale + 1, "0");
  const fraction = digits.slice(-scale).replace(/0+$/, "").padEnd(places, "0");
  return digits.slice(0, -scale) + (fraction && `.${fraction}`);
}

/** Writes a stored integer for a request. It has four places or more, because 1.500 has two readings. */
export function spellAmount(units: bigint, scale: number): string {
  return scale === 0 ? String(units) : formatDecimal(units, scale, 4);
}

/** Formats billionths with at least the currency's usual decimal places, as nodes do. */
export function formatMoney(units: bigint, currency: string): Money {
  return formatDecimal(units, MONEY_SCALE, PLACES.find(([, codes]) => codes.includes(currency))?.[0] ?? 2);
}

export function toCurrency(value: unknown = "USD"): string {
  const code = typeof value === "string" ? value.toUpperCase() : "";
  if (!CURRENCIES.has(code)) {
    throw new InvalidRequestError(`currency ${show(value)} is not an ISO 4217 code, such as USD`);
  }
  return code;
}

export function moneyMeter(currency: string): string {
  return `cost_${currency.toLowerCase()}`;
}

/** Returns the currency of a money meter. A name such as cost_gpu has none. */
export function currencyOf(meter: string): string | undefined {
  const code = /^cost_([a-z]{3})$/.exec(meter)?.[1]?.toUpperCase();
  return code !== undefined && CURRENCIES.has(code) ? code : undefined;
}

export function toMeter(value: unknown): string {
  if (typeof value !== "string" || !/^[a-z][a-z0-9_.-]{0,63}$/.test(value)) {
    throw new InvalidRequestError(`meter ${show(value)} does not match [a-z][a-z0-9_.-]{0,63}`);
  }
  return value;
}

/** Also rejects lone surrogates: UTF-8 would replace them, making different strings equal. */
export function toText(value: unknown, name: string, minBytes: number, maxBytes: number): string {
  if (typeof value === "string" && !/\p{Surrogate}/u.test(value)) {
    const bytes = Buffer.byteLength(value);
    if (bytes >= minBytes && bytes <= maxBytes) return value;
  }
  throw new InvalidRequestError(`${name} must be valid Unicode text of ${minBytes} to ${maxBytes} bytes`);
}

/** Returns a copy of bytes, or text as UTF-8. */
export function toBytes(value: unknown, name: string): Buffer {
  if (value instanceof Uint8Array) return Buffer.from(value);
  if (typeof value === "string" && !/\p{Surrogate}/u.test(value)) return Buffer.from(value);
  throw new InvalidRequestError(`${name} must be a Uint8Array or valid Unicode text`);
}

export function toInteger(value: unknown, name: string, min: number, max = Number.MAX_SAFE_INTEGER): number {
  if (typeof value === "number" && Number.isInteger(value) && value >= min && value <= max) return value;
  throw new InvalidRequestError(`${name} must be an integer from ${min} to ${max}`);
}

/** Returns the entries of a plain object. Object.entries would read a Map as empty. */
export function toEntries(value: unknown, name: string, max: number): [string, unknown][] {
  if (Object.prototype.toString.call(value) !== "[object Object]") {
    throw new InvalidRequestError(`${name} must be a plain object`);
  }
  const entries = Object.entries(value as object);
  if (entries.length > max) {
    throw new InvalidRequestError(`${name} has ${entries.length} entries; the limit is ${max}`);
  }
  return entries;
}

export function toNanoseconds(value: unknown, name: string): bigint {
  const ms = value instanceof Date ? value.getTime() : NaN;
  if (!(ms >= 0) || BigInt(ms) * NS_PER_MS > MAX_QUANTITY) {
    throw new InvalidRequestError(`${name} must be a Date from 1970 to 2262`);
  }
  return BigInt(ms) * NS_PER_MS;
}

export function toDate(ns: bigint): Date {
  return new Date(Number(ns / NS_PER_MS));
}

/** Converts a reset time, in which 0 means never. */
export function toResetTime(ns: bigint): Date | undefined {
  return ns === 0n ? undefined : toDate(ns);
}
