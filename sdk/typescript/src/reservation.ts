import { ConflictError, InvalidRequestError } from "./errors.js";
import { CALL_OPTIONS, checkOptions } from "./options.js";
import type { CallOptions } from "./types.js";
import type { Lease } from "./writer.js";

/** @internal */
export interface Settler {
  /** Converts a caller's amount to units of the meter, or throws. */
  parse(amount: unknown): bigint;
  send(units: bigint, options: CallOptions): Promise<void>;
}

/**
 * An amount that is held against every applicable quota or budget. It stays held until it is
 * settled, even after it expires.
 */
export class Reservation<Amount, Actual = Amount> {
  readonly id: bigint;
  /** Do not start spending after this time. Settling still works. */
  readonly expiresAt: Date;
  readonly #settler: Settler;
  /** The first valid call of settle fixes the amount, because a failed request may have counted. */
  #spent: bigint | undefined;
  #settlement: Promise<void> | undefined;

  /** @internal */
  constructor(lease: Lease, readonly meter: string, readonly amount: Amount, settler: Settler) {
    this.id = lease.id;
    this.expiresAt = lease.expiresAt;
    this.#settler = settler;
  }

  /**
   * Charges the actual amount and releases the rest. More than the reserved amount is recorded in
   * full. After an error, call it again with the same amount.
   */
  async settle(actual: Actual, options: CallOptions = {}): Promise<void> {
    const units = this.#settler.parse(actual);
    if ((this.#spent ??= units) !== units) {
      throw new ConflictError(`reservation ${this.id} is already settled with another amount`);
    }
    // After the amount is fixed, so that run still settles after a bad option.
    checkOptions(options, CALL_OPTIONS);
    await this.#send(units, options);
  }

  /**
   * Runs work, and sends a failed settlement again. If work returns or throws without calling settle,
   * the amount stays held, and a warning says how to settle it.
   */
  async run<T>(work: (reservation: this) => T | Promise<T>): Promise<T> {
    if (typeof work !== "function") throw new InvalidRequestError("run takes a function");
    if (this.#spent !== undefined) {
      throw new ConflictError(`reservation ${this.id} is already settled`, { hint: "reserve again" });
    }
    let result: T;
    try {
      result = await work(this);
    } catch (error) {
      // The caller needs the original error. If this fails too, the amount stays held.
      await this.#finish().catch(() => undefined);
      throw error;
    }
    await this.#finish();
    return result;
  }

  async #finish(): Promise<void> {
    await this.#settlement?.catch(() => undefined);
    if (this.#spent === undefined) {
      const fix = `when you know what was spent, call its settle, or run \`creto quota close ${this.id} AMOUNT\` as the agent`;
      process.emitWarning(`reservation ${this.id} of ${this.meter} was not settled, and stays held; ${fix}`, "CretoWarning");
      return;
    }
    await this.#send(this.#spent, {});
  }

  #send(units: bigint, options: CallOptions): Promise<void> {
    return (this.#settlement ??= this.#settler.send(units, options).catch((error: unknown) => {
      this.#settlement = undefined;
      throw error;
    }));
  }
}
