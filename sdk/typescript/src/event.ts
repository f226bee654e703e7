// Encodes and signs events, as specified in docs/formats.md.

import { cborMap, encodeCbor, Fields } from "./fields.js";
import { digest, type SigningKey } from "./key.js";

const PAYLOAD_TYPE = "application/vnd.creto.event.v1+cbor";

export type Body = Map<number, unknown>;

export interface Event {
  ledgerId: Uint8Array;
  idempotencyKey: string;
  kind: string;
  link: Uint8Array;
  instance: Uint8Array;
  sequence: bigint;
  account: Uint8Array;
  timeNs: bigint;
  nonce: Uint8Array;
  body: Body;
}

/** The JSON form of creto.v1.Envelope. */
export interface Envelope {
  payloads: string[];
  key_id: string;
  signature: string;
}

export function usageBody(quantities: Map<string, bigint>, dims: Map<string, string>): Body {
  return cborMap({ 1: quantities, 5: dims.size > 0 ? dims : undefined });
}

/** Asks for the whole amount or nothing. */
export function reserveBody(meter: string, amount: bigint, ttlNs: bigint): Body {
  return cborMap({ 1: meter, 2: amount, 3: amount, 4: ttlNs });
}

export function closeBody(lease: bigint, spent: bigint): Body {
  return cborMap({ 1: lease, 2: spent });
}

export function encodeEvent(key: SigningKey, event: Event): Buffer {
  // Nodes derive the same ID for a caller with a token.
  const id = digest("sha256", "creto/gw/v1", key.tenant, key.owner, event.idempotencyKey).subarray(0, 16);
  return encodeCbor(cborMap({
    1: 1,
    2: event.ledgerId,
    3: key.tenant,
    4: id,
    5: event.kind,
    6: key.owner,
    7: event.link,
    8: cborMap({ 1: event.instance, 2: event.sequence }),
    9: event.account,
    10: event.timeNs,
    11: event.nonce,
    12: event.body,
  }));
}

export function signEvent(key: SigningKey, payload: Buffer): Envelope {
  const prefix = Buffer.from(`DSSEv1 ${PAYLOAD_TYPE.length} ${PAYLOAD_TYPE} ${payload.length} `);
  return {
    payloads: [payload.toString("base64")],
    key_id: key.id.toString("base64"),
    signature: key.sign("creto/event/v1", Buffer.concat([prefix, payload])).toString("base64"),
  };
}

/** Reports whether two events have the same kind, agent, account and body. */
export function sameRequest(a: Uint8Array, b: Uint8Array): boolean {
  const request = (payload: Uint8Array): Buffer => {
    const event = Fields.fromCbor(payload);
    const body = event.raw(12);
    // `creto usage restore` has marked the usage as having happened.
    if (body instanceof Map && event.has(14) && event.object(14).bytes(1).indexOf("creto/lost-usage/v1\0") === 0) body.delete(6);
    return encodeCbor([5, 6, 9, 12].map((key) => event.raw(key) ?? null));
  };
  return request(a).equals(request(b));
}
