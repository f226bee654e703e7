// Sends requests with failover and retries. Every request must be safe to repeat unchanged.

import http from "node:http";
import https from "node:https";
import { setTimeout as sleep } from "node:timers/promises";
import type { TLSSocket } from "node:tls";

import type { Config } from "./config.js";
import { Credentials } from "./credentials.js";
import { AuthenticationError, ConfigurationError, CretoError, UnavailableError } from "./errors.js";
import { Fields } from "./fields.js";
import { errorOfProblem } from "./results.js";
import type { CallOptions } from "./types.js";

const MAX_RESPONSE_BYTES = 64 << 20;
const FIRST_BACKOFF_MS = 50;
const MAX_BACKOFF_MS = 2000;
const RETRYABLE_STATUSES = new Set([408, 429, 502, 503, 504]);
const UNKNOWN_ROUTE_HINT = "see /v1/openapi.json";
/** How long to wait for a sandbox's node to reconnect, or for the ledger to declare it lost. */
const SANDBOX_NODE_WAIT_MS = 180_000;

/** The deadline and signal that all requests of one client call share. */
export interface Call {
  /** On the clock of performance.now. */
  deadline: number;
  signal: AbortSignal | undefined;
  /** How long a node may hold a request on purpose, as in a long poll. */
  holdMs: number;
}

interface Request {
  path: string;
  /** JSON, or with oauth a form. Without it the request is a GET. */
  body: string | undefined;
  /** The bearer token, or with oauth the JWT in the form. Errors omit it. */
  secret: string;
  oauth: boolean;
  headers?: Record<string, string>;
  /** The time limit that errors name. */
  timeoutMs: number;
}

interface Response {
  status: number;
  retryAfterMs: number;
  isBackupPending: boolean;
  text: string;
}

/** Why an attempt failed, if another one can succeed. */
interface Failure {
  reason: string;
  status?: number;
  retryAfterMs?: number;
  untrusted?: boolean;
  kind?: unknown;
}

export class Transport {
  readonly credentials: Credentials;
  readonly #config: Config;
  readonly #http = new http.Agent({ keepAlive: true });
  readonly #https: https.Agent;
  /** Index of the node that answered last. */
  #preferred = 0;

  constructor(config: Config) {
    this.#config = config;
    this.#https = new https.Agent({ keepAlive: true, ca: config.ca });
    this.credentials = new Credentials(config, (form, timeoutMs) => {
      const call = { deadline: performance.now() + timeoutMs, signal: undefined, holdMs: 0 };
      const path = `/oauth/tenants/${config.tenant}/token`;
      return this.#retry(call, { path, body: form.toString(), secret: form.get("subject_token") ?? "", oauth: true, timeoutMs });
    });
  }

  get urls(): readonly string[] {
    return this.#config.urls;
  }

