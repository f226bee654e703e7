// A tenant admin reads, tries and publishes the policy, and resolves the model calls in CALLS.

import assert from "node:assert/strict";
import { browse, checkPage, creto, enroll, url } from "./harness.mjs";

const published = () => JSON.parse(creto("policy", "show", "-o", "json"));
const rule = '@id("no-deletes")\nforbid (principal, action == Action::"delete", resource); // </textarea><b>\n';

await browse(async (newPage) => {
  const page = await enroll(await newPage(), "dev-approver", "policy");
  const field = (name) => page.getByLabel(name, { exact: true });
  const press = (name) => page.getByRole("button", { name, exact: true }).click();
  await checkPage(page, "policy");

  await page.getByRole("link", { name: "Try an action" }).click();
  await field("Agent").fill("billing-agent");
  await field("Action").fill("refund");
  await field("Resource").fill("order:7");
  await field("Arguments").fill('{"amount_cents": 60000}');
  await press("Try action");
  await page.getByRole("heading", { name: "Needs approval" }).waitFor();
  assert.match(await page.innerText("#answer"), /Approval is required by large-refunds.*within 4 hours from dev-approver/s);
  await checkPage(page, "policy-try");

  // An error names its line, and the draft survives it and a reload.
  await page.goto(url("policy/edit"));
  const hard = await field("Hard rules").inputValue();
  const broken = `${hard}permit (principal action);\n`;
  await field("Hard rules").fill(broken);
  await press("Review changes");
  await page.getByRole("link", { name: `hard.cedar, line ${hard.split("\n").length}` }).click();
  assert.equal(await field("Hard rules").evaluate((a) => a.value.slice(a.selectionStart, a.selectionEnd)), "permit (principal action);");
  await page.reload();
  await page.getByText("Your unpublished draft was restored.").waitFor();
  assert.equal(await field("Hard rules").inputValue(), broken);

  // Somebody else publishes between the review and the passkey.
  await field("Hard rules").fill(hard + rule);
  await press("Review changes");
  await page.getByRole("button", { name: "Publish policy" }).waitFor();
  await checkPage(page, "policy-edit");
  const theirs = creto("policy", "publish", "--prune", "--chains", "testdata/chains.yaml", "-q");
  await press("Publish policy");
  await page.getByText(`Version ${theirs} was published while you were editing`).waitFor();
  assert.equal(published().hard, hard);
  await press("Review changes");
  await press(`Compare my text with version ${theirs}`);
  await page.getByRole("heading", { name: `Changes from version ${theirs}` }).waitFor();
  await press("Publish policy");
  await page.getByText("The policy was published.").waitFor();
  assert.equal(published().hard, hard + rule);

  await page.getByRole("link", { name: "History" }).click();
  assert.match(await page.innerText(`#version-${Number(theirs) + 1}`), /Published by dev-approver.*\+@id\("no-deletes"\)/s);
  await checkPage(page, "policy-history");

  const [first] = process.env.CALLS.split(",");
  await page.goto(url("calls"));
  await field(`Select call ${first}`).check();
  await field("Token counts").check();
  await field("Output tokens").fill("2000");
  await press("Review resolution");
  await page.getByText("To release").waitFor();
  await checkPage(page, "calls");
  await press("Resolve 1 call");
  await page.getByText("Resolved 1 call. Charged 0.03 USD").waitFor();

  await field("Select all").check();
  await field("Not billed").check();
  await press("Review resolution");
  await press("Resolve 2 calls");
  await page.getByText("Resolved 2 calls. Charged 0.00 USD").waitFor();
  await page.getByRole("heading", { name: "No unresolved calls" }).waitFor();
  assert.equal(creto("inference", "calls", "-q"), "");
});
