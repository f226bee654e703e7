package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"

	"github.com/creto-systems/creto/billing/budgetprices"
	"github.com/creto-systems/creto/billing/knownmeter"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/meter/budgetapi"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// newBudgetService wires BudgetService to the node.
func (s *Server) newBudgetService() cretov1.BudgetServiceServer {
	g := signer{s}
	return budgetapi.New(budgetapi.Config{
		CheckPrices: func(v ledger.View, now int64, meter string) error { return budgetprices.InView(v, now).Check(meter) },
		ShareModels: func(v ledger.View, now int64) func(a, b string) bool { return budgetprices.InView(v, now).ShareModels },
		Reads:       s, Meter: s.domains.Meter, Token: g.token, Submit: g.submitBudgetEvent, CustomerAccount: customerCreator(s).Account,
		IsKeyUsed: g.isKeyUsed, AwaitsRestore: awaitsRestore, CheckMeter: s.checkMeter,
	})
}

// submitBudgetEvent implements budgetapi.Config.Submit. The event's nonce is derived from the execution,
// so that any node can tell which one the first event belongs to.
func (g signer) submitBudgetEvent(ctx context.Context, tenant nhi.ID, token *registry.Token, e budgetapi.Event) (*cretov1.Result, error) {
	ev := edge.TokenEvent{Key: e.Key, Kind: e.Kind, Account: e.Account, Body: e.Body, Intent: sha256.Sum256(slices.Concat(e.Account[:], e.Body))}
	if e.Execution == "" {
		return g.submitForToken(ctx, tenant, token, ev)
	}
	digest := sha256.Sum256([]byte(e.Execution))
	nonce := [16]byte(digest[:16])
	r, err := g.submitWithNonce(ctx, tenant, token, ev, nonce)
	if err != nil || r.GetState() != cretov1.Result_STATE_DUPLICATE {
		return r, err
	}
	first, err := g.firstEvent(ctx, tenant, r.GetIndex())
	if first != nil && first.Nonce == nonce {
		r.State = cretov1.Result_STATE_SEQUENCED
	}
	return r, err
}

// firstEvent returns the event that a duplicate repeats, or nil if its payload is gone.
func (g signer) firstEvent(ctx context.Context, tenant nhi.ID, index uint64) (*nhi.Event, error) {
	var slot uint32
	// The read waits until this node has applied the event.
	if err := g.s.View(ctx, tenant, cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(v ledger.View, _ *cretov1.ReadInfo) error {
		slot = v.Tenant().Slot
		return nil
	}); err != nil {
		return nil, err
	}
	snap, err := g.s.ledger.Read()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	stored, err := snap.Event(slot, index)
	if err != nil || len(stored.Payload) == 0 { // only an old event is pruned or archived, and that is another call's
		return nil, nil
	}
	return nhi.DecodeEvent(stored.Payload)
}

func (s *Server) checkMeter(v ledger.View, token *registry.Token, meter string) error {
	return knownmeter.Check(v, s.now(), token, meter)
}

// awaitsRestore implements budgetapi.Config.AwaitsRestore.
func awaitsRestore(v ledger.View) bool {
	stop := oversight.StopOf(v, nhi.ID{})
	return stop != nil && stop.By.IsZero()
}

// isKeyUsed implements budgetapi.Config.IsKeyUsed.
func (g signer) isKeyUsed(v ledger.View, token *registry.Token, key string) (bool, error) {
	snap, err := g.s.ledger.Read()
	if err != nil {
		return false, err
	}
	defer snap.Close()
	tenant := v.Tenant()
	if _, err = snap.Request(tenant.Slot, token.Agent, edge.TokenEventID(tenant.ID, token.Agent, key)); errors.Is(err, ledger.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}
