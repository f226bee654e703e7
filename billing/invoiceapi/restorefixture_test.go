package invoiceapi

import (
	"bytes"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/restorelog"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// disaster is a world with a customer and two senders. A unit costs 4 EUR.
type disaster struct {
	*world
	t          *testing.T
	dir        string // of the archive
	acme       nhi.ID
	shop, till *ledgertest.Identity

	// survived has the log of each cluster, as far as a bucket has it. The running one is the last.
	survived [][]survivor

	price func(*nhi.Event) string // the leader's quotes; nil if there are none
}

// survivor is an event that a restore can read.
type survivor struct {
	segment.Event
	addenda []nhi.Addendum
}

func newDisaster(t *testing.T) *disaster { return newDisasterIn(t, newWorld(t)) }

func newDisasterIn(t *testing.T, w *world) *disaster {
	d := &disaster{world: w, t: t, dir: t.TempDir(), survived: make([][]survivor, 1)}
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

// upload lets the log so far survive a disaster, with the addenda that are not erased.
func (d *disaster) upload() {
	snap := d.Read()
	defer snap.Close()
	log := make([]survivor, must(snap.Head(d.Slot))(d.t).Size)
	for i := range log {
		e := d.Stored(uint64(i))
		log[i].Event = segment.Event{Raw: e.Raw, Leaf: e.Leaf, Payload: e.Payload, Detail: e.Detail}
		for _, sealed := range must(snap.Addenda(d.Slot, e.Index))(d.t) {
			log[i].addenda = append(log[i].addenda, must(keyring.OpenAddendum(d.kek, d.LedgerID, d.Tenant, sealed))(d.t))
		}
	}
	d.survived[len(d.survived)-1] = log
}

// uploadWithoutAddenda is upload to an archive.
func (d *disaster) uploadWithoutAddenda() {
	d.upload()
	for i := range d.survived[len(d.survived)-1] {
		d.survived[len(d.survived)-1][i].addenda = nil
	}
}

// saved is a backup with its keyring.
type saved struct {
	state, keys []byte
	epoch       uint64 // the size of its spine
}

func (d *disaster) backup() saved {
	state := d.Backup()
	snap := d.Read()
	defer snap.Close()
	var keys bytes.Buffer
	must(backup.Write(snap, &keys, backup.Options{Content: backup.Keyring, Node: d.Node.ID, Signer: d.Node.Key, Created: d.Now, Checkpoint: d.Anchor().Note}))(d.t)
	return saved{state, keys.Bytes(), snap.Epoch()}
}

// restore does all that an operator does: it restores a backup an hour later, and confirms the review.
func (d *disaster) restore(b saved) (summaries []lost.Summary) {
	d.t.Helper()
	summaries = d.restoreUnconfirmed(b)
	d.confirm()
	return summaries
}

// restoreUnconfirmed returns a summary for each surviving log that continues the backup.
func (d *disaster) restoreUnconfirmed(b saved) (summaries []lost.Summary) {
	d.t.Helper()
	d.Advance(time.Hour)
	d.RestoreRecording(b.state, b.keys, d.kek, func(w *restorelog.Writer, restored *ledger.Snapshot) {
		v := must(restored.View(must(restored.Tenant(d.Tenant))(d.t)))(d.t)
		r, size := lost.NewRecorder(w, v), v.NextIndex()
		last := must(restored.Leaf(d.Slot, size-1))(d.t)
		for _, log := range d.survived {
			if uint64(len(log)) < size || !bytes.Equal(log[size-1].Raw, last) {
				continue
			}
			for _, e := range log[size:] {
				must(0, r.Add(&e.Event, e.addenda))(d.t)
			}
			summaries = append(summaries, must(r.Finish(true))(d.t))
		}
	})
	d.survived = append(d.survived, nil)
	d.Genesis.LogKey = d.VKey(verify.SpineOrigin(ledgertest.Cluster)) // for Trust
	return summaries
}

const kindReview = "test.review"

// reviewer stands for the console's page, which ends the review of a restore.
type reviewer struct{}

func (reviewer) Name() string           { return "review" }
func (reviewer) Tables() []ledger.Table { return []ledger.Table{ledger.TableRestore} }

func (reviewer) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

func (reviewer) Decide(ledger.View, *ledger.Event, ledger.Stamp) ledger.Decision {
	return ledger.Decision{Writes: []ledger.Write{ledger.EndReview()}}
}

func (d *disaster) confirm() { d.do(kindReview, struct{}{}) }

// submit submits an event with the leader's quotes.
func (d *disaster) submit(e ledgertest.Signed) ledger.EventResult {
	if d.price != nil {
		d.Verdict.Quotes = d.price(must(nhi.DecodeEvent(d.Payload(e)))(d.t))
		defer func() { d.Verdict.Quotes = "" }()
	}
	return d.Submit(e)[0]
}
