// node provider.js KEYS: serves Anthropic's Messages API to the keys in the file KEYS. A stream has
// max_tokens words, one each second.
const fs = require("fs");
const http = require("http");
const { json } = require("stream/consumers");
const { setTimeout: sleep } = require("timers/promises");

const message = { type: "message", model: "small", content: [], usage: { input_tokens: 1000, output_tokens: 10 } };

async function stream(response, words) {
  const send = (type, fields) => response.write(`event: ${type}\ndata: ${JSON.stringify({ type, ...fields })}\n\n`);
  response.writeHead(200, { "content-type": "text/event-stream" });
  send("message_start", { message: { ...message, usage: { input_tokens: 10, output_tokens: 0 } } });
  send("content_block_start", { index: 0, content_block: { type: "text", text: "" } });
  for (let i = 0; i < words; i++) {
    await sleep(1000);
    send("content_block_delta", { index: 0, delta: { type: "text_delta", text: "word " } });
  }
  send("content_block_stop", { index: 0 });
  send("message_delta", { delta: { stop_reason: "end_turn" }, usage: { output_tokens: words } });
  send("message_stop");
  response.end();
}

const server = http.createServer(async (request, response) => {
  const valid = fs.readFileSync(process.argv[2], "utf8").trim().split("\n").includes(request.headers["x-api-key"]);
  const body = await json(request).catch(() => ({}));
  if (valid && body.stream) {
    return stream(response, body.max_tokens);
  }
  response.writeHead(valid ? 200 : 401, { "content-type": "application/json" });
  response.end(JSON.stringify(message));
});
server.keepAliveTimeout = 600_000;
server.listen(8081, "127.0.0.1");
