package archive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/nhi"
)

const (
	// inventoryInterval is how often the leader lists the bucket. A year of hourly segments takes
	// fewer than 50 requests.
	inventoryInterval = time.Hour
	leaderPoll        = time.Second
)

// Objects summarizes some archived objects.
type Objects struct {
	Count uint64
	First string // the name of one, the oldest of its tenant
}

func (o *Objects) add(more Objects) {
	if o.Count += more.Count; o.First == "" || more.First != "" && more.First < o.First {
		o.First = more.First
	}
}

// Inventory describes the objects that cannot be read, although retention has not expired them.
type Inventory struct {
	Missing Objects
	Lost    Objects // absent, and an admin has accepted that
	Cold    Objects // in a storage class that needs a restore
}

// TenantInventory is the Inventory of one tenant.
type TenantInventory struct {
	Inventory
	// Loss accepts the missing objects, or the oldest ones if they do not fit.
	Loss segment.Loss

	tenant   ledger.Tenant
	accepted int // the number of losses in the log
}

// inventories is what this node has found since it became the leader.
type inventories struct {
	checked time.Time                  // when it last completed a check of all tenants
	err     error                      // why the last check failed
	tenants map[nhi.ID]TenantInventory // those that are not empty
}

func (v *inventories) total() (all Inventory) {
	for _, t := range v.tenants {
		all.Missing.add(t.Missing)
		all.Lost.add(t.Lost)
		all.Cold.add(t.Cold)
	}
	return all
}

// watchObjects checks the objects while the node leads, until ctx ends.
func (a *Archiver) watchObjects(ctx context.Context) error {
	for {
		pause := leaderPoll
		if !a.Cluster.Leading() {
			a.update(func(*Status) { a.inventory = inventories{} })
		} else if a.CheckDue(ctx); a.Status().Failing() {
			pause = pollInterval
		}
		if err := ctxtime.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// CheckDue checks all tenants if the last check failed or is old, or if a missing object is back or
// an admin has accepted its loss.
func (a *Archiver) CheckDue(ctx context.Context) {
	a.mu.Lock()
	due := a.inventory.err != nil || time.Since(a.inventory.checked) >= inventoryInterval
	tenants := slices.Collect(maps.Values(a.inventory.tenants))
	a.mu.Unlock()
	outdated := func(v TenantInventory) bool {
		if v.Missing.Count == 0 {
			return false
		}
		if losses, _ := a.lossesOf(v.tenant); len(losses) != v.accepted { // the check reports an error
			return true
		}
		_, err := a.Bucket.Get(ctx, v.Missing.First, segment.MaxObjectBytes)
		return err == nil
	}
	if !due && !slices.ContainsFunc(tenants, outdated) {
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

// Check lists a tenant's objects, and compares them with the ledger. The node must lead.
func (a *Archiver) Check(ctx context.Context, t ledger.Tenant) (TenantInventory, error) {
	v, err := a.takeInventory(ctx, t)
	if err != nil {
		return TenantInventory{}, err
	}
	if v.Missing.Count > 0 {
		a.Logger.ErrorContext(ctx, "archived objects are missing; restore them from a copy", "count", v.Missing.Count, "first", v.Missing.First)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if v.Inventory == (Inventory{}) {
		delete(a.inventory.tenants, t.ID)
		return v, nil
	}
	if a.inventory.tenants == nil {
		a.inventory.tenants = make(map[nhi.ID]TenantInventory)
	}
	a.inventory.tenants[t.ID] = v
	return v, nil
}

func (a *Archiver) takeInventory(ctx context.Context, t ledger.Tenant) (v TenantInventory, err error) {
	// A segment is recorded before its manifest is written, so the last one may not have it yet.
	var before ledger.ArchiveStatus
	var complete string
	_, err = a.locked(ctx, func() (_ bool, err error) {
		complete = a.checked[t.ID]
		before, err = a.statusOf(t)
		return false, err
	})
	if err != nil || before.To == 0 {
		return v, err
	}
	objects, err := a.Bucket.List(ctx, t.ID.String())
	if err != nil {
		return v, err
	}
	after, err1 := a.statusOf(t) // retention may have deleted objects during the listing
	losses, err2 := a.lossesOf(t)
	if err := errors.Join(err1, err2); err != nil {
		return v, err
	}
	v.tenant, v.accepted = t, len(losses)
	cold := make(map[string]bool, len(objects))
	for _, o := range objects {
		cold[o.Name] = o.Cold
	}
	growing := make(map[uint8]int) // by class, the range that no existing object has ended
	require := func(s *segment.Segment, class uint8, name string) {
		object := Objects{Count: 1, First: segment.Object(t.ID, name)}
		switch isCold, listed := cold[object.First]; {
		case listed:
			delete(growing, class)
			if isCold {
				v.Cold.add(object)
			}
		case losses.Has(class, s.From):
			v.Lost.add(object)
		default:
			v.Missing.add(object)
			if i, ok := growing[class]; ok {
				v.Loss.Ranges[i].To = s.To
			} else if len(v.Loss.Ranges) < segment.MaxLossRanges {
				growing[class] = len(v.Loss.Ranges)
				v.Loss.Ranges = append(v.Loss.Ranges, segment.LossRange{Class: class, From: s.From, To: s.To})
			}
		}
	}
	for from := uint64(0); from < before.To; {
		archived, err := a.segmentAt(t, from)
		if err != nil {
			return v, err
		}
		s := &archived.Segment
		if s.To < before.To || s.Name == complete {
			require(s, segment.ManifestClass, s.ManifestName())
		}
		for _, part := range s.Parts {
			if s.From >= after.Expired[part.Class] {
				require(s, part.Class, s.PartName(part.Class))
			}
		}
		from = s.To
	}
	return v, nil
}
