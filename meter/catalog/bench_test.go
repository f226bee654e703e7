package catalog

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
)

// BenchmarkMeasure says what one event costs that a question reads.
func BenchmarkMeasure(b *testing.B) {
	f := ledgertest.NewWith(b, ledgertest.Options{Level: level.MeterCatalog, Kinds: append(meter.New().Kinds(), New().Kinds()...)})
	const batches, size = 10, 500
	for range batches {
		events := make([]ledgertest.Signed, size)
		for i := range events {
			events[i] = f.Event(f.Authority, kind.Usage, kind.UsageBody{
				Quantities: []verify.Quantity{{Meter: "tok", N: 5}}, Dims: []kind.Dim{{Name: "model", Value: string(rune('a' + i%20))}},
			})
			events[i].Event.Account = f.Tenant
		}
		f.SubmitBatch(events...)
		f.Advance(time.Minute)
	}
	s := f.Read()
	defer s.Close()
	tenant, err := s.Tenant(f.Tenant)
	if err != nil {
		b.Fatal(err)
	}
	for _, c := range []struct {
		name string
		q    Question
		rows int
	}{{"sums", Question{Meter: "tok"}, 1}, {"leaves", Question{Meter: "tok", most: MaxLeaves}, 1}, {"events", Question{Meter: "tok", GroupBy: []string{"model"}}, 20}} {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				a, err := Measure(b.Context(), meter.New(), s, tenant, c.q, f.Now)
				if err != nil || len(a.Rows) != c.rows {
					b.Fatalf("got %+v, %v, want %d rows", a, err, c.rows)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/(batches*size), "ns/event")
		})
	}
}
