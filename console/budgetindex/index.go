// Package budgetindex keeps the budgets of a tenant, and today's refusals, in a node's memory. The
// ledger cannot list budgets by how much is used, so without it every page would read every account.
//
// A reader brings the index up to date. Spending rereads only the accounts and delegations that it
// touched. Administrative changes, and the end of a period or a raise, reread all. The package does
// not authorize its callers.
package budgetindex

import (
	"context"
	"sync"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
)

// maxTenants bounds the tenants in memory.
const maxTenants = 256

// State is a tenant in one snapshot.
type State struct {
	ledger.View
	Log *ledger.Snapshot
	Now int64 // the snapshot's time in ns
}

// Source calls a function with a tenant's state.
type Source func(func(State) error) error

// Index holds the boards of the tenants that were read last. It is safe for concurrent use.
type Index struct {
	meter *meter.Meter

	mu      sync.Mutex
	tenants map[nhi.ID]*entry
}

type entry struct {
	used time.Time // guarded by Index.mu

	mu      sync.Mutex
	board   Board
	checked time.Time // when ChangedAt last read the state
}

// New returns an empty index.
func New() *Index { return &Index{meter: meter.New(), tenants: make(map[nhi.ID]*entry)} }

func (x *Index) entry(tenant nhi.ID) *entry {
	x.mu.Lock()
	defer x.mu.Unlock()
	e := x.tenants[tenant]
	if e == nil {
		if len(x.tenants) == maxTenants {
			x.evictOldest()
		}
		e = &entry{board: Board{meter: x.meter}}
		x.tenants[tenant] = e
	}
	e.used = time.Now()
	return e
}

func (x *Index) evictOldest() {
	var oldest nhi.ID
	for id, e := range x.tenants {
		if oldest.IsZero() || e.used.Before(x.tenants[oldest].used) {
			oldest = id
		}
	}
	delete(x.tenants, oldest)
}

// Read calls fn with what a member can see of a tenant, or with all of it if member is zero. The
// selection is at least as new as s, and is valid only during the call.
func (x *Index) Read(ctx context.Context, s State, member nhi.ID, fn func(Selection)) error {
	e := x.entry(s.Tenant().ID)
	e.mu.Lock()
	defer e.mu.Unlock()
	if err := e.board.update(ctx, s); err != nil {
		return err
	}
	fn(e.board.selectFor(s, member))
	return nil
}

// ChangedAt returns a time that is not before the last commit that concerns a member's agents, or the
// tenant if member is zero. All callers together read the source about once in maxAge.
// With usage, it ignores commits that change no cost.
func (x *Index) ChangedAt(ctx context.Context, tenant, member nhi.ID, usage bool, maxAge time.Duration, source Source) (at int64, err error) {
	e := x.entry(tenant)
	e.mu.Lock()
	defer e.mu.Unlock()
	if own := e.board.members[member]; time.Since(e.checked) < maxAge && (own != nil || member.IsZero()) {
		return Selection{&e.board, own}.changedAt(usage), nil
	}
	err = source(func(s State) error {
		if err := e.board.update(ctx, s); err != nil {
			return err
		}
		e.checked, at = time.Now(), e.board.selectFor(s, member).changedAt(usage)
		return nil
	})
	return at, err
}
