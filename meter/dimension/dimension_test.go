package dimension

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

var pages = []verify.Quantity{{Meter: "pages", N: 1}}

func mapOf(dims []kind.Dim) map[string]string {
	m := make(map[string]string)
	for _, d := range dims {
		m[d.Name] = d.Value
	}
	return m
}

// Whatever is declared, the body has exactly the declared values, and nothing is lost or unmarked.
func TestSplitLogsOnlyDeclaredDimensions(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		var dims []kind.Dim
		before, after, want := Declared{}, Declared{}, map[string]string{}
		for i := range random.IntN(kind.MaxDims + 1) {
			d := kind.Dim{Name: fmt.Sprint("d", i), Value: fmt.Sprintf("<value é\x00 %d>", i)}
			dims = append(dims, d)
			meter := []string{EveryEvent, "pages", "another"}[random.IntN(3)]
			if before[meter] = append(before[meter], d.Name); meter != "another" {
				want[d.Name] = d.Value
			}
			if random.IntN(2) == 0 {
				after["pages"] = append(after["pages"], d.Name)
			}
		}
		logged, addendum := before.Split(pages, dims)
		if _, err := (kind.UsageBody{Quantities: pages, Dims: logged}).Encode(); err != nil {
			t.Fatal(err)
		}
		got := mapOf(logged)
		delete(got, kind.DimOmitted)
		if !maps.Equal(got, want) {
			t.Fatalf("logged %v, want %v", got, want)
		}
		for _, d := range dims {
			_, declared := want[d.Name]
			if marked := kind.Omitted(logged, d.Name); marked == declared || !declared && FromAddendum(addendum)[d.Name] != d.Value {
				t.Fatalf("%s is declared: %t, marked: %t, and the addendum is %s", d.Name, declared, marked, addendum)
			}
		}
		if retry, _ := after.Split(pages, dims); !Agree(mapOf(logged), mapOf(retry)) {
			t.Fatalf("%v and %v do not agree, but are of one event", logged, retry)
		}
	}
}

func TestSplit(t *testing.T) {
	call := []verify.Quantity{{Meter: kind.TokensInput, N: 1}}
	for _, tt := range []struct {
		quantities []verify.Quantity
		name       string
		logged     bool
	}{
		{call, kind.DimModel, true}, {call, kind.DimServiceTier, true}, {call, "user", false}, {pages, kind.DimModel, false},
		{[]verify.Quantity{{Meter: "tool_calls"}}, "server", true},
		{pages, "creto.negative.pages", true}, {pages, "creto.negative.ada", false}, {pages, "creto.email", false},
	} {
		if _, addendum := Declared(nil).Split(tt.quantities, []kind.Dim{{Name: tt.name, Value: "1"}}); (addendum == nil) != tt.logged {
			t.Errorf("%s of %v: got the addendum %q, want it logged: %t", tt.name, tt.quantities, addendum, tt.logged)
		}
	}
	first, _ := Declared{"pages": {"zone"}}.Split(pages, []kind.Dim{{Name: "zone", Value: "a"}, {Name: "email", Value: "b"}})
	if second, _ := Declared(nil).Split(pages, first); len(second) != 1 || !kind.Omitted(second, "zone") || !kind.Omitted(second, "email") {
		t.Errorf("got %v after two splits, want one marker for both names", second)
	}
	if Agree(mapOf(first), map[string]string{"zone": "b", "email": "b"}) || Agree(mapOf(first), map[string]string{"zone": "a", "tier": "c"}) {
		t.Error("events with other dimensions agree")
	}
}

func TestSplitterReadsBeforeItOmits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cache Cache
		var declared Declared
		var failure error
		// split returns the logged names of two events in one request, and how often that read.
		split := func(name string) string {
			reads := 0
			s := Splitter{Cache: &cache, Read: func() (Declared, error) {
				reads++
				cache.Store(declared)
				return declared, failure
			}}
			var logged []kind.Dim
			for range 2 {
				var err error
				if logged, _, err = s.Split(pages, []kind.Dim{{Name: name}}); err != nil {
					return err.Error()
				}
			}
			return fmt.Sprint(strings.Join(slices.Collect(maps.Keys(mapOf(logged))), ","), " ", reads)
		}
		check := func(got, want string) {
			t.Helper()
			if got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		check(split("zone"), "creto.omitted 1")
		declared = Declared{"pages": {"zone"}}
		check(split("zone"), "zone 1")
		check(split("zone"), "zone 0")
		declared = nil
		time.Sleep(trustFor)
		check(split("zone"), "creto.omitted 1")
		failure = errors.New("away")
		check(split("zone"), "away")
	})
}

func FuzzFromAddendum(f *testing.F) {
	f.Add("email", "ada@example.org")
	f.Add(`{"dims":{"a":1}}`, "\"\\")
	f.Fuzz(func(t *testing.T, name, value string) {
		FromAddendum([]byte(name))
		dims := []kind.Dim{{Name: name, Value: value}}
		if _, err := (kind.UsageBody{Quantities: pages, Dims: dims}).Encode(); err != nil {
			return
		}
		if _, addendum := Declared(nil).Split(pages, dims); addendum != nil && !maps.Equal(FromAddendum(addendum), mapOf(dims)) {
			t.Errorf("got %s, want %q=%q", addendum, name, value)
		}
	})
}
