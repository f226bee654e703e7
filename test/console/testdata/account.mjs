// An invitation, passkey sign-in and the account page, without an identity provider.

import assert from "node:assert/strict";
import { browse, checkPage, creto, url } from "./harness.mjs";

await browse(async (newPage) => {
  const page = await newPage();
  const click = (name) => page.getByRole("button", { name, exact: true }).click();
  const see = (text) => page.getByText(text).first().waitFor();

  const link = creto("approver", "invite", "ada", "--email", "ada@example.org", "--group", "legal", "-q");
  creto("role", "set", "ada", "approver"); // a member cannot list substitutes
  const secret = link.split(".").at(-1);
  const leaks = [];
  page.on("request", (sent) => {
    if (`${sent.url().split("#")[0]} ${sent.headers().referer}`.includes(secret)) leaks.push(sent.url());
  });
  await page.goto(link);
  await see("Welcome, ada");
  await checkPage(page, "invitation");
  await click("Create passkey");
  await click("Sign out");
  await see("You are signed out");
  await page.goto(link);
  await see("expired or already used");
  assert.deepEqual(leaks, []);

  await page.goto(url("account"));
  await checkPage(page, "signin");
  await click("Sign in with a passkey");
  await see("ada@example.org");
  await checkPage(page, "account");
  await click("Add passkey");
  await see("This device already has one of your passkeys");

  await page.getByLabel("Return date").fill(new Date(Date.now() + 7 * 86_400_000).toISOString().slice(0, 10));
  await page.getByLabel("Substitute").fill("dev-appr");
  await page.locator("#suggestions option", { hasText: "dev-approver" }).waitFor({ state: "attached" });
  await page.getByLabel("Substitute").fill("dev-approver");
  await click("Set out of office");
  await see("New requests ask dev-approver instead");
  assert.equal(await page.getByText("not signed with a passkey").count(), 0);
  await click("End absence");
  await see("Welcome back");

  await page.locator("summary", { hasText: "Revoke" }).click();
  await page.getByRole("button", { name: /^Revoke passkey/ }).click();
  await see("You have no passkey");
  await click("Sign out");
  await click("Sign in with a passkey");
  await see("This passkey is not enrolled");

  // A test ledger needs no invitation.
  await click("Continue as ada");
  await page.getByRole("link", { name: "Account", exact: true }).click();
  await click("Add passkey");
  await see("Your passkey was added");
});
