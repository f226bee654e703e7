package catalog

import (
	"sync"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// maxCached is how many types of events a Cache keeps, of all tenants together. A full one is emptied.
const maxCached = 1 << 16

// Cache keeps what Sources returns until a tenant's catalogue changes. The zero value is empty. It is safe for concurrent use.
type Cache struct {
	mu      sync.Mutex
	tenants map[nhi.ID]cached // guarded by mu
	size    int               // guarded by mu
}

type cached struct {
	version [2]uint64 // the last leaves that define and retire a meter
	sources map[string][]Definition
}

// Sources is Sources as of the snapshot, at the cost of two lookups if the catalogue is as it was. The result must not be modified.
func (c *Cache) Sources(s *ledger.Snapshot, t ledger.Tenant) (map[string][]Definition, error) {
	var now cached
	for i, name := range [...]string{kind.MeterDefine, kind.MeterRetire} {
		page, err := s.List(t.Slot, ledger.Query{Kind: name, NewestFirst: true, Limit: 1})
		if err != nil {
			return nil, err
		}
		for _, e := range page.Events {
			now.version[i] = e.Index
		}
	}
	c.mu.Lock()
	was, ok := c.tenants[t.ID]
	c.mu.Unlock()
	if ok && was.version == now.version {
		return was.sources, nil
	}
	v, err := s.View(t)
	if err != nil {
		return nil, err
	}
	now.sources = Sources(s, v)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.size += len(now.sources) - len(c.tenants[t.ID].sources); c.tenants == nil || c.size > maxCached {
		c.tenants, c.size = make(map[nhi.ID]cached), len(now.sources)
	}
	c.tenants[t.ID] = now
	return now.sources, nil
}
