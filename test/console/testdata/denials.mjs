// Checks the Denials page of the cluster that testDenials fills.

import { browse, checkPage, signIn } from "./harness.mjs";

await browse(async (newPage) => {
  const page = await signIn(await newPage(), "sam");
  await page.locator("#total-denied a").click();
  await page.getByRole("searchbox").fill("ada");
  await page.getByRole("button", { name: "Search" }).click();
  await page.waitForURL(/q=ada/);
  await checkPage(page, "denials");
});
