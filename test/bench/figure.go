package main

import (
	"fmt"
	"maps"
	"slices"
)

// Figure is one line of the table.
type Figure struct {
	Name  string             `json:"name"`
	Value float64            `json:"value"`
	Unit  string             `json:"unit"`
	More  map[string]float64 `json:"more,omitempty"`
	Note  string             `json:"note,omitempty"`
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

func (b *bench) add(f Figure) {
	b.report.Figures = append(b.report.Figures, f)
	fmt.Fprintf(b.out, "  %-50s %12.3f %-10s", f.Name, f.Value, f.Unit)
	for _, k := range slices.Sorted(maps.Keys(f.More)) {
		fmt.Fprintf(b.out, "  %s=%.3f", k, f.More[k])
	}
	if f.Note != "" {
		fmt.Fprintf(b.out, "  %s", f.Note)
	}
	fmt.Fprintln(b.out)
}
