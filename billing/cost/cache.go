package cost

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/meter/kind"
)

const (
	maxCachedRanges = 1024
	maxCachedRows   = 1_500_000
	maxCacheWait    = 2 * time.Second // for another query of the same range
)

// Cache keeps the priced usage of recently queried ranges in memory, so that a query prices only new
// events and reads only the rows that it selects. The zero value is empty. It is safe for concurrent use.
type Cache struct {
	mu      sync.Mutex
	entries []*cacheEntry // the most recently used first
}

type cacheEntry struct {
	key  string
	rows int               // guarded by Cache.mu
	held chan *pricedRange // has the range, or nil, while no query uses it
}

// cacheKey returns "" if the range is unlikely to be repeated, or if time alone changes its cost.
func cacheKey(windows []*window, closed bool) string {
	for _, w := range windows {
		for _, m := range w.meters {
			if rule, err := m.Rule(); err != nil || rule.Recurring || rule.Aggregation == kind.WeightedSum {
				return ""
			}
		}
	}
	from, w, to := windows[0].q.From, windows[len(windows)-1], int64(0)
	if from%int64(time.Hour) != 0 {
		return ""
	}
	if closed {
		to = w.q.To
	}
	return fmt.Sprintf("%s %d %d %q %t%s", w.tenant.ID, from, to, w.q.GroupBy, w.q.realPrices, w.share.key())
}

// entry returns the entry of a key, and evicts those that no longer fit.
func (c *Cache) entry(key string) *cacheEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := &cacheEntry{key: key, held: make(chan *pricedRange, 1)}
	e.held <- nil
	if i := slices.IndexFunc(c.entries, func(e *cacheEntry) bool { return e.key == key }); i >= 0 {
		e = c.entries[i]
		c.entries = slices.Delete(c.entries, i, i+1)
	}
	rows := e.rows
	c.entries = slices.DeleteFunc(c.entries, func(other *cacheEntry) bool {
		rows += max(other.rows, maxCachedRows/maxCachedRanges)
		return rows > maxCachedRows
	})
	c.entries = slices.Insert(c.entries, 0, e)
	return e
}

// answer fills in the costs of a query, from the cache if it can. c may be nil.
func (c *Cache) answer(ctx context.Context, a *Answer, windows []*window, now int64) error {
	last := windows[len(windows)-1]
	closed := last.q.To <= now && last.q.To%int64(time.Hour) == 0 // no leaves can follow
	key := cacheKey(windows, closed)
	if c == nil || key == "" {
		return answerUncached(ctx, a, windows)
	}
	e := c.entry(key)
	var p, valid *pricedRange
	select {
	case p = <-e.held:
	case <-time.After(maxCacheWait):
		return answerUncached(ctx, a, windows)
	}
	if p != nil && p.end > last.end {
		e.held <- p
		return answerUncached(ctx, a, windows)
	}
	defer func() { e.held <- valid }() // a failure can leave p half updated
	p, err := p.update(ctx, windows, closed)
	if err != nil {
		return err
	}
	sum, err := p.totals(windows, closed)
	if err != nil {
		return err
	}
	c.mu.Lock()
	valid, e.rows = p, p.rows
	c.mu.Unlock()
	return sum.fill(a, last)
}

func answerUncached(ctx context.Context, a *Answer, windows []*window) error {
	sum := newTotals(&windows[0].q)
	for _, w := range windows {
		if _, err := w.costs(ctx, sum.adder(w)); err != nil {
			return err
		}
	}
	return sum.fill(a, windows[0])
}
