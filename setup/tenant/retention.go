package tenant

import (
	"context"
	"fmt"

	"github.com/creto-systems/creto/ledger"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/setup/spec"
)

// retentionPlanner plans the retention periods.
type retentionPlanner struct {
	*session
	drafted spec.Periods // by the steps in the draft of a change request
}

// readRetention returns the periods in force, and the shortest that the cluster allows.
func (t *retentionPlanner) readRetention(ctx context.Context) (kept, floors spec.Periods, _ error) {
	r, err := cretov1.NewRetentionServiceClient(t.conn).GetRetention(ctx, &cretov1.GetRetentionRequest{Tenant: t.id[:]})
	if err != nil {
		return nil, nil, fmt.Errorf("read the retention periods: %w", err)
	}
	kept, floors = spec.Periods{}, spec.Periods{}
	for _, c := range r.GetClasses() {
		if class, ok := ledger.ParseRetentionClass(c.GetName()); ok {
			kept[class], floors[class] = c.GetDays(), c.GetFloorDays()
		}
	}
	return kept, floors, nil
}

// planRetention has an item for each class that the file names. It leaves the others alone, so that
// deleting a line never erases anything.
func (t *retentionPlanner) planRetention(ctx context.Context) (items []*planItem, _ error) {
	if len(t.File.Retention) == 0 {
		return nil, nil
	}
	kept, floors, err := t.readRetention(ctx)
	if err != nil {
		return nil, err
	}
	want := t.File.Periods()
	if !t.info.GetDelegatedAdmin() {
		kept = want // planSettings sets them for a new tenant
	}
	for _, class := range spec.RetentionClasses {
		if _, named := t.File.Retention[class.String()]; !named {
			continue
		}
		item := t.planPeriod(class, kept[class], want[class])
		if days := want[class]; days != 0 && days < floors[class] {
			return nil, t.File.ErrorAt(item.key, "the cluster keeps this class for at least %d days; write a longer period", floors[class])
		}
		items = append(items, item)
	}
	return items, nil
}

func (t *retentionPlanner) planPeriod(class ledger.RetentionClass, have, want uint64) *planItem {
	// A period that nobody has chosen is no change by the CLI, and so conflicts with nothing.
	chosen := func(days uint64) string {
		if days == spec.DefaultPeriods[class] {
			return ""
		}
		return spec.PeriodText(days)
	}
	item := &planItem{name: "retention of " + class.String(), key: "retention." + class.String(), file: spec.PeriodText(want), cluster: chosen(have)}
	item.read = func(ctx context.Context) (string, error) {
		kept, _, err := t.readRetention(ctx)
		return chosen(kept[class]), err
	}
	if have == want {
		return item
	}
	warning := ""
	if want != 0 && (have == 0 || want < have) {
		warning = "; older data is erased for good"
	}
	item.add(func(ctx context.Context) error {
		kept, _, err := t.readRetention(ctx) // one event replaces all periods
		if err != nil {
			return err
		}
		if t.drafted != nil {
			kept = t.drafted
		}
		kept[class] = want
		if t.gate.draft != nil {
			t.drafted = kept
		}
		item.expected = new(chosen(want))
		return t.submit(ctx, ledger.KindRetentionSet, kept.Body())
	}, "change the retention of %s from %s to %s%s", class, spec.PeriodText(have), spec.PeriodText(want), warning)
	return item
}

func (t *retentionPlanner) reportRetention(ctx context.Context) error {
	kept, _, err := t.readRetention(ctx)
	if err != nil {
		return err
	}
	t.printf("Retention: %s", kept)
	return nil
}
