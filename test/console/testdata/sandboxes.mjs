// Checks the sandbox pages. SANDBOX is the ID of a sandbox that was denied egress, and RUN
// that of a run that has ended.

import { browse, checkPage, openMenu, signIn } from "./harness.mjs";

await browse(async (newPage) => {
  const page = await signIn(await newPage(), "dev-owner");
  await openMenu(page, "Sandboxed runs", "Sandboxes");
  await page.getByRole("heading", { name: "Templates" }).waitFor();
  await checkPage(page, "sandboxes");
  await page.getByRole("link", { name: `#${process.env.SANDBOX} python` }).press("Enter");
  await page.getByRole("rowheader", { name: "denied.test" }).first().waitFor();
  await checkPage(page, "sandbox");
  await page.goBack();
  await page.getByRole("link", { name: `#${process.env.RUN} python` }).press("Enter");
  await page.getByRole("link", { name: "Download evidence" }).waitFor();
  await checkPage(page, "run");
});
