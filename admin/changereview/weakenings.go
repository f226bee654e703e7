package changereview

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/admin/changepreview"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/control"
)

// Weakenings returns the entries that the control record would mark if events were confirmed now. With
// an error, the result can lack some.
func Weakenings(ctx context.Context, state *approvalapi.State, events []change.Event, by Reviewer) ([]control.Change, error) {
	decoded, err := decodeAll(events)
	if err != nil {
		return nil, err
	}
	effects, err := newDescriber(state, by.Now, decoded).preview(ctx, events, by)
	if err == nil && len(effects.Refusals) > 0 {
		first := effects.Refusals[0]
		err = fmt.Errorf("the ledger would refuse step %d (%s): %s", first.Position+1, actionOf(decoded[first.Position]), first.Reason)
	}
	return slices.DeleteFunc(effects.Changes, func(c control.Change) bool { return len(c.Weakens) == 0 }), err
}

// WeakeningsOf is Weakenings for a request that its first admin has confirmed.
func WeakeningsOf(ctx context.Context, state *approvalapi.State, r *request.Request, now int64, kind func(string) (ledger.Kind, bool)) ([]control.Change, error) {
	plan, err := Open(state, r)
	if err != nil {
		return nil, err
	}
	return Weakenings(ctx, state, plan.Events, Reviewer{Admin: r.First.Admin, Now: now, Kind: kind})
}

func (d *describer) preview(ctx context.Context, events []change.Event, by Reviewer) (changepreview.Effects, error) {
	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	cfg := changepreview.Config{View: d.state.View, Kind: by.Kind, Name: d.ownName, Admin: by.Admin, Now: by.Now}
	effects, err := changepreview.Run(ctx, cfg, events)
	if errors.Is(err, context.DeadlineExceeded) {
		err = errors.New("the check took too long")
	}
	return effects, err
}
