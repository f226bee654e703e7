// Erasable arguments in the queue, on a request's page and in an edit that a passkey signs.

/* global document, window */

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { agent, browse, checkPage, creto, describe, enroll, url } from "./harness.mjs";

/** Requests an erasable action whose arguments are JSON text, and returns the request's ID. */
async function request(operation, parameters) {
  const action = { operation, resource: "customers", parameters, erasable: true };
  const { detail } = await agent("approvals", { action, idempotency_key: randomUUID(), execution_id: randomUUID() });
  return detail.approval.request_id;
}

/** Approves so that an earlier poll sees the vote, and is answered before the vote is. */
async function approveDuringPoll(page) {
  const at = (suffix) => new RegExp(new URL(page.url()).pathname + suffix);
  const poll = await new Promise((resolve) => page.route(at("[?]ballot="), resolve));
  const vote = new Promise((resolve) =>
    page.route(at("/decide$"), (route) => (route.request().postDataJSON().passkey === "prepare" ? route.continue() : resolve(route))),
  );
  await page.getByRole("button", { name: "Approve" }).click();
  const response = await (await vote).fetch();
  const watch = await page.evaluateHandle(() => ({
    first: new Promise((resolve) => {
      window.navigation.addEventListener("navigate", () => resolve("reloaded"));
      document.addEventListener("htmx:afterRequest", ({ detail }) => resolve(detail.xhr.status));
    }),
  }));
  const [result] = await Promise.all([watch.evaluate(({ first }) => first), poll.continue()]);
  assert.equal(result, 204, "a reload by the poll would discard the vote's notice");
  await (await vote).fulfill({ response });
}

const content = "a line of a large file\n".repeat(43_000) + "THE END";
const large = await request("export", JSON.stringify({ content, path: "/srv/customers.csv" }));
const small = await request("export", `{"a: 1, b":null,"rate":0.123450,"text":"${"line\\n".repeat(50)}"}`);
const erased = await request("export", '{"customer":"MARKER"}');
const allowed = await request("refund", '{"amount_cents":100}');
creto("erase", "leaf", erased, "--as", process.env.CRETO_AUTHORITY);

await browse(async (newPage) => {
  const page = await enroll(await newPage(), "dev-approver");
  await page.goto(url("approvals"));
  await page.locator(`#request-${erased}`).getByText("The arguments were erased.").waitFor();
  assert.match(await page.textContent(`#request-${small}`), /"a: 1, b": null, rate: 0\.123450/);
  assert.match(await page.innerText(`#request-${large}`), /The arguments have 10\d{5} bytes\. Open the request/);
  assert.equal(await page.locator(`#select-${large}, #select-${erased}, #request-${allowed}`).count(), 0);

  await page.goto(url(`approvals/${erased}`));
  assert.doesNotMatch(await page.content(), /MARKER/);
  assert.equal(await page.innerText("#erased"), "The arguments were erased. The request cannot be approved.");
  assert.equal(await page.getByRole("button", { name: "Approve" }).count(), 0);
  await page.getByRole("button", { name: "Deny", exact: true }).click();
  await page.getByText("Your denial was recorded.").waitFor();

  await page.goto(url(`approvals/${allowed}`));
  assert.match(await page.innerText("#decision"), /Policy allowed this action without approval/);

  await page.goto(url(`approvals/${small}`));
  await checkPage(page, "long-arguments"); // axe takes minutes on the large request
  await page.getByText("Suggest a change").click();
  await page.getByRole("button", { name: "Send suggestion" }).click();
  await page.getByText("The suggested parameters equal the request's").waitFor();
  await approveDuringPoll(page);
  await page.getByText("Your approval was recorded.").waitFor();

  // Laying out this page takes seconds of CPU time, and so does each search of its whole text.
  page.setDefaultTimeout(180_000);
  const decision = page.locator("#decision");
  await page.goto(url(`approvals/${large}`));
  assert.equal(await page.textContent("#action .long"), content);
  assert.match(await page.innerText("#action dt"), /43001 lines, 989007 bytes; scroll to read all/);
  await decision.getByText("Suggest a change").click();
  const field = page.locator("textarea[name=parameters]");
  await field.evaluate((area) => (area.value = area.value.replace("/srv/", "/tmp/")));
  await decision.getByLabel("Note (optional)").fill("Not there");
  await decision.getByRole("button", { name: "Send suggestion" }).click();
  await page.locator(".notice").getByText("Your suggestion was recorded.").waitFor();
  const detail = await describe(large);
  assert.deepEqual(JSON.parse(detail.suggested_parameters), { content, path: "/tmp/customers.csv" });
  assert.deepEqual([detail.votes[0].assurance, detail.votes[0].reason], ["passkey", "Not there"]);
});
