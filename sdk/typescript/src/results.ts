// Turns event results and problem responses into values and typed errors.

import {
  AuthenticationError, BudgetExceededError, ConflictError, CretoError, DeniedError, type ErrorDetails,
  InvalidRequestError, NotFoundError, QuotaExceededError,
} from "./errors.js";
import { Fields } from "./fields.js";
import { formatId } from "./ids.js";
import { sandboxErrorType } from "./sandbox-errors.js";
import type { Level } from "./types.js";
import { currencyOf, formatMoney, toDate, toResetTime } from "./values.js";

/** Outcome names by code, as in docs/formats.md. */
const OUTCOMES = [
  "accepted", "denied", "needs_approval", "quota_exhausted", "expired", "revoked", "conflict", "invalid",
  "frozen", "not_found", "not_yet_valid", "unauthorized", "exists", "closed", "weak_suite", "self_approval",
  "limit", "bad_signature", "unsupported", "time_quality", "overflow", "voided", "accepted_flagged",
];
const PERIODS = ["", "hour", "day", "week", "month", "total", "h", "d"];

const ERRORS_BY_STATUS = new Map<number, typeof CretoError>([
  [400, InvalidRequestError], [401, AuthenticationError], [403, DeniedError], [404, NotFoundError],
  [409, ConflictError], [413, InvalidRequestError],
]);
const ERRORS_BY_OUTCOME = new Map<string, typeof CretoError>([
  ["invalid", InvalidRequestError], ["conflict", ConflictError], ["not_found", NotFoundError],
  ["bad_signature", AuthenticationError],
]);

/** What became of one event. */
export interface EventResult {
  /** One of sequenced, duplicate, conflict or invalid. */
  state: string;
  outcome: string;
  index: bigint;
  time: Date;
  detail: Buffer;
  reason: string;
  unpricedMeters: string[];
}

/** Reads the result of a request with one event. */
export function readResult(response: Fields): EventResult {
  const result = (response.objects("results")[0] ?? new Fields({})).require("state", "outcome");
  return {
    state: result.text("state").replace("STATE_", "").toLowerCase(),
    outcome: result.text("outcome"),
    index: result.integer("index"),
    time: toDate(result.integer("time_ns")),
    detail: result.bytes("detail"),
    reason: result.text("reason"),
    unpricedMeters: result.texts("unpriced_meters"),
  };
}

/** Reads the result of an earlier event from its entry in the log. */
export function readStoredResult(event: Fields): EventResult {
  const leaf = Fields.fromCbor(event.bytes("leaf"));
  const code = leaf.object(14).require(1).integer(1);
  return {
    state: "duplicate",
    outcome: OUTCOMES[Number(code)] ?? `outcome ${code}`,
    index: leaf.integer(4),
    time: toDate(leaf.integer(5)),
    detail: event.bytes("detail"),
    reason: "",
    unpricedMeters: [],
  };
}

/** Returns the result if its event took effect, and throws otherwise. */
export function accepted(result: EventResult): EventResult {
  const logged = result.state === "sequenced" || result.state === "duplicate";
  if (logged && (result.outcome === "accepted" || result.outcome === "accepted_flagged")) return result;
  throw errorOfResult(result);
}

function errorOfResult({ state, outcome, detail, reason }: EventResult, status?: number): CretoError {
  if (state === "conflict") {
    return new ConflictError("the idempotency key was used for a different request", { hint: "use a new key", status });
  }
  if (outcome === "quota_exhausted") return errorOfRefusal(Fields.fromCbor(detail), status);
  const type = ERRORS_BY_OUTCOME.get(outcome) ?? (state === "invalid" ? InvalidRequestError : DeniedError);
  const cause = reason || explain(detail);
  return new type(`refused as ${outcome}${cause && `: ${cause}`}`, { kind: outcome, status });
}

