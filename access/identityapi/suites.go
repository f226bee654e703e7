package identityapi

import (
	"encoding/base64"
	"errors"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxDependentLinks is how many are listed for one identity.
const maxDependentLinks = 100

// SuitePolicy returns the signature suites that the cluster requires.
func SuitePolicy(snap *ledger.Snapshot) (*cretov1.SuitePolicy, error) {
	key, keyErr := snap.MinSuite(registry.ClassKey)
	event, eventErr := snap.MinSuite(registry.ClassEvent)
	return &cretov1.SuitePolicy{
		MinKey: key.String(), MinSignature: event.String(), Newest: registry.NewestSuite(snap.Active()).String(),
	}, errors.Join(keyErr, eventErr)
}

// dependsOn reports whether an identity's key or delegations use a suite, and adds those
// delegations to its message.
func dependsOn(v ledger.View, id *registry.Identity, m *cretov1.Identity, suite nhi.Suite, at int64) bool {
	if id.Status == registry.Revoked {
		return false
	}
	for _, link := range registry.LinksOfSuite(ledger.RegistryView(v), id.ID, suite, at, maxDependentLinks, v.NextIndex()) {
		m.DependentLinks = append(m.DependentLinks, link[:])
	}
	return m.Suite == suite.String() || len(m.DependentLinks) > 0
}

// listAuthorities returns a page of the tenant authorities whose key is of a suite. The cursor is
// the ID of the last tenant examined.
func listAuthorities(snap *ledger.Snapshot, suite nhi.Suite, after nhi.ID, size int, resp *cretov1.ListIdentitiesResponse) error {
	last := ledger.Tenant{Slot: ledger.SystemSlot}
	if !after.IsZero() {
		var err error
		if last, err = snap.Tenant(after); err != nil {
			return err
		}
	}
	tenants, err := snap.Tenants(last.Slot, size)
	if err != nil {
		return err
	}
	for _, t := range tenants {
		s, err := snap.AuthoritySuite(t)
		if err != nil {
			return err
		}
		if s == suite {
			resp.Identities = append(resp.Identities, &cretov1.Identity{
				Id: t.AuthorityID[:], Type: registry.Authority.String(), Status: registry.Active.String(), Suite: s.String(), AuthorityOf: t.ID[:],
			})
		}
	}
	if len(tenants) == size {
		resp.NextCursor = base64.RawURLEncoding.EncodeToString(tenants[size-1].ID[:])
	}
	return nil
}
