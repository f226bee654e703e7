// Package ledger implements the commands for events, proofs, verification and retention.
package ledger
