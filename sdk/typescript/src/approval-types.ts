import type { CallOptions, WriteOptions } from "./types.js";

/** A value as approvers see it. */
export type Argument = string | number | boolean | null | Argument[] | Arguments;
export interface Arguments {
  [name: string]: Argument;
}

/** A value as policies read it. Numbers are safe integers. An array keeps the nulls that it was given. */
export type Parameter = string | number | boolean | Parameter[] | Parameters;
export interface Parameters {
  [name: string]: Parameter;
}

export interface ApprovalComment {
  author: string;
  text: string;
  fromAgent: boolean;
  index: bigint;
  time: Date;
}

interface ApprovalFields {
  /** 0 for an allowed action that was not recorded. */
  id: bigint;
  operation: string;
  resource: string;
  run: string;
  parameters: Parameters;
  /** The parameters as approvers see them, unless they were erased. */
  arguments?: Arguments | undefined;
  /** The suggested parameters as the approver wrote them, unless they were erased. */
  suggestedArguments?: Arguments | undefined;
  /** Whether the log has only a digest of the arguments. */
  erasable?: boolean | undefined;
  /** Whether policy allowed the action, and the cluster recorded it without asking anyone. */
  recorded?: boolean | undefined;
  /** The approver's reason for a denial, feedback or answer. */
  response: string;
  comments: ApprovalComment[];
  /** The request's page in the console. May be empty. */
  url: string;
  deadline: Date | undefined;
  /** The earliest claim, once approved. */
  notBefore: Date | undefined;
  /** Set if the cluster was restored to this time while the request was open. Earlier approvals are then void. */
  restoredTo?: Date | undefined;
  /**
   * Whether a policy change voided the request. Repeat requestApproval with the same idempotency key
   * to ask again. The outcome then becomes cancelled.
   */
  voided?: boolean | undefined;
  /** Identifies the request even if a restore gives its ID to another. */
  requestDigest?: string | undefined;
  /** The edited request that this one follows, or 0. */
  supersedes: bigint;
  /** Returns the stored checkpoint. Pass the key if it was encrypted with one. */
  checkpoint(key?: Uint8Array): Promise<Uint8Array | undefined>;
}

export type ApprovalOutcome =
  | "allowed" | "pending" | "approved" | "denied" | "edited" | "responded" | "expired" | "cancelled" | "withdrawn"
  | "lapsed" | "claimed" | "executed" | "failed" | "unknown";

/** A request, or with the outcome allowed, an action that needs none. */
export type Approval = ApprovalFields & (
  | { outcome: "edited"; suggestedParameters: Parameters }
  | { outcome: Exclude<ApprovalOutcome, "edited">; suggestedParameters?: undefined }
);

export interface RequestApprovalOptions extends WriteOptions {
  /** "account:ID" or any name. Default: the agent's account. */
  resource?: string | undefined;
  /** A name for the agent's run. */
  run?: string | undefined;
  /** Shown to approvers as unverified, like the references in memory. */
  reason?: string | undefined;
  memory?: readonly string[] | undefined;
  /** Up to 64 KiB that Approval.checkpoint returns. */
  checkpoint?: Uint8Array | undefined;
  /** 32 bytes with which this process encrypts the checkpoint, so that the cluster cannot read it. */
  checkpointKey?: Uint8Array | undefined;
  /** Ends the request sooner than its chain would. */
  ttlSeconds?: number | undefined;
  /** The edited request whose suggested parameters these are. */
  supersedes?: bigint | undefined;
  /**
   * If policy allows the action, record it as started, so that a repeat with the same key does not
   * run. Pass the result to claimApproval at once. Default: true with an idempotencyKey. False only asks policy.
   */
  record?: boolean | undefined;
  /** The ID that the model's provider gave the tool call. */
  callId?: string | undefined;
  /** The agent's session or thread. */
  conversation?: string | undefined;
  /** Needed if claimApproval will ask for a call token. It implies record. */
  callToken?: boolean | undefined;
}

export interface ClaimApprovalOptions extends CallOptions {
  /** As in RequestApprovalOptions, for the call that runs. Another conversation's approval is refused. */
  callId?: string | undefined;
  conversation?: string | undefined;
  /** Gets a JWT that proves the claim to the API that runs the action. */
  callToken?: boolean | undefined;
}

export interface AwaitApprovalOptions extends CallOptions {
  /** Default: no limit. */
  timeoutMs?: number | undefined;
  /** Called for each unanswered comment by an approver. A returned text is posted as the answer. */
  onQuestion?: ((comment: ApprovalComment, approval: Approval) => string | undefined | Promise<string | undefined>) | undefined;
}

export interface AskHumanOptions extends WriteOptions {
  ttlSeconds?: number | undefined;
  timeoutMs?: number | undefined;
}

/** A text, or a function that computes it from the wrapped function's arguments. */
type Derived<Args extends unknown[]> = string | ((...args: Args) => string) | undefined;

export interface RequireApprovalOptions<Args extends unknown[]> extends AwaitApprovalOptions {
  /** Default: the function's name, which minifiers change. */
  operation?: string | undefined;
  resource?: Derived<Args>;
  run?: Derived<Args>;
  reason?: Derived<Args>;
  /** The units of arguments that are money, such as "amount: EUR, scale 2". Shown as unverified; a rule's @amount overrides them. */
  amounts?: string | undefined;
  /** Identifies one use, such as a tool call's ID, so that it can resume and runs at most once. Default: random. */
  idempotencyKey?: Derived<Args>;
  callId?: Derived<Args>;
  /** Binds the idempotency key and the approval to a session or thread. */
  conversation?: Derived<Args>;
  ttlSeconds?: number | undefined;
  /** Default: true. If false, an edit is an ApprovalEditedError. */
  followEdits?: boolean | undefined;
}

/** The permission to run an action once. */
export interface Claim {
  approval: Approval;
  /** Empty for an allowed action that was not recorded. */
  fencingToken: string;
  /** With the callToken option, the bearer token for the API that runs the action. */
  callToken?: string | undefined;
  /** Records how the action ended. It is safe to repeat. */
  report(result: "executed" | "failed", options?: CallOptions): Promise<void>;
  /** Runs the action and reports it as executed, or as failed if it throws. */
  run<T>(action: () => T | Promise<T>): Promise<T>;
}
