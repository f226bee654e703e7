// Composite ML-DSA-65 + Ed25519 signatures, as specified in docs/formats.md.

import { createHash, createPrivateKey, createPublicKey, sign, type KeyObject } from "node:crypto";

import { ml_dsa65 } from "@noble/post-quantum/ml-dsa.js";

import { ConfigurationError } from "./errors.js";
import { Fields } from "./fields.js";

const PREFIX = Buffer.from("CompositeAlgorithmSignatures2025");
const LABEL = Buffer.from("COMPSIG-MLDSA65-Ed25519-SHA512");
const PLAIN_HEADER = "CRETO PRIVATE KEY, NOT ENCRYPTED";
const ENCRYPTED_HEADER = "-----BEGIN AGE ENCRYPTED FILE-----";
/** The DER that precedes the seed in a PKCS #8 Ed25519 key (RFC 8410). */
const ED25519_PKCS8 = Buffer.from("302e020100300506032b657004220420", "hex");

export function digest(algorithm: "sha256" | "sha512", ...parts: (string | Uint8Array)[]): Buffer {
  const hash = createHash(algorithm);
  for (const part of parts) hash.update(part);
  return hash.digest();
}

export class SigningKey {
  readonly id: Buffer;
  readonly #mldsa: Uint8Array;
  readonly #ed25519: KeyObject;

  constructor(seed: Uint8Array, readonly tenant: Buffer, readonly owner: Buffer) {
    const mldsa = ml_dsa65.keygen(seed.subarray(0, 32));
    const pkcs8 = Buffer.concat([ED25519_PKCS8, seed.subarray(32)]);
    this.#mldsa = mldsa.secretKey;
    this.#ed25519 = createPrivateKey({ key: pkcs8, format: "der", type: "pkcs8" });
    const ed25519 = createPublicKey(this.#ed25519).export({ format: "der", type: "spki" }).subarray(-32);
    this.id = digest("sha256", "creto/key/v1\0mldsa65-ed25519\0", mldsa.publicKey, ed25519);
  }

  /** Signs deterministically, as the Go SDK does. */
  sign(context: string, message: Uint8Array): Buffer {
    const signed = Buffer.concat([
      PREFIX, LABEL, Buffer.of(context.length), Buffer.from(context), digest("sha512", message),
    ]);
    return Buffer.concat([
      ml_dsa65.sign(signed, this.#mldsa, { context: LABEL, extraEntropy: false }),
      sign(null, signed, this.#ed25519),
    ]);
  }
}

/** Parses the text of an unencrypted key file. Errors never quote the text. */
export function parseKeyFile(text: string, path: string): SigningKey {
  const [header, encoded = "", ...rest] = text.trim().split(/\r?\n/);
  if (header === ENCRYPTED_HEADER) {
    throw new ConfigurationError(`key file ${path} is encrypted`, {
      hint: "use a key from creto agent create, which has no passphrase",
    });
  }
  const key = header === PLAIN_HEADER && rest.length === 0 ? decodeKey(encoded) : undefined;
  if (!key) throw new ConfigurationError(`key file ${path} is damaged or is not a Creto key file`);
  return key;
}

/** Decodes {1: version, 2: role, 3: tenant, 4: owner, 5: suite, 6: seed, 7: key ID}. */
function decodeKey(base64: string): SigningKey | undefined {
  try {
    const file = Fields.fromCbor(Buffer.from(base64, "base64"));
    const [tenant, owner, seed] = [file.bytes(3), file.bytes(4), file.bytes(6)];
    if (file.integer(1) !== 1n || file.integer(5) !== 1n || seed.length !== 64) return undefined;
    const key = new SigningKey(seed, tenant, owner);
    return key.id.equals(file.bytes(7)) ? key : undefined;
  } catch {
    return undefined;
  }
}
