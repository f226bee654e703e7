// Verifies a timeline row's evidence in the browser, on the cluster that startTimeline fills.

/* global window */

import assert from "node:assert/strict";
import { browse, checkPage, creto, signIn } from "./harness.mjs";

await browse(async (newPage) => {
  const page = await signIn(await newPage(), "dev-owner", "timeline?agent=coder");
  async function save(link) {
    const [download] = await Promise.all([page.waitForEvent("download"), link.click()]);
    return download;
  }
  const evidence = await save(page.getByRole("row", { name: "go test" }).getByRole("link", { name: "Proof" }));
  assert.match(evidence.suggestedFilename(), /^approval-\d+\.creto-approval$/);
  await checkPage(page, "timeline-proof");
  await page.getByRole("link", { name: "verify offline" }).click();
  await page.getByRole("heading", { name: "Trust file" }).waitFor();
  await checkPage(page, "verify");
  const trust = await save(page.getByRole("link", { name: "Download trust file" }));
  assert.equal((await save(page.getByRole("link", { name: "save it" }))).suggestedFilename(), "verify.html");

  const [verifier] = await Promise.all([page.context().waitForEvent("page"), page.getByRole("link", { name: "Open the verifier" }).click()]);
  await verifier.locator("body[data-ready]").waitFor();
  assert.equal(await verifier.evaluate(() => window.origin), "null", "the verifier runs in the console's origin");
  await verifier.setInputFiles("#trust", await trust.path());
  await verifier.setInputFiles("#files", await evidence.path());
  await verifier.getByRole("heading", { name: "PASS, the file is valid" }).waitFor();
  assert.equal(await verifier.innerText("#words strong"), await page.innerText("#fingerprint"));
  const summary = await verifier.innerText("article");
  for (const text of ["ada", "coder", "go test"]) assert.ok(summary.includes(text), `${text} is not in:\n${summary}`);

  const cost = `${await trust.path()}.creto-cost`;
  creto("usage", "prove", "--by-chain", "--out", cost);
  await verifier.setInputFiles("#files", cost);
  await verifier.getByRole("heading", { name: "Cost by delegation chain" }).waitFor();
  const table = creto("verify", cost).split("cost by delegation chain:\n")[1];
  assert.deepEqual((await verifier.innerText(".lines")).trim().split(/\s+/), table.trim().split(/\s+/));
});
