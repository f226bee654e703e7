package domains

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
)

// CompiledPolicies returns a function that finds a tenant's compiled policy and the guards of a
// chain, which can be nil. It caches them.
func CompiledPolicies() func(ledger.View, *registry.Chain) (*authz.Engine, []*authz.Guard, error) {
	a := newAuthorizer(bundle, nil)
	return func(v ledger.View, chain *registry.Chain) (*authz.Engine, []*authz.Guard, error) {
		engine, err := a.engine(v)
		if err != nil || chain == nil {
			return engine, nil, err
		}
		guards, err := a.guardsOf(v, chain)
		return engine, guards, err
	}
}
