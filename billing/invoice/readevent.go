package invoice

import (
	"fmt"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// said is what only an event says, and its leaf does not.
type said struct {
	dims     []kind.Dim
	external nhi.Digest // id of another system, instead of an account
	time     int64      // by the sender's clock
	items    []kind.CallItem
}

// readEvent reads an event that reports usage. Those of other kinds say nothing more than their leaves.
func readEvent(leaf *verify.Leaf, payload []byte) (out said, err error) {
	if !hasDims(leaf.Kind) {
		return out, nil
	}
	if payload == nil {
		return out, ErrNoPayload
	}
	if kind.IsCallUsage(leaf.Kind) {
		b, err := kind.ReadCallUsage(leaf, payload)
		if err != nil {
			return out, err
		}
		return said{dims: dimList(b.Dims), items: b.Items}, nil
	}
	ev, err := nhi.DecodeEvent(payload)
	if err != nil {
		return out, fmt.Errorf("read event %d: %w", leaf.Index, err)
	}
	if leaf.Kind == kind.Usage {
		b, err := kind.DecodeUsageBody(ev.Body)
		if err != nil {
			return out, fmt.Errorf("read event %d: %w", leaf.Index, err)
		}
		return said{dims: b.Dims, time: ev.ClientTime}, nil
	}
	b, err := kind.DecodeExternalUsageBody(ev.Body)
	if err != nil {
		return out, fmt.Errorf("read event %d: %w", leaf.Index, err)
	}
	return said{dims: dimList(b.Dims), external: b.External, time: ev.ClientTime}, nil
}

// hasDims reports whether events of a kind can have dimensions.
func hasDims(name string) bool {
	return name == kind.Usage || name == kind.ExternalUsage || kind.IsCallUsage(name)
}
