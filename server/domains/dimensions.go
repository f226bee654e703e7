package domains

import (
	"errors"
	"sync"

	"github.com/creto-systems/creto/billing/priced"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
)

// Bounds of the caches of Dimensions. A full one is emptied.
const (
	maxDimensionTenants = 1 << 14
	maxGuardedLinks     = 1 << 16
)

// Dimensions finds the dimensions of usage that prices and policies read. It is safe for
// concurrent use.
type Dimensions struct {
	books    priced.Cache
	policies *authorizer // compiles them, and decides nothing

	mu      sync.Mutex
	tenants map[nhi.ID]*dimension.Cache // guarded by mu
	guards  map[linkKey][]*authz.Guard  // guarded by mu; those of a chain never change
}

type linkKey struct {
	tenant nhi.ID
	link   nhi.LinkID
}

func newDimensions() *Dimensions {
	return &Dimensions{
		policies: newAuthorizer(bundle, nil), tenants: make(map[nhi.ID]*dimension.Cache), guards: make(map[linkKey][]*authz.Guard),
	}
}

// Priced returns ingest.Config.Priced for the view's tenant.
func (d *Dimensions) Priced(v ledger.View) map[string][]string { return d.books.Priced(v) }

// ReadByPolicy returns ingest.Config.Policy for the usage under a link, which may be zero. guarded
// reports whether the link's guards add to what the tenant's policy reads.
func (d *Dimensions) ReadByPolicy(v ledger.View, link nhi.LinkID) (names []string, guarded bool, err error) {
	engine, err := d.policies.engine(v)
	if err != nil {
		return nil, false, err
	}
	guards, err := d.guardsOf(v, link)
	if err != nil {
		return nil, false, err
	}
	names = engine.DimensionReads(guards).Names
	return names, len(names) > len(engine.DimensionReads(nil).Names), nil
}

func (d *Dimensions) guardsOf(v ledger.View, link nhi.LinkID) ([]*authz.Guard, error) {
	key := linkKey{v.Tenant().ID, link}
	d.mu.Lock()
	guards, known := d.guards[key]
	d.mu.Unlock()
	if known || link.IsZero() {
		return guards, nil
	}
	chain, err := registry.ResolveChain(ledger.RegistryView(v), link, v.NextIndex())
	if errors.As(err, new(*registry.Error)) {
		return nil, nil // no policy is asked about an event whose chain does not hold
	}
	if err == nil {
		guards, err = d.policies.guardsOf(v, chain)
	}
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.guards) >= maxGuardedLinks {
		clear(d.guards)
	}
	d.guards[key] = guards
	return guards, nil
}

// Cache returns the cache of a tenant's declarations.
func (d *Dimensions) Cache(tenant nhi.ID) *dimension.Cache {
	d.mu.Lock()
	defer d.mu.Unlock()
	c := d.tenants[tenant]
	if c == nil {
		if len(d.tenants) >= maxDimensionTenants {
			clear(d.tenants)
		}
		c = new(dimension.Cache)
		d.tenants[tenant] = c
	}
	return c
}
