// Encodes and signs events, as specified in docs/formats.md.

import { cborMap, encodeCbor, Fields } from "./fields.js";
import { digest, type SigningKey } from "./key.js";

const PAYLOAD_TYPE = "application/vnd.creto.event.v1+cbor";

export type Body = Map<number, unknown>;

/** The dimension that replaces the undeclared ones in a body. */
export const OMITTED = "creto.omitted";

/** Erasable data, of which an event has only a salted digest. */
export interface Addendum {
  salt: Buffer;
  data: Buffer;
}

/** All dimensions of an event, whether they are declared or not. */
export interface Dimensions {
  dims: Map<string, string>;
  addendum: Addendum;
}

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
  addendum?: Addendum | undefined;
}

/** The JSON form of creto.v1.Envelope. */
export interface Envelope {
  payloads: string[];
  key_id: string;
  signature: string;
  addenda?: { items: { salt: string; data: string }[] }[];
}

export function usageBody(quantities: Map<string, bigint>, dims: Map<string, string>): Body {
  return cborMap({ 1: quantities, 5: dims.size > 0 ? dims : undefined });
}

/** The addendum's salt is secret, and a retry's is equal. */
export function dimensionsOf(key: SigningKey, dims: Map<string, string>, idempotencyKey: string): Dimensions {
  const pairs = [...dims].sort(([a], [b]) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
  const members = pairs.map((pair) => pair.map((text) => JSON.stringify(text)).join(":"));
  const salt = key.derive(`creto/dims-salt/v1\0${idempotencyKey}`).subarray(0, 16);
  return { dims, addendum: { salt, data: Buffer.from(`{"dims":{${members.join(",")}}}`) } };
}

function addendumDigest({ salt, data }: Addendum): Buffer {
  return digest("sha256", "creto/addendum/v1\0", salt, data);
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
    13: event.addendum && [addendumDigest(event.addendum)],
  }));
}

export function signEvent(key: SigningKey, payload: Buffer, addendum?: Addendum): Envelope {
  const prefix = Buffer.from(`DSSEv1 ${PAYLOAD_TYPE.length} ${PAYLOAD_TYPE} ${payload.length} `);
  return {
    payloads: [payload.toString("base64")],
    key_id: key.id.toString("base64"),
    signature: key.sign("creto/event/v1", Buffer.concat([prefix, payload])).toString("base64"),
    ...(addendum && { addenda: [{ items: [{ salt: addendum.salt.toString("base64"), data: addendum.data.toString("base64") }] }] }),
  };
}

/** Reports whether a stored event was sent with these dimensions, whichever were declared then. */
function hasDimensions(stored: Uint8Array, { dims, addendum }: Dimensions): boolean {
  const event = Fields.fromCbor(stored);
  const [body, digests] = [event.raw(12), event.raw(13)];
  const logged = new Map(body instanceof Map ? (body.get(5) as Map<string, string> | undefined) : undefined);
  const omits = logged.delete(OMITTED);
  if (![...logged].every(([name, value]) => dims.get(name) === value)) return false;
  if (!omits) return [...dims.keys()].every((name) => name === OMITTED || logged.has(name));
  return !Array.isArray(digests) || addendumDigest(addendum).equals(digests[0] as Uint8Array); // a restore drops addenda
}

/** Reports whether a stored event and a new one have the same kind, agent, account and body. */
export function sameRequest(stored: Uint8Array, sent: Uint8Array, dimensions?: Dimensions): boolean {
  const request = (payload: Uint8Array): Buffer => {
    const event = Fields.fromCbor(payload);
    const body = event.raw(12);
    // A restore has marked the usage as having happened.
    if (body instanceof Map && event.has(14) && event.object(14).bytes(1).indexOf("creto/lost-usage/v1\0") === 0) body.delete(6);
    if (body instanceof Map && dimensions) body.delete(5);
    return encodeCbor([5, 6, 9, 12].map((key) => event.raw(key) ?? null));
  };
  return request(stored).equals(request(sent)) && (!dimensions || hasDimensions(stored, dimensions));
}
