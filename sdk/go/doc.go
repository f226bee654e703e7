// Package creto is the Go client of a Creto cluster: it signs events, submits them until they are acknowledged, and keeps and
// checks what the cluster promised.
//
// The two calls you need are Dial, which connects to a cluster, and Connect, which makes the Agent that acts under one
// delegation chain:
//
//	client, err := creto.Dial(ctx, creto.Options{Addrs: addrs, CA: "ca.pem", Token: token})
//	agent, err := creto.Connect(ctx, creto.AgentConfig{Client: client, Signer: key, ID: id, Link: link, Tenant: tenant, Account: account})
//	result, err := agent.Usage(ctx, creto.Quantity{Meter: "tokens", N: 1200})
//
// Amounts are integers. For a meter that counts fractions of its unit, such as gpu_seconds, declare their scale in
// [Options.Scales].
//
// An agent that has only an API token uses [Client.Approvals]. [Approvals.Run] requests approval for an action, waits, claims
// the grant, runs the action and reports the result. [Client.Sandboxes] creates sandboxes, runs commands in them and
// transfers files.
//
// A workload without a static token sets [Options.Credentials] to [CredentialsFromEnv], which exchanges its platform's JWT for
// short-lived tokens.
//
// Package [github.com/creto-systems/creto/sdk/go/mailbox] sends and receives end-to-end encrypted messages.
//
// Invariants:
//   - An event is serialised and signed once. Every retry sends the same bytes, so that it cannot take effect twice.
//   - Only what may succeed later is retried: no leader, a node that is gone, push-back, authority that changed meanwhile. What
//     the ledger decided is final and comes back as a *RefusedError.
//   - A receipt is not believed: ReceiptStore keeps it, CheckReceipts holds it against a proof under the trust file, and a
//     difference is a *EvidenceError.
//   - What a cluster has published once it cannot take back unnoticed: HeadStore keeps its newest head between runs, CheckHead holds
//     the next one against it, and a difference is a *HeadError with a file of evidence.
//   - An Agent reads the clock and draws randomness only through AgentConfig.
//
// It does not hold policies, decide quotas or verify for others: ledger/verify does the checking, and the cluster the deciding.
// It links neither Raft nor a store.
package creto
