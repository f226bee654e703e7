// A manager's nine tasks, for TestManagerTasks. Maria is a tenant admin. Erin is an engineer in the
// research team, and payroll-bot belongs to the finance team. After Maria's own invitation, the CLI
// only reads the results.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { browse, creto, enroll, openMenu, url } from "./harness.mjs";

const { GATEWAY_URL, PAYROLL_KEY } = process.env;

const exact = { exact: true };
const read = (...args) => creto(...args, "-o", "jsonl").split("\n").filter(Boolean).map((line) => JSON.parse(line));
const field = (page, name) => page.getByLabel(name, exact);
const press = (page, name) => page.getByRole("button", { name, ...exact }).click();
const notice = (page, text) => page.getByRole("status").getByText(text).waitFor();

/** Follows the first link with a name, and waits for its page. */
async function follow(page, name, within = page.getByRole("main")) {
  await Promise.all([page.waitForEvent("load"), within.getByRole("link", { name, ...exact }).first().click()]);
}

/** Calls a model. With the default size, a call of fake-large costs 0.15 USD. */
async function callModel(key, model, tokens = 10_000, script = "") {
  const response = await fetch(`${GATEWAY_URL}/chat/completions`, {
    method: "POST",
    headers: { Authorization: `Bearer ${key}`, "Content-Type": "application/json" },
    body: JSON.stringify({ model, max_tokens: tokens, messages: [{ role: "user", content: `[[fake output=${tokens} ${script}]]` }] }),
  });
  const text = await response.text();
  return response.ok ? "ok" : `${response.status} ${text}`;
}

/** Waits for a condition. A gateway settles a call after it has answered. */
async function eventually(what, holds) {
  for (const deadline = Date.now() + 60_000; !(await holds()); await new Promise((wake) => setTimeout(wake, 200))) {
    assert.ok(Date.now() < deadline, `timed out waiting for ${what}`);
  }
}

async function inviteColleague(maria, erin) {
  await openMenu(maria, "Teams and people", "People");
  await follow(maria, "Invite a person");
  await maria.getByLabel("Name").fill("erin");
  await press(maria, "Create invitation");
  await erin.goto(await maria.textContent("#invitation-link"));
  await press(erin, "Create passkey");
  await erin.getByRole("button", { name: "Sign out" }).waitFor();
  assert.deepEqual(read("identity", "show", "erin")[0].roles, ["member"]);
}

async function createAgent(maria) {
  await openMenu(maria, "Agents");
  await follow(maria, "New agent");
  for (const [name, value] of Object.entries({ Name: "notes-bot", Owner: "erin", Team: "research", Budget: "0.20" })) {
    await field(maria, name).fill(value);
  }
  await press(maria, "Create agent");
  const key = await maria.textContent("#api-key");
  assert.equal(await callModel(key, "fake-large"), "ok");
  assert.match(await callModel(key, "fake-large"), /budget_exceeded/);
  return key;
}

/** Uses up the budget of payroll-bot, and returns the ID of a call that stays unresolved. */
async function runPayroll() {
  assert.equal(await callModel(PAYROLL_KEY, "fake-large"), "ok");
  assert.equal(await callModel(PAYROLL_KEY, "fake-large"), "ok");
  assert.match(await callModel(PAYROLL_KEY, "fake-large"), /budget_exceeded/);
  assert.equal(await callModel(PAYROLL_KEY, "fake-small", 10_000, "usage=missing"), "ok");
  let calls;
  await eventually("one unresolved call", () => (calls = read("inference", "calls")).length === 1 && calls[0].unresolved);
  return calls[0];
}

/** The engineer finds her own agent on every page, and neither the other team's agent nor a way to change it. */
async function checkEngineerPages(erin, call) {
  const secrets = new RegExp(`payroll-bot|finance|fred|fake-small|${call.agent}|${call.account}`);
  for (const path of ["spend", "budgets", "agents", "spend?format=csv&table=agent", "budgets?format=csv", "agents?format=csv"]) {
    assert.match(await (await erin.request.get(url(path))).text(), /notes-bot/, path);
  }
  const links = (selector) => erin.locator(selector).evaluateAll((all) => all.map((a) => a.href));
  const sections = [];
  for (const entry of await links("#menu nav a")) {
    await erin.goto(entry);
    sections.push(...new Set([entry, ...(await links("#sections a"))]));
  }
  assert.ok(sections.includes(url("overview")) && !sections.includes(url("policy")) && !sections.includes(url("people")), sections.join());
  for (const section of sections) {
    assert.equal((await erin.goto(section)).status(), 200, section);
    assert.doesNotMatch(await erin.content(), secrets, section);
    assert.doesNotMatch(await erin.innerText("main"), /New agent|Edit budget|Edit policy|Invite a person|Review resolution/, section);
    assert.doesNotMatch(await (await erin.request.get(`${section}?format=csv`)).text(), secrets, `${section} as CSV`);
  }
}

