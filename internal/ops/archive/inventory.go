package archive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/lib/ctxtime"
	"github.com/creto-systems/creto/internal/lib/segment"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
)

const (
	// inventoryInterval is how often the leader lists the bucket. A year of hourly segments takes
	// fewer than 50 requests.
	inventoryInterval = time.Hour
	leaderPoll        = time.Second
)

// Missing describes archived objects that the bucket does not have.
type Missing struct {
	Count uint64
	First string // the name of one, the oldest of its tenant
}

// inventory is what this node has found since it became the leader.
type inventory struct {
	checked time.Time          // when it last completed a check of all tenants
	err     error              // why the last check failed
	missing map[nhi.ID]Missing // of the tenants that miss any
}

func (v *inventory) total() (all Missing) {
	for _, m := range v.missing {
		if all.Count += m.Count; all.First == "" || m.First < all.First {
			all.First = m.First
		}
	}
	return all
}

// watchObjects checks the objects while the node leads, until ctx ends.
func (a *Archiver) watchObjects(ctx context.Context) error {
	for {
		pause := leaderPoll
		if !a.Cluster.Leading() {
			a.update(func(*Status) { a.inventory = inventory{} })
		} else if a.CheckDue(ctx); a.Status().Failing() {
			pause = pollInterval
		}
		if err := ctxtime.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// CheckDue checks all tenants if the last check failed or is old, or if a missing object is back.
func (a *Archiver) CheckDue(ctx context.Context) {
	a.mu.Lock()
	due := a.inventory.err != nil || time.Since(a.inventory.checked) >= inventoryInterval
	missing := slices.Collect(maps.Values(a.inventory.missing))
	a.mu.Unlock()
	exists := func(m Missing) bool {
		_, err := a.Bucket.Get(ctx, m.First, segment.MaxObjectBytes)
		return err == nil
	}
	if !due && !slices.ContainsFunc(missing, exists) {
		return
	}
	err := a.checkAll(ctx)
	if errors.Is(err, ledger.ErrNoLedger) {
		return
	}
	a.update(func(*Status) {
		if a.inventory.err = err; err == nil {
			a.inventory.checked = time.Now()
		}
	})
}

func (a *Archiver) checkAll(ctx context.Context) error {
	var tenants []ledger.Tenant
	err := a.read(func(snap *ledger.Snapshot) (err error) {
		tenants, err = snap.Tenants(0, int(snap.Slots()))
		return err
	})
	if err != nil {
		return err
	}
	for _, t := range tenants {
		if _, err := a.Check(ctx, t); err != nil {
			return fmt.Errorf("check the objects of tenant %s: %w", t.ID, err)
		}
	}
	return nil
}

// Check lists a tenant's objects, and returns those that are missing although retention has not
// expired them. The node must lead.
func (a *Archiver) Check(ctx context.Context, t ledger.Tenant) (Missing, error) {
	m, err := a.findMissing(ctx, t)
	if err != nil {
		return Missing{}, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if m.Count == 0 {
		delete(a.inventory.missing, t.ID)
		return m, nil
	}
	if a.inventory.missing == nil {
		a.inventory.missing = make(map[nhi.ID]Missing)
	}
	a.inventory.missing[t.ID] = m
	a.Logger.ErrorContext(ctx, "archived objects are missing; restore them from a copy", "count", m.Count, "first", m.First)
	return m, nil
}

func (a *Archiver) findMissing(ctx context.Context, t ledger.Tenant) (m Missing, err error) {
	// A segment is recorded before its manifest is written, so the last one may not have it yet.
	var before ledger.ArchiveStatus
	var complete string
	_, err = a.locked(ctx, func() (_ bool, err error) {
		complete = a.checked[t.ID]
		before, err = a.statusOf(t)
		return false, err
	})
	if err != nil || before.To == 0 {
		return m, err
	}
	objects, err := a.Bucket.List(ctx, t.ID.String())
	if err != nil {
		return m, err
	}
	after, err := a.statusOf(t) // retention may have deleted objects during the listing
	if err != nil {
		return m, err
	}
	listed := make(map[string]bool, len(objects))
	for _, o := range objects {
		listed[o.Name] = true
	}
	require := func(name string) {
		if name = segment.Object(t.ID, name); listed[name] {
			return
		}
		if m.Count++; m.First == "" {
			m.First = name
		}
	}
	for from := uint64(0); from < before.To; {
		archived, err := a.segmentAt(t, from)
		if err != nil {
			return m, err
		}
		s := &archived.Segment
		if s.To < before.To || s.Name == complete {
			require(s.ManifestName())
		}
		for _, part := range s.Parts {
			if s.From >= after.Expired[part.Class] {
				require(s.PartName(part.Class))
			}
		}
		from = s.To
	}
	return m, nil
}
