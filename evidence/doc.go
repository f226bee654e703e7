// Package evidence downloads and verifies the files that prove what a ledger recorded, and builds
// verification reports.
//
// Package ledger/verify checks the ledger's own proof formats. This package adds the formats that
// need a domain package (backups, cost proofs, model calls, approvals and sandboxes) and
// the file handling.
//
// This folder also holds audits, timelines, reconciliation and the OCSF export. Its packages may
// import the folders from internal to notify in docs/architecture.md, and light packages of later
// ones.
package evidence
