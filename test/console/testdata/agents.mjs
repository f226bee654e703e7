// Creates, stops, renews and revokes an agent, and calls a model with its key after each step.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { browse, checkPage, creto, enroll, openMenu, signIn, url } from "./harness.mjs";

const gateway = process.env.CRETO_INFERENCE_URL;

/** Calls a model, and returns the HTTP status. */
async function call(key) {
  const response = await fetch(`${gateway}/chat/completions`, {
    method: "POST",
    headers: { Authorization: `Bearer ${key}`, "Content-Type": "application/json" },
    body: JSON.stringify({ model: "fake-small", max_tokens: 20, messages: [{ role: "user", content: "hello" }] }),
  });
  await response.text();
  return response.status;
}

const show = (name) => JSON.parse(creto("agent", "show", name, "-o", "json"));
const click = (page, name) => page.getByRole("button", { name, exact: true }).click();
const shownKey = (page) => page.locator("#api-key").textContent();
const state = (page, text) => page.locator("h1 .badge", { hasText: text }).waitFor();
const listed = (page) => page.locator("tbody th > a").allInnerTexts();
const post = (page, path, form = {}) => page.request.post(url(path), { form, headers: { "HX-Request": "true" } });

async function fill(page, fields) {
  for (const [label, value] of Object.entries(fields)) await page.getByLabel(label, { exact: true }).fill(value);
}

creto("account", "create", "--name", "support", "--type", "team");
creto("budget", "set", "support", "500USD/month");
creto("approver", "invite", "erin");
creto("role", "set", "erin", "member");
creto("role", "set", "dev-owner", "tenant-admin", "--remove", "billing", "--remove", "developer", "--remove", "approver");
creto("agent", "create", "planner", "--budget", "20USD/day", "--account", "support");
creto("agent", "create", "planner-search", "--parent", "planner", "--budget", "2USD/day");
const { id: planner, owner } = show("planner");

