// A request is understood on a phone's first screen, and nothing that it covers is hidden.

/* global window */

import assert from "node:assert/strict";
import { browse, checkPage, enroll, request, url } from "./harness.mjs";

const diff = "--- a/app.py\n+++ b/app.py\n@@ -1,2 +1,2 @@\n import os\n-DEBUG = False\n+DEBUG = True\n";
const refund = await request("refund", "invoice:1042", { amount_cents: 60000, currency: "EUR", order: 20261226 }, { reason: "Charged twice." });
const padded = await request("export", "invoice:all", {
  command: `ls -la${"\n".repeat(120)}rm -rf /srv/data`,
  edits: [{ diff }],
  sql: "DELETE FROM invoices WHERE year < 2020; SELECT 'done'",
  to: "p\u0430yp\u0430l.com",
}, { reason: "Thanks \u2764\ufe0f", ttl_seconds: 600, memory: ["tickets/7731"] });

await browse(async (newPage) => {
  const page = await enroll(await newPage(), "dev-approver");
  await page.setViewportSize({ width: 360, height: 740 });
  await page.goto(url(`approvals/${refund}`));
  assert.equal(await page.innerText("h1"), "dev-owner's agent billing-agent wants to refund 600.00 EUR on invoice:1042 (order: 20261226).");
  assert.match(await page.innerText("#action"), /amount_cents 60000 is 600\.00 EUR, according to the rule large-refunds/);
  const bottom = await page.getByRole("button", { name: "Approve", exact: true }).evaluate((e) => e.getBoundingClientRect().bottom + window.scrollY);
  assert.ok(bottom <= 740, `Approve ends at ${bottom} px`);
  assert.match(await page.innerText("#brief"), /Why you are asked[^]*Charged twice/);
  const brief = await page.locator("#brief").evaluate((e) => e.getBoundingClientRect().bottom + window.scrollY);
  assert.ok(brief < bottom, `the reasons end at ${brief} px, below Approve`);
  await checkPage(page, "request-refund");
  assert.match(await page.getAttribute("#before", "href"), new RegExp(`/timeline\\?agent=\\w+&before=${refund}$`));

  await page.goto(url(`approvals/${padded}`));
  assert.match(await page.innerText("#action"), /121 lines[^]*ls -la\s119 blank lines\srm -rf/);
  assert.deepEqual(await page.locator("#action .mixed").allTextContents(), ["p\u0430yp\u0430l"]);
  assert.equal(await page.locator("#action .hl-added").last().innerText(), "+DEBUG = True");
  assert.equal(await page.locator(".codepoint").count(), 0);
  await checkPage(page, "request-code");

  await page.goto(url("approvals?q=bill+invoice"));
  assert.equal(await page.innerText("#count"), "2 requests waiting, earliest deadline first");
  assert.match(await page.innerText("#queue tbody"), /119 blank lines[^]*rm -rf[^]*mixes scripts[^]*600\.00 EUR[^]*Charged twice/);
  const csv = await page.evaluate(async (href) => (await fetch(href)).text(), await page.getAttribute("a[download]", "href"));
  assert.match(csv.split("\n")[2], new RegExp(`^${refund},pending,billing-agent,refund,invoice:1042,billing-agent wants to refund 600.00 EUR`));

  await page.getByLabel("Select all").check();
  await page.getByRole("button", { name: "Review and approve" }).click();
  await page.getByRole("heading", { name: "Review 2 requests" }).waitFor();
  assert.match(await page.innerText(`#request-${padded}`), /Memory reference\s+tickets\/7731/);
  await checkPage(page, "bulk-review");
  await page.getByRole("button", { name: "Approve 2 requests" }).click();
  await page.getByText("You approved 2 of 2 requests").waitFor();
});
