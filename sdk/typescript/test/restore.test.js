// Approvals across a restore of the cluster, against scripted responses.

import assert from "node:assert/strict";
import { test } from "node:test";

import { ApprovalPendingError, Client, NotFoundError } from "creto";

import { failure, serve } from "./helpers.js";

const answers = {
  missing: [404, { kind: "not_found", detail: "no such request" }],
  restored: [403, { kind: "restored", detail: "restored" }],
  claim: [200, { fencing_token: "00" }],
  report: [200, { state: "executed" }],
};

/** Returns a client whose calls get the script's answers in turn, and must use them all. */
async function scripted(t, script) {
  const words = script.split(" ");
  const { url, requests } = await serve(t, (_, response, count) => {
    const [outcome, digest = "a"] = (words[count - 1] ?? "missing").split("/");
    const approval = { request_id: "7", request_digest: digest, restored_to_ns: "1000000000000000000" };
    const action = { operation: "pay", resource: "r", parameters: "{}" };
    const [status, body] = answers[outcome] ?? [200, { detail: { outcome, approval, action } }];
    response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
  });
  t.after(() => assert.equal(requests.length, words.length));
  return new Client({ urls: url, token: `creto-api-${"A".repeat(64)}` });
}

test("a wrapped call waits for the new approval", async (t) => {
  const client = await scripted(t, "approved approved restored pending approved approved claim report");
  assert.equal(await client.requireApproval(() => "paid", { operation: "pay", resource: "r" })({}), "paid");
});

test("a claim reports the restore", async (t) => {
  const client = await scripted(t, "approved restored pending");
  const { approval } = await failure(client.claimApproval(7n, {}), ApprovalPendingError);
  assert.equal(approval.restoredTo.getTime(), 1e12);
});

for (const answer of ["missing", "approved/other"]) {
  test(`a lost request (${answer}) is neither claimed nor cancelled`, async (t) => {
    const client = await scripted(t, `pending ${answer}`);
    const pay = client.requireApproval(() => assert.fail("the action ran"), { operation: "pay", resource: "r" });
    assert.equal((await failure(pay({}), NotFoundError)).kind, "request_lost");
  });

  test(`a call with a lost request (${answer}) changes no other request`, async (t) => {
    const client = await scripted(t, `pending ${answer} ${answer}`);
    const approval = await client.getApproval(7n);
    assert.equal((await failure(client.cancelApproval(approval), NotFoundError)).kind, "request_lost");
    assert.equal((await failure(client.commentOnApproval(approval, "still needed"), NotFoundError)).kind, "request_lost");
  });
}
