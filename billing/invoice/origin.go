package invoice

import (
	"fmt"

	"github.com/creto-systems/creto/ledger/verify"
)

// This file lets a caller select the leaves of one invoice, so that a draft need not see the rest.

// OriginOf returns where a leaf's usage comes from. Usage under an external ID needs its payload.
func OriginOf(leaf *verify.Leaf, payload []byte) (Origin, error) { return originOf(leaf, payload) }

// TakenBack returns the index of the leaf that this leaf reverses or makes void.
func TakenBack(leaf *verify.Leaf) (uint64, bool) { return takenBack(leaf) }

// Concerns reports whether a leaf may be usage. That depends only on its outcome, its kind and the
// names of its quantities.
func (d *Draft) Concerns(leaf *verify.Leaf) bool {
	usage, _ := d.concerns(leaf)
	return usage
}

// Terms returns what was passed to Bill, or nil.
func (d *Draft) Terms() *Terms { return d.terms }

// Origins groups the sources of the terms by origin.
func (t *Terms) Origins() (map[Origin][]Source, error) {
	out := make(map[Origin][]Source)
	for _, s := range t.Usage {
		o, err := s.Origin()
		if err != nil {
			return nil, fmt.Errorf("read terms: %w", err)
		}
		out[o] = append(out[o], s)
	}
	return out, nil
}
