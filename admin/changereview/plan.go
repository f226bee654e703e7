// Package changereview describes the events of a change request to the admin who confirms it. It reads
// only their bodies and addenda, so the sender has no say in the description.
package changereview

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

// Plan is the addendum of a request. No role can read it through the API.
type Plan struct {
	Events  []change.Event `cbor:"1,keyasint"`
	Seen    uint64         `cbor:"2,keyasint"`           // the size of the log that the sender read
	Code    string         `cbor:"3,keyasint,omitempty"` // that the admin must enter
	Token   nhi.Digest     `cbor:"4,keyasint,omitzero"`  // of an admin's login, with which the request ends until a passkey confirms it
	Earlier []uint64       `cbor:"5,keyasint,omitempty"` // see change.Requested
	Job     *Job           `cbor:"6,keyasint,omitempty"` // from level 8

	// The rest is from level 8.
	Seed      nhi.Digest   `cbor:"7,keyasint,omitzero"`  // of the chain
	Chunks    []nhi.Digest `cbor:"8,keyasint,omitempty"` // see change.Requested
	TwoAdmins bool         `cbor:"9,keyasint,omitzero"`  // that rule was on, and can have allowed its events
}

// NewPlan returns the plan of events whose sender has read the log up to a size.
func NewPlan(state *approvalapi.State, sent change.Requested, seen uint64) *Plan {
	p := &Plan{Events: sent.Events, Seen: min(seen, state.NextIndex()), Earlier: sent.Earlier, Chunks: sent.Chunks, TwoAdmins: ledger.TwoAdmins(state.View)}
	rand.Read(p.Seed[:]) // never fails
	return p
}

// IsLarge reports whether even one admin confirms the request as a chain, which the leader commits.
func (p *Plan) IsLarge() bool { return len(p.Events) > change.MaxRequested || len(p.Chunks) > 0 }

// Chain returns the request's events as a chain, in the name of an admin.
func (p *Plan) Chain(state *approvalapi.State, r *request.Request, admin nhi.ID) *change.Chain {
	return change.NewChain(r.ID, change.Bound{Ledger: state.LedgerID(), Tenant: state.Tenant().ID, Human: admin, Seed: p.Seed, Events: p.Events})
}

// ErrErased means that a request's events are no longer stored.
var ErrErased = errors.New("the events of this change request are no longer stored")

// Open returns a request's plan, with the events of the chunks that are stored.
func Open(state *approvalapi.State, r *request.Request) (*Plan, error) {
	p, err := OpenHead(state, r)
	if err != nil {
		return nil, err
	}
	for _, chunk := range r.Chunks {
		data := state.Addendum(chunk.Index, chunk.Events)
		if data == nil {
			return nil, ErrErased
		}
		if err := p.AddChunk(data); err != nil {
			return nil, fmt.Errorf("read change request %d: %w", r.ID, err)
		}
	}
	return p, nil
}

// AddChunk appends the events of a chunk.
func (p *Plan) AddChunk(data []byte) error {
	var chunk change.Requested
	err := canon.UnmarshalMax(data, &chunk, change.MaxRequestBytes)
	p.Events = append(p.Events, chunk.Events...)
	return err
}

// OpenHead is Open without the chunks.
func OpenHead(state *approvalapi.State, r *request.Request) (*Plan, error) {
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
	if why := cmp.Or(request.Obstacle(state.View, &r.Body), r.FirstObstacle(state.View)); why != "" {
		return why
	}
	if p.TwoAdmins && !ledger.TwoAdmins(state.View) {
		return "the rule of two admins has been turned off since it was sent"
	}
	if p.Token != (nhi.Digest{}) && r.First == nil {
		login, err := registry.ResolveToken(ledger.RegistryView(state.View), p.Token, state.NextIndex())
		if err != nil || login.EndedBy != 0 {
			return "the login that sent it has ended"
		}
	}
	if len(r.Chunks) < len(p.Chunks) {
		return "the sender has sent only a part of its events so far"
	}
	return p.staleness(state)
}
