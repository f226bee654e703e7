import { randomUUID } from "node:crypto";

import { accepted, type EventResult, readResult } from "./results.js";
import type { Call, Transport } from "./transport.js";
import { currencyOf, formatMoney, MONEY_SCALE, spellAmount, toDate } from "./values.js";
import type { Lease, ReserveRequest, Unit, Usage, Writer } from "./writer.js";

/** Writes with a token. The node signs the events. */
export class TokenWriter implements Writer {
  constructor(private readonly api: Transport, private readonly account: string | undefined) {}

  async record(call: Call, { key, quantities, scales, dims, customer }: Usage): Promise<EventResult> {
    const usage = {
      id: key,
      ...(customer === undefined ? { account: this.account } : { external_customer: customer }),
      quantities: [...quantities].map(([meter, n]) => toQuantity(meter, n, scales.get(meter))),
      dims: Object.fromEntries(dims),
    };
    const response = await this.api.request(call, this.api.path("/usage?receipts=false"), { usage: [usage] });
    return accepted(readResult(response));
  }

  async reserve(call: Call, request: ReserveRequest): Promise<Lease> {
    const { key, meter, currency, amount, ttlSeconds, customer } = request;
    // With this ID, a node reports a duplicate only if another call made the reservation.
    const headers = { "creto-execution-id": randomUUID() };
    const response = await this.api.request(call, this.api.path("/reservations"), {
      idempotency_key: key,
      account: customer === undefined ? this.account : `customer:${customer}`,
      amount: formatAmount(amount, request),
      ttl_seconds: ttlSeconds,
      ...(currency === undefined ? { meter } : { currency }),
    }, headers);
    response.require("reservation_id", "expires_at_ns", "state");
    return {
      id: response.integer("reservation_id"),
      expiresAt: toDate(response.integer("expires_at_ns")),
      repeated: response.flag("duplicate"),
      grantedAtNs: response.integer("granted_at_ns"),
    };
  }

  async settle(call: Call, { id, grantedAtNs }: Lease, unit: Unit, spent: bigint): Promise<void> {
    const path = this.api.path(`/reservations/${id}/settle`);
    const body = { amount: formatAmount(spent, unit), ...(grantedAtNs ? { granted_at_ns: String(grantedAtNs) } : {}) };
    (await this.api.request(call, path, body)).require("spent");
  }
}

function toQuantity(meter: string, n: bigint, scale: number | undefined): Record<string, string> {
  if (scale === undefined) return { meter, amount: `${spellAmount(n, MONEY_SCALE)}${currencyOf(meter) ?? ""}` };
  return scale === 0 ? { meter, n: String(n) } : { meter, amount: spellAmount(n, scale) };
}

function formatAmount(amount: bigint, { currency, scale = 0 }: Unit): string {
  return currency === undefined ? spellAmount(amount, scale) : formatMoney(amount, currency);
}
