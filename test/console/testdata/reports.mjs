// Checks the report pages of the cluster that seedReports fills.

import assert from "node:assert/strict";
import { browse, checkPage, openMenu, signIn, url } from "./harness.mjs";

await browse(async (newPage) => {
  const page = await signIn(await newPage(), "dev-owner");
  for (const [name, path] of Object.entries({
    "spend-empty": "spend?period=24h",
    "spend-repository": "spend?period=last-month&by=repository",
    budgets: "budgets",
    invoices: "invoices",
    invoice: "invoices/INV-000001",
    events: "events?kind=usage",
    event: "events/3",
    cluster: "cluster",
  })) {
    assert.equal((await page.goto(url(path))).status(), 200, path);
    await checkPage(page, name);
  }

  // The period, the grouping, the data table and a delegation are all reachable by keyboard.
  await page.goto(url("spend"));
  for (const [name, query] of [["Last month", /period=last-month/], ["Agent", /by=agent/]]) {
    await page.getByRole("link", { name, exact: true }).press("Enter");
    await page.waitForURL(query);
  }
  await page.getByText("Data table", { exact: true }).press("Enter");
  await page.getByRole("columnheader", { name: "coder" }).waitFor();
  await checkPage(page, "spend");
  const [statement] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name: "Statement" }).press("Enter")]);
  assert.match(statement.suggestedFilename(), /^statement-\d{4}-\d\d\.csv$/);
  await page.getByRole("link", { name: "coder" }).press("Enter");
  await page.getByRole("heading", { name: "Spend: coder" }).waitFor();
  assert.equal(await page.innerText("#rounded"), "11.11");

  // The exact value is one tap or one key away.
  const amount = page.locator("#by-agent data");
  await amount.click();
  assert.equal(await amount.innerText(), "11.111103");
  await page.getByRole("button", { name: "Exact amounts" }).press("Enter");
  assert.equal(await amount.innerText(), "11.11");

  // On a phone, the navigation is a menu.
  await page.setViewportSize({ width: 360, height: 740 });
  await page.getByRole("button", { name: "Menu" }).click();
  await openMenu(page, "Spend", "Invoices");
  await page.getByRole("link", { name: "INV-000001" }).click();
  await page.getByText(/\d\d:\d\d UTC$/).waitFor();
});
