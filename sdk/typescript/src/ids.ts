// IDs are 16 bytes. As text they are 26 characters of lower-case base32 without padding.

const ALPHABET = "abcdefghijklmnopqrstuvwxyz234567";

/** The last character holds three bits of the ID and two zero bits. */
export const ID_PATTERN = /^[a-z2-7]{25}[aeimquy4]$/;

export function formatId(id: Uint8Array): string {
  const bits = BigInt(`0x0${Buffer.from(id).toString("hex")}`) << 2n;
  return bits.toString(32).padStart(26, "0").replace(/./g, (digit) => ALPHABET.charAt(parseInt(digit, 32)));
}

/** Parses text that matches ID_PATTERN. */
export function parseId(text: string): Buffer {
  let bits = 0n;
  for (const letter of text) bits = (bits << 5n) | BigInt(ALPHABET.indexOf(letter));
  return Buffer.from((bits >> 2n).toString(16).padStart(32, "0"), "hex");
}
