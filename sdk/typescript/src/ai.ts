// Approvals for Vercel's AI SDK 7: a generation ends with approval requests until people decide.
//
// An approval response in the messages grants nothing: the tool reads the decision from the
// cluster, and claims it for its actual input.

import { AlreadyClaimedError, ApprovalError, errorOfApproval } from "./approval-errors.js";
import { createGate, type Gate } from "./approval-flows.js";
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
  content: { type: "tool-approval-response"; approvalId: string; approved: boolean }[];
}

type Args = [input: object, call: ToolCall];
type Tools = Record<string, { execute?: ((input: never, options: never) => unknown) | undefined }>;
type ApprovalStatus = { type: "user-approval"; reason: string } | "not-applicable";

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
      const gate = createGate(client, (...args: Args) => runTool(execute, args), {
        operation: name, idempotencyKey: (_input, call) => `ai/${position(call)}`,
        ...options.tools?.[name] as ToolOptions<object> | undefined,
        conversation, callId: (_input, call) => call.toolCallId,
      });
      this.#gates.set(name, gate);
      wrapped[name] = { ...tool, execute: (...args: Args) => this.#execute(gate, args) };
      toolApproval[name] = (input, call) => this.#status(gate, [input as object, call]);
    }
    this.tools = wrapped as T;
    this.toolApproval = toolApproval as ToolApprovals<T>["toolApproval"];
  }

  /** Returns the requests of the calls that wait at the end of the messages. */
  async requests(messages: readonly Message[]): Promise<Approval[]> {
    const approvals = await Promise.all(this.#waiting(messages).map(({ gate, args }) => this.#open(gate, args)));
    return approvals.filter((approval) => approval !== undefined);
  }

  /**
   * Waits until all those requests are decided, and returns the message to append. The AI SDK cannot
   * continue with only some. After timeoutMs, it throws an ApprovalPendingError.
   */
  async resume(messages: readonly Message[], options: AwaitApprovalOptions = {}): Promise<ApprovalResponses> {
    checkOptions(options, AWAIT_OPTIONS);
    const waiting = this.#waiting(messages);
    if (waiting.length === 0) throw new InvalidRequestError("the messages do not end with an approval request of these tools");
    await Promise.all((await this.requests(messages)).map(async (request) => {
      const approval = await this.#client.awaitApproval(request, options);
      if (approval.outcome === "pending") throw errorOfApproval(approval);
    }));
    // Also after a denial, which the tool reports.
    return { role: "tool", content: waiting.map(({ approvalId }) => ({ type: "tool-approval-response", approvalId, approved: true })) };
  }

  #waiting(messages: readonly Message[]): { approvalId: string; gate: Gate<Args, unknown>; args: Args }[] {
    const parts = partsOf(messages.slice(messages.findLastIndex(({ role }) => role === "assistant")));
    return parts.flatMap(({ type, approvalId = "", toolCallId = "" }) => {
      const answered = parts.some((part) => part.type === "tool-approval-response" && part.approvalId === approvalId);
      const call = parts.find((part) => part.type === "tool-call" && part.toolCallId === toolCallId);
      const gate = this.#gates.get(call?.toolName ?? "");
      if (type !== "tool-approval-request" || answered || !gate) return [];
      return [{ approvalId, gate, args: [call?.input as object, { toolCallId, messages }] satisfies Args }];
    });
  }

  /** Returns undefined if the cluster refuses the call. The tool then tells the model why. */
  async #open(gate: Gate<Args, unknown>, args: Args): Promise<Approval | undefined> {
    return gate.open(args).catch((error: unknown) => {
      if (!isRefusal(error)) throw error;
      return undefined;
    });
  }

  async #status(gate: Gate<Args, unknown>, args: Args): Promise<ApprovalStatus> {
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

/** Returns the error that the framework shows to the model. */
function notRun(error: Error): Error {
  let text = "This call was not run";
  if (error instanceof AlreadyClaimedError) {
    text = error.approval.outcome === "executed" ? "This call already ran, but its result is no longer available" : `${text} again`;
  }
  return new Error(`${text}: ${error.message}`, { cause: error });
}
