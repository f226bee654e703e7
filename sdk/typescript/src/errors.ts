import type { Level, Limit, Money } from "./types.js";

export interface ErrorDetails {
  kind?: string | undefined;
  hint?: string | undefined;
  status?: number | undefined;
  cause?: unknown;
}

/** Masks tokens, which reach messages when one is passed in place of a name or a path. */
function redact(text: string): string {
  return text.replace(/creto-(api|read)-[\w-]{20,}/g, "creto-$1-[redacted]");
}

/** The base class of every error that the client throws. */
export class CretoError extends Error {
  protected static readonly defaultKind: string = "internal";

  /** Machine-readable cause, such as quota_exhausted or revoked. */
  readonly kind: string;
  /** What the caller can do. May be empty. */
  readonly hint: string;
  /** HTTP status, if the error came from one. */
  readonly status: number | undefined;
  /** The key of a failed write. */
  idempotencyKey: string | undefined;

  constructor(message: string, { kind, hint, status, cause }: ErrorDetails = {}) {
    super(redact(hint ? `${message}; ${hint}` : message), cause === undefined ? {} : { cause });
    this.name = new.target.name;
    this.kind = kind ?? new.target.defaultKind;
    this.hint = redact(hint ?? "");
    this.status = status;
  }
}

/** The options, environment, credential files or TLS certificates are wrong. */
export class ConfigurationError extends CretoError {
  protected static override readonly defaultKind = "configuration";
}

/** The token is missing, expired or revoked. */
export class AuthenticationError extends CretoError {
  protected static override readonly defaultKind = "unauthenticated";
}

/** A role, policy or delegation forbids the request. */
export class DeniedError extends CretoError {
  protected static override readonly defaultKind = "denied";
}

/** The object does not exist. */
export class NotFoundError extends CretoError {
  protected static override readonly defaultKind = "not_found";
}

/** The idempotency key or reservation was already used with different content. */
export class ConflictError extends CretoError {
  protected static override readonly defaultKind = "conflict";
}

/** An argument is invalid. Nothing was recorded. */
export class InvalidRequestError extends CretoError {
  protected static override readonly defaultKind = "invalid";
}

/** No node completed the call in time. A write may have taken effect; retry with the same key. */
export class UnavailableError extends CretoError {
  protected static override readonly defaultKind = "unavailable";
}

export interface Refusal<Amount> extends Omit<Limit<Amount>, "mode" | "used" | "reserved"> {
  requested: Amount;
}

/** A quota or budget has too little left. The refusal is final for its idempotency key. */
export class LimitExceededError<Amount extends bigint | Money = bigint | Money> extends CretoError {
  protected static override readonly defaultKind = "quota_exhausted";

  readonly level: Level;
  /** ID of the account or delegation that refused. */
  readonly levelId: string;
  readonly meter: string;
  readonly period: string;
  readonly limit: Amount;
  readonly remaining: Amount;
  readonly requested: Amount;
  /** Undefined if waiting does not help. */
  readonly resetsAt: Date | undefined;

  constructor(refusal: Refusal<Amount>, details?: ErrorDetails, unit = refusal.meter) {
    const { level, levelId, period, limit, remaining, requested, resetsAt } = refusal;
    const until = resetsAt ? ` until ${resetsAt.toISOString()}` : "";
    super(
      `cannot spend ${requested} ${unit}: ${level} ${levelId} has ${remaining} left of ` +
        `${limit} ${unit}/${period}${until}`,
      details,
    );
    this.level = level;
    this.levelId = levelId;
    this.meter = refusal.meter;
    this.period = period;
    this.limit = limit;
    this.remaining = remaining;
    this.requested = requested;
    this.resetsAt = resetsAt;
  }
}

/** Its amounts are in the meter's unit, as decimal strings if the meter has a scale. */
export class QuotaExceededError extends LimitExceededError {}

export class BudgetExceededError extends LimitExceededError<Money> {
  readonly currency: string;

  constructor(refusal: Refusal<Money>, currency: string, details?: ErrorDetails) {
    super(refusal, details, currency);
    this.currency = currency;
  }
}
