package reconcile

import (
	"time"

	"github.com/creto-systems/creto/evidence/modelcall"
)

// Gap sums the findings that a restore can explain. They still count as findings, and neither the
// CSV file nor the recorded event marks them, because a pack repeats both.
type Gap struct {
	modelcall.Gap
	Rows uint64 `json:"rows"`
	// Cost is what the provider states beyond Creto's figures, by currency. The key is empty if the
	// files name none. It lacks the Unpriced rows.
	Cost     map[string]string `json:"cost"`
	Unpriced uint64            `json:"unpriced_rows"`

	units map[string]int64
}

func newGaps(found []modelcall.Gap) (gaps []Gap) {
	for _, g := range found {
		gaps = append(gaps, Gap{Gap: g, Cost: map[string]string{}, units: map[string]int64{}})
	}
	return gaps
}

// markGap counts what only the provider has for the time s, if that overlaps a gap. It returns the
// gap's entry, or 0.
func (r *report) markGap(s span, excess statement) uint64 {
	for i := range r.Gaps {
		g := &r.Gaps[i]
		if s.end <= g.From.UnixNano() || s.start >= g.To.UnixNano() {
			continue
		}
		if g.Rows++; excess.priced {
			g.units[excess.currency] += excess.cost
			g.Cost[excess.currency] = amountText(g.units[excess.currency], excess.currency)
		} else {
			g.Unpriced++
		}
		return g.Entry
	}
	return 0
}

// span returns the second in which a line's call started.
func (l *line) span() span { return span{l.time(), l.time() + int64(time.Second)} }

// excess returns what the provider states beyond Creto's total. Lost calls can only add to the
// provider's side, so it reports false if any of its figures is lower, or none is higher.
func (r *dayRow) excess() (_ statement, ok bool) {
	p := r.provider
	if p.priced && p.currency != "" && r.currency != "" && p.currency != r.currency {
		return p, false
	}
	lower := p.tokens && (p.output < r.low.output || p.prompt() < r.low.input) ||
		p.priced && p.cost <= r.low.cost-r.rounding
	higher := p.tokens && (p.output > r.high.output || p.prompt() > r.high.prompt()) ||
		p.priced && p.cost > r.high.cost
	p.cost = max(0, p.cost-r.creto.cost)
	return p, higher && !lower
}
