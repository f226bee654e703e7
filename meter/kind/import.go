package kind

import (
	"fmt"
	"time"

	"github.com/creto-systems/creto/nhi"
)

// ImportUsage is the kind of events that bring usage history from another system.
const ImportUsage = "usage.import"

// LateAfter is the delay from which a live event is compared with imports. An importer waits until
// its events are that old, so every live copy is either in the log already or late.
const LateAfter = time.Minute

// DimImported is the dimension by which a node names the index of the import that has a live event's
// ID. Apply cannot look that up, because it has only a hash of the ID.
const DimImported = "creto.imported"

// ImportBody is the body of `usage.import`: one past event of the account that the event is for.
// It is signed by the tenant's authority or under a link that names `usage.import` on the root
// account.
//
// Its leaf has no quantities, so quotas, hourly sums, Stripe and verifier totals ignore it. Meter
// queries count it at Time. Invoices read it only for the level of a recurring meter.
type ImportBody struct {
	Key        nhi.Digest        `cbor:"1,keyasint"` // identifies the original event; each key is imported once
	Time       int64             `cbor:"2,keyasint"` // of the original event, Unix ns; not after the commit time
	Quantities map[string]uint64 `cbor:"3,keyasint"` // by meter, at the scale in force at this leaf
	Dims       map[string]string `cbor:"4,keyasint,omitempty"`

	// Compared is the size of the log up to which the importer has found no live copy. From feature level 9 on.
	Compared uint64 `cbor:"5,keyasint,omitempty"`
	// Sourceless means that a live copy can have any key. From feature level 9 on.
	Sourceless bool `cbor:"6,keyasint,omitempty"`
}

// Encode returns the canonical body.
func (b ImportBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeImportBody parses and checks the body of `usage.import`.
func DecodeImportBody(body []byte) (*ImportBody, error) {
	var b ImportBody
	return &b, decode(body, &b, b.Check, "imported usage")
}

// ReadImport returns the body in the payload of the `usage.import` leaf at an index.
func ReadImport(index uint64, payload []byte) (*ImportBody, error) {
	ev, err := nhi.DecodeEvent(payload)
	if err != nil {
		return nil, fmt.Errorf("read event %d: %w", index, err)
	}
	b, err := DecodeImportBody(ev.Body)
	if err != nil {
		return nil, fmt.Errorf("read event %d: %w", index, err)
	}
	return b, nil
}

// Check validates the body. Its error does not depend on map order.
func (b *ImportBody) Check() error {
	switch {
	case b.Key == nhi.Digest{}:
		return invalid("key", "is zero")
	case b.Time <= 0:
		return invalid("time", "is not after 1970-01-01")
	}
	return checkUsage(b.Quantities, b.Dims)
}