  begin({ signal }: CallOptions, holdMs = 0): Call {
    return { deadline: performance.now() + this.#config.timeoutMs + holdMs, signal, holdMs };
  }

  /** Returns the path of a resource of the client's tenant. */
  path(resource: string): string {
    return `/v1/tenants/${this.#config.tenant}${resource}`;
  }

  /** Sends a POST if there is a body and a GET otherwise, until a node answers or time runs out. */
  async request(call: Call, path: string, body?: object, headers: Record<string, string> = {}): Promise<Fields> {
    const request = { path, headers, body: body && JSON.stringify(body), oauth: false, timeoutMs: this.#config.timeoutMs };
    const token = await this.credentials.get(call.signal);
    try {
      return await this.#retry(call, { ...request, secret: token });
    } catch (error) {
      if (!(error instanceof AuthenticationError)) throw error;
      const fresh = await this.credentials.get(call.signal, token);
      if (fresh === token) throw error;
      return this.#retry(call, { ...request, secret: fresh });
    }
  }

  async #retry(call: Call, request: Request): Promise<Fields> {
    const { urls, attemptTimeoutMs } = this.#config;
    const failures = new Map<string, Failure>();
    let node = this.#preferred;
    let status: number | undefined;
    let extraMs = 0;
    for (let attempt = 1; ; attempt++) {
      call.signal?.throwIfAborted();
      const url = urls[node] ?? "";
      const left = call.deadline + extraMs - performance.now();
      if (left < 1) {
        throw new UnavailableError(`no node completed the call in ${request.timeoutMs + extraMs} ms${describe(failures)}`, { status });
      }
      const response = await this.#send(url, request, Math.min(left, attemptTimeoutMs + call.holdMs), call.signal);
      const result = "reason" in response ? response : this.#read(url, request, response);
      if (result instanceof Fields) {
        this.#preferred = node;
        return result;
      }
      failures.set(url, result);
      status = result.status ?? status;
      if (result.kind === "node_unreachable") extraMs = Math.max(0, SANDBOX_NODE_WAIT_MS - request.timeoutMs);
      if (urls.every((each) => failures.get(each)?.untrusted)) {
        throw new ConfigurationError(`cannot verify any node's certificate${describe(failures)}`, {
          hint: "pass the cluster's CA as caFile or CRETO_CA, and use a host name that the certificate lists",
        });
      }
      // All nodes forward to one leader, so another node does not help against a rate limit.
      const throttled = result.status === 429;
      if (!throttled) this.#preferred = node = (node + 1) % urls.length;
      if (throttled || attempt % urls.length === 0) {
        const backoff = Math.min(FIRST_BACKOFF_MS * 2 ** (attempt / urls.length - 1), MAX_BACKOFF_MS);
        const delay = Math.max(backoff * (0.5 + Math.random() / 2), result.retryAfterMs ?? 0);
        const pause = Math.max(0, Math.min(delay, call.deadline + extraMs - performance.now()));
        await sleep(Math.ceil(pause), undefined, { signal: call.signal }).catch(() => undefined);
      }
    }
  }

  close(): void {
    this.#http.destroy();
    this.#https.destroy();
  }

  /** Returns the body or a retryable failure, and throws every other error. */
  #read(url: string, { path, secret, oauth }: Request, { status, retryAfterMs, isBackupPending, text }: Response): Fields | Failure {
    const detail = oauth ? "error_description" : "detail";
    const ok = status === 200;
    let body = new Fields({});
    try {
      // A proxy's error can quote the request's headers.
      body = Fields.fromJson(ok ? text : text.replaceAll(secret, "[redacted]"));
    } catch {
      if (ok) return { reason: "the response is not a JSON object" };
    }
    // A request for a sandbox has already waited for capacity.
    if (RETRYABLE_STATUSES.has(status) && body.raw("kind") !== "no_capacity") {
      const reason = `HTTP ${status} ${body.text(detail)}`.trim();
      return { reason, status, kind: body.raw("kind"), retryAfterMs: Number(body.integer("retry_after_ms")) || retryAfterMs };
    }
    if (body.raw("hint") === UNKNOWN_ROUTE_HINT && path.includes("sandboxes")) {
      throw new ConfigurationError(`${url} has no route ${path}`, { hint: "upgrade the server", status });
    }
    // A node's errors always have a detail.
    if (status === 404 && !body.has(detail)) {
      throw new ConfigurationError(`${url} is not a node's API URL (HTTP 404)`, {
        hint: "use the URL in CRETO_API_URL, not the inference gateway's",
        status,
      });
    }
    if (!ok && oauth) {
      throw new AuthenticationError(`token exchange refused: ${body.text(detail) || `HTTP ${status}`}`, { status });
    }
    if (!ok) throw errorOfProblem(status, body);
    if (isBackupPending) {
      const warning = "the change is in force, but has no backup yet, so a restore could lose it; `creto doctor` shows the cause";
      process.emitWarning(`${path}: ${warning}`, "CretoWarning");
    }
    const stale = body.objects("results").some((result) => result.text("state") === "STATE_STALE");
    return stale ? { reason: "authorization changed during the request" } : body;
  }

  #send(url: string, { path, body, secret, oauth, headers }: Request, timeoutMs: number, signal?: AbortSignal): Promise<Response | Failure> {
    const secure = url.startsWith("https:");
    const request = (secure ? https : http).request(url + path, {
      method: body === undefined ? "GET" : "POST",
      agent: secure ? this.#https : this.#http,
      headers: oauth
        ? { "content-type": "application/x-www-form-urlencoded" }
        : { ...headers, authorization: `Bearer ${secret}`, "content-type": "application/json" },
    });
    const abort = (): void => void request.destroy(new Error("aborted"));
    const timer = setTimeout(() => request.destroy(new Error("timed out")), timeoutMs);
    signal?.addEventListener("abort", abort);
    return new Promise<http.IncomingMessage>((resolve, reject) => {
      request.on("response", resolve).on("error", reject).end(body);
    })
      .then(readResponse)
      .catch((error: unknown): Failure => {
        if (error instanceof CretoError) throw error;
        // Only the text is kept: an error object can refer to the request and its headers.
        const { message, code } = error as NodeJS.ErrnoException;
        const untrusted = Boolean((request.socket as TLSSocket | null)?.authorizationError);
        return { reason: message || (code ?? "connection failed"), untrusted };
      })
      .finally(() => {
        clearTimeout(timer);
        signal?.removeEventListener("abort", abort);
      });
  }
}

/** @internal */
export async function readResponse(response: http.IncomingMessage): Promise<Response> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    size += chunk.length;
    if (size > MAX_RESPONSE_BYTES) {
      throw new CretoError("the response is larger than 64 MiB", { kind: "bad_response" });
    }
    chunks.push(chunk);
  }
  return {
    status: response.statusCode ?? 0,
    retryAfterMs: Number(response.headers["retry-after"]) * 1000 || 0,
    isBackupPending: response.headers["creto-backup"] === "pending",
    text: Buffer.concat(chunks).toString(),
  };
}

function describe(failures: Map<string, Failure>): string {
  return [...failures].map(([url, { reason }]) => `; ${url}: ${reason}`).join("");
}
