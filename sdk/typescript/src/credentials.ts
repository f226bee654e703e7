// Supplies tokens that change while a client runs: from a file, or exchanged for a workload's JWT.

import { setTimeout as sleep } from "node:timers/promises";

import { checkToken, type Config, type JwtSource, readText, type Workload } from "./config.js";
import { ConfigurationError, CretoError, UnavailableError } from "./errors.js";
import { Fields } from "./fields.js";

/** Limits the exchanges that refused calls and failed refreshes cause. */
const MIN_EXCHANGE_INTERVAL_MS = 10_000;
/** Limits how long a refresh delays a call whose token is still valid. */
const REFRESH_TIMEOUT_MS = 5000;

/** As in GitHub's own client. */
const GITHUB_ATTEMPTS = 10;
/** Limits one attempt. */
const GITHUB_TIMEOUT_MS = 20_000;

const TOKEN_TYPE = "urn:ietf:params:oauth:token-type:";

/** Posts a form to the token endpoint. */
type PostForm = (form: URLSearchParams, timeoutMs: number) => Promise<Fields>;

export class Credentials {
  readonly #config: Config;
  readonly #post: PostForm;
  #token: string;
  // Wall-clock times, because the monotonic clock stops while a machine sleeps.
  #expires = 0;
  #refresh = 0;
  #attempted = 0;
  /** The exchange under way, which all calls share. */
  #pending: Promise<void> | undefined;

  constructor(config: Config, post: PostForm) {
    this.#config = config;
    this.#post = post;
    this.#token = config.token;
  }

  /** Returns the current token. refused is one that a node has just refused. */
  async get(signal: AbortSignal | undefined, refused?: string): Promise<string> {
    const { workload, tokenFile, timeoutMs } = this.#config;
    if (!workload) return tokenFile === undefined ? this.#token : this.#read(tokenFile);
    const now = Date.now();
    const isRefused = refused === this.#token && now - this.#attempted >= MIN_EXCHANGE_INTERVAL_MS;
    const usable = now < this.#expires && !isRefused;
    if (usable && (this.#pending || now < this.#refresh)) return this.#token;
    signal?.throwIfAborted();
    this.#pending ??= this.#exchange(workload, usable ? Math.min(timeoutMs, REFRESH_TIMEOUT_MS) : timeoutMs).finally(() => {
      this.#pending = undefined;
      this.#attempted = Date.now();
    });
    try {
      await untilAborted(this.#pending, signal);
    } catch (error) {
      if (!(error instanceof CretoError) || !usable || Date.now() >= this.#expires) throw error;
      this.#refresh = Date.now() + MIN_EXCHANGE_INTERVAL_MS;
    }
    return this.#token;
  }

  #read(file: string): string {
    try {
      this.#token = checkToken(readText(file));
    } catch {
      // creto run replaces the file. While it is missing or empty, the token stays in use.
    }
    return this.#token;
  }

  async #exchange(workload: Workload, timeoutMs: number): Promise<void> {
    const subject = "parentToken" in workload
      ? { ...workload.form, subject_token_type: `${TOKEN_TYPE}access_token`, subject_token: await workload.parentToken() }
      : { subject_token_type: `${TOKEN_TYPE}jwt`, subject_token: await identityToken(workload, timeoutMs) };
    const form = new URLSearchParams({ grant_type: "urn:ietf:params:oauth:grant-type:token-exchange", ...subject });
    const sent = Date.now();
    const response = (await this.#post(form, timeoutMs)).require("access_token", "expires_in");
    const lifetimeMs = Number(response.integer("expires_in")) * 1000;
    this.#token = checkToken(response.text("access_token"));
    this.#expires = sent + lifetimeMs;
    this.#refresh = sent + (lifetimeMs * 2) / 3;
  }
}

/** Stops waiting when the signal aborts, and leaves the work running for other callers. */
async function untilAborted(work: Promise<void>, signal: AbortSignal | undefined): Promise<void> {
  let stop = (): void => undefined;
  const aborted = new Promise<void>((resolve) => (stop = resolve));
  signal?.addEventListener("abort", stop);
  try {
    await Promise.race([work, aborted]);
  } finally {
    signal?.removeEventListener("abort", stop);
  }
  signal?.throwIfAborted();
}

async function identityToken(workload: JwtSource, timeoutMs: number): Promise<string> {
  if ("file" in workload) {
    const jwt = readText(workload.file);
    if (!jwt) throw new ConfigurationError(`${workload.file} (CRETO_IDENTITY_TOKEN_FILE) does not contain a JWT`);
    return jwt;
  }
  const deadline = performance.now() + timeoutMs;
  for (let attempt = 1; ; attempt++) {
    let reason: string;
    let temporary = true;
    try {
      const signal = AbortSignal.timeout(Math.ceil(Math.min(Math.max(deadline - performance.now(), 1), GITHUB_TIMEOUT_MS)));
      const response = await fetch(workload.url, { headers: { authorization: `Bearer ${workload.bearer}` }, redirect: "error", signal });
      const text = await response.text();
      temporary = response.status >= 500 || [408, 429].includes(response.status);
      const jwt = response.ok && Fields.fromJson(text).text("value");
      if (jwt) return jwt;
      reason = `HTTP ${response.status}`;
    } catch (error) {
      // Only the name is kept, because a message can quote the request's headers.
      reason = (error as Error).name;
    }
    const delayMs = Math.min(25 * 2 ** attempt, 2000);
    if (!temporary || attempt === GITHUB_ATTEMPTS || performance.now() + delayMs >= deadline) {
      throw new UnavailableError(`cannot get an ID token from GitHub Actions: ${reason}`);
    }
    await sleep(delayMs);
  }
}
