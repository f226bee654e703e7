// Whole approval flows, built on the client's public calls.

import { createHash, randomUUID } from "node:crypto";

import {
  AlreadyClaimedError, ApprovalEditedError, ApprovalError, ApprovalExpiredError, ApprovalPendingError, errorOfApproval,
} from "./approval-errors.js";
import type {
  Approval, AskHumanOptions, AwaitApprovalOptions, Claim, ClaimApprovalOptions, RequestApprovalOptions, RequireApprovalOptions,
} from "./approval-types.js";
import { FIND_ONLY, hasKind, ignoreEnded, isWaiting, PAUSED, SHARED_KEY } from "./approvals.js";
import { ConfigurationError, ConflictError, DeniedError, InvalidRequestError, NotFoundError } from "./errors.js";
import { AWAIT_OPTIONS, checkOptions, WRITE_OPTIONS } from "./options.js";
import { escapeNames, restoreTypes, toArguments } from "./parameters.js";
import type { CallOptions } from "./types.js";

/** The methods of Client that the flows call. */
interface ApprovalClient {
  requestApproval(operation: string, parameters: object, options: RequestApprovalOptions): Promise<Approval>;
  getApproval(approval: Approval): Promise<Approval>;
  awaitApproval(approval: Approval, options: AwaitApprovalOptions): Promise<Approval>;
  claimApproval(approval: Approval, parameters: object, options: ClaimApprovalOptions): Promise<Claim>;
  cancelApproval(approval: Approval, options?: CallOptions): Promise<void>;
}

export function requireApproval<Args extends [object, ...unknown[]], Result>(
  client: ApprovalClient, fn: (...args: Args) => Result, options: RequireApprovalOptions<Args>,
): (...args: Args) => Promise<Awaited<Result>> {
  const gate = createGate(client, fn, options);
  return function (this: unknown, ...args: Args): Promise<Awaited<Result>> {
    return gate.run(this, args);
  };
}

/** The two halves of requireApproval, for a framework that must know beforehand whether a call waits. */
export interface Gate<Args, Result> {
  /** Opens or finds a call's request. An allowed call is recorded, so pass the result to run, unless it is paused. */
  open(args: Args, paused?: boolean): Promise<Approval>;
  run(self: unknown, args: Args, opened?: Approval): Promise<Awaited<Result>>;
  /** Returns a call's latest request, without opening one. */
  find(args: Args): Promise<Approval | undefined>;
  /** Cancels the open request of a call that will not run, if there is one. */
  cancel(args: Args): Promise<void>;
}

export function createGate<Args extends [object, ...unknown[]], Result>(
  client: ApprovalClient, fn: (...args: Args) => Result, options: RequireApprovalOptions<Args>, sharesKeys = false,
): Gate<Args, Result> {
  if (typeof fn !== "function") throw new InvalidRequestError("requireApproval takes a function");
  checkOptions(options, {
    operation: "string", resource: "derived", run: "derived", reason: "derived", amounts: "string", idempotencyKey: "derived",
    callId: "derived", conversation: "derived", ttlSeconds: "number", followEdits: "boolean", ...AWAIT_OPTIONS,
  });
  const { operation = fn.name, ttlSeconds, followEdits = true, timeoutMs, onQuestion, signal } = options;
  if (!operation) throw new InvalidRequestError("the function has no name", { hint: "pass operation" });

  function describe(args: Args): { origin: ClaimApprovalOptions; request: RequestApprovalOptions } {
    const derive = (name: "resource" | "run" | "reason" | "idempotencyKey" | "callId" | "conversation"): string | undefined => {
      const option = options[name];
      return typeof option === "function" ? option(...args) : option;
    };
    const origin = { callId: derive("callId"), conversation: derive("conversation"), signal };
    const request = {
      resource: derive("resource"), run: derive("run"), reason: derive("reason"),
      memory: options.amounts ? [`creto:amount:${options.amounts}`] : undefined,
      idempotencyKey: scopeKey(derive("idempotencyKey"), origin.conversation), ttlSeconds, record: true, ...origin,
      ...sharesKeys && { [SHARED_KEY]: true },
    };
    return { origin, request };
  }

  async function open(args: Args, paused = false): Promise<Approval> {
    const request = { ...describe(args).request, ...paused && { [PAUSED]: true } };
    return client.requestApproval(operation, escapeNames(toArguments(args[0])), request);
  }

  async function run(self: unknown, args: Args, opened?: Approval): Promise<Awaited<Result>> {
    const { origin, request } = describe(args);
    const resumable = request.idempotencyKey !== undefined;
    // A private copy, so that the caller cannot change the arguments between the claim and the run.
    let parameters = escapeNames(toArguments(args[0]));
    let input = structuredClone(args[0]);
    request.idempotencyKey ??= randomUUID();
    let ask = (): Promise<Approval> => client.requestApproval(operation, parameters, request);
    let approval = opened ?? await ask();
    for (;;) {
      approval = await awaitDecision(client, approval, ask, { timeoutMs, onQuestion, signal }, resumable);
      if (approval.outcome !== "edited" || !followEdits) {
        const claimed = await claim(approval, parameters, origin);
        if ("fencingToken" in claimed) return await claimed.run(() => fn.apply(self, [input, ...args.slice(1)] as Args));
        approval = claimed;
        continue;
      }
      if (!approval.suggestedArguments) throw new ApprovalEditedError(approval, "was edited, and the suggestion has been erased");
      parameters = escapeNames(approval.suggestedArguments);
      input = restoreTypes(approval.suggestedArguments, input, !approval.erasable) as object;
      // With the first key, an edit back to the first parameters would find the first request.
      const edited = approval;
      ask = () => client.requestApproval(operation, parameters, {
        ...request, idempotencyKey: `edit/${edited.id}`, supersedes: edited.id,
      }).catch((error: unknown) => {
        if (!hasKind(error, "already_claimed")) throw error;
        throw new AlreadyClaimedError(edited, "was edited, and the edit was already used", "already_claimed");
      });
      approval = await ask();
    }
  }

  /** Claims a request, or returns it if a restore or a policy change voided its approval. */
  async function claim(approval: Approval, parameters: object, origin: ClaimApprovalOptions): Promise<Claim | Approval> {
    try {
      return await client.claimApproval(approval, parameters, origin);
    } catch (error) {
      if (error instanceof ApprovalPendingError || (error instanceof ApprovalError && error.approval.voided)) return error.approval;
      // Until the void is committed, the new policy itself refuses the claim.
      const current = error instanceof DeniedError || error instanceof ConflictError ? await client.getApproval(approval) : undefined;
      if (current?.voided) return current;
      throw error;
    }
  }

  async function find(args: Args): Promise<Approval | undefined> {
    const request = { ...describe(args).request, [FIND_ONLY]: true };
    return client.requestApproval(operation, escapeNames(toArguments(args[0])), request).catch((error: unknown) => {
      if (!(error instanceof NotFoundError)) throw error;
      return undefined;
    });
  }

  async function cancel(args: Args): Promise<void> {
    const found = await find(args);
    if (found?.outcome === "pending" || found?.outcome === "approved") await client.cancelApproval(found).catch(ignoreEnded);
  }
  return { open, run, find, cancel };
}

