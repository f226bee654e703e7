package spares

import (
	"slices"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// narrow has the kinds that change one identity, account or token. Each function adds the target
// that a body names, and reports false if the event can affect anybody.
var narrow = map[string]func(*targets, []byte) bool{
	access.Person:      target(func(b *access.PersonBody) nhi.ID { return b.Human }),
	access.Agent:       target(func(b *access.AgentBody) nhi.ID { return b.Human }),
	access.Token:       target(func(b *access.TokenBody) nhi.ID { return b.Human }),
	access.EndLogin:    target(func(b *access.EndLoginBody) nhi.ID { return b.Human }),
	access.SCIMUser:    target(func(b *access.SCIMUserBody) nhi.ID { return b.Human }),
	access.SCIMLink:    target(func(b *access.SCIMLinkBody) nhi.ID { return b.Human }),
	access.SCIMMember:  target(func(b *access.SCIMMemberBody) nhi.ID { return b.Human }),
	ledger.KindRoleSet: target(func(b *ledger.RoleSetBody) nhi.ID { return b.ID }),
	kind.Set:           target(func(b *kind.QuotaBody) nhi.ID { return b.Account }),
	kind.Raise:         target(func(b *kind.RaiseBody) nhi.ID { return b.Account }),

	registry.KindRegister: target(func(b *registry.RegisterBody) nhi.ID { return b.ID }),
	registry.KindSuspend:  status, registry.KindSuspended: status,
	registry.KindResume: status, registry.KindResumed: status,
	registry.KindRevoke: status, registry.KindRevoked: status,

	access.SignOut: func(*targets, []byte) bool { return true }, // affect checks each spare's token
}

var status = target(func(b *registry.StatusBody) nhi.ID { return b.ID })

func target[Body any](idOf func(*Body) nhi.ID) func(*targets, []byte) bool {
	return func(t *targets, raw []byte) bool {
		var body Body
		return canon.UnmarshalMax(raw, &body, nhi.MaxPayloadBytes) == nil && t.add(idOf(&body))
	}
}

// targets are the identities and accounts that some events have changed.
type targets struct {
	view  ledger.View
	ids   map[nhi.ID]uint64 // to the index of the last change
	index uint64            // of the event whose target is being added
}

func newTargets(v ledger.View) *targets { return &targets{view: v, ids: map[nhi.ID]uint64{}} }

// add also adds a person's other identities and personal accounts. It reports false for the authority.
func (t *targets) add(changed nhi.ID) bool {
	for _, id := range append(registry.Joined(ledger.RegistryView(t.view), changed), changed) {
		t.ids[id] = t.index
		if account := signin.GetPerson(t.view, id).Account; !account.IsZero() {
			t.ids[account] = t.index
		}
	}
	return t.ids[ledger.RegistryEnv(t.view, 0).AuthorityID] != t.index
}

// affect reports whether a call's token has ended, or a target is its gateway, its agent, an issuer
// in its delegation chain, or an account that it charges. A reservation has seen the changes before it.
func (t *targets) affect(reservation uint64, call *calls.Call, now int64) bool {
	rows, index := ledger.RegistryView(t.view), t.view.NextIndex()
	token, err := registry.ResolveToken(rows, call.Token, index)
	if err != nil || token.Live(now) != nil {
		return true
	}
	involved := append(meter.Ancestors(t.view, call.Account), call.Account, call.Agent, call.Gateway)
	if !call.Link.IsZero() {
		chain, err := registry.ResolveChain(rows, call.Link, index)
		if err != nil {
			return true
		}
		for _, link := range chain.Links {
			involved = append(involved, link.Issuer)
		}
	}
	return slices.ContainsFunc(involved, func(id nhi.ID) bool { return t.ids[id] > reservation })
}
