//go:build !js

package modelcall

import (
	"context"
	"errors"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxPageReads limits the reads that fill one page. Each examines up to 1,000 open calls.
const maxPageReads = 10

// ErrUsageOfMany means that token counts were given for more than one call.
var ErrUsageOfMany = errors.New("token counts apply to one call; select a single call")

// Page returns up to limit open calls from an ID on, oldest first, and the ID at which the next page
// starts, or 0. It examines a bounded number of calls, so a page can be short although more follow.
func Page(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, f Filter, from uint64, limit int) (calls []*cretov1.OpenCall, next uint64, err error) {
	for range maxPageReads {
		page, err := cretov1.NewInferenceServiceClient(conn).ListCalls(ctx, &cretov1.ListCallsRequest{Tenant: tenant[:], FromId: from, PageSize: 1000})
		if err != nil {
			return nil, 0, err
		}
		for _, c := range page.GetCalls() {
			if !f.matches(c) {
				continue
			}
			if len(calls) == limit {
				return calls, c.GetId(), nil
			}
			calls = append(calls, c)
		}
		if from = page.GetNextId(); from == 0 {
			break
		}
	}
	return calls, from, nil
}

// PlanSelected returns a resolution for each of the calls that is still unresolved, oldest first.
func PlanSelected(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, ids []uint64, r Resolution) (plan []*Planned, err error) {
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	if len(ids) > 1 && len(r.Usage) > 0 {
		return nil, ErrUsageOfMany
	}
	for len(ids) > 0 {
		calls, next, err := Page(ctx, conn, tenant, Filter{Unresolved: true}, ids[0], len(ids))
		if err != nil {
			return nil, err
		}
		for _, call := range calls {
			if !slices.Contains(ids, call.GetId()) {
				continue
			}
			p, err := PlanCall(ctx, conn, tenant, call, r)
			if err != nil {
				return nil, err
			}
			plan = append(plan, p)
		}
		ids = slices.DeleteFunc(ids, func(id uint64) bool { return next == 0 || id < next })
	}
	return plan, nil
}

// Total sums the resolutions of one currency.
type Total struct {
	Currency                string
	Held, Charged, Released price.Decimal
}

// Totals returns the sums of a plan, sorted by currency.
func Totals(plan []*Planned) (totals []Total) {
	for _, p := range plan {
		currency := p.Call.GetCurrency()
		i, found := slices.BinarySearchFunc(totals, currency, func(t Total, c string) int { return strings.Compare(t.Currency, c) })
		if !found {
			totals = slices.Insert(totals, i, Total{Currency: currency})
		}
		t := &totals[i]
		t.Held, t.Charged = t.Held.Add(money.Amount(p.Held)), t.Charged.Add(money.Amount(p.Body.Cost))
		t.Released = t.Released.Add(money.Amount(p.Held - min(p.Held, p.Body.Cost)))
	}
	return totals
}
