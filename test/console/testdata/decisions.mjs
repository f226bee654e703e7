// Every decision and control, as the people of the test policy see them.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { agent, browse, checkPage, creto, describe, enroll, request, signIn, url } from "./harness.mjs";

const click = (page, name) => page.getByRole("button", { name, exact: true }).click();
const see = (page, text) => page.getByText(text).first().waitFor();
const refund = (cents, more) => request("refund", "order:48213", { amount_cents: cents, currency: "USD" }, more);

async function open(page, id, section) {
  await page.goto(url(`approvals/${id}`));
  if (section) await page.locator("summary", { hasText: section }).click();
}

async function approveAfterQuestion(approver, reviewer, owner) {
  const parameters = { amount_cents: 125000, currency: "USD", destination: "card ending 4242", notify_customer: true };
  const id = await request("refund", "order:48213", parameters, {
    reason: "The customer was charged twice for the annual plan. Both charges settled, so I am refunding the second in full.",
    memory: ["tickets/7731", "policies/refunds.md"],
    reserve: [{ currency: "USD", amount: "1250" }],
  });
  for (const [page, why] of [[owner, "The agent acts on your behalf"], [reviewer, "if the current step times out"]]) {
    await open(page, id);
    await see(page, why);
    assert.equal(await page.locator("#decision button").count(), 0);
  }

  await open(approver, id, "Ask the agent");
  await approver.locator("#rules summary").click();
  const text = await approver.innerText("main");
  for (const want of [/dev-owner\s+support-agent\s+billing-agent/, /amount_cents\s+125000/, /amount_cents > 50000/, /Member of finance/, /1250\.00 USD/, /5,000\.00 USD left/, /then escalates/]) {
    assert.match(text, want);
  }
  await approver.getByLabel("Question").fill("Has the bank already opened a chargeback?");
  await click(approver, "Send question");
  await see(approver, "Your question was sent");

  // The answer arrives live, but the form still has the revision that was read.
  await agent(`approvals/${id}/comments`, { text: "No. Neither charge has a dispute." });
  await see(approver, "Neither charge has a dispute");
  await see(approver, "read it before you decide");
  await click(approver, "Approve");
  await approver.getByRole("alert").getByText("read the request again").waitFor();
  assert.equal((await describe(id)).outcome, "pending");

  await approver.getByRole("link", { name: "Reload" }).click();
  await approver.locator("#revised:empty").waitFor({ state: "attached" });
  await checkPage(approver, "request");
  await approver.getByLabel("Reason (optional)").focus();
  await approver.keyboard.type("Duplicate confirmed");
  for (const key of ["Tab", "Tab", "Enter"]) await approver.keyboard.press(key);
  await see(approver, "Your approval was recorded");
  const { outcome, votes } = await describe(id);
  assert.deepEqual([outcome, votes[0].assurance, votes[0].reason], ["approved", "passkey", "Duplicate confirmed"]);

  const action = { operation: "refund", resource: "order:48213", parameters: JSON.stringify(parameters) };
  const claim = await agent(`approvals/${id}/claim`, { action, execution_id: randomUUID() });
  await agent(`approvals/${id}/report`, { fencing_token: claim.fencing_token, result: "executed" });
  await see(approver, "The approval cannot be used again");
  await checkPage(approver, "request-executed");

  const evidence = approver.waitForEvent("download");
  await approver.getByRole("link", { name: "Download evidence" }).click();
  assert.match(creto("verify", await (await evidence).path()), /refund/);
}

async function suggestAndRespond(approver, reviewer) {
  const id = await refund(90000);
  await open(approver, id, "Suggest a change");
  await approver.getByLabel("Parameters (JSON)").fill('{"amount_cents": ');
  await click(approver, "Send suggestion");
  await approver.getByRole("alert").getByText("JSON").waitFor();
  await approver.getByLabel("Parameters (JSON)").fill('{"currency": "USD", "amount_cents": 60000}');
  await click(approver, "Send suggestion");
  await see(approver, "Suggested parameters");
  assert.equal((await describe(id)).suggested_parameters, '{"amount_cents":60000,"currency":"USD"}');

  const question = await request("ask", "support", { question: "Which region should I use?" });
  await open(reviewer, question);
  await reviewer.getByLabel("Answer", { exact: true }).fill("eu-west");
  await click(reviewer, "Send answer");
  await see(reviewer, "Your response was recorded");
  const { outcome, response, votes } = await describe(question);
  assert.deepEqual([outcome, response, votes[0].assurance], ["responded", "eu-west", "session"]);
}

