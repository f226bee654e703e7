// Package manifest implements declarative configuration of accounts, meters, quotas, customers and
// price books.
//
// [Load] reads a directory of YAML files, [NewPlan] compares it with the ledger, and [Plan.Apply]
// submits one event per change. [Export] builds a manifest from the ledger. Nothing is deleted: a
// resource that the manifest omits is only reported.
package manifest
