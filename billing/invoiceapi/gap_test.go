package invoiceapi

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/ops/archive"
)

// archiving is the archiver's view of a disaster.
type archiving struct{ d *disaster }

func (archiving) Leading() bool                  { return true }
func (a archiving) Now() int64                   { return a.d.Now }
func (archiving) Audited(context.Context) uint64 { return 0 }

func (a archiving) Propose(_ context.Context, command *ledger.Command) (any, error) {
	return a.d.TryApply(command)
}

func (a archiving) Anchor(context.Context, nhi.ID, uint64) (ledger.Anchor, error) {
	a.d.Seal()
	return a.d.Anchor(), nil
}

func (d *disaster) archive() {
	snap := d.Read()
	tenant := must(snap.Tenant(d.Tenant))(d.t)
	size := must(snap.Head(d.Slot))(d.t).Size
	snap.Close()
	store := must(bucket.Open("file://" + d.dir))(d.t)
	a := archive.New(archive.Config{Log: d.Log, Cluster: archiving{d}, Bucket: store, Logger: slog.New(slog.DiscardHandler)})
	for !must(a.Flush(d.t.Context(), tenant, size))(d.t) {
	}
}

// evicting is archiving with an audit that is done.
type evicting struct{ archiving }

func (evicting) Audited(context.Context) uint64 { return math.MaxUint64 }

// evict waits until March, when only the archive has the usage. It returns a function that restarts the node.
func (d *disaster) evict() (restart func() *archive.Archiver) {
	store := must(bucket.Open("file://" + d.dir))(d.t)
	reader := archive.NewReader(d.t.Context(), store)
	restart = func() *archive.Archiver { // which empties the cache of objects
		if err := errors.Join(d.Log.Sync(), d.Log.Close()); err != nil {
			d.t.Fatal(err)
		}
		d.Config.Archive = reader
		d.Log = d.Open(d.Config)
		return archive.New(archive.Config{Log: d.Log, Cluster: evicting{archiving{d}}, Bucket: store, Reader: reader, KeepLocal: 10 * 24 * time.Hour, Logger: slog.New(slog.DiscardHandler)})
	}
	d.Now = max(d.Now, day(time.March, 2))
	for range 15 {
		d.Advance(24 * time.Hour)
		d.Certify()
	}
	for a := restart(); must(a.Round(d.t.Context()))(d.t); {
	}
	return restart
}

// loseObjects evicts the usage, deletes the objects at some positions, and accepts that.
func (d *disaster) loseObjects(positions ...int) {
	restart := d.evict()
	var objects []string
	err := filepath.WalkDir(d.dir, func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".usage.zst") {
			objects = append(objects, path)
		}
		return err
	})
	for _, i := range positions {
		err = errors.Join(err, os.Remove(objects[i]))
	}
	if err != nil {
		d.t.Fatal(err)
	}
	a := restart()
	snap := d.Read()
	tenant := must(snap.Tenant(d.Tenant))(d.t)
	snap.Close()
	d.do(ledger.KindArchiveLoss, new(must(a.Check(d.t.Context(), tenant))(d.t).Loss))
}

// archiveUsage sends usage, and gives it a segment of its own.
func (d *disaster) archiveUsage(at int64, events ...ledgertest.Signed) uint64 {
	d.Now = at
	index := d.send(events...)
	d.archive()
	return index
}

