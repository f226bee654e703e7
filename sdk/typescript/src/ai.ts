// Approvals for Vercel's AI SDK 7: a generation ends with approval requests until people decide.
//
// An approval response in the messages grants nothing: the tool reads the decision from the
// cluster, and claims it for its actual input.

import { type SavedCall, restoreInput } from "./ai-input.js";
import { AlreadyClaimedError, ApprovalError, errorOfApproval } from "./approval-errors.js";
import { awaitDecision, createGate, type Gate } from "./approval-flows.js";
import type { Approval, AwaitApprovalOptions, RequireApprovalOptions } from "./approval-types.js";
import type { Client } from "./client.js";
import { DeniedError, InvalidRequestError } from "./errors.js";
import { AWAIT_OPTIONS, checkOptions } from "./options.js";

export { type GatewayOptions, type GatewaySettings, gatewaySettings } from "./gateway.js";

// These types are the parts of the AI SDK's that the adapter reads, so the package builds without it.

export interface Message {
  role: string;
  content: string | readonly { type: string; toolCallId?: string; toolName?: string; approvalId?: string; input?: unknown }[];
}

export interface ToolCall {
  toolCallId: string;
  messages: readonly Message[];
}

export interface ApprovalResponses {
  role: "tool";
  content: { type: "tool-approval-response"; approvalId: string; approved: boolean; reason?: string }[];
}

type Args = [input: object, call: ToolCall];
type Tools = Record<string, { execute?: ((input: never, options: never) => unknown) | undefined; inputSchema?: unknown }>;
type ApprovalStatus = { type: "user-approval"; reason: string } | "not-applicable";

/** A call at which a generation ended, as the messages have it. */
interface PausedCall {
  name: string;
  approvalId: string;
  gate: Gate<Args, unknown>;
  args: Args;
  saved: SavedCall;
}

const UNSTABLE_INPUT = "This call was not run: its schema generates a value, which would change after the approval; "
  + "generate it inside the tool";

/** As for requireApproval. The operation defaults to the tool's name. */
export type ToolOptions<Input> = Omit<RequireApprovalOptions<[input: Input, call: ToolCall]>, "callId" | "conversation">;

export interface ToolApprovalsOptions<T extends Tools> {
  /** The ID of the chat. Its approvals cannot be used in another. */
  conversation: string;
  tools?: { [Name in keyof T]?: ToolOptions<Parameters<NonNullable<T[Name]["execute"]>>[0]> } | undefined;
}

/** Makes tools run only if policy allows the call or people approve it. */
export class ToolApprovals<T extends Tools> {
  /** Pass these two to generateText, streamText or an agent. */
  readonly tools: T;
  readonly toolApproval: Record<keyof T, (input: unknown, call: ToolCall) => Promise<ApprovalStatus>>;
  readonly #client: Client;
  readonly #gates = new Map<string, Gate<Args, unknown>>();
  /** The tools with the application's own idempotency key. Other conversations can share their requests. */
  readonly #ownKeys = new Set<string>();
  /** The approval IDs of the calls that have no open request left. */
  readonly #ended = new Set<string>();
  /** What toolApproval found for the calls that the framework runs next, so that each is recorded once. */
  readonly #opened = new Map<string, Approval>();

