import type { EventResult } from "./results.js";
import type { Call } from "./transport.js";

export interface Usage {
  key: string;
  quantities: Map<string, bigint>;
  /** The scales of the meters that are not money. */
  scales: Map<string, number>;
  dims: Map<string, string>;
  customer: string | undefined;
}

/** What a reservation counts. Amounts of money are in billionths. */
export interface Unit {
  meter: string;
  currency: string | undefined;
  /** Of a meter that is not money. */
  scale?: number;
}

export interface ReserveRequest extends Unit {
  key: string;
  amount: bigint;
  ttlSeconds: number;
  customer: string | undefined;
}

export interface Lease {
  id: bigint;
  expiresAt: Date;
  /** Whether an earlier call made the reservation. */
  repeated: boolean;
  /** Tells it from a reservation that gets its ID after a restore. Zero or absent if the cluster cannot check it. */
  grantedAtNs?: bigint;
  /** Does the same for an agent that signs with its own key. */
  expiresAtNs?: bigint;
}

/** Commits usage and reservations, either with a token or with the agent's own key. */
export interface Writer {
  record(call: Call, usage: Usage): Promise<EventResult>;
  reserve(call: Call, request: ReserveRequest): Promise<Lease>;
  /** Succeeds again if it is repeated with the same amount. */
  settle(call: Call, lease: Lease, unit: Unit, spent: bigint): Promise<void>;
}
