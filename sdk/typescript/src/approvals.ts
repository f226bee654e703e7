// The calls of ApprovalService.

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import { ActionMismatchError, ApprovalExpiredError, errorOfApproval } from "./approval-errors.js";
import type {
  Approval, ApprovalComment, Arguments, AwaitApprovalOptions, Claim, ClaimApprovalOptions, RequestApprovalOptions,
} from "./approval-types.js";
import { openCheckpoint, sealCheckpoint } from "./checkpoint.js";
import { ConflictError, CretoError, InvalidRequestError, NotFoundError, UnavailableError } from "./errors.js";
import type { Fields } from "./fields.js";
import {
  covers, parseArguments, sameArguments, stringifyArguments, toArguments, toParameters, unescapeNames,
} from "./parameters.js";
import type { Call, Transport } from "./transport.js";
import { toDate, toQuantity, toResetTime, toText } from "./values.js";

/** Below the idle timeout of common proxies. */
const POLL_MS = 20_000;
const RETRY_MS = 1000;
/** The time in which the leader usually commits a void. */
const VOID_DELAY_MS = 1000;
/** How long a claim allows its action to start. */
const START_WINDOW_MS = 60_000;
const MAX_TEXT_BYTES = 16 << 10;

/** A request's JSON texts. The server compares numbers as they were written, so these are sent back unchanged. */
const texts = new WeakMap<Approval, { arguments: string; suggested: string }>();
/** The server's claims of newly recorded actions, until they are used. */
const unclaimed = new WeakMap<Approval, Fields>();

/** An option of request for adapters: only find the key's latest request, or throw a NotFoundError. */
export const FIND_ONLY = Symbol("find only");
/** Likewise: the call is paused, so an allowed successor is recorded later, where it runs. */
export const PAUSED = Symbol("paused");
/** Likewise: the key is the adapter's, and calls with other arguments can share it. */
export const SHARED_KEY = Symbol("shared key");

/** A request's body, and the result if policy allows the action. */
interface Posting {
  action: Approval;
  body: Record<string, unknown>;
}

export class Approvals {
  constructor(private readonly api: Transport, private readonly account: (call: Call) => Promise<string>) {}

  async request(call: Call, key: string, operation: string, args: unknown, options: RequestApprovalOptions): Promise<Approval> {
    const { run = "", reason = "", memory = [], ttlSeconds, supersedes = 0n } = options;
    toText(operation, "operation", 1, 64);
    const actual = unescapeNames(toArguments(args));
    let text = stringifyArguments(actual);
    if (ttlSeconds !== undefined && !(Number.isInteger(ttlSeconds) && ttlSeconds >= 1 && ttlSeconds < 2 ** 32)) {
      throw new InvalidRequestError("ttlSeconds must be an integer from 1 to 2^32-1");
    }
    const checkpoint = await sealCheckpoint(options.checkpoint, options.checkpointKey, operation);
    const allowed: Approval = {
      id: 0n, outcome: "allowed", operation, resource: options.resource ?? `account:${await this.account(call)}`, run,
      parameters: toParameters(actual), arguments: actual, response: "", comments: [], url: "", deadline: undefined, notBefore: undefined,
      supersedes: toQuantity(supersedes, "supersedes"),
      checkpoint: (checkpointKey) => openCheckpoint(checkpoint, checkpointKey, operation),
    };
    const body = {
      reason: toText(reason, "reason", 0, MAX_TEXT_BYTES),
      memory: memory.map((item) => toText(item, "a reference in memory", 1, 512)),
      checkpoint: checkpoint.toString("base64"),
      ttl_seconds: ttlSeconds,
      supersedes: String(supersedes),
    };
    if (allowed.supersedes) {
      const edited = await this.get(call, allowed.supersedes);
      if (edited.erasable && edited.suggestedArguments && covers(edited.suggestedArguments, actual)) {
        text = texts.get(edited)?.suggested ?? text;
        allowed.arguments = edited.suggestedArguments;
      }
    }
    const record = options.callToken || (options.record ?? options.idempotencyKey !== undefined);
    const posting = {
      action: allowed,
      body: {
        ...body, ...toOrigin(options), idempotency_key: key, action: toAction(allowed, text, true),
        execution_id: record ? randomUUID() : "", repeatable: !record,
        with_call_token: options.callToken, exclusive: record && !(SHARED_KEY in options),
      },
    };
    return FIND_ONLY in options ? this.#findLatest(call, posting) : this.#postLatest(call, posting, PAUSED in options);
  }

