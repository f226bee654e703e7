// Package attest collects the evidence that a node puts in a sandbox's receipt. Package
// sandbox/kind verifies it.
package attest

import (
	"context"

	"github.com/creto-systems/creto/sandbox/kind"
)

// A Source collects evidence for a receipt whose other fields are final.
type Source interface {
	Collect(ctx context.Context, r *kind.Receipt) (kind.Evidence, error)
}

// Software is the Source of a receipt that only the node's signature supports.
type Software struct{}

// Collect implements Source.
func (Software) Collect(context.Context, *kind.Receipt) (kind.Evidence, error) {
	return kind.Evidence{Kind: kind.EvidenceSoftware}, nil
}
