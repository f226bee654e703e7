// Package approvals tests that the ledger, the client's checks and the evidence verifier agree on
// every path of an approval request. It runs an in-memory ledger on a manual clock.
//
// The histories are random. To run more:
//
//	go test ./test/approvals -run Honest -seeds 100
package approvals
