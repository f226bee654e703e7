package catalog

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

// A meter of events from outside is measured by the quantity of its own name, which they were recorded with.
func TestMetersOfOtherSystems(t *testing.T) {
	f := newFixture(t)
	paid := []kind.Filter{{Dimension: "plan", Values: []string{"pro"}}}
	for _, b := range []kind.MeterBody{
		{Name: "tokens", Kind: "prompt", Property: "n", Aggregation: kind.Sum, Filters: paid},
		{Name: "prompts", Kind: "prompt", Aggregation: kind.Count},
		{Name: "users", Kind: "prompt", Property: "user", Aggregation: kind.UniqueCount, Filters: paid},
		{Name: "prompt", Kind: "chat", Aggregation: kind.Count},
		{Name: "direct", Kind: kind.Usage, Property: "n", Aggregation: kind.Sum},
		{Name: "gone", Kind: "prompt", Aggregation: kind.Count},
		{Name: "accounts", Kind: kind.Account, Aggregation: kind.Count},
		{Name: "voids", Kind: "system.void", Aggregation: kind.Count},
	} {
		b.Version, b.Unit = 1, "x"
		f.Accepted(f.Submit(f.Event(f.Authority, kind.MeterDefine, b))...)
	}
	f.Accepted(f.Submit(f.Event(f.Authority, kind.MeterRetire, kind.RetireBody{Name: "gone", Version: 1}))...)
	for _, b := range []kind.UsageBody{
		{Quantities: []verify.Quantity{{Meter: "prompts", N: 1}, {Meter: "tokens", N: 7}, {Meter: "users", N: 1}}, Dims: []kind.Dim{{Name: "plan", Value: "pro"}, {Name: "user", Value: "a"}}},
		{Quantities: []verify.Quantity{{Meter: "prompts", N: 1}}, Dims: []kind.Dim{{Name: "plan", Value: "free"}, {Name: "user", Value: "b"}}},
		{Quantities: []verify.Quantity{{Meter: "tokens", N: 5}}}, // reported by the meter's name
		{Quantities: []verify.Quantity{{Meter: "other", N: 5}}, Dims: []kind.Dim{{Name: "user", Value: "c"}}},
	} {
		e := f.Event(f.Authority, kind.Usage, b)
		e.Event.Account = f.Tenant
		f.Accepted(f.Submit(e)...)
	}
	for name, want := range map[string]string{"tokens": "=12/2", "prompts": "=2/2", "users": "=1/1"} {
		for _, most := range []uint64{0, MaxLeaves} { // by sums where they say it, and by events
			if got, err := ask(t, f, Question{Meter: name, most: most}); err != nil || got != want {
				t.Errorf("%s: got %q, %v, want %q", name, got, err, want)
			}
		}
	}
	s := f.Read()
	defer s.Close()
	tenant, err := s.Tenant(f.Tenant)
	if err != nil {
		t.Fatal(err)
	}
	v, err := s.View(tenant)
	if err != nil {
		t.Fatal(err)
	}
	got := make(map[string][]string)
	for code, list := range Sources(s, v) {
		for _, d := range list {
			if !d.Standard {
				got[code] = append(got[code], d.Name)
			}
		}
	}
	want := map[string][]string{
		"prompt": {"prompts", "tokens", "users"}, "chat": {"prompt"}, "prompts": {"prompts"}, "tokens": {"tokens"}, "users": {"users"}, "direct": {"direct"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("sources (-want +got):\n%s", diff)
	}
}
