// Package tenants has the access settings with which every tenant starts. The ledger creates a tenant
// without them, as earlier releases did, so each program that creates one also sends these events.
package tenants

import (
	"context"
	"fmt"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/canon"
)

// StrictEvents returns the events that make a tenant strict: roles limit what a key can sign, people
// default to the member role, and agents and services to the agent role.
func StrictEvents() []change.Event {
	return []change.Event{
		{Kind: ledger.KindTenantMemberDefault, Body: canon.MustMarshal(ledger.TenantMemberDefaultBody{Enabled: true})},
		{Kind: ledger.KindTenantStrict, Body: canon.MustMarshal(ledger.TenantStrictBody{Strict: true})},
	}
}

// SetDefaults makes a new tenant strict, and then lets its admins sign in place of its authority.
// It can be repeated.
func SetDefaults(ctx context.Context, authority change.Submitter) error {
	delegate := change.Event{Kind: ledger.KindTenantDelegate, Body: canon.MustMarshal(ledger.TenantDelegateBody{Delegated: true})}
	for _, e := range append(StrictEvents(), delegate) {
		if err := authority.Submit(ctx, e); err != nil {
			return fmt.Errorf("set the tenant's access defaults: %w", err)
		}
	}
	return nil
}