/** Keeps conversations apart whose provider gives their tool calls the same IDs. */
function scopeKey(key: string | undefined, conversation: string | undefined): string | undefined {
  if (!key || !conversation) return key;
  return `conversation/${createHash("sha256").update(JSON.stringify([conversation, key])).digest("hex")}`;
}

export async function askHuman(client: ApprovalClient, question: string, options: AskHumanOptions): Promise<string> {
  checkOptions(options, { ttlSeconds: "number", timeoutMs: "number", ...WRITE_OPTIONS });
  const { timeoutMs, ...request } = options;
  const resumable = request.idempotencyKey !== undefined;
  request.idempotencyKey ??= randomUUID();
  const ask = (): Promise<Approval> => client.requestApproval("ask", { question }, { ...request, record: false });
  const approval = await awaitDecision(client, await ask(), ask, { timeoutMs, signal: request.signal }, resumable);
  if (approval.outcome === "allowed") {
    await (await client.claimApproval(approval, { question }, {})).report("failed");
    throw new ConfigurationError("nobody was asked", { hint: 'publish a soft policy for Action::"ask" that names a chain' });
  }
  if (approval.outcome === "responded") return approval.response;
  if (approval.outcome === "approved" || approval.outcome === "lapsed") return "approved";
  throw errorOfApproval(approval);
}

/**
 * Waits for a decision. After a policy change voids the request, ask leads to its successor. A request
 * that nobody can resume is cancelled if the wait ends first.
 */
export async function awaitDecision(
  client: ApprovalClient, request: Approval, ask: () => Promise<Approval>, options: AwaitApprovalOptions, resumable: boolean,
): Promise<Approval> {
  const started = performance.now();
  let { timeoutMs } = options;
  for (;;) {
    if (isWaiting(request)) request = await awaitRequest(client, request, { ...options, timeoutMs }, resumable);
    if (isWaiting(request)) request = await giveUp(client, request, options.timeoutMs);
    if (!request.voided) return request;
    request = await ask();
    if (options.timeoutMs !== undefined) timeoutMs = Math.max(0, started + options.timeoutMs - performance.now());
  }
}

async function awaitRequest(client: ApprovalClient, request: Approval, options: AwaitApprovalOptions, resumable: boolean): Promise<Approval> {
  const approval = await client.awaitApproval(request, options).catch(async (error: unknown) => {
    // The ID of a lost request may belong to another one.
    if (!resumable && !hasKind(error, "request_lost")) {
      await client.cancelApproval(request, { signal: AbortSignal.timeout(2000) }).catch(() => undefined);
    }
    throw error;
  });
  if (resumable && isWaiting(approval)) throw errorOfApproval(approval);
  return approval;
}

/** Cancels a request after a timeout and throws, or returns it if it has ended meanwhile. */
async function giveUp(client: ApprovalClient, request: Approval, timeoutMs: number | undefined): Promise<Approval> {
  await client.cancelApproval(request).catch(ignoreEnded);
  const approval = await client.getApproval(request);
  if (approval.outcome !== "cancelled") return approval;
  throw new ApprovalExpiredError(approval, `was cancelled because nobody decided within ${timeoutMs} ms`, "expired");
}
