// Package twoadmins enforces the rule of two admins: while it is on, a protected event needs two
// admins' passkeys or the authority's key. It runs in Apply, so any change to what it protects needs
// a feature level.
//
// Every administrative kind is protected unless package adminkinds exempts it. For some kinds that
// depends on the event; see exempt.go.
package twoadmins

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// Protects reports whether an event needs two admins. The view must not show the event's effects yet.
func Protects(v ledger.View, ev *ledger.Event) bool {
	row, administrative := adminkinds.Of(ev.Kind)
	switch {
	case !administrative || row.Exempt == adminkinds.Always || ev.Signer == nil:
		return false
	case ev.Kind == ledger.KindTenantTwoAdmins:
		return true
	}
	return ledger.TwoAdmins(v) && !isExempt(v, ev)
}

// Gate refuses a protected event that only one admin has signed or confirmed. It is a ledger.Kind.Gate.
func Gate(v ledger.View, ev *ledger.Event) *ledger.Decision {
	if !Protects(v, ev) || byAuthority(ev) || ledger.ByTwoAdmins(v, ev) {
		return nil
	}
	// Released clients can decode this detail for an event of any kind.
	detail := canon.MustMarshal(ledger.PolicyRefusal{Policies: []string{kind.TwoAdminsPolicy}})
	return &ledger.Decision{Outcome: verify.OutcomeDenied, Detail: detail}
}

// IsException reports whether the authority's key takes the place of two admins for an event.
func IsException(v ledger.View, ev *ledger.Event) bool {
	return byAuthority(ev) && Protects(v, ev) && ledger.TwoAdmins(v)
}

func byAuthority(ev *ledger.Event) bool {
	return ev.Signer != nil && !ev.SignerSystem && ev.Signer.Type == registry.Authority
}
