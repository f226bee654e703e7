// A first visit to an empty development cluster: the checklist, a passkey and a starter policy.

import assert from "node:assert/strict";
import { browse, checkPage, creto, signIn, url } from "./harness.mjs";

await browse(async (newPage) => {
  const page = await signIn(await newPage(), "dev-owner");
  const press = (name) => page.getByRole("button", { name, exact: true }).click();
  const done = async () => (await page.locator("#checklist h3:has(.success)").allInnerTexts()).map((text) => text.replace(/\s*Done$/, ""));
  assert.match(await page.innerText("#checklist"), /Connect a provider.*creto run --agent bot -- claude.*creto dev --sample/s);
  assert.equal(await page.locator("#overview .empty, #overview .totals").count(), 0);
  assert.deepEqual(await done(), []);
  await checkPage(page, "first-visit");

  // A form says that it needs a passkey, and its error leads to one and back.
  await page.getByRole("link", { name: "create an agent" }).click();
  await page.locator("#needs-passkey").waitFor();
  await page.getByLabel("Name", { exact: true }).fill("bot");
  await press("Create agent");
  const link = page.getByRole("alert").getByRole("link", { name: "Add a passkey" });
  await link.waitFor();
  await checkPage(page, "needs-passkey");
  await link.click();
  await press("Add passkey");
  await page.waitForURL(url("agents/new"));
  assert.equal(await page.locator("#needs-passkey").count(), 0);

  creto("agent", "create", "bot", "--budget", "5USD/day");
  await page.goto(url("overview"));
  assert.deepEqual(await done(), ["Add a passkey", "Create a team or an agent"]);

  // A starter is only a draft.
  const published = () => JSON.parse(creto("policy", "show", "-o", "json"));
  await page.goto(url("policy/edit"));
  await page.getByRole("link", { name: "payments", exact: true }).click();
  await page.locator("#starter").waitFor();
  await press("Review changes");
  await page.getByRole("button", { name: "Publish policy" }).waitFor();
  assert.equal(published().epoch, 0);
  await press("Publish policy");
  await page.getByText("The policy was published.").waitFor();
  await page.goto(url("policy/edit?starter=mcp"));
  await page.getByText("Publishing it replaces all of version 1.").waitFor();
  await page.getByText("Start from a starter policy").click();
  await checkPage(page, "policy-starter");
  assert.match(published().soft, /over-100-euros/);
  assert.equal((await page.goto(url("policy/edit?starter=../mcp"))).status(), 400);

  // A tenant that meters without a gateway needs no checklist.
  creto("usage", "add", "tokens=1", "--agent", "bot");
  await page.goto(url("overview"));
  assert.equal(await page.locator("#checklist").count(), 0);
});
