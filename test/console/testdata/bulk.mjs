// Fifty requests are reviewed and approved with one passkey prompt, while one of them changes and more arrive.

/* global document */

import assert from "node:assert/strict";
import { agent, browse, checkPage, describe, enroll, request, url } from "./harness.mjs";

const exportTable = (n, more) => request("export", `table:${n}`, { filter: `${"x".repeat(300)} end of ${n}` }, more);

await browse(async (newPage) => {
  const page = await enroll(await newPage(), "dev-approver");
  const ids = await Promise.all(Array.from({ length: 50 }, (_, n) => exportTable(n)));
  const [stale, ...current] = ids;
  await page.goto(url("approvals?operation=export&agent=billing-agent"));
  await page.getByLabel("Select all").check();
  await page.locator(`#select-${ids[7]}`).focus();

  // A live update keeps the selection. The new request has the earliest deadline, and pushes a
  // selected one off the page.
  await agent(`approvals/${stale}/comments`, { text: "The table has grown." });
  const late = await exportTable(50, { ttl_seconds: 600 });
  await page.locator(`#select-${late}`).waitFor();
  await page.getByText("50 selected").waitFor();
  assert.equal(await page.evaluate(() => document.activeElement.id), `select-${ids[7]}`);

  // The server approves only what the review page showed.
  const ballot = await page.inputValue(`#select-${current[0]}`);
  const unreviewed = await page.evaluate(async (fields) => {
    const response = await fetch(document.location.pathname, { method: "POST", body: new URLSearchParams(fields) });
    return response.status;
  }, { ballot, choice: "approve", passkey: "prepare" });
  assert.equal(unreviewed, 409);
  await page.getByRole("button", { name: "Review and approve" }).click();
  await page.getByRole("heading", { name: "Review 50 requests" }).waitFor();
  await page.waitForLoadState(); // the heading appears before the last request
  assert.equal((await page.innerText("#review")).match(/x{300} end of \d+/g).length, 50);
  assert.match(await page.innerText(`#request-${stale}`), /The table has grown/);
  await agent(`approvals/${stale}/comments`, { text: "It has grown again." });

  // Enter in the reason field decides nothing, and neither does all or nothing.
  await page.getByLabel("Reason (optional)").press("Enter");
  await page.getByLabel("All or nothing").check();
  await page.getByRole("button", { name: "Approve" }).click();
  await page.getByRole("alert").getByText("No decision was recorded").waitFor();
  assert.equal((await describe(current[0])).outcome, "pending");

  await page.getByLabel("All or nothing").uncheck();
  await page.getByRole("button", { name: "Approve" }).click();
  await page.getByText("You approved 49 of 50 requests").waitFor();
  assert.match(await page.locator("#results li").first().innerText(), new RegExp(`Not counted\\s+#${stale} The agent added a comment`));
  const details = await Promise.all(current.map(describe));
  assert.deepEqual(new Set(details.map((d) => `${d.outcome} ${d.votes[0].assurance}`)), new Set(["approved passkey"]));
  assert.equal(new Set(details.map((d) => d.votes[0].index)).size, 1, "one signature covers all");
  for (const id of [stale, late]) assert.equal((await describe(id)).outcome, "pending");

  await checkPage(page, "bulk-results");

  await page.goto(url("approvals?view=all&operation=export"));
  const first = await page.locator("#queue tbody tr").evaluateAll((rows) => rows.map((row) => row.id));
  await page.goto(new URL(await page.getByRole("link", { name: "Next" }).getAttribute("href"), page.url()).href);
  const second = await page.locator("#queue tbody tr").evaluateAll((rows) => rows.map((row) => row.id));
  assert.equal(first.length, 50);
  for (const id of [...ids, late]) assert.equal([...first, ...second].filter((row) => row === `request-${id}`).length, 1);
});
