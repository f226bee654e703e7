// Checks the overview and the budget pages of the cluster that seedBudgets fills.

/* global document */

import assert from "node:assert/strict";
import { browse, checkPage, creto, enroll, url } from "./harness.mjs";

await browse(async (newPage) => {
  const page = await newPage();
  creto("approver", "invite", "ada");
  creto("role", "set", "ada", "tenant-admin");
  await enroll(page, "ada", "overview");
  await page.getByText("2 refused today").first().waitFor();
  await page.locator("#inbox").getByText("dev-owner is blocked by the budget of scout").waitFor();
  await checkPage(page, "overview");

  creto("usage", "add", "cost_usd=0.5USD", "--agent", "miner");
  await page.getByRole("listitem").filter({ hasText: /miner.*exhausted/s }).waitFor();

  await page.goto(url("spend"));
  creto("usage", "add", "cost_eur=1.23EUR", "--agent", "scout");
  await page.getByText("1.23 EUR").waitFor();

  // A commit reaches the page without a reload, and keeps focus and typed text.
  await page.goto(url("budgets"));
  await page.getByLabel("Team, agent or customer").fill("rese");
  const edit = page.getByRole("link", { name: "Edit budget of scout" });
  await edit.focus();
  creto("usage", "add", "cost_usd=4USD", "--agent", "scout");
  await page.getByRole("row", { name: /scout running low/ }).waitFor();
  assert.equal(await page.getByLabel("Team, agent or customer").inputValue(), "rese");
  assert.ok(await edit.evaluate((link) => link === document.activeElement));
  await checkPage(page, "budgets-tree");

  // A new limit keeps the budget's options.
  creto("budget", "set", "scout", "10USD/total", "--threshold", "80");
  const budget = () => JSON.parse(creto("budget", "get", "scout", "-o", "json"))[0];
  await edit.click();
  await page.getByLabel("Limit").fill("5 EUR");
  await page.getByRole("button", { name: "Save limit" }).click();
  await page.getByRole("alert").getByText("the budget is in USD").waitFor();
  await page.getByLabel("Limit").fill("20");
  await page.getByRole("button", { name: "Save limit" }).click();
  await page.getByText("Budget set to 20.00 USD in total.").waitFor();
  assert.deepEqual([budget().limit, budget().spent, budget().thresholds], ["20.00", "8.10", [80]]);

  await edit.click();
  await page.getByLabel("Raise by").fill("2.5");
  await page.getByLabel("Reason").fill("launch day");
  await page.getByRole("button", { name: "Raise temporarily" }).click();
  await page.getByText("Budget raised by 2.50 USD for 1 day.").waitFor();
  assert.deepEqual([budget().limit, budget().base_limit], ["22.50", "20.00"]);

  await edit.click();
  await page.getByText("launch day").waitFor();
  await checkPage(page, "budget-edit");

  // Switching alerts keeps the raise.
  await page.getByRole("button", { name: "Turn alerts off" }).click();
  await page.getByText("Alerts turned off.").waitFor();
  assert.deepEqual([budget().limit, budget().thresholds], ["22.50", undefined]);
  await edit.click();
  await page.getByRole("button", { name: "Turn alerts on" }).click();
  await page.getByText("Alerts turned on.").waitFor();
  assert.deepEqual([budget().limit, budget().thresholds], ["22.50", [50, 80, 100]]);

  await edit.click();
  await page.getByRole("button", { name: "Remove budget" }).click();
  await page.getByText("Budget removed.").waitFor();

  await edit.click();
  await page.getByLabel("Amount").fill("3");
  await page.getByRole("button", { name: "Add budget" }).click();
  await page.getByText("Budget set to 3.00 USD per day.").waitFor();
  assert.deepEqual([budget().limit, budget().period, budget().thresholds], ["3.00", "day", [50, 80, 100]]);

  // Somebody who is not an admin sees a forecast and a quota, and can ask for more.
  creto("dev", "clock", "advance", "150h");
  creto("approver", "invite", "bob");
  creto("role", "set", "bob", "billing");
  creto("usage", "add", "cost_usd=2USD", "--agent", "scout");
  creto("agent", "create", "closer", "--account", "sales", "--quota", "tokens=1000/month");
  creto("usage", "add", "cost_usd=38USD", "tokens=900", "--agent", "closer");
  const other = await newPage();
  await enroll(other, "bob", "overview");
  await other.getByRole("listitem").filter({ hasText: /sales.*at risk.*runs out by.*Request more/s }).waitFor();
  await checkPage(other, "overview-forecast");
  await other.goto(url("budgets"));
  await checkPage(other, "budgets-forecast");
  await other.getByRole("link", { name: "View budget of sales" }).click();
  await other.getByRole("link", { name: "Request more" }).waitFor();
  await checkPage(other, "budget-view");
});
