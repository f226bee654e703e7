import type { Approval, ApprovalOutcome } from "./approval-types.js";
import { CretoError } from "./errors.js";

/** A request does not allow its action to run. */
export class ApprovalError extends CretoError {
  constructor(readonly approval: Approval, problem: string, kind: string = approval.outcome, hint?: string) {
    super(`approval request ${approval.id} for ${approval.operation} ${problem}`, { kind, hint });
  }
}

/** An approver denied the request, answered it with feedback, or withdrew an approval. */
export class ApprovalDeniedError extends ApprovalError {}
/** An approver suggested other parameters. */
export class ApprovalEditedError extends ApprovalError {}
/** Nobody decided in time, or the approval was not used in time. */
export class ApprovalExpiredError extends ApprovalError {}
export class ApprovalCancelledError extends ApprovalError {}
/** The wait ended. The same idempotency key resumes the request. */
export class ApprovalPendingError extends ApprovalError {}
/** An earlier call used the approval or the key, so the action may have run. */
export class AlreadyClaimedError extends ApprovalError {
  constructor(approval: Approval, problem: string, kind?: string) {
    super(approval, problem, kind, approval.outcome === "executed"
      ? "the action has run, so use a new idempotency key only for another action"
      : "check whether the action took effect, and if it did not, request it with a new idempotency key");
  }
}
/** The actual parameters are not the approved ones. */
export class ActionMismatchError extends ApprovalError {}

const ERRORS: Partial<Record<ApprovalOutcome, typeof ApprovalError>> = {
  pending: ApprovalPendingError, edited: ApprovalEditedError, cancelled: ApprovalCancelledError,
  denied: ApprovalDeniedError, responded: ApprovalDeniedError, withdrawn: ApprovalDeniedError,
  expired: ApprovalExpiredError, lapsed: ApprovalExpiredError,
  claimed: AlreadyClaimedError, executed: AlreadyClaimedError, failed: AlreadyClaimedError, unknown: AlreadyClaimedError,
};

/** @internal */
export function errorOfApproval(approval: Approval): ApprovalError {
  const { outcome, response, url } = approval;
  const type = ERRORS[outcome] ?? ApprovalError;
  if (type === AlreadyClaimedError) return new type(approval, `was already used; its state is ${outcome}`, "already_claimed");
  if (approval.voided) return new type(approval, "was voided by a policy change; request the action again");
  const state = outcome === "responded" ? "was answered with feedback" : `is ${outcome}`;
  return new type(approval, state + (response && `: ${response}`) + (url && outcome === "pending" ? `; see ${url}` : ""));
}
