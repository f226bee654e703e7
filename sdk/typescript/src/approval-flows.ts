// Whole approval flows, built on the client's public calls.

import { createHash } from "node:crypto";

import {
  AlreadyClaimedError, ApprovalEditedError, ApprovalExpiredError, ApprovalPendingError, errorOfApproval,
} from "./approval-errors.js";
import type {
  Approval, AskHumanOptions, AwaitApprovalOptions, Claim, ClaimApprovalOptions, RequestApprovalOptions, RequireApprovalOptions,
} from "./approval-types.js";
import { hasKind } from "./approvals.js";
import { ConfigurationError, InvalidRequestError } from "./errors.js";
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
  /** Opens or finds a call's request. An allowed call is recorded, so pass the result to run. */
  open(args: Args): Promise<Approval>;
  run(self: unknown, args: Args, opened?: Approval): Promise<Awaited<Result>>;
}

export function createGate<Args extends [object, ...unknown[]], Result>(
  client: ApprovalClient, fn: (...args: Args) => Result, options: RequireApprovalOptions<Args>,
): Gate<Args, Result> {
  if (typeof fn !== "function") throw new InvalidRequestError("requireApproval takes a function");
  checkOptions(options, {
    operation: "string", resource: "derived", run: "derived", reason: "derived", amounts: "string", idempotencyKey: "derived",
    callId: "derived", conversation: "derived", ttlSeconds: "number", followEdits: "boolean", once: "boolean", ...AWAIT_OPTIONS,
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
      once: options.once ?? origin.callId !== undefined,
    };
    return { origin, request };
  }

  async function open(args: Args): Promise<Approval> {
    return client.requestApproval(operation, escapeNames(toArguments(args[0])), describe(args).request);
  }

  async function run(self: unknown, args: Args, opened?: Approval): Promise<Awaited<Result>> {
    const { origin, request } = describe(args);
    const resumable = request.idempotencyKey !== undefined;
    // A private copy, so that the caller cannot change the arguments between the claim and the run.
    let parameters = escapeNames(toArguments(args[0]));
    let input = structuredClone(args[0]);
    let approval = opened ?? await client.requestApproval(operation, parameters, request);
    for (;;) {
      approval = await awaitDecision(client, approval, { timeoutMs, onQuestion, signal }, resumable);
      if (approval.outcome !== "edited" || !followEdits) {
        const claim = await client.claimApproval(approval, parameters, origin).catch((error: unknown) => {
          if (!(error instanceof ApprovalPendingError)) throw error;
          approval = error.approval; // a restore voided the approval
        });
        if (claim) return await claim.run(() => fn.apply(self, [input, ...args.slice(1)] as Args));
        continue;
      }
      if (!approval.suggestedArguments) throw new ApprovalEditedError(approval, "was edited, and the suggestion has been erased");
      parameters = escapeNames(approval.suggestedArguments);
      input = restoreTypes(approval.suggestedArguments, input, !approval.erasable) as object;
      // With the first key, an edit back to the first parameters would find the first request.
      const edited = approval;
      approval = await client.requestApproval(operation, parameters, {
        ...request, idempotencyKey: `edit/${edited.id}`, supersedes: edited.id,
      }).catch((error: unknown) => {
        if (!hasKind(error, "already_claimed")) throw error;
        throw new AlreadyClaimedError(edited, "was edited, and the edit was already used", "already_claimed");
      });
    }
  }
  return { open, run };
}

/** Keeps conversations apart whose provider gives their tool calls the same IDs. */
function scopeKey(key: string | undefined, conversation: string | undefined): string | undefined {
  if (!key || !conversation) return key;
  return `conversation/${createHash("sha256").update(JSON.stringify([conversation, key])).digest("hex")}`;
}

export async function askHuman(client: ApprovalClient, question: string, options: AskHumanOptions): Promise<string> {
  checkOptions(options, { ttlSeconds: "number", timeoutMs: "number", ...WRITE_OPTIONS });
  const { timeoutMs, ...request } = options;
  const asked = await client.requestApproval("ask", { question }, request);
  if (asked.outcome === "allowed") {
    throw new ConfigurationError("nobody was asked", { hint: 'publish a soft policy for Action::"ask" that names a chain' });
  }
  const approval = await awaitDecision(client, asked, { timeoutMs, signal: request.signal }, request.idempotencyKey !== undefined);
  if (approval.outcome === "responded") return approval.response;
  if (approval.outcome === "approved" || approval.outcome === "lapsed") return "approved";
  throw errorOfApproval(approval);
}

/** Waits for a decision. A request that nobody can resume is cancelled if the wait ends first. */
async function awaitDecision(client: ApprovalClient, request: Approval, options: AwaitApprovalOptions, resumable: boolean): Promise<Approval> {
  if (request.outcome !== "pending") return request;
  let approval = await client.awaitApproval(request, options).catch(async (error: unknown) => {
    // The ID of a lost request may belong to another one.
    if (!resumable && !hasKind(error, "request_lost")) {
      await client.cancelApproval(request, { signal: AbortSignal.timeout(2000) }).catch(() => undefined);
    }
    throw error;
  });
  if (approval.outcome !== "pending") return approval;
  if (resumable) throw errorOfApproval(approval);
  await client.cancelApproval(approval).catch((error: unknown) => {
    if (!hasKind(error, "over")) throw error;
  });
  approval = await client.getApproval(approval);
  if (approval.outcome !== "cancelled") return approval;
  throw new ApprovalExpiredError(approval, `was cancelled because nobody decided within ${options.timeoutMs} ms`, "expired");
}
