// Checks the pages of the run RUN, whose push REQUEST is pending. OWNER_URL and APPROVER_URL serve the
// tenant's pages as those people. TestRunPagesInChromium in server runs it.

import assert from "node:assert/strict";
import { browse, checkPage } from "./harness.mjs";

const { OWNER_URL, APPROVER_URL, RUN, REQUEST } = process.env;
const phone = { width: 360, height: 740 };

await browse(async (newPage) => {
  const page = await newPage();
  await page.goto(`${APPROVER_URL}approvals/${REQUEST}`);
  await checkPage(page, "run-request");
  await page.setViewportSize(phone);
  const work = page.locator("#run");
  const order = [
    work.getByText("Crash in the parser"),
    work.getByText("This push discards"),
    work.getByRole("link", { name: /compare/ }),
    work.getByText("Decide by"),
    page.locator("#action details:not([open]) > summary"),
    page.getByRole("button", { name: "Approve", exact: true }),
  ];
  let above = 0;
  for (const locator of order) {
    const { y } = await locator.boundingBox();
    assert.ok(y > above, `${locator} is too high`);
    above = y;
  }

  await page.goto(`${APPROVER_URL}sandboxes/${RUN}`);
  await checkPage(page, "run-of-approver");
  await page.goto(`${OWNER_URL}sandboxes/${RUN}`);
  await checkPage(page, "run-of-owner");
  assert.ok(await page.getByText("make test").isVisible());
  assert.ok(await page.getByText("git worktree list").isHidden());

  await page.goto(`${OWNER_URL}runs`);
  await page.getByLabel("State").selectOption("waiting");
  await Promise.all([page.waitForEvent("load"), page.getByRole("button", { name: "Filter" }).click()]);
  await checkPage(page, "runs");
  await page.setViewportSize(phone);
  const { width } = await page.getByRole("rowheader").boundingBox();
  assert.ok(width > 280, `the task's column is ${width} px wide`);
});
