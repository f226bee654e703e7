//go:build unix

package invoiceapi

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/pprof"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/billing/receivables"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

var benchCalls = flag.Int("calls", 100_000, "calls in BenchmarkRun; each customer has about 1,000")

// cpuTime returns the process's CPU time for fn, whose samples in a profile have the tag "phase".
func cpuTime(b *testing.B, phase string, fn func()) float64 {
	now := func() time.Duration {
		var u syscall.Rusage
		must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &u))(b)
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	runtime.GC()
	start := now()
	pprof.Do(b.Context(), pprof.Labels("phase", phase), func(context.Context) { fn() })
	return (now() - start).Seconds()
}

// recordCalls spreads calls with two quantities randomly over new customers.
func (w *world) recordCalls(calls int) (customers []nhi.ID) {
	for i := range max(1, calls/1000) {
		customers = append(customers, w.addCustomer(fmt.Sprint("customer ", i)))
	}
	random := rand.New(rand.NewPCG(1, 2))
	var batch []ledgertest.Signed
	for i := range calls {
		event := w.Event(w.Authority, kind.Usage, kind.UsageBody{
			Quantities: []verify.Quantity{{Meter: "cached", N: 1 + random.Uint64N(500)}, {Meter: "tokens", N: 1 + random.Uint64N(4000)}},
			Dims:       []kind.Dim{{Name: "model", Value: []string{"small", "large"}[random.IntN(2)]}},
		})
		event.Event.Account = customers[random.IntN(len(customers))]
		if batch = append(batch, event); len(batch) == 250 || i == calls-1 {
			w.Accepted(w.SubmitBatch(batch...)[0])
			batch = batch[:0]
			w.Advance(time.Second)
		}
	}
	return customers
}

// BenchmarkRun compares the node's work for an invoice run with one pass over the log, which exports,
// verifies and prices the month. It leaves out the network, Raft and PDFs.
func BenchmarkRun(b *testing.B) {
	w := newWorld(b)
	w.book = w.activate(testBook + "  - {id: cached, meter: cached, tiers: [{price: 0.001}]}\n")
	customers := w.recordCalls(*benchCalls)
	w.Now = day(time.February, 2)
	var pass, drafts, evidence float64
	var invoices []*invoice.Invoice
	for b.Loop() {
		pass += cpuTime(b, "pass", func() {
			log := w.export(day(time.January, 1), day(time.February, 1))
			must(invoicing.New(invoicing.Config{}).Simulate(b.Context(), log, w.book))(b)
		})
		w.service.cache, invoices = blockCache{}, nil
		drafts += cpuTime(b, "drafts", func() {
			all := &cretov1.DraftInvoicesRequest{Tenant: w.Tenant[:], Period: "2026-01", Options: w.request(nhi.ID{}, "").GetOptions()}
			must(w.service.draft(b.Context(), all, false, nil, func(r *cretov1.InvoiceResult, inv *invoice.Invoice) error {
				invoices = append(invoices, inv)
				return setDocument(r, inv)
			}))(b)
		})
		evidence += cpuTime(b, "evidence", func() {
			for _, err := range must(invoicing.FetchEvidence(b.Context(), w.conn, invoicing.EvidenceRequest{
				Tenant: w.Tenant, Invoices: invoices, Progress: func(uint64, uint64) {}, Write: func(int, []byte) error { return nil },
			}))(b) {
				must(0, err)(b)
			}
		})
	}
	w.issue(customers[0], "2026-01")
	w.useAt(day(time.January, 31), customers[0], "tokens", 1000)
	w.Now = day(time.March, 2)
	restated := cpuTime(b, "restated", func() {
		if inv := w.preview(customers[0], "2026-02"); len(inv.Terms.Restated) != 1 {
			b.Errorf("got %d restated months, want 1", len(inv.Terms.Restated))
		}
	})
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(pass/float64(b.N), "pass-cpu-s")
	b.ReportMetric(drafts/pass, "drafts-passes")
	b.ReportMetric(evidence/pass, "evidence-passes")
	b.ReportMetric((drafts+evidence)/pass, "run-passes")
	b.ReportMetric(restated/pass*float64(b.N), "restated-passes")
}

// BenchmarkBalances reads the balances of 1,000 customers with a year of invoices, without the network.
func BenchmarkBalances(b *testing.B) {
	w := newWorld(b)
	w.Now = day(13, 2)
	for i := range 1000 {
		who := w.addCustomer(fmt.Sprint("customer ", i))
		var year []ledgertest.Signed
		for month := time.January; month <= time.December; month++ {
			year = append(year, w.Event(w.Authority, kind.InvoiceIssue, kind.InvoiceBody{
				SHA256: nhi.Digest{1}, Customer: who, From: day(month, 1), To: day(month+1, 1), Book: w.book.Hash(), Currency: "EUR", Total: 100,
			}))
		}
		w.Accepted(w.SubmitBatch(year...)[0])
	}
	for b.Loop() {
		must(0, w.service.withSession(b.Context(), w.Tenant[:], nil, func(s *session) error {
			records, now, err := receivables.Read(b.Context(), s.client.Direct, w.Tenant[:], nil)
			if got := receivables.Balances(records, now); len(got) != 1000 || got[999].Total().String() != "12" {
				b.Errorf("got %d balances from %d invoices, want 1,000 of 12 EUR", len(got), len(records))
			}
			return err
		}))(b)
	}
}
