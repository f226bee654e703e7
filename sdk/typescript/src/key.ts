// Composite ML-DSA + EdDSA signatures, as specified in docs/formats.md.

import { createHash, createHmac, createPrivateKey, createPublicKey, sign, type KeyObject } from "node:crypto";

import { ml_dsa65, ml_dsa87 } from "@noble/post-quantum/ml-dsa.js";

import { ConfigurationError } from "./errors.js";
import { Fields } from "./fields.js";

const PREFIX = Buffer.from("CompositeAlgorithmSignatures2025");
const PLAIN_HEADER = "CRETO PRIVATE KEY, NOT ENCRYPTED";
const ENCRYPTED_HEADER = /^-----BEGIN (AGE|CRETO) ENCRYPTED FILE-----$/;

interface Suite {
  name: string;
  label: Buffer;
  mldsa: typeof ml_dsa65;
  /** The size of the EdDSA seed and public key. */
  eddsaSize: number;
  /** The DER that precedes the EdDSA seed in a PKCS #8 key (RFC 8410). */
  pkcs8: Buffer;
  prehash: "sha512" | "shake256";
}

const SUITES = new Map<bigint, Suite>([
  [1n, {
    name: "mldsa65-ed25519", label: Buffer.from("COMPSIG-MLDSA65-Ed25519-SHA512"), mldsa: ml_dsa65,
    eddsaSize: 32, pkcs8: Buffer.from("302e020100300506032b657004220420", "hex"), prehash: "sha512",
  }],
  [2n, {
    name: "mldsa87-ed448", label: Buffer.from("COMPSIG-MLDSA87-Ed448-SHAKE256"), mldsa: ml_dsa87,
    eddsaSize: 57, pkcs8: Buffer.from("3047020100300506032b6571043b0439", "hex"), prehash: "shake256",
  }],
]);

export function digest(algorithm: "sha256" | "sha512", ...parts: (string | Uint8Array)[]): Buffer {
  const hash = createHash(algorithm);
  for (const part of parts) hash.update(part);
  return hash.digest();
}

export class SigningKey {
  readonly id: Buffer;
  readonly #suite: Suite;
  readonly #mldsa: Uint8Array;
  readonly #eddsa: KeyObject;
  readonly #seed: Buffer;

  constructor(suite: Suite, seed: Uint8Array, readonly tenant: Buffer, readonly owner: Buffer) {
    const mldsa = suite.mldsa.keygen(seed.subarray(0, 32));
    const pkcs8 = Buffer.concat([suite.pkcs8, seed.subarray(32)]);
    this.#suite = suite;
    this.#seed = Buffer.from(seed);
    this.#mldsa = mldsa.secretKey;
    this.#eddsa = createPrivateKey({ key: pkcs8, format: "der", type: "pkcs8" });
    const eddsa = createPublicKey(this.#eddsa).export({ format: "der", type: "spki" }).subarray(-suite.eddsaSize);
    this.id = digest("sha256", `creto/key/v1\0${suite.name}\0`, mldsa.publicKey, eddsa);
  }

  /** Returns 32 bytes that only the key's holder can compute for a label. */
  derive(label: string): Buffer {
    return createHmac("sha256", this.#seed).update(label).digest();
  }

  /** Signs deterministically, as the Go SDK does. */
  sign(context: string, message: Uint8Array): Buffer {
    const { label, mldsa, prehash } = this.#suite;
    const hash = createHash(prehash, { outputLength: 64 }).update(message).digest();
    const signed = Buffer.concat([PREFIX, label, Buffer.of(context.length), Buffer.from(context), hash]);
    return Buffer.concat([
      mldsa.sign(signed, this.#mldsa, { context: label, extraEntropy: false }),
      sign(null, signed, this.#eddsa),
    ]);
  }
}

/** Parses the text of an unencrypted key file. Errors never quote the text. */
export function parseKeyFile(text: string, path: string): SigningKey {
  const [header, encoded = "", ...rest] = text.trim().split(/\r?\n/);
  if (ENCRYPTED_HEADER.test(header ?? "")) {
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
    const suite = SUITES.get(file.integer(5));
    if (file.integer(1) !== 1n || !suite || seed.length !== 32 + suite.eddsaSize) return undefined;
    const key = new SigningKey(suite, seed, tenant, owner);
    return key.id.equals(file.bytes(7)) ? key : undefined;
  } catch {
    return undefined;
  }
}
