// Package inference tests the inference gateway from the outside. It runs the built binary as three
// nodes and several gateways, and compares the ledger with the bill of a fake provider.
package inference