  /**
   * Sends a request, and asks again while it finds a void request. Policy decides again.
   * Every repeat derives the same keys, so the action runs once.
   */
  async #postLatest(call: Call, posting: Posting, paused: boolean): Promise<Approval> {
    for (;;) {
      const response = await this.#post(call, posting.body);
      if (response.flag("allowed")) return response.has("claim") ? toRecorded(posting.action, response) : posting.action;
      const found = readApproval(response);
      if (!found.voided && found.outcome !== "cancelled") return found;
      posting = toSuccessor(posting, found);
      if (paused) posting.body.execution_id = "";
      if (!found.voided) {
        // It has a successor if the policy was restored just before the cancellation below.
        if (!await this.#find(call, posting)) return found;
      } else if (found.outcome !== "cancelled") {
        await this.cancel(call, found).catch(ignoreEnded);
        const current = await this.get(call, found);
        if (current.outcome !== "cancelled") return current;
      }
    }
  }

  async #findLatest(call: Call, posting: Posting): Promise<Approval> {
    let found = await this.#find(call, posting);
    if (!found) throw new NotFoundError("no request has this idempotency key and action");
    while (found.outcome === "cancelled") {
      const successor = await this.#find(call, toSuccessor(posting, found));
      if (!successor) break;
      found = successor;
    }
    return found;
  }

  /**
   * Returns the request with this key and action, without making one. Nodes have no route for this.
   * They return a repeat before they validate a new request, and never log one that reserves 0 units.
   * With new_idempotency_key, a node looks in the current state instead of its own.
   */
  async #find(call: Call, { body }: Posting): Promise<Approval | undefined> {
    try {
      const lookup = { ...body, reserve: [{ meter: "lookup", amount: "0" }], new_idempotency_key: body.idempotency_key };
      return readApproval(await this.#post(call, lookup));
    } catch (error) {
      if (error instanceof InvalidRequestError && error.message.includes("has an amount outside")) return undefined;
      throw error;
    }
  }

  #post(call: Call, body: Posting["body"]): Promise<Fields> {
    return this.api.request(call, this.api.path("/approvals"), body);
  }

  async get(call: Call, approval: Approval | bigint): Promise<Approval> {
    if (isAllowed(approval)) return approval;
    return this.#read(call, approval, "detail");
  }

  /** Reads a request. After a restore, its ID can be unknown or belong to another request. */
  async #read(call: Call, known: Approval | bigint, route: string): Promise<Approval> {
    const path = this.#path(known, route);
    if (!isApproval(known) || !known.requestDigest) return readApproval(await this.api.request(call, path));
    const approval = await this.api.request(call, path).then(readApproval, (error: unknown) => {
      if (!(error instanceof NotFoundError)) throw error;
    });
    if (approval?.requestDigest === known.requestDigest) return approval;
    throw new NotFoundError(`approval request ${known.id} is lost: the cluster was restored from a backup that lacks it`, {
      kind: "request_lost", hint: "check whether the action ran, then request it again",
    });
  }

  async wait(request: Approval | bigint, { timeoutMs = Infinity, onQuestion, signal }: AwaitApprovalOptions): Promise<Approval> {
    if (!(timeoutMs >= 0)) throw new InvalidRequestError("timeoutMs must be at least 0");
    if (isAllowed(request)) return request;
    const deadline = performance.now() + timeoutMs;
    let approval: Approval | undefined;
    let asked: bigint | undefined;
    for (;;) {
      const waitMs = approval ? Math.ceil(Math.max(0, Math.min(POLL_MS, deadline - performance.now()))) : 0;
      const route = `detail?wait_ms=${waitMs}&known_comments=${approval?.comments.length ?? 0}`;
      try {
        approval = await this.#read(this.api.begin({ signal }, waitMs), approval ?? request, route);
        if (approval.outcome === "pending" && approval.voided) {
          // This also slows a caller that loops while the outcome is pending.
          await pause(Math.min(VOID_DELAY_MS, deadline - performance.now()), signal);
          approval = await this.get(this.api.begin({ signal }), approval);
        }
        if (!isWaiting(approval)) return approval;
        asked ??= approval.comments.findLast(({ fromAgent }) => fromAgent)?.index ?? 0n;
        for (const comment of approval.comments) {
          if (comment.fromAgent || comment.index <= asked) continue;
          const answer = await onQuestion?.(comment, approval);
          if (answer) await this.#answer(approval, comment, answer, signal);
          asked = comment.index;
        }
        if (performance.now() >= deadline) return approval;
      } catch (error) {
        if (!(error instanceof UnavailableError) || performance.now() >= deadline) throw error;
        await pause(Math.min(RETRY_MS, deadline - performance.now()), signal);
      }
    }
  }

  async claim(request: Approval | bigint, args: unknown, options: ClaimApprovalOptions): Promise<Claim> {
    const { signal } = options;
    const actual = unescapeNames(toArguments(args));
    for (;;) {
      const approval = await this.get(this.api.begin({ signal }), request);
      if (approval.outcome !== "allowed" && approval.outcome !== "approved") throw errorOfApproval(approval);
      checkCovered(approval, actual);
      if (approval.outcome === "allowed") {
        const claimed = unclaimed.get(approval);
        if (options.callToken && (!approval.recorded || claimed?.text("call_token") === "")) {
          throw new InvalidRequestError("the action has no call token", {
            hint: "pass callToken to requestApproval too",
          });
        }
        if (approval.recorded && !unclaimed.delete(approval)) throw errorOfApproval({ ...approval, outcome: "claimed" });
        return this.#toClaim(approval, claimed, Infinity);
      }
      const action = toAction(approval, texts.get(approval)?.arguments ?? "", approval.erasable);
      const origin = toOrigin(options);
      try {
        // The local clock may be wrong, so the start window is measured from before the claim.
        const startBy = performance.now() + START_WINDOW_MS;
        // The ID is new for each execution. A reused one would succeed as a retry.
        const body = { action, execution_id: randomUUID(), ...origin, with_call_token: options.callToken };
        const response = await this.api.request(this.api.begin({ signal }), this.#path(approval, "claim"), body);
        return this.#toClaim(approval, response.require("fencing_token"), startBy);
      } catch (error) {
        if (hasKind(error, "over", "already_claimed", "not_approved", "restored")) {
          throw errorOfApproval(await this.get(this.api.begin({ signal }), approval));
        }
        if (!hasKind(error, "on_hold")) throw error;
        const left = (approval.notBefore?.getTime() ?? 0) - Date.now();
        await pause(Math.min(Math.max(left, RETRY_MS), START_WINDOW_MS), signal);
      }
    }
  }

  async cancel(call: Call, approval: Approval | bigint): Promise<void> {
    await this.#checkNotLost(call, approval);
    await this.api.request(call, this.#path(approval, "cancel"), {});
  }

  async comment(call: Call, key: string, approval: Approval | bigint, text: string): Promise<void> {
    const body = { text: toText(text, "text", 1, MAX_TEXT_BYTES), idempotency_key: key };
    await this.#checkNotLost(call, approval);
    await this.api.request(call, this.#path(approval, "comments"), body);
  }

  /** Keeps a call that names only the ID from changing another request. */
  async #checkNotLost(call: Call, known: Approval | bigint): Promise<void> {
    if (isApproval(known) && known.requestDigest) await this.#read(call, known, "detail");
  }

  async #answer(approval: Approval, question: ApprovalComment, text: string, signal: AbortSignal | undefined): Promise<void> {
    try {
      await this.comment(this.api.begin({ signal }), `answer/${question.index}`, approval, text);
    } catch (error) {
      // The request was decided meanwhile, or this question already has an answer.
      if (!hasKind(error, "over", "already_claimed", "conflict")) throw error;
    }
  }

  #toClaim(approval: Approval, claimed: Fields | undefined, startBy: number): Claim {
    const fencingToken = claimed?.text("fencing_token") ?? "";
    let used = false;
    const report: Claim["report"] = async (result, options = {}) => {
      used = true;
      if (!fencingToken) return;
      await this.api.request(this.api.begin(options), this.#path(approval, "report"), { fencing_token: fencingToken, result });
    };
    // Throwing would hide the action's own result, and could make the caller run it again.
    const reportOrWarn = (result: "executed" | "failed"): Promise<void> => report(result).catch((error: unknown) => {
      process.emitWarning(`cannot report approval request ${approval.id} as ${result}: ${String(error)}`, "CretoWarning");
    });
    async function run<T>(action: () => T | Promise<T>): Promise<T> {
      if (used) throw new ConflictError(`the claim of approval request ${approval.id} was already used`);
      used = true;
      let result: T;
      try {
        if (performance.now() > startBy) throw new ApprovalExpiredError(approval, "was claimed over a minute ago", "expired");
        result = await action();
      } catch (error) {
        await reportOrWarn("failed");
        throw error;
      }
      await reportOrWarn("executed");
      return result;
    }
    return { approval, fencingToken, callToken: claimed?.text("call_token") || undefined, report, run };
  }

  #path(approval: Approval | bigint, route: string): string {
    const id = toQuantity(isApproval(approval) ? approval.id : approval, "the request ID");
    if (id === 0n) throw new InvalidRequestError("an action that needs no approval has no request");
    return this.api.path(`/approvals/${id}/${route}`);
  }
}

