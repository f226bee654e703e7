package kind

import (
	"slices"

	"github.com/creto-systems/creto/nhi"
)

// CallReconcile is the kind of the event that records a comparison of the log's model calls with a
// provider's files. The ledger does not repeat the comparison.
const CallReconcile = "inference.reconcile"

// Limits of a ReconcileBody.
const (
	MaxReconciledDigests     = 256
	MaxReconciledDeployments = 256
)

// ReconcileBody is the body of `inference.reconcile`.
type ReconcileBody struct {
	From int64 `cbor:"1,keyasint"`
	To   int64 `cbor:"2,keyasint"`
	// LogSize is the number of log entries that the comparison could read.
	LogSize uint64 `cbor:"3,keyasint"`
	Files   uint64 `cbor:"4,keyasint"`
	// Digests has the SHA-256 of each file in ascending order. With more than MaxReconciledDigests
	// files, it has only the SHA-256 of those digests.
	Digests     []nhi.Digest `cbor:"5,keyasint"`
	TimeZone    string       `cbor:"6,keyasint,omitempty"` // of the files' times without an offset
	Deployments []string     `cbor:"7,keyasint,omitempty"` // whose calls the files must have
	Daily       bool         `cbor:"8,keyasint,omitempty"` // the files have totals by day and model

	Matched      uint64     `cbor:"9,keyasint,omitempty"`
	Different    uint64     `cbor:"10,keyasint,omitempty"`
	OnlyProvider uint64     `cbor:"11,keyasint,omitempty"`
	OnlyCreto    uint64     `cbor:"12,keyasint,omitempty"`
	Findings     nhi.Digest `cbor:"13,keyasint"` // SHA-256 of the CSV file of the lines that do not match
	// Skipped counts the rows that were not compared. It is always 0 below feature level 6.
	Skipped uint64 `cbor:"14,keyasint,omitempty"`
}

// Encode returns the canonical body.
func (b ReconcileBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeReconcileBody parses and checks the body of `inference.reconcile`.
func DecodeReconcileBody(body []byte) (*ReconcileBody, error) {
	var b ReconcileBody
	return &b, decode(body, &b, b.Check, "reconciliation")
}

// Check validates the body.
func (b *ReconcileBody) Check() error {
	digests := b.Files
	if digests > MaxReconciledDigests {
		digests = 1
	}
	switch {
	case b.From < 0 || b.To <= b.From:
		return invalid("period", "does not end after its start")
	case digests == 0 || uint64(len(b.Digests)) != digests:
		return invalid("digests", "do not match the number of files")
	case len(b.TimeZone) > 64:
		return invalid("time zone", "has more than 64 bytes")
	case len(b.Deployments) > MaxReconciledDeployments || slices.ContainsFunc(b.Deployments, func(d string) bool { return len(d) > 128 }):
		return invalid("deployments", "are more than 256, or a name has more than 128 bytes")
	}
	return nil
}