  constructor(client: Client, tools: T, options: ToolApprovalsOptions<T>) {
    checkOptions(options, { conversation: "string", tools: "any" });
    const { conversation } = options;
    if (!conversation) throw new InvalidRequestError("conversation is required", { hint: "pass the chat's ID" });
    const unknown = Object.keys(options.tools ?? {}).find((name) => !Object.hasOwn(tools, name));
    if (unknown !== undefined) throw new InvalidRequestError(`there are options for ${unknown}, but no such tool`);
    this.#client = client;
    const wrapped: Tools = {};
    const toolApproval: ToolApprovals<Tools>["toolApproval"] = {};
    for (const [name, tool] of Object.entries(tools)) {
      const execute = tool.execute?.bind(tool) as ((...args: Args) => unknown) | undefined;
      if (!execute) throw new InvalidRequestError(`tool ${name} has no execute function, so it cannot claim an approval`);
      const hasOwnKey = options.tools?.[name]?.idempotencyKey !== undefined;
      const gate = createGate(client, (...args: Args) => runTool(execute, args), {
        operation: name, idempotencyKey: (_input, call) => `ai/${position(call)}`,
        ...options.tools?.[name] as ToolOptions<object> | undefined,
        conversation: hasOwnKey ? undefined : conversation, callId: (_input, call) => call.toolCallId,
      }, !hasOwnKey);
      this.#gates.set(name, gate);
      if (hasOwnKey) this.#ownKeys.add(name);
      wrapped[name] = { ...tool, execute: (...args: Args) => this.#execute(gate, args) };
      toolApproval[name] = (input, call) => this.#status(gate, [input as object, call]);
    }
    this.tools = wrapped as T;
    this.toolApproval = toolApproval as ToolApprovals<T>["toolApproval"];
  }

  /**
   * Returns the requests of the calls that wait at the end of the messages. It cancels those of calls
   * that the conversation has left, or that cannot be resumed.
   */
  async requests(messages: readonly Message[]): Promise<Approval[]> {
    await this.#cancelAbandoned(messages);
    const approvals = await Promise.all(this.#waiting(messages).map(async (call) => {
      await this.#prepare(call);
      // A call whose void request has no successor still needs the answer from resume.
      return await this.#open(call.gate, call.args, true) ?? await call.gate.find(call.args).catch(ignoreRefusal);
    }));
    return approvals.filter((approval) => approval !== undefined);
  }

  /**
   * Waits until all those requests are decided, and returns the message to append. The AI SDK cannot
   * continue with only some. After timeoutMs, it throws an ApprovalPendingError. If a policy change
   * voids a request, this asks again and keeps waiting.
   */
  async resume(messages: readonly Message[], options: AwaitApprovalOptions = {}): Promise<ApprovalResponses> {
    checkOptions(options, AWAIT_OPTIONS);
    const waiting = this.#waiting(messages);
    if (waiting.length === 0) throw new InvalidRequestError("the messages do not end with an approval request of these tools");
    const content = await Promise.all(waiting.map(async (call): Promise<ApprovalResponses["content"][number]> => {
      const response = { type: "tool-approval-response", approvalId: call.approvalId } as const;
      if (!await this.#prepare(call)) return { ...response, approved: false, reason: UNSTABLE_INPUT };
      await this.#awaitDecision(call, options);
      return { ...response, approved: true }; // also after a denial, which the tool reports
    }));
    return { role: "tool", content };
  }

  /** Makes a call's saved input resumable, or else cancels its request and returns false. */
  async #prepare({ name, gate, args, saved }: PausedCall): Promise<boolean> {
    if (await restoreInput(this.tools[name]?.inputSchema, saved)) return true;
    await gate.cancel(args);
    return false;
  }

  async #awaitDecision({ gate, args }: PausedCall, options: AwaitApprovalOptions): Promise<void> {
    const request = await this.#open(gate, args, true);
    if (!request) return;
    await awaitDecision(this.#client, request, () => gate.open(args, true), options, true).catch((error: unknown) => {
      if (!(error instanceof DeniedError)) throw error; // the changed policy forbids the call
    });
  }

  #waiting(messages: readonly Message[]): PausedCall[] {
    const last = messages.findLastIndex(({ role }) => role === "assistant");
    const parts = partsOf(messages.slice(last));
    const answered = parts.filter(({ type }) => type === "tool-approval-response").map(({ approvalId }) => approvalId);
    // A call that the application has given a result stays the last one if the model then says nothing.
    const ended = parts.filter(({ type }) => type === "tool-result").map(({ toolCallId }) => toolCallId);
    return this.#pausedAt(messages, last).filter(({ approvalId, args }) => !answered.includes(approvalId) && !ended.includes(args[1].toolCallId));
  }

  /** Returns the calls of these tools for which a message asks for approval. */
  #pausedAt(messages: readonly Message[], index: number): PausedCall[] {
    const parts = partsOf(messages.slice(index, index + 1));
    return parts.flatMap((request) => {
      const { type, approvalId = "", toolCallId = "" } = request;
      const call = parts.find((part) => part.type === "tool-call" && part.toolCallId === toolCallId);
      const name = call?.toolName ?? "";
      const gate = this.#gates.get(name);
      if (type !== "tool-approval-request" || !call || !gate) return [];
      const args: Args = [call.input as object, { toolCallId, messages: messages.slice(0, index + 1) }];
      return [{ name, approvalId, gate, args, saved: { call, request } }];
    });
  }

  /**
   * Cancels the requests of the latest pause that a prompt or another response has followed. Earlier
   * pauses were handled when that one began.
   */
  async #cancelAbandoned(messages: readonly Message[]): Promise<void> {
    const end = messages.findLastIndex(({ role }) => role === "assistant" || role === "user");
    const index = messages.findLastIndex((_message, i) => i < end && this.#pausedAt(messages, i).length > 0);
    if (index < 0) return;
    for (const { name, approvalId, gate, args } of this.#pausedAt(messages, index)) {
      if (this.#ownKeys.has(name) || this.#ended.has(approvalId)) continue;
      await gate.cancel(args).catch(ignoreRefusal); // such as for erased arguments, which nobody can claim
      this.#ended.add(approvalId);
    }
  }

  /** Returns undefined if the cluster refuses the call. The tool then tells the model why. */
  async #open(gate: Gate<Args, unknown>, args: Args, paused = false): Promise<Approval | undefined> {
    return gate.open(args, paused).catch(ignoreRefusal);
  }

  async #status(gate: Gate<Args, unknown>, args: Args): Promise<ApprovalStatus> {
    await this.#cancelAbandoned(args[1].messages); // first, so that they count in no running total
    const approval = await this.#open(gate, args);
    if (approval?.outcome === "pending") return { type: "user-approval", reason: errorOfApproval(approval).message };
    if (approval?.outcome === "allowed") this.#opened.set(position(args[1]), approval);
    return "not-applicable";
  }

  async #execute(gate: Gate<Args, unknown>, args: Args): Promise<unknown> {
    const opened = this.#opened.get(position(args[1]));
    this.#opened.delete(position(args[1]));
    try {
      const approval = opened ?? await gate.open(args);
      // Only an approval response that did not come from resume gets here early.
      if (approval.outcome === "pending") throw errorOfApproval(approval);
      return await gate.run(undefined, args, approval);
    } catch (error) {
      if (error instanceof ToolFailure) throw error.cause;
      throw isRefusal(error) ? notRun(error) : error;
    }
  }
}

