package ledger

import (
	"fmt"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// Kinds of the system log's leaves that no event brings about.
const (
	KindGenesis = "system.genesis"
	KindVersion = "system.version"
)

// GenesisResult is the result of a genesis command. Begun is false if the ledger had begun before.
type GenesisResult struct {
	Begun    bool
	LedgerID nhi.Digest
}

// ActivateResult is the result of an activate command: the level that is active after it, and what became of the order.
type ActivateResult struct {
	Active uint32
	Event  EventResult // of the order; zero without one, and where the level was not the next
}

// VersionBody is the payload of a system.version leaf.
type VersionBody struct {
	Active uint32 `cbor:"1,keyasint"`
}

// begin is the genesis command: the first that is applied, and without effect ever after. The ledger begins at the level that
// the command names, one leaf for each above the first.
func (a *apply) begin(c *Command) (GenesisResult, error) {
	raw := c.Genesis
	if a.genesis != nil {
		return GenesisResult{LedgerID: a.id}, nil
	}
	g, err := DecodeGenesis(raw)
	if err != nil {
		return GenesisResult{}, err
	}
	a.found(g, append([]byte(nil), raw...))
	if g.Test {
		a.quality.Flags |= verify.FlagTest
	}
	a.meta.Slots, a.meta.Active = 1, 1
	a.x.Set(store.GenesisKey(), a.ident.Load().raw)
	a.x.Set(store.RowKey(nil, store.TableTenants, SystemSlot, slotCountKey), slotKey(1))
	sys, err := a.tenant(SystemSlot)
	if err != nil {
		return GenesisResult{}, err
	}
	d, err := a.founders(g, sys.view, a.next, c.Active)
	if err != nil {
		return GenesisResult{}, fmt.Errorf("register founders: %w", err)
	}
	if err := a.perform(sys, a.handlers[adminName], &d); err != nil {
		return GenesisResult{}, fmt.Errorf("register founders: %w", err)
	}
	leaf := &SystemLeaf{Kind: KindGenesis, Body: raw}
	if err := a.systemLeaf(sys, leaf, &verify.Cause{Kind: verify.CauseGenesis}, nhi.ID{}); err != nil {
		return GenesisResult{}, err
	}
	a.bump(sys, d.Bump)
	for a.meta.Active < c.Active {
		if err := a.raise(sys, &verify.Cause{Kind: verify.CauseCommand}); err != nil {
			return GenesisResult{}, err
		}
	}
	return GenesisResult{Begun: true, LedgerID: a.id}, nil
}

// activate raises the active feature level by one, by an admin's order. A binary that does not know the new level stops; any
// other number than the next is without effect, and so, from level 2 on, is a command without an order.
func (a *apply) activate(c *Command) (ActivateResult, error) {
	r := ActivateResult{Active: a.meta.Active}
	if c.Active != a.meta.Active+1 || len(c.Order) == 0 && a.meta.Active >= level.SignedFinalize {
		return r, nil
	}
	if c.Active > a.cfg.Level {
		return r, fmt.Errorf("active level rises to %d, this binary knows %d", c.Active, a.cfg.Level)
	}
	sys, err := a.tenant(SystemSlot)
	if err != nil {
		return r, err
	}
	if len(c.Order) == 0 {
		err = a.raise(sys, &verify.Cause{Kind: verify.CauseCommand})
	} else {
		r.Event, err = a.order(sys, c.Order)
	}
	r.Active = a.meta.Active
	return r, err
}

// order applies the one event of an activate command. What it brings about follows from the handler's decision.
func (a *apply) order(sys *tenantState, raw []byte) (EventResult, error) {
	envelopes := a.open(SystemSlot, [][]byte{raw})
	env := &envelopes[0]
	switch {
	case env.Envelope == nil:
		return EventResult{State: Invalid, Err: env.err}, nil
	case len(env.Payloads) != 1:
		return EventResult{State: Invalid, Err: ErrUnknownKind}, nil
	}
	least := registry.MinSuite(registryView{sys.view}, registry.ClassEvent, sys.tree.Size())
	return a.event(sys, &incoming{env: env, least: least, command: CommandActivate})
}

// raise raises the active level by one, and records a restore that the earlier level could not.
func (a *apply) raise(sys *tenantState, cause *verify.Cause) error {
	if err := a.nextLevel(sys, cause); err != nil || a.meta.Active != level.Resilience {
		return err
	}
	if r, ok := sys.view.findRestore(); ok {
		return a.recordRestore(r)
	}
	return nil
}

// nextLevel raises the active level by one and says so in the system log.
func (a *apply) nextLevel(sys *tenantState, cause *verify.Cause) error {
	next := a.meta.Active + 1
	if next > a.cfg.Level {
		return fmt.Errorf("active level rises to %d, this binary knows %d", next, a.cfg.Level)
	}
	leaf := &SystemLeaf{Kind: KindVersion, Body: canon.MustMarshal(VersionBody{next})}
	if err := a.systemLeaf(sys, leaf, cause, nhi.ID{}); err != nil {
		return err
	}
	a.meta.Active = next
	for _, ts := range a.touched {
		ts.view.active = next
	}
	return nil
}
