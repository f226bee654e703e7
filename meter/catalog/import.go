package catalog

import (
	"cmp"
	"context"
	"errors"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
)

// scanImports calls fn with the leaves of a rule's imported events in [from, to), in order of
// event time, until it returns false.
func scanImports(v ledger.View, r *aggregate.Rule, from, to int64, fn func(index uint64) bool) {
	if r.TakesImports() {
		meter.ScanImports(v, r.Quantity, from, to, fn)
	}
}

// useLaterDefinition reads imported history from before the tenant defined a meter by the meter's
// current definition.
func (w *measuring) useLaterDefinition() {
	d, ok := Lookup(w.v, w.q.Meter, w.v.NextIndex())
	if !ok || d.Standard || w.said.Since != 0 || w.q.ExcludeImported {
		return
	}
	rule := aggregate.NewRule(&d.MeterBody, d.outside(w.snap))
	from := w.q.From
	if rule.Recurring {
		from = 0
	}
	scanImports(w.v, &rule, from, w.q.To, func(uint64) bool {
		w.said, w.rule = d, rule
		return false
	})
}

// readImports adds imported events, and reports whether none of them was pruned.
func (w *measuring) readImports(ctx context.Context) (whole bool, err error) {
	if w.q.ExcludeImported && !w.rule.Recurring {
		return true, nil
	}
	var back map[uint64]uint64
	event, read, whole := w.snap.Events(w.tenant.Slot), uint64(0), true
	add := func(index uint64) error {
		if err := w.q.Progress.At(ctx, read, 0); err != nil {
			return err
		}
		if read++; w.q.Progress == nil && read > cmp.Or(w.q.most, MaxEvents) {
			return ErrTooWide
		}
		if back == nil {
			var err error
			if back, err = w.snap.TakenBack(w.tenant.Slot, 0, w.v.NextIndex()); err != nil {
				return err
			}
		}
		if _, void := back[index]; void || w.q.ExcludeImported && index >= w.end {
			return nil
		}
		if live, ok := meter.RepeatOf(w.v, index); ok && !w.rule.Recurring {
			if _, void := back[live]; !void {
				return nil
			}
		}
		e, err := event(index)
		if errors.Is(err, ledger.ErrPruned) {
			whole = false
			return nil
		}
		if err != nil {
			return err
		}
		return w.imported(e)
	}
	scanImports(w.v, &w.rule, w.readFrom(), min(w.q.To, w.until), func(index uint64) bool {
		err = add(index)
		return err == nil
	})
	return whole, err
}

func (w *measuring) imported(e *ledger.StoredEvent) error {
	if !w.q.Agent.IsZero() && e.Leaf.Agent != w.q.Agent || len(w.q.Accounts) > 0 && !w.isBelow(e.Leaf.Account) {
		return nil
	}
	b, err := kind.ReadImport(e.Index, e.Payload)
	if err != nil {
		return err
	}
	if _, reported := b.Quantities[w.rule.Quantity]; reported || w.rule.Quantity == "" {
		if name := w.lacking(b.Time, b.Dims); name != "" {
			w.noteUndeclared(name, b.Time)
			return nil
		}
	}
	s, ok := w.rule.Imported(e.Index, b)
	if !ok || !aggregate.Passes(b.Dims, w.q.Filters) {
		return nil
	}
	if err := w.rescale(&s); err != nil {
		return err
	}
	r, err := w.add(s, b.Dims)
	if err == nil {
		r.Imported++
	}
	return err
}
