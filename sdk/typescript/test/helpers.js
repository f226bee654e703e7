// The tests run in a project that has installed the packed client; see test/typescript.
// The environment points to a development cluster, and creto is on the PATH.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import http from "node:http";
import { buffer } from "node:stream/consumers";
import { promisify } from "node:util";

import { Client } from "creto";

export const nodes = process.env.CRETO_API_URL.split(",");

export async function creto(args, env = process.env) {
  const { stdout } = await promisify(execFile)("creto", [...args, "-o", "json"], { env });
  return JSON.parse(stdout);
}

/** Creates an agent with a new name. */
export async function createAgent(...flags) {
  const name = `agent-${randomUUID()}`;
  return { ...(await creto(["agent", "create", name, ...flags])), name };
}

/** The two ways to write, as functions from an agent to a client. */
export const modes = Object.entries({
  token: (agent, options) => new Client({ token: agent.token, ...options }),
  "own key": (agent, options) => new Client({ agent: agent.name, sign: true, ...options }),
});

/** Returns the error of a promise that must reject with the given class. */
export async function failure(promise, type) {
  const error = await promise.then(() => assert.fail(`got success, want ${type.name}`), (e) => e);
  assert.ok(error instanceof type, `got ${error.stack}, want ${type.name}`);
  return error;
}

/** Compares only the properties that want has. */
export function assertHas(got, want) {
  assert.deepEqual(Object.fromEntries(Object.keys(want).map((key) => [key, got[key]])), want);
}

/** Serves HTTP on loopback until the test ends, and keeps the requests. */
export async function serve(t, handle) {
  const requests = [];
  const server = http.createServer(async (request, response) => {
    request.body = (await buffer(request)).toString();
    requests.push(request);
    await handle(request, response, requests.length);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    server.closeAllConnections();
    server.close();
  });
  return { url: `http://127.0.0.1:${server.address().port}`, requests };
}

/** A proxy to the first node. It loses the response to a POST whenever lose(request) is true. */
export function lossyProxy(t, lose) {
  return serve(t, async (request, response) => {
    const upstream = await fetch(nodes[0] + request.url, {
      method: request.method,
      headers: Object.entries(request.headers).filter(([name]) => /^(authorization|content-type|creto-.*)$/.test(name)),
      body: request.body || undefined,
    });
    const body = await upstream.text();
    if (request.method === "POST" && lose(request)) response.destroy();
    else response.writeHead(upstream.status).end(body);
  });
}
