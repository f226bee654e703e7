// An admin creates a team, an engineer runs out of budget and asks, and the manager approves from a mail.
// The admin then reviews a large change request.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { browse, checkPage, creto } from "./harness.mjs";

const { ORIGIN, INVITATION, MAIL_API, XDG_STATE_HOME } = process.env;

async function until(what, find) {
  for (const end = Date.now() + 60_000; Date.now() < end; await sleep(100)) {
    const found = await find();
    if (found) return found;
  }
  throw new Error(`timed out waiting for ${what}`);
}

/** Waits for a mail to a person whose subject matches. */
const mail = (name, subject) =>
  until(`a mail to ${name} about ${subject}`, async () => {
    const get = async (path) => (await fetch(`${MAIL_API}/api/v1/${path}`)).json();
    const found = (await get("messages")).messages.find((m) => m.To[0].Address === `${name}@example.com` && subject.test(m.Subject));
    return found && get(`message/${found.ID}`);
  });

const click = (page, name) => page.getByRole("button", { name, exact: true }).click();
const open = (page, name) => page.getByRole("link", { name, exact: true }).first().click();
const see = (page, text) => page.getByText(text).first().waitFor();

async function signOn(page, address) {
  await page.goto(address);
  await page.getByRole("link", { name: "Sign in with single sign-on" }).click();
  await page.getByRole("button", { name: "Sign out" }).waitFor();
  return page;
}

/** Applies 200 resources, and checks that the request's button is within two screens. */
async function reviewLargeRequest(admin) {
  creto("login", ORIGIN, "--role", "tenant-admin");
  const stores = Array.from({ length: 100 }, (_, i) => `store${i}`);
  const dir = mkdtempSync(join(XDG_STATE_HOME, "config"));
  const accounts = Object.fromEntries(stores.map((name) => [name, { type: "project" }]));
  writeFileSync(join(dir, "stores.yaml"), JSON.stringify({ accounts, quotas: stores.map((account) => ({ account, budget: "40USD/month" })) }));
  const apply = spawn("creto", ["apply", "-f", dir], { stdio: ["ignore", "ignore", "pipe"] });
  const ended = once(apply, "exit");
  try {
    let printed = "";
    apply.stderr.on("data", (text) => (printed += text));
    const link = await until("the request", () => {
      assert.equal(apply.exitCode, null, printed);
      return printed.match(/(http\S+\/requests\/\d+)\s/);
    });
    await admin.goto(link[1]);
    await see(admin, /^Create \d+ accounts$/);
    for (const viewport of [{ width: 360, height: 740 }, { width: 1360, height: 900 }]) {
      await admin.setViewportSize(viewport);
      const { y, height } = await admin.getByRole("button", { name: "Confirm change" }).boundingBox();
      assert.ok(y + height <= 2 * viewport.height, `at ${viewport.width} px, the button ends at ${y + height} px`);
    }
    await checkPage(admin, "change-request");
    await click(admin, "Reject");
    await see(admin, "The request was rejected");
    await ended;
  } finally {
    apply.kill();
  }
}

await browse(async (newPage) => {
  const admin = await newPage();
  await admin.goto(INVITATION);
  await click(admin, "Create passkey");
  await open(admin, "Teams and people");
  await open(admin, "New team");
  await admin.getByLabel("Name").first().fill("Research");
  await admin.getByLabel("Group", { exact: true }).fill("research");
  await admin.getByLabel("Team budget").fill("500");
  await admin.getByLabel("Member budget").fill("1");
  await click(admin, "Create team");
  await admin.getByRole("heading", { name: "Research", level: 1 }).waitFor();

  const manager = await signOn(await newPage(), `${ORIGIN}/console/`);
  await admin.reload();
  await admin.getByLabel("Managers").fill("manager");
  await click(admin, "Save team");
  await admin.getByRole("status").getByText("saved").waitFor();

  creto("login", ORIGIN);
  const body = JSON.stringify({ model: "small", max_tokens: 16, messages: [{ role: "user", content: "Hello." }] });
  const curl = 'curl -s "$OPENAI_BASE_URL/chat/completions" -H "Authorization: Bearer $OPENAI_API_KEY" -H "Content-Type: application/json" -d "$0"';
  const call = () => JSON.parse(creto("run", "--", "sh", "-c", curl, body));
  await until("the gateway", () => call().object === "chat.completion");
  const refusal = await until("the budget to run out", () => [call().error].find((error) => error?.code === "budget_exceeded"));
  assert.match(refusal.message, /ask for more with `creto budget request \+1USD`/);
  const asked = creto("budget", "request", "+20USD", "--reason", "Finishing the migration");
  assert.match(asked, /manager/);
  assert.equal(call().error.code, "budget_exceeded");

  const { Text } = await mail("manager", /engineer.*20\.00 USD/);
  await manager.goto(Text.match(/http\S+/)[0]);
  await see(manager, "1.00 USD per month");
  await see(manager, "Finishing the migration");
  await checkPage(manager, "budget-approval");
  await click(manager, "Approve");
  await see(manager, "The budget is raised until");
  assert.equal(call().object, "chat.completion");
  await mail("engineer", /approved/i);

  const engineer = await signOn(await newPage(), `${ORIGIN}/console/`);
  await open(engineer, "Budgets");
  await engineer.getByRole("link", { name: "Request more for engineer" }).click();
  await see(engineer, "including 20.00 USD in raises");
  await checkPage(engineer, "budget-request");
  await engineer.getByLabel("Extra USD").fill("5");
  await click(engineer, "Send request");
  await see(engineer, "This is your request");

  await reviewLargeRequest(admin);
});
