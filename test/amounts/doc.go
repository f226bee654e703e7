// Package amounts checks invoices, budgets, entitlements and cost reports against an independent
// model, on generated sequences of steps. It runs the real handlers and services without Raft.
package amounts
