package cost

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
)

// Figure makes one sum of what a question is about, an account or a link, that can be added up again from the log: of one meter, or of all
// for "".
func Figure(ctx context.Context, s *ledger.Snapshot, t ledger.Tenant, q Question, meter string, now int64) (*invoice.Figure, error) {
	if !q.Account.IsZero() && !q.Link.IsZero() {
		return nil, &kind.InvalidError{Field: "account", Reason: "cannot be combined with link"}
	}
	q.Rollups, q.AtTimeOfUse = nil, false // a proof depends on the log alone
	w, err := begin(s, t, q, now)
	if err != nil {
		return nil, err
	}
	if !w.whole {
		return nil, fmt.Errorf("prove a cost: %w", ledger.ErrPruned)
	}
	maps.DeleteFunc(w.back, func(_, by uint64) bool { return by >= w.end }) // the log of the window cannot show them
	f, err := invoice.NewFigure(w.period(), q.Book, meter)
	if err != nil {
		return nil, err
	}
	f.Meters = w.meters
	var costs []invoice.Cost
	from := make(map[invoice.Origin]bool)
	if _, err := w.costs(ctx, func(c invoice.Cost) error {
		if meter != "" && c.Meter != meter {
			return nil
		}
		costs = append(costs, c)
		path, _, err := w.counts(&c, w.takeUse(&c).path)
		if path != nil {
			from[c.From] = true
		}
		return err
	}); err != nil {
		return nil, err
	}
	f.Opening = w.opening
	var bodies [][]byte
	for _, l := range w.links {
		bodies = append(bodies, l.Body)
	}
	if q.ByChain {
		f.ByChain, f.Links = true, slices.SortedFunc(slices.Values(bodies), bytes.Compare)
		for _, claim := range slices.Sorted(maps.Keys(w.earlier)) {
			f.EarlierSandboxes = append(f.EarlierSandboxes, w.earlier[claim])
		}
	}
	switch {
	case !q.Link.IsZero():
		f.Under(q.Link, bodies)
	case w.q.Account != t.ID:
		f.Of(q.Account, slices.Collect(maps.Keys(from)))
	}
	sum, err := invoice.NewSum(f)
	if err != nil {
		return nil, err
	}
	for _, c := range costs {
		sum.Add(c)
	}
	sum.Write(f)
	return f, nil
}