/** The engineer types addresses and posts forms that no page offers her. The same ones work for the admin. */
async function checkEngineerRequests(erin, maria, call) {
  const { agent, account, id } = call;
  const fred = read("identity", "show", "fred")[0].id;
  const reads = [
    `agents/${agent}`, "agents/new", `timeline?agent=${agent}`, `timeline?agent=${agent}&format=csv`, `timeline?person=${fred}`,
    `budgets/${account}/edit`, `events/${id}`, `events/${id}/proof`, "policy", "policy/edit", "policy/history", "policy/try",
    "people", "people?format=csv", "people/new", `people/${fred}`,
  ];
  for (const path of reads) {
    assert.equal((await maria.request.get(url(path))).status(), 200, `${path} for the admin`);
    assert.match(String((await erin.request.get(url(path))).status()), /^40[34]$/, path);
  }
  const filters = [`spend?agent=${agent}`, `spend?account=${account}`, `budgets?account=${account}`, `calls?agent=${agent}`, `agents?owner=${fred}`];
  for (const path of filters.flatMap((filter) => [filter, `${filter}&format=csv${filter.startsWith("spend") ? "&table=agent" : ""}`])) {
    assert.match(await (await maria.request.get(url(path))).text(), /payroll-bot/, `${path} for the admin`);
    const response = await erin.request.get(url(path));
    assert.ok(response.status() < 500, path);
    assert.doesNotMatch(await response.text(), /payroll-bot|fake-small|\b0\.[34]0?\b/, path);
  }

  const reviewed = () => maria.locator("#review form").evaluate((form) => Object.fromEntries(new FormData(form)));
  await reviewPolicy(maria);
  const policy = await reviewed();
  await reviewCall(maria, call);
  const resolution = await reviewed();
  const writes = {
    [`budgets/${account}/edit`]: { do: "set", amount: "100", currency: "USD", period: "day" },
    agents: { name: "spy-bot", team: "finance", currency: "USD", period: "day", days: "90" },
    [`agents/${agent}/stop`]: {},
    [`agents/${agent}/key`]: { days: "90" },
    [`agents/${agent}/renew`]: { days: "90" },
    [`agents/${agent}/revoke`]: {},
    "policy/publish": policy,
    "calls/resolve": resolution,
    "people/new": { name: "accomplice", role: "tenant-admin" },
    [`people/${fred}/invite`]: {},
    [`people/${fred}/suspend`]: { reason: "left" },
  };
  const post = (page, path, form) => page.request.post(url(path), { form, headers: { "HX-Request": "true" } });
  for (const [path, form] of Object.entries(writes)) {
    const prompt = await post(maria, path, { ...form, passkey: "prepare" }); // changes nothing yet
    assert.equal(prompt.status(), 200, `${path} for the admin: ${await prompt.text()}`);
  }
  for (const [path, form] of Object.entries({ ...writes, "calls/review": resolution, "policy/review": policy })) {
    for (const passkey of ["", "prepare"]) {
      const response = await post(erin, path, { ...form, passkey });
      assert.match(String(response.status()), /^40[34]$/, `${path} ${passkey}: ${await response.text()}`);
    }
  }
  assert.match(await (await post(erin, "controls/kill-switch", { agent })).text(), /can stop only their own agents/);
}

async function findTopSpender(maria) {
  await openMenu(maria, "Spend");
  const rows = await maria.locator("#by-agent tbody tr").allInnerTexts();
  assert.match(rows[0], /payroll-bot\s+2\b.*0\.30/s);
  assert.match(rows[1], /notes-bot\s+1\b.*0\.15/s);
  await follow(maria, "payroll-bot", maria.locator("#by-agent"));
  assert.match(await maria.innerText("#by-model tbody"), /fake-large\s+2\b.*0\.30/s);
}

async function exportCSV(maria) {
  await openMenu(maria, "Spend");
  const [download] = await Promise.all([maria.waitForEvent("download"), maria.getByRole("link", { name: "CSV of agent" }).click()]);
  const [header, ...rows] = (await readFile(await download.path(), "utf8")).trim().split("\n");
  assert.equal(rows.length, 2, header);
  assert.match(rows[0], /payroll-bot.*,0\.300/);
  assert.match(rows[1], /notes-bot.*,0\.150/);
}

async function openPayroll(maria) {
  await openMenu(maria, "Agents");
  await follow(maria, "payroll-bot");
}

