// Fifty requests are approved with one passkey prompt, while one of them changes and more arrive.

/* global document */

import assert from "node:assert/strict";
import { agent, browse, checkPage, describe, enroll, request, url } from "./harness.mjs";

const exportTable = (n) => request("export", `table:${n}`, { rows: n });

await browse(async (newPage) => {
  const page = await enroll(await newPage(), "dev-approver");
  const ids = await Promise.all(Array.from({ length: 50 }, (_, n) => exportTable(n)));
  const [stale, ...current] = ids;
  await page.goto(url("approvals?operation=export&agent=billing-agent"));
  await page.getByLabel("Select all").check();
  await page.locator(`#select-${ids[7]}`).focus();

  // The new request pushes a selected one off the page.
  await agent(`approvals/${stale}/comments`, { text: "The table has grown." });
  const late = await exportTable(50);
  await page.locator(`#select-${late}`).waitFor();
  await page.getByText("50 selected").waitFor();
  assert.equal(await page.evaluate(() => document.activeElement.id), `select-${ids[7]}`);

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

  await page.locator(`#request-${current[0]}`).waitFor({ state: "detached" });
  await checkPage(page, "bulk-results");

  await page.goto(url("approvals?view=all&operation=export"));
  const first = await page.locator("#queue tbody tr").evaluateAll((rows) => rows.map((row) => row.id));
  await page.goto(new URL(await page.getByRole("link", { name: "Older" }).getAttribute("href"), page.url()).href);
  const second = await page.locator("#queue tbody tr").evaluateAll((rows) => rows.map((row) => row.id));
  assert.equal(first.length, 50);
  for (const id of [...ids, late]) assert.equal([...first, ...second].filter((row) => row === `request-${id}`).length, 1);
});
