package report

import (
	"strconv"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/price"
)

// Chart is a stacked bar chart and its data. Positions are percentages of the plot, so the SVG
// fits any width without scaling its text.
type Chart struct {
	Unit     string // hour, day or month
	Series   []Series
	Bars     []Bar
	BarWidth string
	XTicks   []Tick
	YTicks   []Tick
	// The average and the highest bar.
	Average, Peak Amount
	PeakLabel     string
	// Negative is set if a cost fell, as at a volume discount. Only the data has such values.
	Negative bool
}

// Series is the cost of one model, team, agent or product.
type Series struct {
	Name   string
	Color  int // from 1
	Amount Amount
}

// Bar is one interval, with a segment for each series.
type Bar struct {
	Label, X string
	Total    Amount
	Segments []Segment
}

// Segment is the cost of one series in one interval. Height is empty if it is not drawn.
type Segment struct {
	Series
	Y, Height string
}

// Tick is a label on an axis.
type Tick struct{ At, Label string }

// newChart lays out values, by interval and series. Intervals without values are in the future.
func newChart(unit, currency string, intervals []interval, series []string, values [][]price.Decimal) *Chart {
	c := &Chart{Unit: unit}
	var highest, peak price.Decimal
	for _, bar := range values {
		var height price.Decimal
		for _, v := range bar {
			height = height.Add(price.Max(v, price.Decimal{}))
		}
		highest = price.Max(highest, height)
	}
	step := tickStep(highest)
	var top price.Decimal
	for top.Less(highest) {
		top = top.Add(step)
	}
	for v := (price.Decimal{}); !top.Less(v); v = v.Add(step) {
		c.YTicks = append(c.YTicks, Tick{percent(top.Sub(v), top), tickLabel(v)})
	}
	slot := 100 / float64(len(intervals))
	position := func(slots float64) string { return strconv.FormatFloat(slots*slot, 'f', 2, 64) }
	c.BarWidth = position(0.72)
	every := (len(intervals) + 3) / 4 // four labels fit a phone
	for i := every / 2; i < len(intervals); i += every {
		c.XTicks = append(c.XTicks, Tick{position(float64(i) + 0.5), intervals[i].tick})
	}
	totals := make([]price.Decimal, len(series))
	for i, row := range values {
		sum := price.Sum(row...)
		bar := Bar{Label: intervals[i].label, X: position(float64(i) + 0.14), Total: NewAmount(sum, currency)}
		var stacked price.Decimal
		for k, name := range series {
			v := row[k]
			segment := Segment{Series: Series{name, seriesColor(k), NewAmount(v, currency)}}
			if v.Sign() > 0 {
				stacked = stacked.Add(v)
				segment.Y, segment.Height = percent(top.Sub(stacked), top), percent(v, top)
			}
			c.Negative = c.Negative || v.Sign() < 0
			bar.Segments, totals[k] = append(bar.Segments, segment), totals[k].Add(v)
		}
		if c.Bars = append(c.Bars, bar); i == 0 || peak.Less(sum) {
			c.PeakLabel, peak = bar.Label, sum
		}
	}
	for k, name := range series {
		c.Series = append(c.Series, Series{name, seriesColor(k), NewAmount(totals[k], currency)})
	}
	c.Peak = NewAmount(peak, currency)
	c.Average = NewAmount(price.Sum(totals...).Quo(price.Int(int64(max(1, len(values))))), currency)
	return c
}

// seriesColor returns the color of the series at an index. The sum of the smallest is gray.
func seriesColor(index int) int {
	const gray = 8
	if index >= maxSeries {
		return gray
	}
	return index + 1
}

// tickStep returns the smallest of 1, 2 or 5 times a power of ten that reaches highest in five steps.
func tickStep(highest price.Decimal) price.Decimal {
	for power := price.MustParse("1e-12"); ; power = power.Mul(price.Int(10)) {
		for _, factor := range []int64{1, 2, 5} {
			if step := power.Mul(price.Int(factor)); !step.Mul(price.Int(5)).Less(highest) {
				return step
			}
		}
	}
}

func tickLabel(v price.Decimal) string {
	if million := price.Int(1_000_000); !v.Less(million) {
		return invoice.Grouped(v.Quo(million).String()) + "M"
	}
	return invoice.Grouped(v.String())
}
