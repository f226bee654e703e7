package main

import (
	"encoding/json"
	"fmt"
	"html"
	"math"
	"os"
	"strings"
)

// The chart's layout, in pixels. The axis is logarithmic, and the target is at chartTarget.
const (
	chartWidth  = 860
	chartLabels = 320
	chartTarget = 560
	chartOctave = 100
	chartTop    = 56
	chartRow    = 28
)

// margin returns by what factor a value beats the figure's target. Below 1, it misses.
func (f Figure) margin(value float64) float64 {
	if f.UpperLimit {
		return f.Limit / max(value, 0) // noise can make a difference negative
	}
	return value / f.Limit
}

// chartReports writes one chart of the reports that earlier runs saved with -o.
func chartReports(path string, reports []string) error {
	var figures []Figure
	for _, name := range reports {
		text, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		var report Report
		if err := json.Unmarshal(text, &report); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		figures = append(figures, report.Figures...)
	}
	return os.WriteFile(path, []byte(chart(figures)), 0o644)
}

// chart draws every figure that has a target and a range as an SVG bar.
func chart(figures []Figure) string {
	x := func(margin float64) float64 {
		return min(max(chartTarget+chartOctave*math.Log2(margin), chartLabels), chartWidth-70)
	}
	var bars strings.Builder
	y := chartTop
	for _, f := range figures {
		if _, hasRange := f.More["min"]; !hasRange || f.OK == nil {
			continue
		}
		end, color := x(f.margin(f.Value)), "#2f7d4f"
		if !*f.OK {
			color = "#c2571a"
		}
		fmt.Fprintf(&bars, `<text x="%d" y="%d" text-anchor="end">%s</text>`+"\n", chartLabels-10, y+13, html.EscapeString(f.Name))
		fmt.Fprintf(&bars, `<rect x="%.0f" y="%d" width="%.0f" height="18" fill="%s"/>`+"\n", min(end, chartTarget), y, max(math.Abs(end-chartTarget), 1), color)
		fmt.Fprintf(&bars, `<path d="M%.0[1]f %[3]dv8m0-4H%.0[2]fm0-4v8" stroke="#222" fill="none"/>`+"\n", x(f.margin(f.More["min"])), x(f.margin(f.More["max"])), y+5)
		fmt.Fprintf(&bars, `<text x="%d" y="%d" text-anchor="end" fill="%s">%.2f×</text>`+"\n", chartWidth-12, y+13, color, f.margin(f.Value))
		y += chartRow
	}
	var svg strings.Builder
	fmt.Fprintf(&svg, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %[1]d %[2]d" width="%[1]d" font-family="sans-serif" font-size="13" fill="#222">
<rect width="%[1]d" height="%[2]d" fill="#fff"/>
<text x="%[3]d" y="22" text-anchor="middle" font-weight="bold">Result relative to target (right is better)</text>
`, chartWidth, y+8, chartTarget)
	for i, label := range []string{"¼", "½", "target", "2×", "4×"} {
		at := chartTarget + (i-2)*chartOctave
		fmt.Fprintf(&svg, `<text x="%[1]d" y="%[2]d" text-anchor="middle">%[3]s</text><path d="M%[1]d %[4]dV%[5]d" stroke="#ccc"/>`+"\n", at, chartTop-12, label, chartTop-6, y)
	}
	return svg.String() + bars.String() + "</svg>\n"
}
