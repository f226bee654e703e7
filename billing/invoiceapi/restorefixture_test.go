package invoiceapi

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/logquery"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/ops/archive"
	"github.com/creto-systems/creto/ops/lostevents"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// disaster is a world with an archive, a customer and two senders. A unit costs 4 EUR.
type disaster struct {
	*world
	t          *testing.T
	dir        string
	acme       nhi.ID
	shop, till *ledgertest.Identity
	report     *lostevents.Report // of the last restore
	trust      *verify.Trust      // of the clusters that were lost

	price func(*nhi.Event) string // the leader's quotes; nil if there are none
}

func newDisaster(t *testing.T) *disaster { return newDisasterIn(t, newWorld(t)) }

func newDisasterIn(t *testing.T, w *world) *disaster {
	d := &disaster{world: w, t: t, dir: t.TempDir()}
	d.book = d.activate("id: standard\ncurrency: EUR\neffective: 2026-01-01\ncharges:\n" +
		"  - {id: units, meter: units, where: {model: [small]}, tiers: [{price: 4}]}\n")
	d.acme, d.shop, d.till = d.addCustomer("acme"), d.Register("shop", registry.Service), d.Register("till", registry.Service)
	d.Now = day(time.January, 10)
	return d
}

// event returns a sender's usage of a customer's account. The ID is the sender's own.
func (d *disaster) event(by *ledgertest.Identity, id string, account nhi.ID, n uint64) ledgertest.Signed {
	e := d.usageEvent(account, "units", n, kind.Dim{Name: "model", Value: "small"})
	e.By, e.Event.Agent, e.Event.ID = by, by.ID, ledgertest.ID(id)
	return e
}

// external is event for an external ID.
func (d *disaster) external(by *ledgertest.Identity, id, external string, n uint64) ledgertest.Signed {
	e := d.Event(by, kind.ExternalUsage, kind.ExternalUsageBody{
		External: kind.External(d.Tenant, kind.ExternalCustomer, external), Quantities: map[string]uint64{"units": n}, Dims: map[string]string{"model": "small"},
	})
	e.Event.Account, e.Event.ID = d.Tenant, ledgertest.ID(id)
	return e
}

// send returns the index of the last event.
func (d *disaster) send(events ...ledgertest.Signed) (index uint64) {
	d.t.Helper()
	for _, e := range events {
		d.Advance(time.Second)
		index = d.Accepted(d.Submit(e)...).Index
	}
	return index
}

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

// trustAll adds the running cluster to the trust in the earlier ones.
func (d *disaster) trustAll() *verify.Trust {
	running := d.Trust()
	if d.trust != nil {
		running.Logs, running.Quorum = append(running.Logs, d.trust.Logs...), verify.QuorumNone
	}
	d.trust = running
	return running
}

// restore restores a backup an hour later, and returns the tenant's file, or nil.
func (d *disaster) restore(backup []byte) *lost.File {
	d.t.Helper()
	trust := d.trustAll()
	d.Load(backup)
	snap := d.Read()
	d.report = lostevents.Read(d.t.Context(), lostevents.Config{Backup: snap, Keys: d.kek, Archive: "file://" + d.dir, Trust: trust})
	snap.Close()
	d.Advance(time.Hour)
	d.Restore(backup)
	d.Genesis.LogKey = d.VKey(verify.SpineOrigin(ledgertest.Cluster)) // for Trust
	if d.report.Tenants[0].File == nil {
		return nil
	}
	return must(lost.ReadFile(bytes.NewReader(must(json.Marshal(d.report.Tenants[0].File))(d.t))))(d.t)
}

// View implements meter.Reads.
func (d *disaster) View(ctx context.Context, tenant nhi.ID, c cretov1.Consistency, fn func(ledger.View, *cretov1.ReadInfo) error) error {
	return d.Snapshot(ctx, tenant, c, func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error {
		return fn(must(snap.View(t))(d.t), info)
	})
}

// listEvents is ListEvents with one page.
func (d *disaster) listEvents(ctx context.Context, request proto.Message) (any, error) {
	f, page := request.(*cretov1.ListEventsRequest).GetFilter(), new(cretov1.ListEventsResponse)
	q := ledger.Query{Kind: f.GetKind(), FromTime: f.GetFromTimeNs(), FromIndex: f.GetFromIndex(), ToIndex: f.GetToIndex()}
	if len(f.GetKinds()) > 0 {
		q.Kinds = &f.Kinds
	}
	if f.GetOutcome() != "" {
		q.Outcome = new(verify.OutcomeAccepted)
	}
	return page, d.Snapshot(ctx, d.Tenant, 0, func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error {
		page.Read = info
		for e, err := range logquery.Events(snap, t.Slot, q) {
			if err != nil {
				return err
			}
			stored := d.Stored(e.Index)
			page.Events = append(page.Events, &cretov1.EventView{Index: e.Index, Leaf: stored.Raw, Payload: stored.Payload, Detail: stored.Detail})
		}
		return nil
	})
}

func (d *disaster) log() *lost.Log {
	conn, m := invoicing.Direct{cretov1.EventService_ListEvents_FullMethodName: d.listEvents}, meter.New()
	billing.New(m).RegisterService(conn, m, d)
	return &lost.Log{Conn: conn, Tenant: d.Tenant, Timeout: time.Minute}
}

func (d *disaster) plan(f *lost.File) *lost.Plan {
	d.t.Helper()
	return must(lost.NewPlan(d.t.Context(), d.log(), f))(d.t)
}

// submit submits an event with the leader's quotes.
func (d *disaster) submit(e ledgertest.Signed) ledger.EventResult {
	if d.price != nil {
		d.Verdict.Quotes = d.price(must(nhi.DecodeEvent(d.Payload(e)))(d.t))
		defer func() { d.Verdict.Quotes = "" }()
	}
	return d.Submit(e)[0]
}

// sign commits a plan's steps as the authority.
func (d *disaster) sign(p *lost.Plan) {
	d.t.Helper()
	for _, step := range p.Steps {
		e := d.Event(d.Authority, step.Kind, step.Body)
		e.Event.Account = step.Account
		d.send(e)
	}
}

// drain plays the leader.
func (d *disaster) drain() {
	d.t.Helper()
	leader := lost.Leader{Log: d.Log, Leading: func() bool { return true }, Submit: func(_ context.Context, _ nhi.ID, payloads [][]byte) error {
		var events []ledgertest.Signed
		for _, payload := range payloads {
			events = append(events, ledgertest.Signed{Event: must(nhi.DecodeEvent(payload))(d.t), By: d.Node})
		}
		for _, e := range events {
			if r := d.submit(e); r.Err != nil {
				return r.Err
			}
		}
		return nil
	}}
	if err := leader.Drain(d.t.Context()); err != nil {
		d.t.Fatal(err)
	}
}

func (d *disaster) await(p *lost.Plan) error {
	return p.Await(d.t.Context(), func(uint64, uint64) {})
}

// record does what `creto usage restore` does.
func (d *disaster) record(f *lost.File) *lost.Plan {
	d.t.Helper()
	p := d.plan(f)
	d.sign(p)
	d.drain()
	if err := d.await(p); err != nil {
		d.t.Fatal(err)
	}
	if p.Unfinished {
		d.record(f)
	}
	return p
}