export function hasKind(error: unknown, ...kinds: string[]): boolean {
  return error instanceof CretoError && kinds.includes(error.kind);
}

/** Whether people can still decide the request. */
export function isWaiting({ outcome, voided }: Approval): boolean {
  return outcome === "pending" && !voided;
}

/** Handles the error of a cancellation that came too late. */
export function ignoreEnded(error: unknown): void {
  if (!hasKind(error, "over", "already_claimed")) throw error;
}

/** Returns the request that replaces a void one. That would have run once, so this does even if it is allowed. */
function toSuccessor({ action, body }: Posting, voided: Approval): Posting {
  return {
    action: { ...action, supersedes: 0n },
    body: {
      ...body, idempotency_key: `voided/${voided.requestDigest || voided.id}`, supersedes: "0",
      execution_id: randomUUID(), repeatable: false,
    },
  };
}

function isApproval(value: unknown): value is Approval {
  return typeof value === "object" && value !== null;
}

function isAllowed(approval: Approval | bigint): approval is Approval & { outcome: "allowed" } {
  return isApproval(approval) && approval.outcome === "allowed";
}

/** Sleeps, and rejects with the signal's own reason. */
async function pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
  await sleep(Math.max(0, ms), undefined, { signal }).catch(() => undefined);
  signal?.throwIfAborted();
}