/** Finds the text in a refusal's detail: a meter's hint, a delegation rule or a list of policies. */
function explain(detail: Buffer): string {
  try {
    const fields = Fields.fromCbor(detail);
    if (Array.isArray(fields.raw(2))) {
      const policies = fields.texts(2).join(", ");
      return policies === "kill-switch"
        ? "a kill switch stops this agent; ask an administrator or approver, who can run " +
            "`creto kill-switch list` and `creto kill-switch clear`"
        : `blocked by policies ${policies}`;
    }
    return fields.text(8) || fields.text(2).replaceAll("_", " ");
  } catch {
    return "";
  }
}

/** Converts the CBOR detail of the outcome quota_exhausted. */
export function errorOfRefusal(detail: Fields, status?: number): CretoError {
  const meter = detail.text(2);
  const rollingLength = detail.has(14) ? String(detail.integer(14)) : "";
  const refusal = {
    ...levelOf(formatId(detail.bytes(1)), detail.bytes(11).toString("hex")),
    meter,
    period: rollingLength + (PERIODS[Number(detail.integer(10))] ?? "unknown"),
    resetsAt: toResetTime(detail.integer(7)),
  };
  const amounts = <A>(convert: (n: bigint) => A): Record<"limit" | "remaining" | "requested", A> => ({
    limit: convert(detail.integer(3)),
    remaining: convert(detail.integer(6)),
    requested: convert(detail.integer(12)),
  });
  const currency = currencyOf(meter);
  const details = { hint: limitHint(detail.text(8), currency !== undefined), status };
  return currency === undefined
    ? new QuotaExceededError({ ...refusal, ...amounts((n) => n) }, details)
    : new BudgetExceededError({ ...refusal, ...amounts((n) => formatMoney(n, currency)) }, currency, details);
}

/** Names the command that raises a limit. The ledger stores its hints, so they cannot change. */
function limitHint(hint: string, isBudget: boolean): string {
  const advice = isBudget || hint.includes("money budget")
    ? "an administrator can raise the limit with `creto budget set`"
    : "an administrator can raise the limit with `creto quota set`";
  return hint.replace("ask who administers the account for a higher limit (quota.set)", advice);
}

/** Converts the JSON form of a refused reservation. */
function errorOfJsonRefusal(json: Fields, problem: ErrorDetails): CretoError {
  const refusal = {
    ...levelOf(json.text("account"), json.text("link_id")),
    meter: json.text("meter"),
    period: json.text("period"),
    resetsAt: toResetTime(json.integer("resets_at_ns")),
  };
  const amounts = <A>(read: (key: string) => A): Record<"limit" | "remaining" | "requested", A> => ({
    limit: read("limit"),
    remaining: read("remaining"),
    requested: read("requested"),
  });
  const currency = json.text("currency");
  const details = { ...problem, hint: limitHint(problem.hint ?? "", currency !== "") };
  return currency === ""
    ? new QuotaExceededError({ ...refusal, ...amounts((key) => json.integer(key)) }, details)
    : new BudgetExceededError({ ...refusal, ...amounts((key) => json.text(key)) }, currency, details);
}

/** Converts an RFC 9457 problem. The body is empty if the response was not JSON. */
export function errorOfProblem(status: number, problem: Fields): CretoError {
  // Nodes give this answer rather than reveal a tenant to a caller without access.
  if (status === 404 && problem.text("detail") === "not found") {
    return new AuthenticationError("the token is invalid, expired or revoked, or has no access to the tenant", {
      hint: "check the tenant, or get a new token with creto agent renew",
      status,
    });
  }
  const details = { kind: problem.text("kind") || undefined, hint: problem.text("hint"), status };
  if (problem.has("refusal")) return errorOfJsonRefusal(problem.object("refusal"), details);
  if (problem.has("results")) return errorOfResult(readResult(problem), status);
  const type = sandboxErrorType(status, problem.text("kind")) ?? ERRORS_BY_STATUS.get(status) ?? CretoError;
  return new type(problem.text("detail") || `HTTP ${status}`, details);
}

export function levelOf(account: string, linkId: string): { level: Level; levelId: string } {
  return linkId ? { level: "delegation", levelId: linkId } : { level: "account", levelId: account };
}