func TestBillingWithALostObject(t *testing.T) {
	d := newDisaster(t)
	globex := d.addCustomer("globex")
	d.archiveUsage(day(time.January, 11), d.event(d.shop, "kept", d.acme, 1))
	gone := d.archiveUsage(day(time.January, 12), d.event(d.shop, "lost", globex, 10), d.event(d.shop, "lost too", d.acme, 10))
	d.archiveUsage(day(time.January, 13), d.event(d.shop, "later", d.acme, 2))
	d.Now = day(time.February, 2)
	d.reverse(gone, "a mistake")
	d.archiveUsage(day(time.February, 3), d.event(d.shop, "february", d.acme, 5))
	d.loseObjects(1)

	for who, net := range map[nhi.ID]string{d.acme: "12.00", globex: "0.00"} {
		request := d.request(who, january)
		_, err := d.service.IssueInvoice(t.Context(), request)
		wantPhrases(t, fmt.Sprint(err), "the archive has lost events between 2026-01-1", "--leave-lost")

		request.Options.LeaveLost = true
		r := must(d.service.PreviewInvoice(t.Context(), request))(t)
		wantPhrases(t, fmt.Sprint(r.GetWarnings()), "Their usage is unknown")
		if got := d.parse(r, nil).Net; got != net {
			t.Errorf("got %s EUR, want %s", got, net)
		}
	}
	request := d.request(d.acme, january)
	request.Options.LeaveLost = true
	inv := d.parse(d.service.IssueInvoice(t.Context(), request))
	wantPhrases(t, inv.Details.Note, "archive has lost events between 2026-01-1", "and 2026-01-12 00:00:02 UTC")
	if _, err := d.check(inv, d.evidence(inv)); err != nil {
		t.Errorf("the customer cannot verify the invoice: %v", err)
	}

	later := d.bill(d.acme, february, "20.00")
	if later.Details.Note != "" {
		t.Errorf("got the note %q a month later, want none", later.Details.Note)
	}
	if _, err := d.check(later, d.evidence(later)); err != nil {
		t.Errorf("the customer cannot verify the later invoice: %v", err)
	}
}

func TestPeriodThatEndsInALostObject(t *testing.T) {
	d := newDisaster(t)
	d.archiveUsage(day(time.January, 12), d.event(d.shop, "before", d.acme, 1), d.event(d.shop, "after", d.acme, 1))
	d.archiveUsage(day(time.January, 13), d.event(d.shop, "kept", d.acme, 5))
	d.loseObjects(0)
	cut := day(time.January, 12) + int64(1500*time.Millisecond)
	for period, net := range map[[2]int64]string{{day(time.January, 1), cut}: "0.00", {cut, day(time.February, 1)}: "20.00"} {
		request := d.request(d.acme, "")
		request.Options.FromNs, request.Options.ToNs, request.Options.LeaveLost = &period[0], period[1], true
		inv := d.parse(d.service.PreviewInvoice(t.Context(), request))
		wantPhrases(t, inv.Net+" "+inv.Details.Note, net+" "+gapPrefix)
	}
}

// From level 9 on, the events of a recurring meter stay on the nodes.
func TestLevelThatDependsOnALostObject(t *testing.T) {
	d := newDisasterIn(t, newWorldAt(t, level.V8))
	d.do(kind.MeterDefine, kind.MeterBody{Name: "units", Version: 1, Unit: "unit", Aggregation: kind.Sum, Recurring: true})
	d.archiveUsage(day(time.January, 11), d.event(d.shop, "kept", d.acme, 1))
	d.archiveUsage(day(time.January, 12), d.event(d.shop, "lost", d.acme, 10))
	d.loseObjects(1)
	d.finalizeTo(level.BillingHolds)
	request := d.request(d.acme, february)
	_, err := d.service.IssueInvoice(t.Context(), request)
	wantPhrases(t, fmt.Sprint(err), "--leave-lost")
	request.Options.LeaveLost = true
	inv := d.parse(d.service.IssueInvoice(t.Context(), request))
	wantPhrases(t, inv.Net+" "+inv.Details.Note, "4.00 "+gapPrefix)
}

// The invoice of the lost month still says how many of a year's included units it has used.
func TestObjectThatIsLostAfterItsInvoice(t *testing.T) {
	d := newDisaster(t)
	d.do(kind.PlanSet, kind.PlanBody{Name: "year", Version: 1, Currency: "EUR", Months: 12, Included: []kind.Included{{Meter: "units", Amount: 12}}})
	d.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: ledgertest.ID("s"), Customer: d.acme, Plan: "year", Change: kind.ChangeNow})
	d.archiveUsage(day(time.January, 12), d.event(d.shop, "lost", d.acme, 10))
	issued := d.bill(d.acme, january, "0.00")
	d.archiveUsage(day(time.February, 3), d.event(d.shop, "kept", d.acme, 5))
	d.Now = day(time.March, 2)
	want := d.preview(d.acme, february).Net
	d.loseObjects(0)
	d.bill(d.acme, february, want)

	problems := must(invoicing.FetchEvidence(t.Context(), d.conn, invoicing.EvidenceRequest{
		Tenant: d.Tenant, Invoices: []*invoice.Invoice{issued}, Progress: func(uint64, uint64) {}, Write: func(int, []byte) error { return nil },
	}))(t)
	wantCode(t, problems[0], invoicing.ArchiveLoss)
}
