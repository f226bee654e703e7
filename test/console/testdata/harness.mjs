// Drives the console in Chromium. It needs the variables that "creto env" prints, creto on the PATH,
// CRETO_CHROMIUM (the browser) and CRETO_BROWSER_MODULES (the directory with node_modules).

/* global document, window */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { createRequire } from "node:module";
import { join } from "node:path";

const env = process.env;
const require = createRequire(join(env.CRETO_BROWSER_MODULES, "package.json"));
const { chromium } = require("playwright-core");

const desktop = { width: 1360, height: 900 };
const phone = { width: 360, height: 740 };

/** Runs a creto command and returns its output. */
export const creto = (...args) => execFileSync("creto", args, { encoding: "utf8", stdio: "pipe" }).trim();

/** Returns the URL of a tenant's page, such as "approvals". */
export const url = (path) => `${env.CRETO_CONSOLE_URL}t/${env.CRETO_TENANT}/${path}`;

/** Calls the HTTP API with AGENT_TOKEN. With a body, the call is a POST. */
export async function agent(path, body) {
  const response = await fetch(`${env.CRETO_API_URL.split(",")[0]}/v1/tenants/${env.CRETO_TENANT}/${path}`, {
    method: body ? "POST" : "GET",
    headers: { Authorization: `Bearer ${env.AGENT_TOKEN}`, "Content-Type": "application/json" },
    body: body && JSON.stringify(body),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`${path}: ${response.status} ${text}`);
  return JSON.parse(text);
}

/** Requests approval as the agent, and returns the request's ID. */
export async function request(operation, resource, parameters, more = {}) {
  const action = { operation, resource, parameters: JSON.stringify(parameters) };
  const { detail } = await agent("approvals", { action, idempotency_key: randomUUID(), ...more });
  return detail.approval.request_id;
}

/** Returns a request as the API describes it. */
export const describe = async (id) => (await agent(`approvals/${id}/detail`)).detail;

/**
 * Calls fn with a function that opens a page in a new profile with a virtual authenticator. A script
 * error, a CSP violation or a request to a host other than localhost fails the run.
 */
export async function browse(fn) {
  const browser = await chromium.launch({
    executablePath: env.CRETO_CHROMIUM,
    args: ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"],
  });
  const problems = [];
  const pages = [];
  async function newPage() {
    const context = await browser.newContext({ viewport: desktop, locale: "en-US", timezoneId: "America/Los_Angeles" });
    context.setDefaultTimeout(60_000);
    const page = await context.newPage();
    pages.push(page);
    page.on("pageerror", (error) => problems.push(`${page.url()}: ${error.stack}`));
    page.on("console", (message) => {
      if (message.text().includes("Content Security Policy")) problems.push(`${page.url()}: ${message.text()}`);
    });
    page.on("request", (sent) => {
      if (!["localhost", "127.0.0.1"].includes(new URL(sent.url()).hostname)) problems.push(`request to ${sent.url()}`);
    });
    const cdp = await context.newCDPSession(page);
    await cdp.send("WebAuthn.enable");
    await cdp.send("WebAuthn.addVirtualAuthenticator", {
      options: { protocol: "ctap2", transport: "internal", hasResidentKey: true, hasUserVerification: true, isUserVerified: true },
    });
    return page;
  }
  try {
    await fn(newPage);
  } catch (error) {
    for (const page of pages) console.error(`--- ${page.url()}\n${await page.innerText("body").catch(String)}`);
    console.error(problems.join("\n"));
    throw error;
  } finally {
    await browser.close();
  }
  assert.deepEqual(problems, []);
}

/** Signs in as a human of "creto dev", without a passkey. It then opens path, if given. */
export async function signIn(page, name, path) {
  await page.goto(env.CRETO_CONSOLE_URL);
  await page.getByRole("button", { name: `Continue as ${name}` }).click();
  await page.getByRole("button", { name: "Sign out" }).waitFor();
  if (path) await page.goto(url(path));
  return page;
}

/** Invites a human, enrolls a passkey in the page's authenticator and signs in like signIn. */
export async function enroll(page, name, path) {
  await page.goto(creto("approver", "invite", name, "-q"));
  await page.getByRole("button", { name: "Create passkey" }).click();
  await page.getByRole("button", { name: "Sign out" }).waitFor();
  if (path) await page.goto(url(path));
  return page;
}

/** Follows an entry of the menu, and then one of its tabs if given. */
export async function openMenu(page, entry, tab) {
  for (const [label, name] of [["Main", entry], ...(tab ? [[`${entry} pages`, tab]] : [])]) {
    const link = page.getByRole("navigation", { name: label, exact: true }).getByRole("link", { name, exact: true });
    await Promise.all([page.waitForEvent("load"), link.click()]);
  }
}

/**
 * Checks the page with axe in the dark theme at 360 px, and in the light theme on a desktop. With
 * CRETO_SCREENSHOTS, it checks and saves both themes at both widths.
 */
export async function checkPage(page, name) {
  await page.waitForLoadState();
  await page.evaluate(require("axe-core").source);
  const more = env.CRETO_SCREENSHOTS ? [["light", phone], ["dark", desktop]] : [];
  for (const [colorScheme, viewport] of [["dark", phone], ...more, ["light", desktop]]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(viewport);
    if (env.CRETO_SCREENSHOTS) {
      await page.screenshot({ path: join(env.CRETO_SCREENSHOTS, `${name}-${viewport.width}-${colorScheme}.png`), fullPage: true, caret: "initial" });
    }
    const found = await page.evaluate(async () => {
      const { violations } = await window.axe.run({ preload: false, resultTypes: ["violations"] });
      const list = violations.flatMap((v) => v.nodes.map((node) => `${v.id}: ${node.html}: ${node.failureSummary}`));
      const { scrollWidth, clientWidth } = document.documentElement;
      return scrollWidth > clientWidth ? [...list, `the page is ${scrollWidth} px wide`] : list;
    });
    assert.deepEqual(found, [], `${name}, ${colorScheme}, ${viewport.width} px:\n${found.join("\n")}`);
  }
}