function partsOf(messages: readonly Message[]): Exclude<Message["content"], string> {
  return messages.flatMap(({ content }) => typeof content === "string" ? [] : content);
}

/** Identifies a call in its conversation, even if the provider reuses IDs. */
function position({ toolCallId, messages }: ToolCall): string {
  const earlier = partsOf(messages).filter((part) => part.type === "tool-result" && part.toolCallId === toolCallId);
  return `${earlier.length}/${toolCallId}`;
}

/** Keeps an error of the tool's own code, which has run, from being reported as a refusal. */
class ToolFailure extends Error {}

/** Runs a streaming tool to its end, so that all of it happens within the claim. */
async function runTool(execute: (...args: Args) => unknown, args: Args): Promise<unknown> {
  try {
    const output = await execute(...args);
    if (typeof output !== "object" || output === null || !(Symbol.asyncIterator in output)) return output;
    let last: unknown;
    for await (const value of output as AsyncIterable<unknown>) last = value;
    return last;
  } catch (cause) {
    throw new ToolFailure("the tool failed", { cause });
  }
}

function isRefusal(error: unknown): error is Error {
  return error instanceof ApprovalError || error instanceof DeniedError || error instanceof InvalidRequestError;
}

function ignoreRefusal(error: unknown): undefined {
  if (!isRefusal(error)) throw error;
  return undefined;
}

/** Returns the error that the framework shows to the model. */
function notRun(error: Error): Error {
  let text = "This call was not run";
  let { message } = error;
  if (error instanceof AlreadyClaimedError) {
    // The hint about a new key is for the programmer: a model must not repeat the call.
    message = message.replace(`; ${error.hint}`, "");
    text = error.approval.outcome === "executed" ? "This call already ran, but its result is no longer available" : `${text} again`;
  }
  return new Error(`${text}: ${message}`, { cause: error });
}
