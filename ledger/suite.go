package ledger

import (
	"github.com/creto-systems/creto/internal/fips"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// MinSuite returns the weakest suite that the ledger accepts for a class of signed objects.
func (s *Snapshot) MinSuite(class registry.ObjectClass) (suite nhi.Suite, err error) {
	v, err := s.View(Tenant{Slot: SystemSlot})
	if err != nil {
		return 0, err
	}
	err = Guard(func() error {
		suite = registry.MinSuite(RegistryView(v), class, v.NextIndex())
		return nil
	})
	return suite, err
}

// AuthoritySuite returns the suite of the key with which a tenant's authority signs, even before
// the authority has registered itself. It returns 0 for an erased tenant.
func (s *Snapshot) AuthoritySuite(t Tenant) (suite nhi.Suite, err error) {
	v, err := s.View(t)
	if err != nil {
		return 0, err
	}
	err = Guard(func() error {
		if closed(v) {
			return nil
		}
		id, err := registry.ResolveIdentity(RegistryView(v), t.AuthorityID, v.NextIndex())
		if err != nil {
			row, err := s.log.tenantKey(v)
			if err == nil {
				suite = row.Suite
			}
			return err
		}
		key, err := registry.ResolveKey(RegistryView(v), id.Key, v.NextIndex())
		if err == nil {
			suite = key.Suite
		}
		return err
	})
	return suite, err
}

// checkSuiteAvailable refuses, in the FIPS build, an event that brings in or requires a suite which
// the build lacks. Only the edge calls it: Apply stops the node instead (see nhi.KeyCache.Parse).
func checkSuiteAvailable(ev *nhi.Event) error {
	if !fips.Enabled {
		return nil
	}
	var body any
	var suite *nhi.Suite
	switch ev.Kind {
	case registry.KindRegister:
		b := new(registry.RegisterBody)
		body, suite = b, &b.Suite
	case registry.KindRotate:
		b := new(registry.RotateBody)
		body, suite = b, &b.Suite
	case registry.KindMinSuite:
		b := new(registry.MinSuiteBody)
		body, suite = b, &b.Suite
	case KindTenantCreate:
		b := new(TenantCreateBody)
		body, suite = b, &b.Suite
	case KindNodeAdd:
		b := new(NodeAddBody)
		body, suite = b, &b.Suite
	default:
		return nil
	}
	if err := canon.Unmarshal(ev.Body, body); err != nil {
		return err
	}
	return suite.CheckAvailable()
}
