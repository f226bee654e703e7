import { randomBytes, randomUUID } from "node:crypto";

import type { Scope } from "./config.js";
import { AuthenticationError, ConflictError, DeniedError, NotFoundError } from "./errors.js";
import { type Body, closeBody, type Dimensions, dimensionsOf, encodeEvent, OMITTED, reserveBody, sameRequest, signEvent, usageBody } from "./event.js";
import { Fields } from "./fields.js";
import { parseId } from "./ids.js";
import type { SigningKey } from "./key.js";
import { accepted, type EventResult, readResult, readStoredResult } from "./results.js";
import type { Call, Transport } from "./transport.js";
import { NS_PER_MS, toDate } from "./values.js";
import type { Lease, ReserveRequest, Unit, Usage, Writer } from "./writer.js";

/** How long dimensions count as declared without another request. */
const TRUST_MS = 1000;

/** Writes events that the agent signs with its own key. */
export class SigningWriter implements Writer {
  readonly #instance = randomBytes(8);
  #sequence = 0n;
  #tenant: Fields | undefined;
  #declared = { until: 0, shapes: new Set<string>() };

  constructor(private readonly api: Transport, private readonly key: SigningKey, private readonly scope: Scope) {}

  async record(call: Call, { key, quantities, dims }: Usage): Promise<EventResult> {
    const logged = await this.#loggedDims(call, [...quantities.keys()], dims);
    const dimensions = dims.size > 0 ? dimensionsOf(this.key, dims, key) : undefined;
    return accepted(await this.#submit(call, "usage", key, usageBody(quantities, logged), dimensions, logged !== dims));
  }

  /** Returns `dims` if all are declared, and otherwise the declared ones with a marker in place of the others. */
  async #loggedDims(call: Call, meters: string[], dims: Map<string, string>): Promise<Map<string, string>> {
    if (performance.now() >= this.#declared.until) this.#declared = { until: performance.now() + TRUST_MS, shapes: new Set() };
    const request = { link_id: Buffer.from(this.scope.linkId, "hex").toString("base64"), meters, names: [...dims.keys()] };
    const [shape, { shapes }] = [JSON.stringify(request), this.#declared];
    if (dims.size === 0 || shapes.has(shape)) return dims;
    const answer = (await this.api.request(call, this.api.path("/dimensions"), request)).require("undeclared");
    const undeclared = answer.texts("undeclared");
    if (undeclared.length === 0) {
      shapes.add(shape);
      return dims;
    }
    return new Map([...dims].filter(([name]) => !undeclared.includes(name))).set(OMITTED, answer.text("omitted"));
  }

  async reserve(call: Call, { key, meter, amount, ttlSeconds }: ReserveRequest): Promise<Lease> {
    const body = reserveBody(meter, amount, BigInt(ttlSeconds * 1000) * NS_PER_MS);
    // As with a token, the prefix lets one key serve a reservation and the usage of the same job.
    const result = accepted(await this.#submit(call, "quota.reserve", `quota.reserve\0${key}`, body));
    const grant = Fields.fromCbor(result.detail).require(1, 3);
    return { id: grant.integer(1), expiresAt: toDate(grant.integer(3)), expiresAtNs: grant.integer(3), repeated: "repeated" in result };
  }

  async settle(call: Call, { id: lease, expiresAtNs }: Lease, _unit: Unit, spent: bigint): Promise<void> {
    await this.#checkGrant(call, lease, expiresAtNs);
    // A lease closes only once. A key derived from the lease would replay a temporary refusal forever.
    const result = await this.#submit(call, "quota.close", randomUUID(), closeBody(lease, spent));
    if (result.outcome !== "closed") {
      accepted(result);
      return;
    }
    const stored = await this.#lease(call, lease);
    if (stored.integer("settled") + stored.integer("over_claim") !== spent) {
      throw new ConflictError(`reservation ${lease} is already settled with another amount`);
    }
  }

  /** Fails if a restore has given the reservation's ID to another one. */
  async #checkGrant(call: Call, id: bigint, expiresAtNs: bigint | undefined): Promise<void> {
    let stored: Fields;
    try {
      stored = await this.#lease(call, id);
    } catch (error) {
      // The ledger refuses to close a reservation of another holder or account.
      if (error instanceof AuthenticationError || error instanceof DeniedError || error instanceof NotFoundError) return;
      throw error;
    }
    if (stored.integer("expires_ns") !== expiresAtNs) {
      const hint = "reserve again with the same idempotency key, and settle that reservation";
      throw new NotFoundError(`a restore has lost reservation ${id}`, { kind: "not_found", hint });
    }
  }

  #lease(call: Call, id: bigint): Promise<Fields> {
    return this.api.request(call, this.api.path(`/leases/${id}`));
  }

  /** Signs once; the transport resends the same bytes. */
  async #submit(call: Call, kind: string, idempotencyKey: string, body: Body, dimensions?: Dimensions, omits = false): Promise<EventResult> {
    const addendum = omits ? dimensions?.addendum : undefined;
    this.#tenant ??= (await this.api.request(call, this.api.path(""))).require("ledger_id");
    const payload = encodeEvent(this.key, {
      ledgerId: this.#tenant.bytes("ledger_id"),
      idempotencyKey,
      kind,
      link: Buffer.from(this.scope.linkId, "hex"),
      instance: this.#instance,
      sequence: ++this.#sequence,
      account: parseId(this.scope.account),
      // A test ledger's clock can be moved, and usage without a time counts at that clock's.
      timeNs: kind === "usage" && this.#tenant.flag("test") ? 0n : BigInt(Date.now()) * NS_PER_MS,
      nonce: randomBytes(16),
      body,
      addendum,
    });
    const envelopes = [signEvent(this.key, payload, addendum)];
    const result = readResult(await this.api.request(call, this.api.path("/events"), { envelopes }));
    return result.state === "conflict" ? this.#resolveConflict(call, payload, result, dimensions) : result;
  }

  /**
   * A later call with the same key signs a new nonce and time, which the ledger reports as a
   * conflict. It is a duplicate if the first event made the same request.
   */
  async #resolveConflict(call: Call, payload: Buffer, conflict: EventResult, dimensions?: Dimensions): Promise<EventResult> {
    try {
      const first = (await this.api.request(call, this.api.path(`/events/${conflict.index}`))).object("event");
      const original = first.bytes("payload");
      // A restore uses up the key of a job that it has counted.
      const counted = first.bytes("detail").includes("before a restore");
      return counted || (original.length > 0 && sameRequest(original, payload, dimensions))
        ? Object.assign(readStoredResult(first), { repeated: true })
        : conflict;
    } catch (error) {
      if (error instanceof DeniedError) return conflict; // the first event is of another account
      throw error;
    }
  }
}