/** The servers' clocks are real, so the calls are today's and yesterday is empty. */
async function readTimeline(maria) {
  await openPayroll(maria);
  await follow(maria, "View timeline");
  const rows = await maria.locator("#timeline tbody tr").allInnerTexts();
  assert.equal(rows.filter((row) => /Called fake-large.*0\.15/s.test(row)).length, 2, rows.join("\n"));
  assert.equal(rows.filter((row) => /Tried to call fake-large.*left of 0\.40 USD/s.test(row)).length, 1, rows.join("\n"));
  await follow(maria, "Yesterday");
  await maria.getByRole("heading", { name: "No actions on this day" }).waitFor();
}

async function reviewCall(maria, call) {
  await openMenu(maria, "Spend", "Unresolved calls");
  await field(maria, `Select call ${call.id}`).check();
  await field(maria, "Not billed").check();
  await press(maria, "Review resolution");
}

async function resolveCall(maria, call) {
  await reviewCall(maria, call);
  await press(maria, "Resolve 1 call");
  await notice(maria, "Resolved 1 call");
  assert.deepEqual(read("inference", "calls"), []);
}

async function raiseBudget(maria) {
  assert.match(await callModel(PAYROLL_KEY, "fake-large"), /budget_exceeded/);
  await openPayroll(maria);
  await follow(maria, "Edit budget");
  await field(maria, "Limit").fill("0.50");
  await press(maria, "Save limit");
  await notice(maria, "0.50 USD per day");
  assert.equal(await callModel(PAYROLL_KEY, "fake-large"), "ok");
  assert.match(await callModel(PAYROLL_KEY, "fake-large"), /budget_exceeded/);
}

async function reviewPolicy(maria) {
  await openMenu(maria, "Policy");
  await follow(maria, "Edit policy");
  await field(maria, "Hard rules").fill(`@id("default-permit")
permit (principal, action, resource);

@id("no-large-model")
forbid (principal, action == Action::"inference.reserve", resource) when { context.model == "fake-large" };
`);
  await press(maria, "Review changes");
}

async function editPolicy(maria) {
  assert.equal(await callModel(PAYROLL_KEY, "fake-large", 10), "ok");
  await reviewPolicy(maria);
  await press(maria, "Publish policy");
  await notice(maria, "The policy was published.");
  assert.match(await maria.innerText("main"), /no-large-model/);
  assert.match(await callModel(PAYROLL_KEY, "fake-large", 10), /^403 .*policy/);
  assert.equal(await callModel(PAYROLL_KEY, "fake-small", 10), "ok");
}

async function stopAgent(maria, otherKey) {
  await openPayroll(maria);
  maria.once("dialog", (dialog) => dialog.accept());
  await press(maria, "Stop agent");
  await maria.getByRole("button", { name: "Resume agent" }).waitFor();
  assert.match(await callModel(PAYROLL_KEY, "fake-small", 10), /^403 .*kill switch/);
  assert.equal(await callModel(otherKey, "fake-small", 10), "ok");
}

/** The log and the timeline name Maria, although she has no signing key. */
async function checkAttribution(maria) {
  const { id } = read("identity", "show", "maria")[0];
  const kinds = read("event", "list", "--agent", id, "--outcome", "accepted").map((event) => event.kind);
  for (const kind of ["approver.invite", "admin.role.set", "identity.register", "token.create", "quota.set", "policy.publish", "inference.resolve"]) {
    assert.ok(kinds.includes(kind), `${kind} is not among ${kinds}`);
  }
  await maria.goto(url(`people/${id}`));
  await follow(maria, "View timeline");
  const timeline = await maria.innerText("#timeline");
  for (const action of [/Invited erin/, /notes-bot/, /policy/, /Resolved/, /Stopped payroll-bot/]) assert.match(timeline, action);
}

// Budgets and reports start again at midnight UTC, so do not run across it.
const untilMidnight = 86_400_000 - (Date.now() % 86_400_000);
if (untilMidnight < 120_000) await new Promise((wake) => setTimeout(wake, untilMidnight));

await browse(async (newPage) => {
  const [maria, erin] = [await enroll(await newPage(), "maria"), await newPage()];
  await inviteColleague(maria, erin);
  const notesKey = await createAgent(maria);
  const call = await runPayroll();

  await checkEngineerPages(erin, call);
  await checkEngineerRequests(erin, maria, call);

  await findTopSpender(maria);
  await exportCSV(maria);
  await readTimeline(maria);
  await resolveCall(maria, call);
  await raiseBudget(maria);
  await editPolicy(maria);
  await stopAgent(maria, notesKey);
  await checkAttribution(maria);
});
