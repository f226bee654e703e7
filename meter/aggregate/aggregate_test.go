package aggregate

import (
	"fmt"
	"math"
	"math/big"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/creto-systems/creto/meter/kind"
)

func TestAggregate(t *testing.T) {
	const hour = int64(time.Hour)
	level := func(at float64, n int) Sample {
		s := Sample{Time: int64(at * float64(hour)), N: uint64(max(n, -n)), Remove: n < 0}
		s.Index = uint64(s.Time)
		return s
	}
	values := []Sample{{Index: 1, N: 5, Key: "a"}, {Index: 2, N: 12, Key: "b"}, {Index: 3, N: 3, Key: "a"}, {Index: 4, N: 7, Key: "b", Remove: true}}
	for _, c := range []struct {
		name    string
		of      kind.Aggregation
		scale   uint8
		samples []Sample
		want    string
		inexact bool
	}{
		{"sum", kind.Sum, 0, values, "27", false},
		{"sum at a scale", kind.Sum, 3, values, "0.027", false},
		{"sum of the largest", kind.Sum, 0, []Sample{{N: math.MaxInt64}, {N: math.MaxInt64}, {N: math.MaxInt64}}, "27670116110564327421", false},
		{"count", kind.Count, 0, values, "4", false},
		{"max", kind.Max, 1, values, "1.2", false},
		{"latest", kind.Latest, 0, values, "7", false},
		{"average", kind.Average, 0, values, "6.75", false},
		{"average without an end", kind.Average, 0, values[:3], "6.666666666666666666666667", true},
		{"unique", kind.UniqueCount, 0, values, "1", false},
		// August has 744 hours. The figures are those of peers for the same changes.
		{"level", kind.WeightedSum, 0, []Sample{level(0, 2), level(1, 3), level(1.5, 1), level(2, -4), level(4, -2), level(5, 10), level(5.5, -10)}, "0.022177419354838709677419", true},
		{"level from the start", kind.WeightedSum, 0, []Sample{level(0, 1000)}, "1000", false},
		{"level from before", kind.WeightedSum, 0, []Sample{level(-40, 1000)}, "1000", false},
		{"level below zero", kind.WeightedSum, 0, []Sample{level(372, -3)}, "-1.5", false},
		{"nothing", kind.Average, 0, nil, "0", false},
		{"no maximum", kind.Max, 0, nil, "0", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := New(c.of, 0, 744*hour)
			for _, s := range c.samples {
				a.Add(s)
			}
			if got, exact := a.Value().Decimal(c.scale); got != c.want || exact == c.inexact {
				t.Errorf("got %s, exact %t, want %s, exact %t", got, exact, c.want, !c.inexact)
			}
		})
	}
}

// Beyond its bound a unique count says "at least", whichever way the values came together.
func TestUniqueCountIsBounded(t *testing.T) {
	a, b, whole := New(kind.UniqueCount, 0, 1), New(kind.UniqueCount, 0, 1), New(kind.UniqueCount, 0, 1)
	for i := range uint64(MaxUnique + 1) {
		s := Sample{Index: i + 1, Key: fmt.Sprint(i)}
		if whole.Add(s); i%2 == 0 {
			a.Add(s)
		} else {
			b.Add(s)
		}
		if i == MaxUnique-1 {
			if v := whole.Value(); v.AtLeast || v.Num.Uint64() != MaxUnique {
				t.Errorf("at the bound: got %s, at least %t, want exactly %d", v.Num, v.AtLeast, MaxUnique)
			}
		}
	}
	a.Merge(b)
	for name, v := range map[string]Value{"whole": whole.Value(), "merged": a.Value()} {
		if _, exact := v.Decimal(0); !v.AtLeast || exact || v.Num.Uint64() != MaxUnique+1 {
			t.Errorf("%s: got %s, at least %t, want at least %d", name, v.Num, v.AtLeast, MaxUnique+1)
		}
	}
}

