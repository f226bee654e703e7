// Package gateway tests the inference gateway from the outside. It runs the built binary as three
// nodes and several gateways, and compares the ledger with the bill of a fake provider.
//
// The fault and multi-site tests add approvals and messages to the model calls. They share the
// workload in load_test.go and the final check in loadcheck_test.go.
package gateway
