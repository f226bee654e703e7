import { randomUUID } from "node:crypto";

import { askHuman, requireApproval } from "./approval-flows.js";
import type {
  Approval, AskHumanOptions, AwaitApprovalOptions, Claim, ClaimApprovalOptions, RequestApprovalOptions, RequireApprovalOptions,
} from "./approval-types.js";
import { Approvals } from "./approvals.js";
import { type Config, READ_TOKEN_PREFIX, resolveConfig, type Scope } from "./config.js";
import {
  ConfigurationError, ConflictError, CretoError, DeniedError, InvalidRequestError, NotFoundError, QuotaExceededError,
} from "./errors.js";
import type { Fields } from "./fields.js";
import { AWAIT_OPTIONS, CALL_OPTIONS, checkOptions, RANGE_OPTIONS, RESERVE_OPTIONS, WRITE_OPTIONS } from "./options.js";
import { readBudgets, readCost, readQuotas, readUsage, timeRange, usageParameters } from "./queries.js";
import { Reservation } from "./reservation.js";
import { accepted, type EventResult, readResult } from "./results.js";
import type { SandboxInfo, SandboxOptions } from "./sandbox-types.js";
import { Sandbox } from "./sandbox.js";
import { SigningWriter } from "./signing-writer.js";
import { TokenWriter } from "./token-writer.js";
import { type Call, Transport } from "./transport.js";
import type {
  Amount, Budget, CallOptions, ClientOptions, Cost, CostQuery, CustomerOptions, LimitQuery, ModelResponse, Money, Quantity, Quota, QuotaQuery,
  Recorded, RecordOptions, ReserveBudgetOptions, ReserveOptions, SubAgentOptions, UsageQuery, UsageRow, WriteOptions,
} from "./types.js";
import {
  currencyOf, formatMoney, moneyMeter, parseAmount, parseMoney, type Scale, toAmount, toCurrency, toEntries, toMeter, toQuantity, toText,
  unitOf,
} from "./values.js";
import type { Unit, Writer } from "./writer.js";

const MAX_QUANTITIES = 32;
const MAX_DIMS = 16;
const MAX_DIM_BYTES = 128;
const MAX_KEY_BYTES = 512;
const MAX_TTL_SECONDS = 86_400;
/** How long a meter's scale is used without another request. */
const SCALE_MS = 60_000;

/** Passes a sub-agent's settings to the constructor without making them a public option. */
const subAgentConfigs = new WeakMap<ClientOptions, Config>();

/** A client of Creto's HTTP API. Create one and share it; calls may run concurrently. */
export class Client {
  readonly #config: Config;
  readonly #api: Transport;
  readonly #writer: Writer;
  readonly #approvals: Approvals;
  readonly #account: string | undefined;
  readonly #readOnly: boolean;
  readonly #agent: Scope | undefined;
  readonly #scales = new Map<string, Scale & { until: number }>();
  /** The account and delegation of a token. A new token can have a new delegation. */
  #scope: (Scope & { token: string }) | undefined;

