package segment

import (
	"errors"
	"fmt"

	"github.com/creto-systems/creto/nhi/canon"
)

// LossKind is the kind of the event with which an admin accepts that objects are lost. Its body is a Loss.
const LossKind = "admin.archive.loss"

// ManifestClass stands for a segment's manifest where a class selects one of its objects.
const ManifestClass = 255

// MaxLossRanges limits a Loss.
const MaxLossRanges = 256

// Loss lists lost objects.
type Loss struct {
	Ranges []LossRange `cbor:"1,keyasint"`
}

// LossRange selects the object of one class in each segment that begins in [From, To).
type LossRange struct {
	Class uint8  `cbor:"1,keyasint"`
	From  uint64 `cbor:"2,keyasint"`
	To    uint64 `cbor:"3,keyasint"`
}

// Encode returns the canonical body.
func (l *Loss) Encode() ([]byte, error) { return canon.Marshal(l) }

// DecodeLoss parses and checks the body of an event of LossKind.
func DecodeLoss(body []byte) (*Loss, error) {
	l := new(Loss)
	if err := canon.Unmarshal(body, l); err != nil {
		return nil, fmt.Errorf("decode archive loss: %w", err)
	}
	if len(l.Ranges) == 0 || len(l.Ranges) > MaxLossRanges {
		return nil, fmt.Errorf("decode archive loss: it needs 1 to %d ranges", MaxLossRanges)
	}
	for _, r := range l.Ranges {
		if r.From >= r.To || int(r.Class) >= len(Classes) && r.Class != ManifestClass {
			return nil, errors.New("decode archive loss: invalid class or range")
		}
	}
	return l, nil
}

// AcceptedLoss is a Loss in a tenant's log.
type AcceptedLoss struct {
	*Loss
	Leaf uint64
}

// Losses are the accepted losses of one tenant.
type Losses []AcceptedLoss

// Find returns the leaf that accepts the loss of an object of the segment that begins at an index.
func (all Losses) Find(class uint8, from uint64) (leaf uint64, ok bool) {
	for _, l := range all {
		for _, r := range l.Ranges {
			if r.Class == class && r.From <= from && from < r.To {
				return l.Leaf, true
			}
		}
	}
	return 0, false
}

// Has reports whether Find finds a leaf.
func (all Losses) Has(class uint8, from uint64) bool {
	_, ok := all.Find(class, from)
	return ok
}
