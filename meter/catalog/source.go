package catalog

import (
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// readEvent returns the dimensions that an event names and its sender's timestamp; only reports of usage name any. Without payload nobody asks for them.
func readEvent(e *ledger.StoredEvent) (map[string]string, int64, error) {
	if e.Payload != nil && kind.IsCallUsage(e.Leaf.Kind) {
		b, err := kind.ReadCallUsage(e.Leaf, e.Payload)
		if err != nil {
			return nil, 0, err
		}
		return b.Dims, 0, nil
	}
	if e.Payload == nil || e.Leaf.Kind != kind.Usage && e.Leaf.Kind != kind.ExternalUsage {
		return nil, 0, nil
	}
	ev, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return nil, 0, fmt.Errorf("read leaf %d: %w", e.Index, err)
	}
	if e.Leaf.Kind == kind.ExternalUsage {
		b, err := kind.DecodeExternalUsageBody(ev.Body)
		if err != nil {
			return nil, 0, fmt.Errorf("read leaf %d: %w", e.Index, err)
		}
		return b.Dims, ev.ClientTime, nil
	}
	b, err := kind.DecodeUsageBody(ev.Body)
	if err != nil {
		return nil, 0, fmt.Errorf("read leaf %d: %w", e.Index, err)
	}
	dims := make(map[string]string, len(b.Dims))
	for _, d := range b.Dims {
		dims[d.Name] = d.Value
	}
	return dims, ev.ClientTime, nil
}

// Part is a sample with the dimensions that apply to it.
type Part struct {
	aggregate.Sample
	Dims map[string]string
}

// Parts returns what an event adds to a meter after its filters: one sample, or one for each item of
// a model call.
func Parts(e *ledger.StoredEvent, r *aggregate.Rule) ([]Part, error) {
	return partsOf(e, r, func(map[string]string) {})
}

// partsOf is Parts. It also calls see with the dimensions of each part, before the filters apply.
func partsOf(e *ledger.StoredEvent, r *aggregate.Rule, see func(dims map[string]string)) (parts []Part, err error) {
	add := func(leaf *verify.Leaf, dims map[string]string, sent int64) {
		s, ok := r.Sample(leaf)
		if ok {
			see(dims)
		}
		if r.SetEventTime(&s, sent); ok && r.Read(&s, dims) && !r.HasImported(leaf) {
			parts = append(parts, Part{s, dims})
		}
	}
	if e.Payload == nil || !kind.IsCallUsage(e.Leaf.Kind) {
		dims, sent, err := readEvent(e)
		add(e.Leaf, dims, sent)
		return parts, err
	}
	b, err := kind.ReadCallUsage(e.Leaf, e.Payload)
	if err != nil {
		return nil, err
	}
	if len(b.Items) == 0 || !r.Itemizes() {
		add(e.Leaf, b.Dims, 0)
		return parts, nil
	}
	for _, item := range b.Items {
		add(aggregate.ItemLeaf(e.Leaf, item), item.Dims, 0)
	}
	return parts, nil
}

// isUnder says whether an event was charged to one of the question's accounts, or below it.
func (w *measuring) isUnder(e *ledger.StoredEvent) (bool, error) {
	account, err := meter.ChargedTo(w.v, e.Leaf, e.Detail)
	return err == nil && w.isBelow(account), err
}

// isBelow says whether an account is the question's or lies below it now.
func (w *measuring) isBelow(account nhi.ID) bool {
	under, known := w.under[account]
	if !known {
		path, ok := meter.Path(w.v, account, nil)
		under = ok && slices.ContainsFunc(path, func(id nhi.ID) bool { return slices.Contains(w.q.Accounts, id) })
		w.under[account] = under
	}
	return under
}

// agent is who used what a leaf reports, as sums by the hour have it: somebody else may write off its lease.
func (w *measuring) agent(l *verify.Leaf) nhi.ID {
	if l.Kind == kind.WriteOff && l.Lease != nil {
		if lease, ok := meter.LookupLease(w.v, l.Lease.ID); ok {
			return lease.Holder
		}
	}
	return l.Agent
}
