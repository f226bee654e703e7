// Runs against three node processes with TLS. CRETO_API_URL lists the leader first.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Client, ConfigurationError } from "creto";

import { assertHas, createAgent, failure, modes, nodes } from "./helpers.js";

test("a node is trusted only with the cluster's CA", async () => {
  assert.ok(nodes.every((url) => url.startsWith("https://")));
  await new Client().usage();
  const error = await failure(new Client({ caFile: process.env.CRETO_OTHER_CA }).usage(), ConfigurationError);
  assert.match(error.message, /cannot verify any node's certificate/);
});

test("killing the leader loses no usage and counts none twice", async () => {
  const agent = await createAgent("--quota", "tokens=1000/total");
  const clients = modes.map(([, connect]) => connect(agent, { timeoutMs: 60_000 }));
  const reservations = await Promise.all(clients.map((client) => client.reserve("tokens", 100)));
  let done = 0;
  await Promise.all([...clients, ...clients].map(async (client) => {
    for (let i = 0; i < 10; i++) {
      await client.record({ tokens: 1 });
      if (++done === 10) process.kill(Number(process.env.CRETO_LEADER_PID), "SIGKILL");
    }
  }));
  await Promise.all(reservations.map((reservation) => reservation.settle(30)));
  assertHas((await clients[0].quotas())[0], { used: 100n, reserved: 0n });
  assertHas((await clients[1].usage())[0], { total: 100n, count: 42n });
});