await browse(async (newPage) => {
  const page = await enroll(await newPage(), "dev-owner", "agents/new");
  await checkPage(page, "agent-new");
  for (const [fields, want] of [
    [{ name: "planner" }, /belongs to agent/],
    [{ name: "pl\u0430nner" }, /can be mistaken for "planner"/],
    [{ name: "d\u0435ploy" }, /mixes scripts/],
    [{ name: "../x" }, /Invalid name/],
    [{ owner: "nobody" }, /No person has the name/],
    [{ owner: "planner" }, /must be an active person/],
    [{ owner: "dev-approver" }, /has a signing key/],
    [{ team: "nowhere" }, /No team has the name.*Teams page/],
    [{ budget: "-1", currency: "USD", period: "day" }, /Invalid budget/],
    [{ scope: "quota.set" }, /administrative action/],
    [{ days: "366" }, /1 to 365 days/],
  ]) {
    const response = await post(page, "agents", { name: "bot", days: "90", passkey: "prepare", ...fields });
    assert.match(await response.text(), want);
    assert.equal(response.status(), 400);
  }

  await fill(page, { Name: "refund-bot", Owner: "erin", Team: "support", Budget: "5" });
  await click(page, "Create agent");
  const first = await shownKey(page);
  assert.ok((await page.locator("#model-settings").textContent()).includes(`OPENAI_BASE_URL='${gateway}'`));
  await checkPage(page, "agent-key");
  assert.equal(await call(first), 200);
  await page.getByRole("link", { name: "View agent" }).click();
  await state(page, "Active");
  assert.ok(!(await page.content()).includes(first));
  assert.match(await page.innerText("main"), /of 5\.00 USD per day/);
  const bot = show("refund-bot").id;

  // A member sees only her own agent, and can only stop and resume it.
  const erin = await signIn(await newPage(), "erin", "agents");
  assert.deepEqual(await listed(erin), ["refund-bot"]);
  for (const query of ["q=planner", `q=${planner}`, "expiring=1", `owner=${owner}`]) {
    assert.equal((await (await erin.request.get(url(`agents?format=csv&${query}`))).text()).trim().split("\n").length, 1, query);
  }
  assert.equal((await erin.request.get(url(`agents/${planner}`))).status(), 404);
  assert.equal((await erin.request.get(url("agents/new"))).status(), 403);
  assert.equal((await post(erin, "agents", { name: "mine", days: "1" })).status(), 403);
  for (const action of ["stop", "resume"]) assert.equal((await post(erin, `agents/${planner}/${action}`)).status(), 404, action);
  for (const action of ["renew", "key", "revoke"]) assert.equal((await post(erin, `agents/${planner}/${action}`)).status(), 403, action);
  for (const action of ["renew", "key", "revoke"]) assert.equal((await post(erin, `agents/${bot}/${action}`)).status(), 403, action);
  await erin.getByRole("link", { name: "refund-bot" }).click();
  erin.once("dialog", (dialog) => dialog.accept());
  await click(erin, "Stop agent");
  await state(erin, "Stopped");
  assert.deepEqual(await erin.locator("main button").allInnerTexts(), ["Resume agent"]);
  assert.equal(await call(first), 403);

  await page.goto(url("agents"));
  assert.deepEqual(await listed(page), ["planner", "planner-search", "refund-bot"]);
  await checkPage(page, "agents");
  const csv = await (await page.request.get(url("agents?q=REFUND&format=csv"))).text();
  assert.match(csv, new RegExp(`^name,.*\\nrefund-bot,${bot},erin,support,stopped,[-\\dT:]+Z,0\\.\\d+,5,USD,day\\n$`));
  await page.getByRole("link", { name: "planner", exact: true }).first().click();
  await page.locator("section", { hasText: "Sub-agents" }).getByRole("link", { name: "planner-search" }).waitFor();
  await page.getByText("Revoke…").click();
  await checkPage(page, "agent");
  await click(page, "Renew agent"); // it has a signing key, and so has its owner
  assert.equal(await call(await shownKey(page)), 200);

  await click(erin, "Resume agent");
  await state(erin, "Active");
  await page.goto(url(`agents/${bot}`));
  await click(page, "Renew agent");
  const second = await shownKey(page);
  assert.deepEqual([await call(first), await call(second)], [200, 200]);
  const third = JSON.parse(creto("agent", "renew", "refund-bot", "-o", "json")).token;
  assert.equal(await call(third), 200);
  await page.reload();
  await click(page, "Replace API key");
  const fourth = await shownKey(page);
  assert.deepEqual([await call(first), await call(second), await call(third), await call(fourth)], [401, 401, 401, 200]);

  // Forbid a model to the agent's team, price another one, and create a team.
  const agentPage = page.url();
  await page.goto(url("models"));
  await page.getByText("healthy").first().waitFor();
  await checkPage(page, "models");
  await page.getByRole("link", { name: "fake-small" }).click();
  await click(page, "Forbid for support");
  await page.getByText("forbidden", { exact: true }).waitFor();
  await checkPage(page, "model");
  assert.equal(await call(fourth), 403);
  await click(page, "Allow for support");
  await page.getByText("allowed", { exact: true }).first().waitFor();
  await page.goto(url("models/show?model=maple-2"));
  await checkPage(page, "model-new");
  await fill(page, { Input: "3", Output: "15", "Cache read": "3", "Cache write": "3" });
  await click(page, "Propose price");
  await page.getByText("You proposed these prices").waitFor();
  await checkPage(page, "prices-own");
  await page.goto(url("teams/new"));
  await fill(page, { Name: "research", Group: "scientists", "Team budget": "2000", "Member budget": "50", Managers: "erin" });
  await checkPage(page, "team-new");
  await click(page, "Create team");
  await page.getByText("of 2,000.00 USD per month").waitFor();
  await openMenu(page, "Teams and people");
  await page.getByRole("link", { name: "New team" }).waitFor();
  await checkPage(page, "teams");
  await page.getByRole("link", { name: "support" }).click();
  await page.getByText("refund-bot").waitFor();
  await checkPage(page, "team");

  await page.goto(agentPage);
  await page.getByText("Revoke…").click();
  await click(page, "Revoke agent");
  await state(page, "Revoked");
  assert.equal(await call(fourth), 401);

  // The successor keeps the account, and gets no model settings without the scope.
  await page.goto(url("agents/new"));
  await fill(page, { Name: "refund-bot", Team: "support", Scope: "refund" });
  await click(page, "Create agent");
  assert.equal(await call(await shownKey(page)), 403);
  assert.equal(await page.locator("#model-settings").count(), 0);
  await page.getByRole("link", { name: "View agent" }).click();
  await page.getByText("of 5.00 USD per day").waitFor();

  // A supervised agent outside the teams that enforce is a deliberate choice.
  await page.goto(url("agents/new"));
  const allow = page.getByLabel("Allow without an enforcing team");
  assert.equal(await allow.isVisible(), false);
  await fill(page, { Name: "loner" });
  await page.getByLabel("Supervise a coding agent").check();
  await click(page, "Create agent");
  await page.getByRole("alert").getByText(/in no supervised team.*will not wait for anybody/).waitFor();
  await checkPage(page, "agent-new-unenforced");
  await allow.check();
  await click(page, "Create agent");
  await shownKey(page);
  assert.match(await page.locator("#result .notice.warning").innerText(), /in no supervised team.*will not wait for anybody/);

  const prepare = (fields) => post(page, "agents", { name: "coder", days: "90", supervised: "on", passkey: "prepare", ...fields });
  assert.equal((await prepare({})).status(), 400, "no team");
  for (const supervision of ["record", "enforce"]) {
    await page.goto(url("teams/new"));
    await fill(page, { Name: `to-${supervision}`, Group: supervision, "Team budget": "100" });
    await page.getByLabel("Supervision", { exact: true }).selectOption(supervision);
    await click(page, "Create team");
    await page.getByText("of 100.00 USD per month").waitFor();
  }
  const recorded = await prepare({ team: "to-record" });
  assert.equal(recorded.status(), 400);
  assert.match(await recorded.text(), /is set to record.*will not wait for anybody/);
  const warnings = (team) => spawnSync("creto", ["agent", "create", `cli-${team}`, "--supervised", "--account", team], { encoding: "utf8" }).stderr;
  assert.match(warnings("to-record"), /only records, so even its force-push runs at once/);
  assert.doesNotMatch(warnings("to-enforce"), /force-push|error/);
  await page.goto(url("agents/new"));
  await fill(page, { Name: "coder", Team: "to-enforce" });
  await page.getByLabel("Supervise a coding agent").check();
  await click(page, "Create agent");
  await shownKey(page);
  assert.equal(await page.locator("#result .notice.warning").count(), 0);
});
