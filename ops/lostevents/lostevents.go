// Package lostevents reads the events after a backup from the archive, and lists what a restore of
// that backup undoes: the changes that restricted something, the spend, the usage and the invoices.
// It never writes.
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
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// Config says where the backup and the archive are.
type Config struct {
	Backup  *ledger.Snapshot
	Keys    keyring.KEK // decrypts the names in the backup
	Archive string      // a bucket URL, or empty
	Trust   *verify.Trust
	// OtherTrusts are optional, and verify what clusters from earlier restores have archived.
	OtherTrusts []*verify.Trust
}

// Report is what the archive shows about the time after a backup. Its JSON form is stable.
type Report struct {
	Cutoff  time.Time `json:"-"`                 // the backup's last commit time
	Problem string    `json:"problem,omitempty"` // why the archive was not read
	Tenants []Tenant  `json:"tenants,omitempty"`
}

// Tenant is one tenant's part of a Report.
type Tenant struct {
	Tenant string `json:"tenant"`
	Events uint64 `json:"events"` // after the backup, and verified
	// Through is the time of the last of these events. Later ones are unknown.
	Through  time.Time `json:"through,omitzero"`
	Changes  []Change  `json:"changes,omitempty"`  // in log order
	Problems []string  `json:"problems,omitempty"` // why the lists may be incomplete

	// Branches list the further events of clusters that an earlier restore or a rollback has begun.
	// Their invoices are in Invoices above.
	Branches []Tenant `json:"branches,omitempty"`
}

// Histories returns each tenant, followed by its branches.
func (r *Report) Histories() (all []Tenant) {
	for _, t := range r.Tenants {
		all = append(append(all, t), t.Branches...)
	}
	return all
}

// Read returns the report. It cannot fail, because a restore must not depend on the archive: the
// report says what could not be read.
func Read(ctx context.Context, c Config) *Report {
	tenants, err := c.read(ctx)
	r := &Report{Cutoff: time.Unix(0, c.Backup.Time()).UTC(), Tenants: tenants}
	if err != nil {
		r.Problem = err.Error()
	}
	return r
}

func (c *Config) read(ctx context.Context) ([]Tenant, error) {
	switch {
	case c.Archive == "":
		return nil, errors.New("no archive was given")
	case c.Trust == nil:
		return nil, errors.New("the archive cannot be verified without a trust file; pass --trust")
	case c.Trust.LedgerID != c.Backup.LedgerID():
		return nil, errors.New("the archive cannot be verified with the trust file of another ledger")
	}
	store, err := bucket.Open(c.Archive)
	if err != nil {
		return nil, fmt.Errorf("the archive cannot be opened: %w", err)
	}
	segments, err := listSegments(ctx, store)
	if err != nil {
		return nil, fmt.Errorf("the archive cannot be read: %w", err)
	}
	tenants, err := c.Backup.Tenants(ledger.SystemSlot, math.MaxInt)
	if err != nil {
		return nil, err
	}
	trusts := slices.DeleteFunc(append([]*verify.Trust{c.Trust}, c.OtherTrusts...), func(t *verify.Trust) bool { return t.LedgerID != c.Trust.LedgerID })
	var reports []Tenant
	for _, tenant := range tenants {
		t := Tenant{Tenant: tenant.ID.String()}
		h := &history{store: store, trusts: trusts, tenant: tenant.ID, names: segments[tenant.ID]}
		if err := ledger.Guard(func() error { return c.readTenant(ctx, tenant, h, &t) }); err != nil {
			h.problem("%v", err)
		}
		t.Problems = append(t.Problems, h.problems...)
		reports = append(reports, t)
		delete(segments, tenant.ID)
	}
	for _, id := range slices.SortedFunc(maps.Keys(segments), compareIDs) {
		problem := "the backup lacks this tenant: it was created later, or is of another ledger"
		reports = append(reports, Tenant{Tenant: id.String(), Problems: []string{problem}})
	}
	return reports, nil
}

// readTenant fills t with the events that it could read, also if it returns an error.
func (c *Config) readTenant(ctx context.Context, tenant ledger.Tenant, h *history, t *Tenant) error {
	view, err := c.Backup.View(tenant)
	if err != nil {
		return err
	}
	head, err := c.Backup.Head(tenant.Slot)
	if err != nil {
		return err
	}
	h.size, h.root, h.cutoff = head.Size, head.Root, c.Backup.Time()
	names := NewNames(c.Backup, view, c.Keys)
	r := &tenantReader{view: view, names: names, start: *h, listed: make(map[int64]bool)}
	if err = r.follow(ctx, h, t); err == nil {
		err = r.readBranches(ctx, h, t)
	}
	return err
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