// Values that are there no longer are none that "at least" may count.
func TestUniqueCountOfWhatIsGone(t *testing.T) {
	a, b := New(kind.UniqueCount, 0, 1), New(kind.UniqueCount, 0, 1)
	const left = 3
	for i := range uint64(MaxUnique + 1) {
		a.Add(Sample{Index: 2*i + 1, Key: fmt.Sprint(i)})
		if i >= left {
			b.Add(Sample{Index: 2*i + 2, Key: fmt.Sprint(i), Remove: true})
		}
	}
	a.Merge(b)
	if v := a.Value(); !v.AtLeast || v.Num.Uint64() != left {
		t.Errorf("got %s, at least %t, want at least %d", v.Num, v.AtLeast, left)
	}
}

// However samples are dealt out and in whatever order they come: merged they are what they are together, and that is what the plain
// definition gives.
func TestAggregatesMerge(t *testing.T) {
	const from, to = 100, 1100
	rapid.Check(t, func(t *rapid.T) {
		of := rapid.SampledFrom(kind.Aggregations()).Draw(t, "aggregation")
		times := rapid.SliceOfNDistinct(rapid.Int64Range(0, to-1), 0, 20, rapid.ID).Draw(t, "times")
		slices.Sort(times)
		samples := make([]Sample, len(times))
		for i, at := range times {
			samples[i] = Sample{
				Index: uint64(i + 1), Time: at, N: rapid.Uint64Range(0, math.MaxInt64).Draw(t, "n"),
				Key: rapid.SampledFrom([]string{"a", "b", "c", "d"}).Draw(t, "key"), Remove: rapid.Bool().Draw(t, "remove"),
			}
		}
		parts := []*Aggregate{New(of, from, to), New(of, from, to), New(of, from, to)}
		for _, s := range rapid.Permutation(samples).Draw(t, "order") {
			parts[rapid.IntRange(0, 2).Draw(t, "part")].Add(s)
		}
		parts[1].Merge(parts[2])
		parts[0].Merge(parts[1])
		got, want := parts[0].Value(), naive(of, samples, from, to)
		if new(big.Rat).SetFrac(got.Num, got.Den).Cmp(want) != 0 || parts[0].Count() != uint64(len(samples)) {
			t.Fatalf("%s of %+v: got %s/%s of %d, want %s", of, samples, got.Num, got.Den, parts[0].Count(), want)
		}
	})
}

// naive is what each aggregation means, over samples in their order.
func naive(of kind.Aggregation, samples []Sample, from, to int64) *big.Rat {
	n := func(s Sample) *big.Rat { return new(big.Rat).SetInt(new(big.Int).SetUint64(s.N)) }
	sum, most, there := new(big.Rat), new(big.Rat), make(map[string]bool)
	level, area := new(big.Rat), new(big.Rat)
	for i, s := range samples {
		sum.Add(sum, n(s))
		if n(s).Cmp(most) > 0 {
			most = n(s)
		}
		there[s.Key] = !s.Remove
		if s.Remove {
			level.Sub(level, n(s))
		} else {
			level.Add(level, n(s))
		}
		until := to
		if i+1 < len(samples) {
			until = samples[i+1].Time
		}
		held := max(until, from) - max(s.Time, from)
		area.Add(area, new(big.Rat).Mul(level, new(big.Rat).SetInt64(held)))
	}
	switch of {
	case kind.Sum:
		return sum
	case kind.Count:
		return new(big.Rat).SetInt64(int64(len(samples)))
	case kind.Max:
		return most
	case kind.UniqueCount:
		count := new(big.Rat)
		for _, is := range there {
			if is {
				count.Add(count, big.NewRat(1, 1))
			}
		}
		return count
	case kind.WeightedSum:
		return area.Quo(area, new(big.Rat).SetInt64(to-from))
	}
	if len(samples) == 0 {
		return sum
	}
	if of == kind.Latest {
		return n(samples[len(samples)-1])
	}
	return sum.Quo(sum, new(big.Rat).SetInt64(int64(len(samples))))
}
