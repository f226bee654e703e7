// Package lostevents reads the events that a restore undoes, from the later log in the bucket and from
// the archive. It has package lost record their usage and invoices again, repeats their stops, and
// lists the other changes for the review.
package lostevents

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/restorelog"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/restorereview"
)

// Config says what survives of the time after a backup.
type Config struct {
	Backup *ledger.Snapshot // before the restore
	Log    *restorelog.Writer

	ReadBackups bool               // the caller has looked for later backups, even if there were none
	Later       []*ledger.Snapshot // verified later states, the earliest cluster first
	Keys        keyring.KEK        // opens their addenda
	Unreplayed  []*ledger.Command  // committed later, with unknown outcomes

	Archive string          // a bucket URL, or empty
	Trusts  []*verify.Trust // verify the archive; the first is the most likely to

	// Problems say what the caller could not read. Every tenant's review shows them.
	Problems []string

	Setup *Setup // nil unless `creto setup` makes the restore
}

// Tenant is what a restore has listed for a tenant's review. Its JSON form is stable.
type Tenant struct {
	Tenant string `json:"tenant"`
	Events uint64 `json:"events"` // after the backup, and verified
	// Through is the time of the last of these events. Later ones are unknown.
	Through time.Time            `json:"through,omitzero"`
	Items   []restorereview.Item `json:"items,omitempty"`
}

// Report is the result of [Record].
type Report struct {
	Tenants  []Tenant // that have any item
	Coverage Coverage // that all tenants have
}

// Record writes each tenant's lost events and review. A restore must not depend on the archive, so what
// cannot be read becomes a warning. An error means that the new log cannot be written.
func Record(ctx context.Context, c Config) (*Report, error) {
	store, segments, err := c.openArchive(ctx)
	if err != nil {
		c.Problems = append(c.Problems, err.Error())
	}
	tenants, err := c.Backup.Tenants(ledger.SystemSlot, math.MaxInt)
	if err != nil {
		return nil, err
	}
	newer, err := c.laterTenants(segments)
	if err != nil {
		return nil, err
	}
	report, isFirst := &Report{Coverage: c.coverage()}, true
	for _, tenant := range tenants {
		delete(newer, tenant.ID)
		if !c.Log.Restores(tenant.ID) {
			continue
		}
		h := history{store: store, trusts: c.Trusts, tenant: tenant.ID, names: segments[tenant.ID], cutoff: c.Backup.Time()}
		t, coverage, err := c.recordTenant(ctx, tenant, h)
		if err != nil {
			return nil, fmt.Errorf("tenant %s: %w", tenant.ID, err)
		}
		if len(t.Items) > 0 {
			report.Tenants = append(report.Tenants, t)
		}
		if !isFirst {
			coverage = coverage.intersect(report.Coverage)
		}
		report.Coverage, isFirst = coverage, false
	}
	for _, id := range slices.SortedFunc(maps.Keys(newer), compareIDs) {
		report.Tenants = append(report.Tenants, Tenant{Tenant: id.String(), Items: []restorereview.Item{
			warning("the backup lacks this tenant: it was created later, or is of another ledger"),
		}})
	}
	return report, nil
}

// openArchive returns a nil bucket if there is no archive to read.
func (c *Config) openArchive(ctx context.Context) (bucket.Bucket, map[nhi.ID][]string, error) {
	c.Trusts = slices.DeleteFunc(slices.Clone(c.Trusts), func(t *verify.Trust) bool { return t.LedgerID != c.Backup.LedgerID() })
	switch {
	case c.Archive == "":
		return nil, nil, nil
	case len(c.Trusts) == 0:
		return nil, nil, errors.New("the archive was not read, because that needs this ledger's trust file")
	}
	store, err := bucket.Open(c.Archive)
	if err != nil {
		return nil, nil, fmt.Errorf("the archive cannot be opened: %w", err)
	}
	segments, err := listSegments(ctx, store)
	if err != nil {
		return nil, nil, fmt.Errorf("the archive cannot be read: %w", err)
	}
	return store, segments, nil
}

// laterTenants returns the tenants that the archive or a later state has.
func (c *Config) laterTenants(segments map[nhi.ID][]string) (map[nhi.ID]bool, error) {
	ids := make(map[nhi.ID]bool)
	for id := range segments {
		ids[id] = true
	}
	for _, later := range c.Later {
		tenants, err := later.Tenants(ledger.SystemSlot, math.MaxInt)
		if err != nil {
			return nil, err
		}
		for _, t := range tenants {
			ids[t.ID] = true
		}
	}
	return ids, nil
}

func (c *Config) recordTenant(ctx context.Context, tenant ledger.Tenant, h history) (t Tenant, coverage Coverage, _ error) {
	view, err := c.Backup.View(tenant)
	if err != nil {
		return t, coverage, err
	}
	head, err := c.Backup.Head(tenant.Slot)
	if err != nil {
		return t, coverage, err
	}
	archive, err := c.Backup.ArchiveStatus(tenant.Slot)
	if err != nil {
		return t, coverage, err
	}
	h.size, h.root, h.archived, h.problems = head.Size, head.Root, archive.To > 0, slices.Clone(c.Problems)
	r := newTenantReader(c, view, h)
	err = ledger.Guard(func() error {
		if err := r.read(ctx); err != nil {
			return err
		}
		t = Tenant{Tenant: tenant.ID.String(), Events: uint64(len(r.listed)), Through: r.through}
		coverage = r.coverage()
		changes := r.changes.final()
		if err := r.repeatStops(changes); err != nil {
			return err
		}
		if t.Items, err = writeItems(c.Log, tenant.ID, changes, r.notes()); err != nil || !coverage.Backups && !coverage.Archive {
			return err
		}
		_, err = writeItems(c.Log, tenant.ID, nil, []restorereview.Item{{Class: restorereview.Coverage, Text: coverage.String()}})
		return err
	})
	return t, coverage, err
}

func bodyOf(e *segment.Event) ([]byte, error) {
	if strings.HasPrefix(e.Leaf.Kind, "system.") { // it has no envelope
		return e.Payload, nil
	}
	signed, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return nil, err
	}
	return signed.Body, nil
}

func compareIDs(a, b nhi.ID) int { return slices.Compare(a[:], b[:]) }
