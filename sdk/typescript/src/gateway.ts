// Model calls through the inference gateway, with a token that renews itself.

import http from "node:http";
import { Readable } from "node:stream";

import type { Client } from "./client.js";
import { env, parseUrl } from "./config.js";
import { ConfigurationError } from "./errors.js";
import { checkOptions } from "./options.js";

export interface GatewayOptions {
  /** Default: CRETO_INFERENCE_URL, or /inference at the client's first URL. */
  url?: string | undefined;
  /** Added to every model call that does not set them itself. */
  headers?: Readonly<Record<string, string>> | undefined;
}

/** The settings of a provider, such as createAnthropic or createOpenAI. */
export interface GatewaySettings {
  /** Ends in /v1. */
  baseURL: string;
  /** A placeholder, because providers refuse to start without a key. */
  apiKey: string;
  fetch: typeof fetch;
}

const directAgent = new http.Agent({ keepAlive: true });

/** Is fetch for plain HTTP. The global one can use a proxy, which would read the token. */
function fetchDirectly({ url, method, headers }: Request, body: ArrayBuffer | null, signal: AbortSignal): Promise<Response> {
  return new Promise((resolve, reject) => {
    const fail = (cause: Error): void => {
      reject(signal.aborted ? signal.reason as Error : new TypeError("fetch failed", { cause }));
    };
    const options = { method, headers: { ...Object.fromEntries(headers), "accept-encoding": "identity" }, agent: directAgent, signal };
    http.request(url, options, (response) => {
      const { statusCode: status = 0, statusMessage: statusText = "", headersDistinct } = response;
      if (status > 599 || (status >= 300 && status < 400)) {
        response.destroy();
        fail(new Error(`unexpected status ${status}`));
        return;
      }
      const pairs = Object.entries(headersDistinct).map(([name, values = []]): [string, string] => [name, values.join(", ")]);
      const isEmpty = status === 204 || status === 205;
      if (isEmpty) response.resume();
      resolve(new Response(isEmpty ? null : Readable.toWeb(response) as ReadableStream, { status, statusText, headers: pairs }));
    }).on("error", fail).end(body ? Buffer.from(body) : undefined);
  });
}

/** Returns settings whose fetch sends the client's current token, and only to the gateway. */
export function gatewaySettings(client: Client, options: GatewayOptions = {}): GatewaySettings {
  checkOptions(options, { url: "string", headers: "any" }, ConfigurationError);
  const { credentials, urls: [node = ""] } = client.transport();
  const url = parseUrl(options.url ?? env("CRETO_INFERENCE_URL") ?? `${node}/inference`, "the gateway's URL (CRETO_INFERENCE_URL)");
  const headers = new Headers(options.headers);

  async function authorizedFetch(...args: Parameters<typeof fetch>): Promise<Response> {
    const request = new Request(...args);
    if (!request.url.startsWith(`${url}/`)) throw new ConfigurationError(`this fetch calls only ${url}`);
    for (const [name, value] of headers) {
      if (!request.headers.has(name)) request.headers.set(name, value);
    }
    request.headers.delete("x-api-key");
    const body = request.body && await request.arrayBuffer();
    const signal = args[1]?.signal ?? request.signal;
    const send = (token: string): Promise<Response> => {
      request.headers.set("authorization", `Bearer ${token}`);
      if (request.url.startsWith("http:")) return fetchDirectly(request, body, signal);
      return fetch(request.url, { ...args[1], method: request.method, headers: request.headers, body, signal, redirect: "error" });
    };
    const token = await credentials.get(signal);
    const response = await send(token);
    const fresh = response.status === 401 ? await credentials.get(signal, token) : token;
    if (fresh === token) return response;
    await response.body?.cancel();
    return send(fresh);
  }
  return { baseURL: `${url}/v1`, apiKey: "replaced-by-creto", fetch: authorizedFetch };
}
