package ledger

import (
	"context"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// ownHandler marks the ledger's own handlers, which may write the ledger's tables of administration and erase addenda.
type ownHandler interface{ own() }

// identityHandler adapts the deciders of nhi/registry, which may not know this package.
type identityHandler struct {
	log      *Log
	deciders map[string]registry.Decider
}

const identityName = "identity"

func (*identityHandler) own()         {}
func (*identityHandler) Name() string { return identityName }

func (*identityHandler) Tables() []Table {
	var out []Table
	for _, t := range registry.Tables() {
		out = append(out, Table(t))
	}
	return out
}

// Decide runs the registry's decider of the event's kind.
func (h *identityHandler) Decide(v View, ev *Event, at Stamp) Decision {
	if ev.Kind == registry.KindErase && v.Active() >= level.Retention {
		return h.erase(v, ev, at)
	}
	env := h.log.env(v, at.Time)
	r := h.deciders[ev.Kind].Decide(&env, registry.By{Identity: ev.Signer, Key: ev.Key, Link: ev.Link, Confirmed: ev.Confirmed}, ev.Body)
	return fromRegistry(r)
}

// erase is Decide of the erasure of one leaf's addenda: a legal hold stands above it, and the answer says by when nothing is left.
func (h *identityHandler) erase(v View, ev *Event, at Stamp) Decision {
	env := h.log.env(v, at.Time)
	by := registry.By{Identity: ev.Signer, Key: ev.Key, Link: ev.Link, Confirmed: ev.Confirmed, TwoAdmins: adminsManageData(v, ev)}
	d := fromRegistry(h.deciders[ev.Kind].Decide(&env, by, ev.Body))
	if d.Outcome != verify.OutcomeAccepted {
		return d
	}
	if r := held(v); r != nil {
		return refusalOfHold(r)
	}
	t := terms(v.System())
	d.Detail = canon.MustMarshal(ErasureDetail{CompleteBy: t.complete(at.Time)})
	return d
}

// Expire is never called: the registry sets no timers, because windows are checked where they are used.
func (*identityHandler) Expire(View, Timer, Stamp) Decision { return Decision{} }

func fromRegistry(r registry.Result) Decision {
	d := Decision{Outcome: OutcomeOf(r.Code), Detail: r.Detail, EraseAddenda: r.Erase, Writes: fromWrites(r.Writes)}
	if id := r.Unconfirmed; id != nil {
		d.SetRoles = []RoleSetBody{{ID: id.ID, Roles: []roles.Role{unconfirmedRole(id.Type)}}}
	}
	for _, l := range r.Leaves {
		body := canon.MustMarshal(registry.StatusBody{ID: l.ID, Reason: registry.ReasonSamePerson})
		d.Leaves = append(d.Leaves, SystemLeaf{Kind: l.Kind, Body: body, Agent: l.ID})
	}
	if r.Bump&registry.BumpEntities != 0 {
		d.Bump |= BumpEntities
	}
	if r.Bump&registry.BumpRevocation != 0 {
		d.Bump |= BumpRevocation
	}
	return d
}

func fromWrites(ws []registry.Write) []Write {
	out := make([]Write, len(ws))
	for i, w := range ws {
		out[i] = Write{Table: Table(w.Table), Key: w.Key, Value: w.Value, Delete: w.Delete}
	}
	return out
}

// RegistryEnv returns the input of the registry's functions for a handler that registers identities
// without keys, their links and their tokens. It cannot parse keys, and knows no accounts.
func RegistryEnv(v View, at int64) *registry.Env {
	t := v.Tenant()
	sys := v.System()
	return &registry.Env{
		View: RegistryView(v), System: RegistryView(sys), Ledger: v.LedgerID(), Slot: t.Slot, Tenant: t.ID,
		AuthorityID: t.AuthorityID, AuthorityKey: t.AuthorityKey, Index: v.NextIndex(), SystemIndex: sys.NextIndex(), Time: at,
		Level: v.Active(), Ranks: ranks{v},
	}
}

// RegistryDecision converts a result of the registry.
func RegistryDecision(r registry.Result) Decision { return fromRegistry(r) }

// RegistryRefusal converts an error of the registry.
func RegistryRefusal(err error) Decision { return refusalFrom(err) }

// RegistryWrites converts rows of the registry.
func RegistryWrites(ws ...registry.Write) []Write { return fromWrites(ws) }

// env is what the registry's functions read of a view.
func (l *Log) env(v View, at int64) registry.Env {
	env := *RegistryEnv(v, at)
	env.Tree, env.Keys = l.accounts(v), l.auth.keys
	return env
}

// checkGuard holds the text of a guard against what a guard may say. It belongs to the edge alone: Apply must not depend on how
// a version of Cedar reads a text. What gets past it makes every event under its link invalid.
func checkGuard(ev *nhi.Event) error {
	b := new(registry.GuardBody)
	if err := canon.Unmarshal(ev.Body, b); err != nil {
		return err
	}
	if len(b.Text) == 0 || len(b.Text) > registry.MaxGuardBytes {
		return fmt.Errorf("guard of %d bytes: %w", len(b.Text), errBody)
	}
	if err := authz.CheckGuard([]byte(b.Text)); err != nil {
		return fmt.Errorf("guard: %w", err)
	}
	return nil
}

// checkSuites refuses keys and signatures of a suite that the active feature level or this build lacks.
func checkSuites(_ context.Context, v View, ev *nhi.Event, _ *nhi.PublicKey) error {
	if err := registry.CheckSuites(ev.Kind, ev.Body, v.Active()); err != nil {
		return err
	}
	return checkSuiteAvailable(ev)
}

// ownKinds are the kinds that exist in every ledger: identities, delegation, administration.
func (l *Log) ownKinds() []Kind {
	h := &identityHandler{log: l, deciders: make(map[string]registry.Decider)}
	var out []Kind
	for _, d := range registry.Deciders() {
		h.deciders[d.Kind] = d
		check := func(ev *nhi.Event) error { return d.Check(ev.Body) }
		if d.Kind == registry.KindGuard {
			check = checkGuard
		}
		out = append(out, Kind{
			Name: d.Kind, Since: d.Since, Class: Ask, Handler: h, InApply: true, System: d.System, Everywhere: !d.System && !d.Tenant, Check: check,
			Hold: checkSuites,
		})
	}
	return slices.Concat(out, l.adminKinds(), timeKinds(), l.retentionKinds(), logKeyKinds())
}
