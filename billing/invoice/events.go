package invoice

import (
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// BilledEvent is what one event adds to one meter of an invoice. It has no leaf index, which would
// show how large the issuer's log is.
type BilledEvent struct {
	ID              [16]byte
	Used, Committed time.Time
	Account         nhi.ID
	Meter           string
	Quantity        price.Decimal // in the units of the invoice's items
	Dims            []kind.Dim
}

// BilledEvents returns what a leaf adds to the priced meters of a draft that has counted all leaves.
func (d *Draft) BilledEvents(leaf *verify.Leaf, payload []byte) (list []BilledEvent, err error) {
	void, committed := d.void, leaf.Time
	if len(d.versions) > 0 {
		void = d.versions[0].void
	}
	if leaf, err = d.inPeriod(leaf, payload); leaf == nil {
		return nil, err
	}
	leaf = aggregate.Billable(leaf)
	if _, takesBack := takenBack(leaf); takesBack || void[leaf.Index] || leaf.Time < d.until || leaf.Kind == kind.ImportUsage || !d.Concerns(leaf) {
		return nil, nil
	}
	account, ok, err := d.bills(leaf, payload)
	if !ok {
		return nil, err
	}
	var e said
	if payload != nil { // a draft has refused a leaf without the event that it needs
		if e, err = readEvent(leaf, payload); err != nil {
			return nil, err
		}
	}
	add := func(part *verify.Leaf, e said, wanted func(use) bool) error {
		uses, err := d.uses(part, e)
		for _, u := range uses {
			if u.of == nil || !wanted(u) || d.isInTrial(account, u, leaf.Time) {
				continue
			}
			n := u.of.priced(price.BigInt(u.Amount(kind.Sum)))
			list = append(list, BilledEvent{leaf.ID, time.Unix(0, leaf.Time).UTC(), time.Unix(0, committed).UTC(), account, u.meter, n, withoutIndex(e.dims)})
		}
		return err
	}
	for _, item := range e.items {
		if err := add(aggregate.ItemLeaf(leaf, item), said{dims: dimList(item.Dims)}, use.itemized); err != nil {
			return nil, err
		}
	}
	err = add(leaf, e, func(u use) bool { return len(e.items) == 0 || !u.itemized() })
	return list, err
}

// isInTrial reports whether the plan that prices a use has a trial at its time.
func (d *Draft) isInTrial(account nhi.ID, u use, ns int64) bool {
	return len(d.versions) > 0 && d.versions[0].schedule.isFree(groupKey{meter: u.meter, from: Origin{Account: account}}, u.of, ns)
}

func withoutIndex(dims []kind.Dim) []kind.Dim {
	return slices.DeleteFunc(slices.Clone(dims), func(x kind.Dim) bool { return x.Name == kind.DimImported })
}
