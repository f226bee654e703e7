// An invitation and single sign-on on a production ledger. The provider signs in its default user.

import assert from "node:assert/strict";
import { browse, checkPage, creto, url } from "./harness.mjs";

await browse(async (newPage) => {
  const page = await newPage();
  const click = (name) => page.getByRole("button", { name, exact: true }).click();
  const see = (text) => page.getByText(text).first().waitFor();
  const signOn = () => page.getByRole("link", { name: "Sign in with single sign-on" }).click();

  await page.goto(url("account"));
  await checkPage(page, "signin-sso");
  await signOn();
  await see("not linked to anybody");

  await page.goto(creto("approver", "invite", "jane", "-q"));
  await see("Welcome, jane");
  await checkPage(page, "invitation-sso");
  await click("Create passkey");
  await click("Sign out");
  await see("You are signed out");

  await page.goto(url("account"));
  await click("Sign in with a passkey");
  await see("linked to your organization");
  await signOn();
  await see("engineering");

  // The second passkey goes on a security key. The first one then confirms it.
  const cdp = await page.context().newCDPSession(page);
  await cdp.send("WebAuthn.enable");
  const { authenticatorId } = await cdp.send("WebAuthn.addVirtualAuthenticator", {
    options: { protocol: "ctap2", transport: "usb", hasResidentKey: true, hasUserVerification: true, isUserVerified: true },
  });
  await page.route("**/passkeys/options", async (route) => {
    const response = await route.fetch();
    const options = await response.json();
    options.authenticatorSelection.authenticatorAttachment = "cross-platform"; // the person's choice in the prompt
    await route.fulfill({ response, json: options });
  });
  await page.route("**/passkeys", async (route) => {
    if (route.request().postData().endsWith("passkey=prepare")) await cdp.send("WebAuthn.removeVirtualAuthenticator", { authenticatorId });
    await route.continue();
  });
  await click("Add passkey");
  await see("Your passkey was added");
  assert.equal(JSON.parse(creto("approver", "show", "jane", "-o", "json")).passkey_count, 2);

  creto("identity", "suspend", "jane");
  await page.reload();
  await signOn();
  await see("suspended or revoked");

  // A person whom a rule admits gets the commands for a first model call.
  creto("apply", "-f", process.env.RULES, "--yes", "--as", process.env.CRETO_AUTHORITY);
  await page.goto(url("overview"));
  await signOn();
  await see(`creto login ${new URL(page.url()).origin}`);
  await see("creto run -- claude");
  await checkPage(page, "first-visit-member");
});
