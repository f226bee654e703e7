// Checks the Timeline, Events, agent and call pages of the cluster that startTimeline fills.

import assert from "node:assert/strict";
import { browse, checkPage, signIn, url } from "./harness.mjs";

await browse(async (newPage) => {
  const page = await signIn(await newPage(), "dev-owner", "timeline");
  await checkPage(page, "timeline-search");
  await page.getByLabel("Agent or person").fill("coder");
  await page.getByRole("button", { name: "Show timeline" }).click();
  await page.getByRole("heading", { name: "coder" }).waitFor();
  await checkPage(page, "timeline");
  const [day, show] = [await page.getByLabel("Day", { exact: true }).boundingBox(), await page.getByRole("button", { name: "Show" }).boundingBox()];
  assert.ok(show.y < day.y + day.height, "Show is below its field");
  await page.getByRole("link", { name: "Yesterday" }).click();
  await page.getByText("Registered the agent").waitFor();

  // A later page loads the day's totals by itself.
  await page.goto(url(`timeline?agent=coder&day=today&start=${process.env.REQUEST}`));
  await page.getByText("1 unresolved").waitFor();
  await page.goto(url("events"));
  await checkPage(page, "timeline-events");

  // No page shows an ID, JSON or a meter's name until Technical details is opened.
  async function checkPlain(name) {
    await checkPage(page, name);
    assert.doesNotMatch(await page.innerText("main"), /\b[a-z2-7]{26}\b|[0-9a-f]{32}|": |llm_|message\.prekeys|P[SD]T/, name);
  }
  await page.getByRole("link", { name: "Call details" }).last().click();
  await page.getByRole("heading", { name: "completed" }).waitFor();
  await checkPlain("call");
  await page.getByText("Technical details").click();
  await page.getByRole("link", { name: "Settlement" }).click();
  await page.getByRole("heading", { name: "Contents" }).waitFor();
  await checkPlain("call-event");
  await page.getByRole("link", { name: "coder" }).first().click();
  await page.getByRole("heading", { name: "Recent activity" }).waitFor();
  await checkPlain("agent-activity");

  const question = new Promise((resolve) => page.once("dialog", (dialog) => dialog.dismiss().then(() => resolve(dialog.message()))));
  await page.getByRole("button", { name: "Stop agent" }).click();
  assert.match(await question, /^Stop coder /);
  await page.locator("#recent li", { hasText: "unresolved" }).getByRole("link", { name: "Call details" }).click();
  await page.getByText("is held until").waitFor();
  await checkPlain("call-unresolved");
  assert.equal(await page.innerText("#kill-switch"), "");
});
