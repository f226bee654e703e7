package changereview

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	meterkind "github.com/creto-systems/creto/meter/kind"
)

// detail returns what the count of a group would hide, or "".
func (d *describer) detail(g group) string {
	switch g[0].body.(type) {
	case *meterkind.QuotaBody:
		return d.limitsDetail(g)
	case *meterkind.ImportBody:
		return d.importsDetail(g)
	case *meterkind.InvoiceBody, *meterkind.MoveBody, *meterkind.CollectBody:
		return d.invoicesDetail(g)
	case *meterkind.CallSettleBody:
		return d.resolutionsDetail(g)
	}
	return ""
}

// limitsDetail gives the largest limit of each meter and period, and counts those that change options
// or refuse nothing.
func (d *describer) limitsDetail(g group) string {
	largest := make(map[string]*meterkind.QuotaBody)
	var otherOptions, raised, unenforced uint64
	for _, it := range g {
		b := it.body.(*meterkind.QuotaBody)
		if b.Mode == meterkind.Remove {
			continue
		}
		key := b.Meter + " " + b.Period.Span(b.Last)
		if largest[key] == nil || b.Limit > largest[key].Limit {
			largest[key] = b
		}
		if it.oldLimit != nil && optionChanges(it.oldLimit, b) != "" {
			otherOptions++
		}
		if it.raised > 0 {
			raised++
		}
		if !refuses(b) {
			unenforced++
		}
	}
	if len(largest) == 0 {
		return ""
	}
	var limits []string
	for _, key := range slices.Sorted(maps.Keys(largest))[:min(len(largest), maxNamed)] {
		limits = append(limits, d.limitText(largest[key]))
	}
	text := "Up to " + someOf(limits, len(largest)) + "."
	if otherOptions > 0 {
		text += " Alerts or other options change for " + number(otherOptions) + " of them."
	}
	if raised > 0 {
		text += " Temporary raises end for " + number(raised) + " of them."
	}
	if unenforced > 0 {
		text += " Usage can exceed " + number(unenforced) + " of them."
	}
	return text
}

func (d *describer) importsDetail(g group) string {
	totals := make(map[string]uint64)
	first, last := int64(math.MaxInt64), int64(math.MinInt64)
	for _, it := range g {
		b := it.body.(*meterkind.ImportBody)
		first = min(first, b.Time)
		last = max(last, b.Time)
		for meter, n := range b.Quantities {
			totals[meter] = min(totals[meter], math.MaxUint64-n) + n
		}
	}
	var amounts []string
	for _, meter := range slices.Sorted(maps.Keys(totals))[:min(len(totals), maxNamed)] {
		amounts = append(amounts, either(totals[meter] == math.MaxUint64, "at least ", "")+d.quantity(totals[meter], meter))
	}
	return "The records add up to " + cmp.Or(someOf(amounts, len(totals)), "nothing") + ", from " + minuteText(first) + " to " + minuteText(last) +
		". An import cannot be reversed."
}

// optionChanges ends a limit's sentence with the options that its text does not show, and that change.
func optionChanges(old, b *meterkind.QuotaBody) string {
	var removed, changed []string
	note := func(name string, same, stays bool) {
		switch {
		case same:
		case stays:
			changed = append(changed, name)
		default:
			removed = append(removed, name)
		}
	}
	note("alerts", slices.Equal(old.Thresholds, b.Thresholds), len(b.Thresholds) > 0)
	note("first day of the month", max(old.Anchor, 1) == max(b.Anchor, 1), true)
	note("end of observation", old.Until == b.Until, b.Until != 0)
	note("burst", old.Burst == b.Burst, b.Burst != 0)
	note("carry-over", old.Carry == b.Carry || old.Carry != nil && b.Carry != nil && *old.Carry == *b.Carry, b.Carry != nil)
	note("allowance for outages", old.Beyond == b.Beyond, b.Beyond != 0)
	var text strings.Builder
	if len(removed) > 0 {
		text.WriteString("; remove its " + someOf(removed, len(removed)))
	}
	if len(changed) > 0 {
		text.WriteString("; set its " + someOf(changed, len(changed)))
	}
	return text.String()
}