  /** Reads the options, environment and credential files. It sends no request. */
  constructor(options: ClientOptions = {}) {
    const config = subAgentConfigs.get(options) ?? resolveConfig(options);
    this.#config = config;
    const { agent } = config;
    this.#api = new Transport(config);
    this.#account = config.account;
    this.#readOnly = config.token.startsWith(READ_TOKEN_PREFIX) && !agent?.key;
    this.#agent = agent;
    this.#approvals = new Approvals(this.#api, async (call) => (await this.#findScope(call)).account);
    this.#writer = agent?.key
      ? new SigningWriter(this.#api, agent.key, agent)
      : new TokenWriter(this.#api, config.account);
  }

  /** Returns a token that is valid now, for use as a model client's API key. Call it for each request. */
  async apiKey(options: CallOptions = {}): Promise<string> {
    checkOptions(options, CALL_OPTIONS);
    return this.#api.credentials.get(options.signal);
  }

  /** @internal */
  transport(): Transport {
    return this.#api;
  }

  /**
   * Returns a client of a sub-agent, whose token renews itself. It has only the actions in scope, which
   * must be part of this workload's, and charges this agent's account. This sends no request.
   */
  subagent(name: string, scope: readonly string[], options: SubAgentOptions = {}): Client {
    checkOptions({ name, scope }, { name: "string", scope: "strings" });
    checkOptions(options, { budget: "string" });
    const form = { subagent: name, scope: scope.join(" "), ...(options.budget === undefined ? {} : { budget: options.budget }) };
    const key = {};
    subAgentConfigs.set(key, { ...this.#config, token: "", agent: undefined, workload: { parentToken: () => this.apiKey(), form } });
    return new Client(key);
  }

  /** Records usage if every quota and budget allows it. Call it before doing the work. */
  async record(amounts: Readonly<Record<string, Quantity>>, options: RecordOptions = {}): Promise<Recorded> {
    checkOptions(options, { cost: "any", currency: "string", dims: "any", customer: "string", ...WRITE_OPTIONS });
    const quantities = new Map<string, bigint>();
    const given = toEntries(amounts, "quantities", MAX_QUANTITIES);
    for (const [meter] of given) toQuantityMeter(meter, "pass cost instead");
    if (options.cost !== undefined) {
      quantities.set(moneyMeter(toCurrency(options.currency)), parseMoney(options.cost, "cost"));
    }
    if (given.length + quantities.size === 0) throw new InvalidRequestError("usage needs a quantity or a cost");
    const dims = new Map<string, string>();
    for (const [name, value] of toEntries(options.dims ?? {}, "dims", MAX_DIMS)) {
      toText(name, "a dimension name", 1, MAX_DIM_BYTES);
      dims.set(name, toText(value, `dimension ${name}`, 0, MAX_DIM_BYTES));
    }
    return this.#write(options, async (call, key) => {
      const scales = new Map<string, number>();
      for (const [meter, n] of given) {
        const scale = await this.#scale(call, meter);
        quantities.set(meter, parseAmount(n, meter, scale));
        scales.set(meter, scale.scale);
      }
      return toRecorded(await this.#writer.record(call, { key, quantities, scales, dims, customer: this.#customer(options) }), key);
    });
  }

  /**
   * Records the tokens of a model call that has already happened, even beyond a quota. The node
   * reads the counts and signs the event, also if the client has its own key.
   */
  async recordResponse(response: ModelResponse, provider: string, options: WriteOptions = {}): Promise<Recorded> {
    checkOptions(options, WRITE_OPTIONS);
    if (Object(response) !== response) throw new InvalidRequestError("response must be an object");
    const { model, usage, service_tier } = response;
    if (!usage) {
      throw new InvalidRequestError("the response has no usage", { hint: "for a stream, pass its final response" });
    }
    // Web searches are the only output items that have a price.
    const output = response.output
      ?.filter(({ type }) => type === "web_search_call")
      .map(({ type, status, action }) => ({ type, status, action: { type: actionType(action) } }));
    const data = {
      "gen_ai.provider.name": toText(provider, "provider", 1, MAX_DIM_BYTES),
      "gen_ai.response": { model, usage, service_tier, output },
    };
    return this.#write(options, async (call, id) => {
      const event = { specversion: "1.0", id, source: "creto-sdk", type: "gen_ai", subject: this.#account, data };
      return toRecorded(accepted(readResult(await this.#api.request(call, "/v1/events", event))), id);
    });
  }

  /** Reserves the whole amount of a meter, or throws a LimitExceededError. */
  async reserve(meter: string, amount: Quantity, options: ReserveOptions = {}): Promise<Reservation<Amount, Quantity>> {
    checkOptions(options, RESERVE_OPTIONS);
    const unit = { meter: toQuantityMeter(meter, "call reserveBudget instead"), currency: undefined };
    const scale = await this.#write(options, (call) => this.#scale(call, meter));
    const parse = (value: unknown): bigint => parseAmount(value, meter, scale);
    return this.#reserve({ ...unit, scale: scale.scale }, parse(amount), toAmount(parse(amount), meter, scale), parse, options);
  }

  /** Reserves the whole amount of money, or throws a BudgetExceededError. */
  async reserveBudget(amount: Money | number, options: ReserveBudgetOptions = {}): Promise<Reservation<Money, Money | number>> {
    checkOptions(options, { currency: "string", ...RESERVE_OPTIONS });
    const currency = toCurrency(options.currency);
    const parse = (value: unknown): bigint => parseMoney(value, "amount");
    const units = parse(amount);
    return this.#reserve({ meter: moneyMeter(currency), currency }, units, formatMoney(units, currency), parse, options);
  }

  /** Returns the quotas of the account, its ancestors and the delegation chain. */
  async quotas(query: QuotaQuery = {}): Promise<Quota[]> {
    checkOptions(query, { meter: "string", customer: "string", orDefault: "boolean", ...CALL_OPTIONS });
    const call = this.#api.begin(query);
    const parameters = new URLSearchParams(query.meter === undefined ? {} : { meter: toMeter(query.meter) });
    const { account, linkId } = await this.#findScope(call);
    if (linkId) parameters.set("link_id", linkId);
    const path = this.#api.path(`/accounts/${this.#customerPath(query, query.orDefault) ?? account}/quotas?${parameters.toString()}`);
    const quotas = await readQuotas(await this.#api.request(call, path), (meter) => this.#scale(call, meter));
    return quotas.filter(({ meter }) => meter === query.meter || currencyOf(meter) === undefined);
  }

  /** Returns the budgets of the account, its ancestors and the delegation chain. */
  async budgets(options: LimitQuery = {}): Promise<Budget[]> {
    checkOptions(options, { customer: "string", orDefault: "boolean", ...CALL_OPTIONS });
    return readBudgets(await this.#budgets(this.#api.begin(options), this.#customerPath(options, options.orDefault)));
  }

  /** Returns sums of usage. An agent sees only its own. */
  async usage(query: UsageQuery = {}): Promise<UsageRow[]> {
    checkOptions(query, { meter: "string", window: "string", groupBy: "strings", ...RANGE_OPTIONS });
    const path = this.#api.path(`/usage?${usageParameters(query, this.#account)}`);
    const call = this.#api.begin(query);
    return readUsage(await this.#api.request(call, path), (meter) => this.#scale(call, meter));
  }

  /** Prices usage with the stored price book. An agent sees only its own cost. */
  async cost(query: CostQuery = {}): Promise<Cost> {
    checkOptions(query, { groupBy: "strings", currency: "string", ...RANGE_OPTIONS });
    const { groupBy = [], currency } = query;
    const response = await this.#api.request(this.#api.begin(query), this.#api.path("/cost"), {
      ...timeRange(query),
      account_text: this.#account,
      group_by: groupBy,
      currency: currency === undefined ? undefined : toCurrency(currency),
    });
    return readCost(response, groupBy);
  }

  /**
   * Evaluates policy for an action, and opens a request if people must approve it. It does not wait.
   * The same idempotency key and action return the same request. A forbidden action is a DeniedError.
   * If a policy change voided the key's request, this returns the request that replaces it. If policy
   * now allows the action, it is recorded as with the record option.
   */
  async requestApproval(operation: string, parameters: object = {}, options: RequestApprovalOptions = {}): Promise<Approval> {
    checkOptions(options, {
      resource: "string", run: "string", reason: "string", memory: "strings", checkpoint: "any", checkpointKey: "any",
      ttlSeconds: "number", supersedes: "any", record: "boolean", callId: "string", conversation: "string",
      callToken: "boolean", ...WRITE_OPTIONS,
    });
    return this.#write(options, (call, key) => this.#tokenApprovals().request(call, key, operation, parameters, options));
  }

  /** Returns the current state of a request. */
  async getApproval(approval: Approval | bigint, options: CallOptions = {}): Promise<Approval> {
    checkOptions(options, CALL_OPTIONS);
    return this.#approvals.get(this.#api.begin(options), approval);
  }

  /** Waits for a decision, also through outages. After timeoutMs, the outcome is still pending. */
  async awaitApproval(approval: Approval | bigint, options: AwaitApprovalOptions = {}): Promise<Approval> {
    checkOptions(options, AWAIT_OPTIONS);
    return (options.onQuestion ? this.#tokenApprovals() : this.#approvals).wait(approval, options);
  }

  /**
   * Uses up an approval for the parameters that the action is about to run with. It throws an
   * ApprovalError unless exactly these are approved and unused. It waits out a chain's hold.
   */
  async claimApproval(approval: Approval | bigint, parameters: object, options: ClaimApprovalOptions = {}): Promise<Claim> {
    checkOptions(options, { callId: "string", conversation: "string", callToken: "boolean", ...CALL_OPTIONS });
    return this.#tokenApprovals().claim(approval, parameters, options);
  }

  /** Ends a request that is pending, or approved and not claimed. It is safe to repeat. */
  async cancelApproval(approval: Approval | bigint, options: CallOptions = {}): Promise<void> {
    checkOptions(options, CALL_OPTIONS);
    await this.#tokenApprovals().cancel(this.#api.begin(options), approval);
  }

  /** Adds to a pending request's thread. Those who have approved must then approve again. */
  async commentOnApproval(approval: Approval | bigint, text: string, options: WriteOptions = {}): Promise<void> {
    checkOptions(options, WRITE_OPTIONS);
    await this.#write(options, (call, key) => this.#tokenApprovals().comment(call, key, approval, text));
  }

  /**
   * Asks the people whom policy names for the operation "ask", and returns their answer. A plain
   * approval returns "approved". Other outcomes throw an ApprovalError.
   */
  askHuman(question: string, options: AskHumanOptions = {}): Promise<string> {
    return askHuman(this, question, options);
  }

  /**
   * Wraps a function so that it runs only if policy allows it or people approve it. Its first
   * argument is the action's parameters. Other arguments are passed on without being checked.
   */
  requireApproval<Args extends [object, ...unknown[]], Result>(
    fn: (...args: Args) => Result, options: RequireApprovalOptions<Args> = {},
  ): (...args: Args) => Promise<Awaited<Result>> {
    return requireApproval(this, fn, options);
  }

  /** Creates a sandbox from a template. End it with close, or declare it with `await using`. */
  async sandbox(template = "python", options: SandboxOptions = {}): Promise<Sandbox> {
    checkOptions(options, {
      timeoutSeconds: "number", idleTimeoutSeconds: "number", network: "string", secrets: "strings", isolation: "string",
      cpu: "number", memoryBytes: "number", processes: "number", diskBytes: "number", waitSeconds: "number",
      env: "any", cwd: "string", ...WRITE_OPTIONS,
    });
    this.#refuseSigning("sandbox requests");
    return this.#write(options, (_call, key) => Sandbox.create(this.#api, template, key, options));
  }

  /** Returns the running sandboxes that this agent can attach to, newest first. */
  listSandboxes(options: CallOptions = {}): Promise<SandboxInfo[]> {
    return Sandbox.list(this.#api, options);
  }

  /** Returns a sandbox that this agent created. */
  async attachSandbox(id: bigint | number, options: CallOptions = {}): Promise<Sandbox> {
    this.#refuseSigning("sandbox requests");
    const sandbox = new Sandbox(this.#api, toQuantity(id, "id"));
    await sandbox.info(options);
    return sandbox;
  }

  /** Closes open connections. Idle ones do not keep the process alive, so this is optional. */
  close(): void {
    this.#api.close();
  }

  #tokenApprovals(): Approvals {
    this.#refuseSigning("approvals", ", or use `creto approval` or the Go SDK");
    return this.#approvals;
  }

  /** Refuses a signing client, whose owner expects that no node signs for the agent. */
  #refuseSigning(requests: string, alternative = ""): void {
    if (this.#writer instanceof SigningWriter) {
      throw new ConfigurationError(`this SDK cannot sign ${requests} with the agent's own key`, {
        hint: `use a client without sign to have a node sign them${alternative}`,
      });
    }
  }

  async #scale(call: Call, meter: string): Promise<Scale> {
    const known = this.#scales.get(meter);
    if (known && performance.now() < known.until) return known;
    const scale = { scale: 0, symbol: "", until: performance.now() + SCALE_MS };
    try {
      const found = (await this.#api.request(call, this.#api.path(`/meters/${meter}`))).require("meter").object("meter");
      Object.assign(scale, { scale: Number(found.integer("scale")), symbol: found.text("unit") });
    } catch (error) {
      if (!(error instanceof NotFoundError)) throw error; // a meter needs no definition
    }
    this.#scales.set(meter, scale);
    return scale;
  }

  async #findScope(call: Call): Promise<Scope> {
    if (this.#agent) return this.#agent;
    const token = await this.#api.credentials.get(call.signal);
    if (this.#scope?.token !== token) {
      // This response names the token's account and delegation, even if there is no budget.
      const response = (await this.#budgets(call)).require("account");
      this.#scope = { account: response.text("account"), linkId: response.text("link_id"), token };
    }
    return this.#scope;
  }

  #budgets(call: Call, account = this.#account): Promise<Fields> {
    return this.#api.request(call, this.#api.path(account === undefined ? "/budgets" : `/accounts/${account}/budgets`));
  }

  #customer({ customer }: CustomerOptions): string | undefined {
    if (customer === undefined) return undefined;
    this.#refuseSigning("requests for a customer");
    return toText(customer, "customer", 1, MAX_KEY_BYTES);
  }

  /** Returns what names a customer's account in a URL. */
  #customerPath(options: CustomerOptions, orDefault = false): string | undefined {
    const customer = this.#customer(options);
    const prefix = orDefault ? "customer-or-default" : "customer";
    return customer === undefined ? undefined : `${prefix}:${encodeURIComponent(customer)}`;
  }

  async #reserve<Held, Actual>(
    unit: Unit, units: bigint, amount: Held, parse: (amount: unknown) => bigint, options: ReserveOptions,
  ): Promise<Reservation<Held, Actual>> {
    const { ttlSeconds = 600 } = options;
    if (!Number.isInteger(ttlSeconds) || ttlSeconds < 1 || ttlSeconds > MAX_TTL_SECONDS) {
      throw new InvalidRequestError(`ttlSeconds must be an integer from 1 to ${MAX_TTL_SECONDS}`);
    }
    if (options.resume && options.idempotencyKey === undefined) throw new InvalidRequestError("resume requires an idempotencyKey");
    if (units === 0n) throw new InvalidRequestError("amount must be more than zero");
    return this.#write(options, async (call, key) => {
      const lease = await this.#writer.reserve(call, { ...unit, key, amount: units, ttlSeconds, customer: this.#customer(options) });
      // With a random key the lease is this call's own, and the caller needs it to settle.
      if (lease.repeated && options.idempotencyKey !== undefined && !options.resume) {
        throw new ConflictError(`reservation ${lease.id} has this idempotency key, so its work may have run`, {
          hint: "pass resume to settle it, and use a new key only for new work",
        });
      }
      return new Reservation(lease, unit.meter, amount, {
        parse,
        send: (spent, settleOptions) => this.#writer.settle(this.#api.begin(settleOptions), lease, unit, spent),
      });
    });
  }

  /** Runs a write under one idempotency key, and adds the key to its error. */
  async #write<T>(options: WriteOptions, write: (call: Call, key: string) => Promise<T>): Promise<T> {
    if (this.#readOnly) {
      throw new DeniedError("a read token, such as the one from `creto env`, cannot write", {
        hint: 'pass agent, as in new Client({ agent: "bot" })',
      });
    }
    const key = toText(options.idempotencyKey ?? randomUUID(), "idempotencyKey", 1, MAX_KEY_BYTES);
    try {
      return await write(this.#api.begin(options), key);
    } catch (caught) {
      const error = caught instanceof QuotaExceededError ? await this.#inUnit(caught, options) : caught;
      if (error instanceof CretoError) error.idempotencyKey = key;
      throw error;
    }
  }

  /** Replaces the stored integers of a refusal with amounts in its meter's unit. */
  async #inUnit(error: QuotaExceededError, options: CallOptions): Promise<QuotaExceededError> {
    const { level, levelId, meter, period, resetsAt, hint, status } = error;
    let scale: Scale;
    try {
      scale = await this.#scale(this.#api.begin(options), meter);
    } catch { // the refusal matters more
      return new QuotaExceededError(error, { hint, status }, `stored integers of ${meter}`);
    }
    if (scale.scale === 0) return error;
    const convert = (stored: Amount): Amount => toAmount(BigInt(stored), meter, scale);
    const amounts = { limit: convert(error.limit), remaining: convert(error.remaining), requested: convert(error.requested) };
    const unit = `${unitOf(meter, scale)} of ${meter}`;
    return new QuotaExceededError({ level, levelId, meter, period, resetsAt, ...amounts }, { hint, status }, unit);
  }
}

/** Refuses money meters, where a caller would mistake billionths for whole amounts. */
function toQuantityMeter(name: string, hint: string): string {
  if (currencyOf(toMeter(name)) !== undefined) throw new InvalidRequestError(`meter ${name} counts money`, { hint });
  return name;
}

function actionType(action: unknown): unknown {
  return typeof action === "object" && action !== null && "type" in action ? action.type : undefined;
}

function toRecorded({ index, time, state, unpricedMeters }: EventResult, idempotencyKey: string): Recorded {
  return { index, time, duplicate: state === "duplicate", idempotencyKey, unpricedMeters };
}
