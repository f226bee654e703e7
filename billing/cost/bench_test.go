package cost

import (
	"flag"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/scan"
	"github.com/creto-systems/creto/nhi"
)

var monthEvents = flag.Int("events", 5000, "in the month that BenchmarkMonth asks about")

// BenchmarkMonth asks about a month of calls to twenty models by 50,000 users, from a store on disk, and holds the answers against what was sent.
func BenchmarkMonth(b *testing.B) {
	h := newHouse(b, func(c *ledger.Config) { c.Dir, c.FS = b.TempDir(), nil })
	const size, users = 500, 50_000
	batches := *monthEvents / size
	for n := range batches {
		events := make([]ledgertest.Signed, size)
		for i := range events {
			events[i] = h.Event(h.Authority, kind.Usage, kind.UsageBody{
				Quantities: []verify.Quantity{{Meter: kind.TokensInput, N: 2}},
				Dims:       []kind.Dim{{Name: "model", Value: strconv.Itoa(i % 20)}, {Name: "user", Value: strconv.Itoa((n*size + i) % users)}},
			})
			events[i].Event.Account = []nhi.ID{h.org, h.red, h.blue}[i%3]
		}
		h.Accepted(h.SubmitBatch(events...)...)
		h.Advance(30 * 24 * time.Hour / time.Duration(batches))
		h.Entries = nil
	}
	h.ok(kind.MeterBody{Name: "users", Version: 1, Unit: "user", Aggregation: kind.UniqueCount, Property: "user"}, kind.MeterDefine)
	s := h.Read()
	defer s.Close()
	tenant, err := s.Tenant(h.Tenant)
	if err != nil {
		b.Fatal(err)
	}
	run := func(name string, want int, ask func(scan.Progress) (string, error)) {
		b.Run(name, func(b *testing.B) {
			before, atEnd := liveHeap(), 0.0
			for b.Loop() {
				got, err := ask(func(done, total uint64) error {
					if done+scan.Step >= total {
						atEnd = liveHeap()
					}
					return nil
				})
				if err != nil || got != strconv.Itoa(want) {
					b.Fatalf("got %s, %v, want %d", got, err, want)
				}
			}
			b.ReportMetric(float64(b.N*batches*size)/b.Elapsed().Seconds(), "events/s")
			b.ReportMetric(max(atEnd-before, 0), "MiB-kept")
		})
	}
	run("cost", batches*size, func(p scan.Progress) (string, error) {
		a, err := Query(b.Context(), s, tenant, Question{Account: h.org, Book: h.book, Progress: p}, h.Now)
		if err != nil {
			return "", err
		}
		return a.Amount.String(), nil
	})
	run("unique users", min(users, batches*size), func(p scan.Progress) (string, error) {
		a, err := catalog.Measure(b.Context(), meter.New(), s, tenant, catalog.Question{Meter: "users", Progress: p}, h.Now)
		if err != nil {
			return "", err
		}
		return a.Rows[0].Value().Num.String(), nil
	})
}

// liveHeap is in MiB.
func liveHeap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / (1 << 20)
}

// BenchmarkCompany repeats the usual reports, each time after a new call.
func BenchmarkCompany(b *testing.B) {
	for _, people := range []int{300, 3000} {
		c := newCompany(b, people)
		for name, q := range c.reports() {
			b.Run(name+"/"+strconv.Itoa(people), func(b *testing.B) {
				c.ask(q)
				for b.Loop() {
					b.StopTimer()
					c.call(0)
					b.StartTimer()
					c.ask(q)
				}
			})
		}
	}
}
