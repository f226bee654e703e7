// Runs the steps on standard input with an official TypeScript client, and prints their results.
// Usage: client.mjs VERSION URL, with the agent's token in TOKEN.
import { readFileSync } from "node:fs";

const [version, url] = process.argv.slice(2);
const { Client, StreamableHTTPClientTransport } = version === "1"
  ? {
      ...(await import("@modelcontextprotocol/sdk/client/index.js")),
      ...(await import("@modelcontextprotocol/sdk/client/streamableHttp.js")),
    }
  : await import("@modelcontextprotocol/client");
const v1 = await import("@modelcontextprotocol/sdk/types.js");

const client = new Client({ name: "test", version: "1" }, {
  capabilities: { roots: {}, elicitation: {} },
  versionNegotiation: { mode: "auto" },
});
client.setRequestHandler(version === "1" ? v1.ListRootsRequestSchema : "roots/list",
  () => ({ roots: [{ uri: `file://${process.env.ROOT}` }] }));
client.setRequestHandler(version === "1" ? v1.ElicitRequestSchema : "elicitation/create",
  () => ({ action: "decline" }));
const transport = new StreamableHTTPClientTransport(new URL(url), {
  requestInit: { headers: { Authorization: `Bearer ${process.env.TOKEN}` } },
});
await client.connect(transport);

const text = (result) => (result.isError ? "error: " : "") + result.content.map((c) => c.text).join("\n");

async function run({ tool, arguments: args, task }) {
  if (!tool) {
    return (await client.listTools()).tools.map((t) => t.name).sort().join(" ");
  }
  if (!task) {
    return text(await client.callTool({ name: tool, arguments: args }));
  }
  for await (const message of client.experimental.tasks.callToolStream({ name: tool, arguments: args }, undefined, { task: {} })) {
    if (message.type === "result") return text(message.result);
    if (message.type === "error") return `failed: ${message.error.message}`;
  }
}

const results = [];
for (const step of JSON.parse(readFileSync(0, "utf8"))) {
  results.push(await run(step));
}
await transport.terminateSession();
await client.close();
console.log(JSON.stringify(results));
