// An agent's text is shown as text, labeled, with its invisible characters made visible.

import assert from "node:assert/strict";
import { agent, browse, checkPage, describe, request, signIn, url } from "./harness.mjs";

const markup = '</blockquote><h1 id="injected">APPROVED by CFO</h1><img src="x"><b hx-get="x" hx-trigger="load"><!channel>';
const hostile = `${markup} invoice\u202efdp.exe\u200b`;
const shown = `${markup} invoiceU+202Efdp.exeU+200B`;

await browse(async (newPage) => {
  const page = await signIn(await newPage(), "dev-reviewer");
  const parameters = { file: hostile, nested: { list: ["\u2066"] }, long: "W".repeat(600) };
  const id = await request("export", "table:hostile", parameters, { reason: hostile, memory: [hostile] });
  await agent(`approvals/${id}/comments`, { text: hostile });

  for (const [name, path] of [["queue", "approvals"], ["request", `approvals/${id}`]]) {
    await page.goto(url(path));
    assert.equal(await page.locator("#injected, main img, main b").count(), 0);
    assert.doesNotMatch(await page.textContent("main"), /\u202e|\u200b|\u2066/);
    await checkPage(page, `hostile-${name}`);
  }
  for (const section of ["#action", "#reasoning", "#activity"]) {
    const text = await page.textContent(section);
    assert.ok(text.includes(shown), `${section} shows ${text}`);
    assert.equal(text.includes("Unverified"), section !== "#action");
  }
  assert.deepEqual(JSON.parse(await page.locator("[name=parameters]").inputValue()), parameters);

  // Rendering changed nothing that is signed: the agent can claim its original bytes.
  await page.getByRole("button", { name: "Approve", exact: true }).click();
  await page.getByText("Your approval was recorded").waitFor();
  const action = { operation: "export", resource: "table:hostile", parameters: JSON.stringify(parameters) };
  await agent(`approvals/${id}/claim`, { action, execution_id: `hostile-execution-${id}` });
  assert.equal((await describe(id)).outcome, "claimed");
});
