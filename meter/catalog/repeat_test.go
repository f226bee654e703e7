package catalog

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// importWorld has a recurring meter and a plain one, which both count the quantity n.
type importWorld struct {
	*ledgertest.Fixture
	meter *meter.Meter
	past  int64
}

func newImportWorld(t *testing.T, active uint32) *importWorld {
	m := meter.New()
	f := ledgertest.NewWith(t, ledgertest.Options{Level: active, Kinds: slices.Concat(New().Kinds(), m.Kinds()), Config: func(c *ledger.Config) {
		c.Tree = func(v ledger.View) registry.Tree { return meter.Tree{View: v} }
	}})
	w := &importWorld{f, m, f.Now - int64(48*time.Hour)}
	for name, recurring := range map[string]bool{"level": true, "sum": false} {
		w.Accepted(w.Submit(w.event(kind.MeterDefine, kind.MeterBody{Name: name, Version: 1, Unit: "u", Aggregation: kind.Sum, Kind: kind.Usage, Property: "n", Recurring: recurring}))...)
	}
	return w
}

func (w *importWorld) event(name string, body any) ledgertest.Signed {
	s := w.Event(w.Authority, name, body)
	s.Event.Account = w.Tenant
	return s
}

func (w *importWorld) live(at int64, n uint64, dims ...kind.Dim) ledgertest.Signed {
	s := w.event(kind.Usage, kind.UsageBody{Quantities: []verify.Quantity{{Meter: "n", N: n}}, Dims: dims})
	s.Event.ClientTime = at
	return s
}

func (w *importWorld) importEvent(key byte, compared uint64, dims ...kind.Dim) ledger.EventResult {
	b := kind.ImportBody{Key: nhi.Digest{key}, Time: w.past, Quantities: map[string]uint64{"n": 10}, Dims: map[string]string{}, Compared: compared}
	for _, d := range dims {
		b.Dims[d.Name] = d.Value
	}
	return w.Submit(w.event(kind.ImportUsage, b))[0]
}

func (w *importWorld) wantTotal(want string) {
	w.T.Helper()
	s := w.Read()
	defer s.Close()
	tenant, err := s.Tenant(w.Tenant)
	if err != nil {
		w.T.Fatal(err)
	}
	for _, name := range []string{"level", "sum"} {
		a, err := Measure(w.T.Context(), w.meter, s, tenant, Question{Meter: name}, w.Now)
		if err != nil {
			w.T.Fatal(err)
		}
		if got, _ := a.Rows[0].Value().Decimal(0); got != want {
			w.T.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

func TestSignedCopyOfAnImportCountsOnce(t *testing.T) {
	w := newImportWorld(t, level.ImportedRepeats)
	var dims []kind.Dim
	for i := range kind.MaxDims {
		dims = append(dims, kind.Dim{Name: fmt.Sprint("d", i), Value: "x"})
	}
	w.Accepted(w.importEvent(1, 0, dims...), w.importEvent(2, 0, dims...))
	// Another time, amount or dimension is another event. The copies follow in the same run.
	w.Accepted(w.SubmitBatch(w.live(w.past+1, 10, dims...), w.live(w.past, 1, dims...), w.live(w.past, 10, dims[1:]...), w.live(w.past, 10, dims...), w.live(w.past, 10, dims...))...)
	w.wantTotal("41")
	w.Accepted(w.Submit(w.live(w.past, 10, dims...))...) // each import has one copy
	w.wantTotal("51")
	w.Accepted(w.Submit(w.live(w.Now, 100, kind.Dim{Name: kind.DimImported, Value: "1"}))...) // only a node can say that
	w.wantTotal("151")
}

func TestImportIsRefusedAfterALateEventThatWasNotCompared(t *testing.T) {
	w := newImportWorld(t, level.ImportedRepeats)
	otherDay := w.past - int64(24*time.Hour)
	results := w.SubmitBatch(w.live(w.past, 1), w.live(w.past, 1), w.live(w.past, 10), w.live(otherDay, 1), w.live(w.Now, 1))
	w.Accepted(results...)
	w.Want(verify.OutcomeConflict, w.importEvent(1, results[2].Index))
	w.Accepted(w.importEvent(1, results[2].Index+1))
}

func TestImportsAreNotPairedBelowLevel9(t *testing.T) {
	w := newImportWorld(t, level.ImportedRepeats-1)
	w.Accepted(w.Submit(w.live(w.past, 1))...)
	w.Want(verify.OutcomeInvalid, w.importEvent(1, 99))
	w.Accepted(w.importEvent(1, 0))
	w.Accepted(w.Submit(w.live(w.past, 10))...)
	w.wantTotal("21")
}
