package expiry

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// cacheLifetime is how long a Cache keeps a survey, in ledger time.
const cacheLifetime = int64(time.Minute)

// Cache keeps each tenant's last survey, so that a page view does not read the whole registry. The
// zero value is ready, and it is safe for concurrent use.
type Cache struct {
	mu      sync.Mutex
	tenants map[nhi.ID]cachedSurvey
}

type cachedSurvey struct {
	*Report
	size uint64 // of the log
}

// Entry is access that ends soon or has just ended.
type Entry struct {
	Member
	Kind  Kind
	Stage Stage
}

// First returns the entries that end first, and the number of all. If only is not nil, it selects
// identities. An identity that was renewed, suspended or revoked after the survey is not returned;
// any other change shows within a minute.
func (c *Cache) First(ctx context.Context, v ledger.View, roster names.Roster, now int64, only map[nhi.ID]bool, limit int) (first []Entry, total int, err error) {
	s, err := c.survey(ctx, v, roster, now)
	if err != nil {
		return nil, 0, err
	}
	for _, i := range s.items {
		id, isIdentity := i.member.Identity()
		stage := i.stage(now)
		switch {
		case stage == "" || only != nil && !only[id]:
			continue
		case len(first) == limit:
		case isIdentity && changedAfter(v, id, s.size):
			continue
		default:
			first = append(first, Entry{i.member, i.kind, stage})
		}
		total++
	}
	return first, total, nil
}

func (c *Cache) survey(ctx context.Context, v ledger.View, roster names.Roster, now int64) (cachedSurvey, error) {
	c.mu.Lock()
	maps.DeleteFunc(c.tenants, func(_ nhi.ID, s cachedSurvey) bool { return now-s.Now >= cacheLifetime })
	s, ok := c.tenants[v.Tenant().ID]
	c.mu.Unlock()
	if ok {
		return s, nil
	}
	report, err := Survey(ctx, v, now, roster)
	if err != nil {
		return s, err
	}
	s = cachedSurvey{report, v.NextIndex()}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tenants == nil {
		c.tenants = make(map[nhi.ID]cachedSurvey)
	}
	c.tenants[v.Tenant().ID] = s
	return s, nil
}

// changedAfter reports whether an identity is no longer active, or got a delegation after the log had a size.
func changedAfter(v ledger.View, id nhi.ID, size uint64) bool {
	rv := ledger.RegistryView(v)
	who, err := registry.ResolveIdentity(rv, id, v.NextIndex())
	return err != nil || who.Status != registry.Active || len(registry.LinksTo(rv, id, size, 1)) > 0
}
