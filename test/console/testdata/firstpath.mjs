// The approver's part of TestFirstPath.

import assert from "node:assert/strict";
import { browse, creto } from "./harness.mjs";

const { INVITATION, MAIL_LINK, REQUEST, KILL_LEADER_URL } = process.env;

await browse(async (newPage) => {
  const page = await newPage();
  await page.goto(INVITATION);
  await page.getByRole("button", { name: "Create passkey" }).click();
  await page.getByRole("button", { name: "Sign out" }).waitFor();

  await page.goto(MAIL_LINK);
  const approve = page.getByRole("button", { name: "Approve", exact: true });
  await approve.waitFor();
  const text = await page.innerText("main");
  for (const want of ["acme", "60000", "Invoice 1042 is due today."]) assert.ok(text.includes(want), text);
  assert.equal(JSON.parse(creto("approval", "show", REQUEST, "-o", "json")).state, "pending");

  const killed = await fetch(KILL_LEADER_URL, { method: "POST" });
  assert.ok(killed.ok, await killed.text());

  // Until there is a new leader, the page asks the approver to try again.
  const recorded = page.getByText("Your approval was recorded");
  const unavailable = page.getByRole("alert").getByText("try again in a moment");
  do {
    await Promise.all([page.waitForResponse((r) => r.request().method() === "POST"), approve.click()]);
    await recorded.or(unavailable).waitFor();
  } while (!(await recorded.isVisible()));
});
