// Checks the Denials page of the cluster that testDenials fills.

import { browse, checkPage, signIn } from "./harness.mjs";

await browse(async (newPage) => {
  const page = await signIn(await newPage(), "sam");
  await page.locator("#total-denied a").click();
  await page.getByRole("searchbox").fill("ada");
  await page.getByRole("button", { name: "Search" }).click();
  await page.waitForURL(/q=ada/);
  await checkPage(page, "denials");

  const admin = await signIn(await newPage(), "dev-owner");
  await admin.getByRole("link", { name: "Activity", exact: true }).click();
  await admin.getByRole("searchbox").fill("shred");
  await admin.getByRole("button", { name: "Search" }).click();
  for (const matches of [50, 100]) {
    await admin.getByText(`Matches: ${matches}.`).waitFor();
    await admin.getByRole("button", { name: "Continue" }).click();
  }
  await admin.locator("#tool-calls .sentence").nth(104).waitFor();
  await checkPage(admin, "activity");
  await admin.goto(admin.url().replace(/activity$/, "sessions"));
  await checkPage(admin, "sessions");
});
