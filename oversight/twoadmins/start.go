package twoadmins

import (
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// KindWant asks for the rule to start once two admins have passkeys and no common holder, or cancels
// that. The authority or one tenant admin signs it, because one admin can make any change until then.
const KindWant = "setup.two_admins"

// WantBody is the body of a KindWant event.
type WantBody struct {
	Wanted bool `cbor:"1,keyasint"`
}

// Encode returns the canonical body.
func (b *WantBody) Encode() ([]byte, error) { return canon.Marshal(b) }

// Kinds returns the event kinds of this package. They must precede the control record's, whose watcher
// records the start.
func Kinds() []ledger.Kind {
	check := func(ev *nhi.Event) error { return canon.Unmarshal(ev.Body, new(WantBody)) }
	return []ledger.Kind{{
		Name: KindWant, Since: level.DefaultTwoAdmins, Handler: starter{}, Watcher: starter{}, Check: check, InApply: true, DiscardRefused: true,
	}}
}

// starter starts the rule in the same step as the event that completes a pair of admins, so that no
// event can come between the two.
type starter struct{}

func (starter) Name() string { return "twoadmins" }

func (starter) Tables() []ledger.Table { return []ledger.Table{ledger.TableTwoAdminsStart} }

func (starter) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

func (starter) Decide(v ledger.View, ev *ledger.Event, _ ledger.Stamp) ledger.Decision {
	var b WantBody
	switch {
	case !ledger.ByTenantAdmin(v, ev):
		return meter.Refuse(verify.OutcomeUnauthorized, "only the tenant's authority or a tenant admin can ask for the rule of two admins")
	case canon.Unmarshal(ev.Body, &b) != nil:
		return meter.Refuse(verify.OutcomeInvalid, "the body is invalid")
	case ledger.TwoAdmins(v):
		return meter.Refuse(verify.OutcomeConflict, "the rule of two admins is already on; two admins can turn it off")
	case !b.Wanted && !ledger.TwoAdminsWaits(v):
		return meter.Refuse(verify.OutcomeConflict, "the rule of two admins is not waiting to start")
	case !b.Wanted:
		return ledger.Decision{Writes: []ledger.Write{{Table: ledger.TableTwoAdminsStart, Delete: true}}}
	}
	return setStart(0)
}

func setStart(index uint64) ledger.Decision {
	return ledger.Decision{Writes: []ledger.Write{rows.Put(ledger.TableTwoAdminsStart, nil, &ledger.TwoAdminsStart{Index: index})}}
}

func (starter) Before(ledger.View, ledger.Effect) ledger.Decision { return ledger.Decision{} }

func (starter) After(v ledger.View, e ledger.Effect) ledger.Decision {
	if !canStart(e) || !ledger.TwoAdminsWaits(v) || !concernsAdmin(v, e) || !people.HasPair(v, people.Confirmers(v)) {
		return ledger.Decision{}
	}
	return setStart(e.Leaf.Index)
}

// canStart is false for nearly all events, and reads no state.
func canStart(e ledger.Effect) bool {
	switch e.Event.Kind {
	case KindWant, ledger.KindRoleSet, kind.Enroll, kind.Join:
		return len(e.Writes) > 0
	}
	return len(changedIdentities(e)) > 0 // an admin or SCIM can have resumed an admin
}

// concernsAdmin spares a tenant with a lone admin the search for a pair at each new agent.
func concernsAdmin(v ledger.View, e ledger.Effect) bool {
	switch e.Event.Kind {
	case KindWant, kind.Join:
		return true
	case kind.Enroll:
		return people.CanConfirm(v, bodyOf[kind.EnrollBody](e.Event).Human)
	case ledger.KindRoleSet:
		return people.CanConfirm(v, bodyOf[ledger.RoleSetBody](e.Event).ID)
	}
	for _, id := range changedIdentities(e) {
		if people.CanConfirm(v, id) {
			return true
		}
	}
	return false
}

func changedIdentities(e ledger.Effect) (ids []nhi.ID) {
	for i := range e.Writes {
		if w := &e.Writes[i]; w.Table == ledger.Table(registry.TableIdentity) && len(w.Key) >= len(nhi.ID{}) {
			ids = append(ids, nhi.ID(w.Key))
		}
	}
	return ids
}

// Started reports whether an event has started the rule. The view must show its effects.
func Started(v ledger.View, e ledger.Effect) bool {
	if !canStart(e) {
		return false
	}
	start, _ := ledger.GetTwoAdminsStart(v)
	return start.Index != 0 && start.Index == e.Leaf.Index
}