async function withdrawAndBreakGlass(approver, reviewer) {
  const id = await request("deploy", "service:checkout", { version: "2.4.1" });
  await open(reviewer, id);
  await reviewer.getByRole("link", { name: "Add a passkey" }).waitFor();
  assert.equal(await reviewer.getByRole("button", { name: "Approve" }).count(), 0);

  await open(approver, id);
  await click(approver, "Approve");
  await see(approver, "1 of 2 approvals");
  await agent(`approvals/${id}/comments`, { text: "This also migrates the database." });
  await open(approver, id);
  await approver.locator("#activity").getByText("Not counted: the agent commented afterwards").waitFor();
  await click(approver, "Approve");
  await click(approver, "Withdraw approval");
  await see(approver, "0 of 2 approvals");
  await see(approver, "Not counted: it was withdrawn");

  const urgent = await request("deploy", "service:checkout", { version: "2.4.2" });
  await open(approver, urgent, "Break glass");
  await approver.getByLabel("Emergency").fill("Checkout is down");
  await click(approver, "Approve without quorum");
  await see(approver, "Another approver or a tenant admin must review");
  return urgent;
}

async function useControls(approver, reviewer, owner, urgent) {
  await approver.goto(url("controls"));
  await approver.getByText("New standing grant").click();
  const grant = { agent: "billing-agent", operation: "refund", resource: "order:*", at_most: '{"amount_cents": 70000}' };
  for (const [name, value] of Object.entries(grant)) await approver.locator(`#grants [name=${name}]`).fill(value);
  await click(approver, "Create grant");
  await see(approver, "The standing grant was created");
  assert.equal((await describe(await refund(70000))).outcome, "approved");
  assert.equal((await describe(await refund(70001))).outcome, "pending");

  await approver.locator("#switches").getByLabel("Agent", { exact: true }).fill("support-agent");
  approver.once("dialog", (dialog) => dialog.accept());
  await click(approver, "Stop agent");
  await see(approver, "A kill switch is stopping support-agent");
  await assert.rejects(refund(80000), /kill switch/);
  await approver.getByText("New standing grant").click();
  await checkPage(approver, "controls");

  await reviewer.goto(url("controls"));
  await see(reviewer, "A tenant admin can clear it");
  await reviewer.getByRole("link", { name: `Review request ${urgent}` }).click();
  await reviewer.getByLabel("Review note").fill("The outage was real");
  await click(reviewer, "Complete review");
  await see(reviewer, "Your review was recorded");
  assert.equal((await describe(urgent)).review.text, "The outage was real");

  await click(approver, "Clear switch");
  await see(approver, "No agent is stopped");
  await click(approver, "Revoke");
  await see(approver, "There are no standing grants");

  await owner.goto(url("controls"));
  await owner.getByText("Stop every agent").click();
  await owner.getByLabel("Reason for stopping all agents").fill("Drill");
  await click(owner, "Stop all agents");
  await see(owner, "A kill switch is stopping all agents");
  await click(owner, "Clear switch");
  await see(owner, "No agent is stopped");
}

await browse(async (newPage) => {
  const approver = await enroll(await newPage(), "dev-approver");
  const reviewer = await signIn(await newPage(), "dev-reviewer");
  const owner = await signIn(await newPage(), "dev-owner", "approvals");
  await see(owner, "Nothing is waiting for you");
  await checkPage(owner, "queue-empty");

  await approveAfterQuestion(approver, reviewer, owner);
  await suggestAndRespond(approver, reviewer);
  await useControls(approver, reviewer, owner, await withdrawAndBreakGlass(approver, reviewer));

  await approver.goto(url("approvals?view=all"));
  await approver.locator("[name=ballot]").first().check();
  await checkPage(approver, "queue");
  await owner.goto(url("approvals/999999"));
  await checkPage(owner, "not-found");
});
