package changereview

import (
	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

// Committed returns the leaves of a confirmed request's events, in order. The last can be a refusal.
// Of a large request, it returns only the last one.
func Committed(state *approvalapi.State, r *request.Request) ([]*ledger.StoredEvent, error) {
	query := ledger.Query{FromIndex: r.Confirmation}
	if r.Total == 0 {
		events, _, err := committed(state, r, query, ledger.MaxPage)
		return events, err
	}
	query.NewestFirst = true
	events, _, err := committed(state, r, query, 1)
	return events[:min(1, len(events))], err
}

// CommittedFrom returns some thousands of the leaves of a request's events, from an index on. If
// next is not 0, more can follow from there.
func CommittedFrom(state *approvalapi.State, r *request.Request, from uint64) (_ []*ledger.StoredEvent, next uint64, _ error) {
	return committed(state, r, ledger.Query{FromIndex: max(from, r.Confirmation), Limit: ledger.MaxPage}, 5*ledger.MaxPage)
}

// committed reads pages until it has enough leaves. It omits the acceptance and the accepted parts.
func committed(state *approvalapi.State, r *request.Request, query ledger.Query, enough int) (events []*ledger.StoredEvent, next uint64, _ error) {
	query.Agent, query.ToIndex = r.By, r.Closed
	for {
		page, err := state.Log().List(state.Tenant().Slot, query)
		if err != nil {
			return nil, 0, err
		}
		for _, e := range page.Events {
			isLink := e.Leaf.Kind == request.KindAccept || e.Leaf.Kind == request.KindPart && e.Leaf.Outcome.Code.Accepted()
			if e.Leaf.Token == nhi.ConfirmationToken(r.Confirmation) && !isLink {
				events = append(events, e)
			}
		}
		if page.Next == "" {
			return events, 0, nil
		}
		if len(events) >= enough {
			return events, page.From, nil
		}
		query.Cursor = page.Next
	}
}
