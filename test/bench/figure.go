package main

import (
	"fmt"
	"slices"
)

// Figure is one line of the table.
type Figure struct {
	Name   string  `json:"name"`
	Value  float64 `json:"value"`
	Unit   string  `json:"unit"`
	Target string  `json:"target,omitempty"`
	OK     *bool   `json:"ok,omitempty"` // nil: no target
	// Expected means that a miss fails the run. Other targets are only printed.
	Expected bool               `json:"expected,omitempty"`
	More     map[string]float64 `json:"more,omitempty"`
	Note     string             `json:"note,omitempty"`

	Limit      float64 `json:"limit,omitempty"`       // the target
	UpperLimit bool    `json:"upper_limit,omitempty"` // lower values are better
}

// ratioFigure reports the median of the rounds' ratios, their range, and the median of each side.
func ratioFigure(name, unit string, measured, base []float64) Figure {
	ratios := make([]float64, len(base))
	for i := range ratios {
		ratios[i] = measured[i] / base[i]
	}
	more := map[string]float64{unit: median(measured), "base_" + unit: median(base), "min": slices.Min(ratios), "max": slices.Max(ratios)}
	return Figure{Name: name, Value: median(ratios), Unit: "x", More: more}
}

// column returns one value of each round.
func column[T any](rounds []T, value func(T) float64) []float64 {
	values := make([]float64, len(rounds))
	for i, r := range rounds {
		values[i] = value(r)
	}
	return values
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// atLeast, atMost and below are the kinds of targets.
func atLeast(f Figure, target float64) Figure {
	ok := f.Value >= target
	f.OK, f.Target, f.Limit = &ok, fmt.Sprintf("≥ %g %s", target, f.Unit), target
	return f
}

func atMost(f Figure, target float64) Figure {
	ok := f.Value <= target
	f.OK, f.Target, f.Limit, f.UpperLimit = &ok, fmt.Sprintf("≤ %g %s", target, f.Unit), target, true
	return f
}

func below(f Figure, target float64) Figure {
	ok := f.Value < target
	f.OK, f.Target, f.Limit, f.UpperLimit = &ok, fmt.Sprintf("< %g %s", target, f.Unit), target, true
	return f
}

// expected makes a missed target fail the run.
func expected(f Figure) Figure {
	f.Expected = true
	return f
}

func (b *bench) add(f Figure) {
	b.report.Figures = append(b.report.Figures, f)
	mark := " "
	if f.OK != nil {
		mark = map[bool]string{true: "✓", false: "✗"}[*f.OK]
	}
	fmt.Fprintf(b.out, "%s %-44s %12.3f %-10s", mark, f.Name, f.Value, f.Unit)
	if f.Target != "" {
		label := "goal"
		if f.Expected {
			label = "target"
		}
		fmt.Fprintf(b.out, " (%s %s)", label, f.Target)
	}
	keys := make([]string, 0, len(f.More))
	for k := range f.More {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	for _, k := range keys {
		fmt.Fprintf(b.out, "  %s=%.3f", k, f.More[k])
	}
	if f.Note != "" {
		fmt.Fprintf(b.out, "  %s", f.Note)
	}
	fmt.Fprintln(b.out)
}