function toAction({ operation, resource, run }: Approval, parameters: string, erasable = false): object {
  return { operation, resource, run, parameters, erasable };
}

function toOrigin({ callId = "", conversation = "" }: ClaimApprovalOptions): object {
  return { call_id: toText(callId, "callId", 0, 512), conversation: toText(conversation, "conversation", 0, 512) };
}

function checkCovered(approval: Approval, actual: Arguments): void {
  const { erasable, arguments: approved } = approval;
  if (erasable && !approved) {
    throw new ActionMismatchError(approval, "has erased parameters; request a new approval with another idempotency key", "arguments_erased");
  }
  if (erasable && approved ? covers(approved, actual) : sameArguments(toParameters(actual), approval.parameters)) return;
  throw new ActionMismatchError(approval, "has other parameters; request an approval for these", "digest_mismatch");
}

/** Returns an allowed action with the ID that the cluster recorded it under, and keeps its claim. */
function toRecorded(allowed: Approval, response: Fields): Approval {
  const detail = response.object("detail");
  const id = detail.object("approval").require("request_id").integer("request_id");
  const recorded = { ...allowed, id, url: detail.text("console_url"), recorded: true, erasable: true };
  unclaimed.set(recorded, response.object("claim").require("fencing_token"));
  return recorded;
}

function readApproval(response: Fields): Approval {
  const detail = response.object("detail").require("outcome");
  const [request, action] = [detail.object("approval"), detail.object("action")];
  const [operation, erasable] = [action.text("operation"), action.flag("erasable")];
  const stored = { arguments: action.text("parameters"), suggested: detail.text("suggested_parameters") };
  const [args, suggested] = [stored.arguments, stored.suggested].map((text) => {
    if (!text) return undefined;
    return erasable ? parseArguments(text) : unescapeNames(parseArguments(text));
  });
  const approval = {
    id: request.require("request_id").integer("request_id"),
    outcome: detail.text("outcome"),
    operation,
    resource: action.text("resource"),
    run: action.text("run"),
    parameters: toParameters(args ?? {}),
    suggestedParameters: detail.text("outcome") === "edited" ? toParameters(suggested ?? {}) : undefined,
    arguments: args,
    suggestedArguments: suggested,
    erasable,
    recorded: request.flag("allowed"),
    response: detail.text("response"),
    comments: detail.objects("comments").map((comment) => ({
      author: (detail.has("names") && detail.object("names").text(comment.text("author"))) || comment.text("author"),
      text: comment.text("text"),
      fromAgent: comment.flag("from_agent"),
      index: comment.integer("index"),
      time: toDate(comment.integer("time_ns")),
    })),
    url: detail.text("console_url"),
    deadline: toResetTime(request.integer("deadline_ns")),
    notBefore: toResetTime(detail.integer("not_before_ns")),
    restoredTo: toResetTime(request.integer("restored_to_ns")),
    voided: detail.flag("voided"),
    requestDigest: request.text("request_digest"),
    supersedes: detail.integer("supersedes"),
    checkpoint: (key?: Uint8Array) => openCheckpoint(detail.bytes("checkpoint"), key, operation),
  } as Approval;
  texts.set(approval, stored);
  return approval;
}
