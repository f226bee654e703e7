// Encrypts checkpoints with AES-256-GCM, in the same format as the Python SDK: the prefix, a nonce,
// the ciphertext and the tag. The associated data is the prefix and the operation.

import { webcrypto } from "node:crypto";

import { InvalidRequestError } from "./errors.js";

const PREFIX = Buffer.from("creto-aes-gcm-1\0");
const NONCE_BYTES = 12;
const MAX_BYTES = 64 << 10;

function importKey(key: unknown): Promise<webcrypto.CryptoKey> {
  if (!(key instanceof Uint8Array) || key.length !== 32) {
    throw new InvalidRequestError("the checkpoint key must be a Uint8Array of 32 bytes");
  }
  return webcrypto.subtle.importKey("raw", new Uint8Array(key), "AES-GCM", false, ["encrypt", "decrypt"]);
}

function algorithm(iv: Uint8Array, operation: string): webcrypto.AeadParams {
  return { name: "AES-GCM", iv: new Uint8Array(iv), tagLength: 128, additionalData: Buffer.concat([PREFIX, Buffer.from(operation)]) };
}

function isEncrypted(stored: Uint8Array): boolean {
  return PREFIX.equals(stored.subarray(0, PREFIX.length));
}

/** Returns the bytes to store. Without a key, they are the checkpoint itself. */
export async function sealCheckpoint(data: unknown, key: unknown, operation: string): Promise<Buffer> {
  if (data === undefined) return Buffer.alloc(0);
  if (!(data instanceof Uint8Array)) throw new InvalidRequestError("checkpoint must be a Uint8Array");
  let stored = Buffer.from(data);
  if (key !== undefined) {
    const nonce = webcrypto.getRandomValues(new Uint8Array(NONCE_BYTES));
    const ciphertext = await webcrypto.subtle.encrypt(algorithm(nonce, operation), await importKey(key), stored);
    stored = Buffer.concat([PREFIX, nonce, new Uint8Array(ciphertext)]);
  }
  if (stored.length > MAX_BYTES) {
    throw new InvalidRequestError(`the stored checkpoint would have ${stored.length} bytes; the limit is ${MAX_BYTES}`);
  }
  return stored;
}

export async function openCheckpoint(stored: Uint8Array, key: unknown, operation: string): Promise<Uint8Array | undefined> {
  if (stored.length === 0) return undefined;
  if (isEncrypted(stored) !== (key !== undefined)) {
    throw new InvalidRequestError(`the checkpoint is ${key === undefined ? "encrypted; pass its key" : "not encrypted"}`);
  }
  if (key === undefined) return new Uint8Array(stored);
  const end = PREFIX.length + NONCE_BYTES;
  const parameters = algorithm(stored.subarray(PREFIX.length, end), operation);
  const plaintext = await webcrypto.subtle.decrypt(parameters, await importKey(key), new Uint8Array(stored.subarray(end))).catch(() => {
    throw new InvalidRequestError("cannot decrypt the checkpoint: the key is wrong, or the checkpoint was altered");
  });
  return new Uint8Array(plaintext);
}
