// Checks every page of "creto dev --sample".

import assert from "node:assert/strict";
import { join } from "node:path";
import { browse, checkPage, creto, enroll, signIn, url } from "./harness.mjs";

const { CRETO_CONSOLE_URL, CRETO_SCREENSHOTS } = process.env;
const failures = [];

/** Checks the open page, and continues after a failure so that one run shows them all. */
const check = (page, name) => checkPage(page, name).catch((error) => failures.push(error.message));

/** Opens and checks pages. A value is a path, or a path and a selector of the link to follow there. */
async function visit(page, pages) {
  for (const [name, target] of Object.entries(pages)) {
    const [path, link] = [target].flat();
    let response = await page.goto(url(path));
    if (link) {
      const [href] = await page.locator(`main ${link}`).evaluateAll((links) => links.map((a) => a.href));
      response = href && (await page.goto(href));
    }
    if (response?.ok()) await check(page, name);
    else failures.push(`${name}: ${response?.status() ?? `no link ${link}`}`);
  }
}

/** Saves the first screen of a page for the README. */
async function picture(page, name, path, viewport = { width: 1280, height: 820 }) {
  if (!CRETO_SCREENSHOTS) return;
  await page.goto(url(path));
  await page.setViewportSize(viewport);
  await page.screenshot({ path: join(CRETO_SCREENSHOTS, `readme-${name}.png`) });
}

await browse(async (newPage) => {
  const visitor = await newPage();
  await visitor.goto(CRETO_CONSOLE_URL);
  await check(visitor, "signin");
  await visitor.goto(creto("approver", "invite", "support-engineer", "-q"));
  await check(visitor, "invitation");

  const approver = await enroll(await newPage(), "dev-approver");
  const pending = creto("approval", "list", "--state", "pending", "-q").split("\n").map((id, i) => [`request-${i + 1}`, `approvals/${id}`]);
  await visit(approver, { queue: "approvals", account: "account", ...Object.fromEntries(pending) });

  const admin = await signIn(await newPage(), "dev-owner");
  await enroll(admin, "dev-owner");
  await visit(admin, {
    overview: "overview",
    agents: "agents",
    agent: ["agents?q=coder", 'tbody a[href*="/agents/"]'],
    "agent-new": "agents/new",
    timeline: "timeline",
    "timeline-agent": "timeline?agent=eval-runner",
    "timeline-session": "timeline?session=fix-refunds",
    activity: "activity",
    runs: "runs",
    sandboxes: "sandboxes",
    controls: "controls",
    spend: "spend?period=7d",
    "spend-team": "spend?period=7d&account=platform&by=agent",
    budgets: "budgets",
    "budget-edit": ["budgets?account=eval-runner", 'a[href*="/edit"]'],
    calls: "calls",
    call: ["timeline?agent=eval-runner", 'a[href*="/calls/"]'],
    teams: "teams",
    team: ["teams", 'a[href*="/teams/"]:not([href$="/new"])'],
    models: "models",
    prices: "prices",
    invoices: "invoices",
    people: "people",
    person: ["people", 'tbody a[href*="/people/"]'],
    "person-new": "people/new",
    policy: "policy",
    "policy-try": "policy/try",
    "policy-history": "policy/history",
    "policy-edit": "policy/edit",
    events: "events",
    event: ["events", 'a[href*="/events/"]'],
    record: "record",
    cluster: "cluster",
  });
  await picture(admin, "console", "overview", { width: 1480, height: 960 });
  await picture(admin, "timeline", "timeline?agent=coder&session=fix-refunds");
  await admin.goto(url("nothing"));
  await check(admin, "not-found");

  await visit(await enroll(await newPage(), "platform-engineer"), { "member-overview": "overview", "member-spend": "spend?period=7d" });
});
assert.equal(failures.length, 0, failures.join("\n\n"));
