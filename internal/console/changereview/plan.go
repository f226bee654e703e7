// Package changereview describes the events of a change request to the admin who confirms it. It reads
// only their bodies and addenda, so the sender has no say in the description.
package changereview

import (
	"errors"
	"fmt"

	"github.com/creto-systems/creto/internal/change"
	"github.com/creto-systems/creto/internal/change/request"
	"github.com/creto-systems/creto/internal/oversight/approvalapi"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// Plan is the addendum of a request. No role can read it through the API.
type Plan struct {
	Events  []change.Event `cbor:"1,keyasint"`
	Seen    uint64         `cbor:"2,keyasint"`           // the size of the log that the sender read
	Code    string         `cbor:"3,keyasint,omitempty"` // that the admin must enter
	Token   nhi.Digest     `cbor:"4,keyasint,omitzero"`  // of an admin's login, with which the request ends
	Earlier []uint64       `cbor:"5,keyasint,omitempty"` // see change.Requested
}

// ErrErased means that a request's events are no longer stored.
var ErrErased = errors.New("the events of this change request are no longer stored")

// Open returns a request's plan.
func Open(state *approvalapi.State, r *request.Request) (*Plan, error) {
	data := state.Addendum(r.ID, r.Body.Plan)
	if data == nil {
		return nil, ErrErased
	}
	p := new(Plan)
	if err := canon.UnmarshalMax(data, p, nhi.MaxLargeAddendumBytes); err != nil {
		return nil, fmt.Errorf("read change request %d: %w", r.ID, err)
	}
	return p, nil
}

// Obstacle returns why a waiting request cannot be confirmed, or "".
func (p *Plan) Obstacle(state *approvalapi.State, r *request.Request) string {
	if why := request.Obstacle(state.View, &r.Body); why != "" {
		return why
	}
	if p.Token != (nhi.Digest{}) {
		login, err := registry.ResolveToken(ledger.RegistryView(state.View), p.Token, state.NextIndex())
		if err != nil || login.EndedBy != 0 {
			return "the login that sent it has ended"
		}
	}
	return p.staleness(state)
}

// Committed returns the leaves of a confirmed request's events, in order. The last can be a refusal.
func Committed(state *approvalapi.State, r *request.Request) (events []*ledger.StoredEvent, _ error) {
	query := ledger.Query{Agent: r.By, FromIndex: r.Confirmation, ToIndex: r.Closed}
	for {
		page, err := state.Log().List(state.Tenant().Slot, query)
		if err != nil {
			return nil, err
		}
		for _, e := range page.Events {
			if e.Leaf.Token == nhi.ConfirmationToken(r.Confirmation) && e.Leaf.Kind != request.KindAccept {
				events = append(events, e)
			}
		}
		if query.Cursor = page.Next; page.Next == "" {
			return events, nil
		}
	}
}
