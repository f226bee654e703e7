package reconcile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/evidence/reconcile/providerfile"
	"github.com/creto-systems/creto/meter/kind"
)

// totalKey identifies the lines that overlapping files repeat.
type totalKey struct {
	start, end         int64
	model, item, scope string
	columns
}

type total struct {
	usage
	file, line int
	lines      int64
	service    string
	skipped    bool  // a charge of a model service that cannot be compared
	usd        int64 // the cost in USD, if it is in another currency
	noUSD      bool  // some line does not state that
}

type totalTable map[totalKey]*total

func totalKeyOf(r *providerfile.Record) totalKey {
	return totalKey{r.Start.UnixNano(), r.End.UnixNano(), r.Model, r.Item, r.Scope, statementOf(r).columns}
}

func (t totalTable) add(file int, r *providerfile.Record) {
	s, key := statementOf(r), totalKeyOf(r)
	if t[key] == nil {
		t[key] = &total{file: file, line: r.Line, service: r.Service, skipped: r.Skip != ""}
	}
	t[key].usage = t[key].plus(s.usage)
	t[key].usd += r.USD
	t[key].noUSD = t[key].noUSD || r.USD == 0 && r.Cost != 0
	t[key].lines++
}

// merge adds another export's totals and counts the repeated lines. Of two versions of a total it
// keeps the larger, which was exported later in the day. It returns the smaller ones, each with the
// total that replaces it.
func (t totalTable) merge(file totalTable, skipped skipTable) (replaced [][2]*total) {
	size := func(n *total) int64 { return n.prompt() + n.output + max(n.cost, -n.cost) }
	for key, next := range file {
		dropped := next
		if old := t[key]; old == nil || size(next) > size(old) {
			t[key], dropped = next, old
		}
		if dropped != nil {
			skipped.add(skipRepeated, dropped.service, dropped.lines, statement{dropped.usage, key.columns})
		}
		if dropped != nil && dropped.usage != t[key].usage {
			replaced = append(replaced, [2]*total{dropped, t[key]})
		}
	}
	return replaced
}

// describeReplaced names the rows that were taken for an earlier export of another row. The exports of
// two organizations look the same.
func (p *records) describeReplaced() (lines []string) {
	const maxNamed = 20
	slices.SortFunc(p.replaced, func(a, b [2]*total) int {
		return cmp.Or(cmp.Compare(a[0].file, b[0].file), cmp.Compare(a[0].line, b[0].line))
	})
	for _, pair := range p.replaced[:min(len(p.replaced), maxNamed)] {
		lines = append(lines, fmt.Sprintf("%s line %d was left out as an earlier export of %s line %d",
			p.files[pair[0].file].Name, pair[0].line, p.files[pair[1].file].Name, pair[1].line))
	}
	if len(lines) > 0 {
		lines = append(lines, fmt.Sprintf("rows that were left out like this: %d; if the files are of different organizations, "+
			"reconcile each with its own --deployment", len(p.replaced)))
	}
	return lines
}

// span is a day, or a longer time for which a file has one total.
type span struct{ start, end int64 }

// spanOf widens a total of an hour or a minute to its day.
func (p *records) spanOf(key totalKey) span {
	if key.end-key.start >= int64(23*time.Hour) {
		return span{key.start, key.end}
	}
	start, end := p.day(key.start)
	return span{start, end}
}

// spans returns the spans of the totals in order.
func (p *records) spans() ([]span, error) {
	files := map[span]int{}
	for key, t := range p.totals {
		if !t.skipped {
			files[p.spanOf(key)] = max(files[p.spanOf(key)], t.file)
		}
	}
	spans := slices.SortedFunc(maps.Keys(files), func(a, b span) int { return cmp.Or(cmp.Compare(a.start, b.start), cmp.Compare(a.end, b.end)) })
	for i := 1; i < len(spans); i++ {
		if a, b := spans[i-1], spans[i]; b.start < a.end {
			return nil, fileError("%s has totals for %s, and %s for %s; export them with the same days and time zone",
				p.files[files[a]].Name, a, p.files[files[b]].Name, b)
		}
	}
	return spans, nil
}

func (s span) String() string {
	return utc(s.start).Format(time.RFC3339) + " to " + utc(s.end).Format(time.RFC3339)
}

// dayRow has both sides' totals of one model and span.
type dayRow struct {
	model    string
	item     string // names a charge without a model
	provider statement
	first    *total // nil if the files lack the row
	rounding int64  // of all lines' costs together
	lines    uint64
	usd      int64
	noUSD    bool

	// A provider can count a call that crosses midnight on either day, so its total can be anything
	// from low to high.
	creto, low, high usage
	currency         string
	open             int
	calls            int64 // each is rounded to a billionth
}

func (m *match) byDay(events source) error {
	spans, err := m.spans()
	if err != nil {
		return err
	}
	days, listed := map[span]map[string]*dayRow{}, map[string]bool{}
	byModel, allClaude := false, false
	for key, t := range m.totals {
		byModel = byModel || key.model != "" && !t.skipped
		allClaude = allClaude || key.model == providerfile.AllClaude && !t.skipped
	}
	keyOf := func(model string) string { return m.dayKey(model, allClaude) }
	row := func(s span, model, item string) *dayRow {
		if !byModel { // the export has one total for all models
			model, item = "", ""
		}
		if days[s] == nil {
			days[s] = map[string]*dayRow{}
		}
		key := keyOf(model) + item
		if days[s][key] == nil {
			days[s][key] = &dayRow{model: model, item: item}
		}
		return days[s][key]
	}
	inOrder := func(a, b totalKey) int {
		return cmp.Or(cmp.Compare(m.totals[a].file, m.totals[b].file), cmp.Compare(m.totals[a].line, m.totals[b].line), strings.Compare(fmt.Sprint(a), fmt.Sprint(b)))
	}
	for _, key := range slices.SortedFunc(maps.Keys(m.totals), inOrder) {
		t, s := m.totals[key], m.spanOf(key)
		if s.end <= m.body.From || s.start >= m.body.To {
			m.skipped.add(skipOutside, t.service, t.lines, statement{t.usage, key.columns})
			continue
		}
		if t.skipped {
			m.skipped.add(providerfile.SkipModelCharge, t.service+": "+key.item, t.lines, statement{t.usage, key.columns})
			continue
		}
		if s.start < m.body.From || s.end > m.body.To {
			return fileError("%s line %d is a total for %s, of which the period has only a part; choose whole days", m.files[t.file].Name, t.line, s)
		}
		var item string
		if key.model == "" && !m.v1 {
			item = t.service + ": " + cmp.Or(key.item, "no line item")
		}
		r, p := row(s, key.model, item), statement{t.usage, key.columns}
		if r.provider.priced && p.priced && r.provider.currency != p.currency {
			return fileError("%s line %d has %s, and another line for its day and model has %s", m.files[t.file].Name, t.line, p.currency, r.provider.currency)
		}
		r.provider = statement{r.provider.plus(p.usage), columns{
			r.provider.tokens || p.tokens, r.provider.cache || p.cache, r.provider.priced || p.priced, cmp.Or(r.provider.currency, p.currency),
		}}
		if r.first, listed[keyOf(key.model)] = cmp.Or(r.first, t), true; p.priced {
			r.rounding += t.lines * m.rounding[t.file].limit()
		}
		r.lines += uint64(t.lines)
		r.usd, r.noUSD = r.usd+t.usd, r.noUSD || t.noUSD
	}
	spanAt := func(at int64) span {
		if i, _ := slices.BinarySearchFunc(spans, at+1, func(s span, at int64) int { return cmp.Compare(s.end, at) }); i < len(spans) && spans[i].start <= at {
			return spans[i]
		}
		start, end := m.day(at)
		return span{start, end}
	}
	err = m.followCorrected(events, func(c *call) {
		starts := m.inPeriod(c.start)
		if !c.expected() || !starts && !m.inPeriod(c.end) {
			return
		}
		m.see(c, listed[keyOf(c.model())] || !byModel && m.providers[""])
		first, last := spanAt(c.start), spanAt(c.end)
		switch {
		case !m.compares(c):
			m.Counts.OtherCalls++
		case c.settlement == nil:
			row(spanAt(max(c.start, m.body.From)), c.model(), "").open++
		default:
			for model, u := range c.byModel() {
				if starts {
					r := row(first, model, "")
					r.creto, r.high, r.currency = r.creto.plus(u), r.high.plus(u), c.reservation.Currency
					r.calls++
					if r.rounding++; first == last {
						r.low = r.low.plus(u)
					}
				}
				if first != last {
					r := row(last, model, "")
					r.high, r.currency = r.high.plus(u), c.reservation.Currency
				}
			}
		}
	})
	for _, s := range slices.SortedFunc(maps.Keys(days), func(a, b span) int { return cmp.Compare(a.start, b.start) }) {
		m.compareDay(s, days[s])
	}
	return err
}

// dayKey returns the key of the total that a model belongs to.
func (m *match) dayKey(model string, allClaude bool) string {
	switch {
	case m.v1:
		return m.keys.of(model)
	case allClaude && strings.Contains(m.keys.of(model), providerfile.AllClaude):
		return providerfile.AllClaude
	}
	return m.keys.of(unbilledSuffix.ReplaceAllString(model, ""))
}

// convertDay changes the provider's costs to USD if Creto's are. It reports whether all costs then
// have one currency.
func convertDay(rows map[string]*dayRow) bool {
	currencies := map[string]bool{}
	for _, r := range rows {
		currencies[r.currency] = true
	}
	inUSD := currencies["USD"]
	for _, r := range rows {
		if p := &r.provider; inUSD && p.priced && p.currency != "USD" && p.currency != r.currency && !r.noUSD {
			if r.usd > 0 && p.cost > r.usd { // the last digit of a yen is worth less than that of a dollar
				r.rounding = r.rounding/(p.cost/r.usd) + r.calls + int64(r.lines)
			}
			p.cost, p.currency = r.usd, "USD"
		}
		currencies[r.provider.currency] = true
	}
	delete(currencies, "")
	return len(currencies) <= 1
}

// byModel returns the usage of a call that has ended.
func (c *call) byModel() map[string]usage {
	s := c.settlement
	if len(s.Items) == 0 {
		return map[string]usage{c.model(): usageOf(s.Quantities, s.Cost)}
	}
	models := map[string]usage{}
	for _, item := range s.Items {
		model := cmp.Or(item.Dims[kind.DimModel], c.model())
		models[model] = models[model].plus(usageOf(item.Quantities, item.Cost))
	}
	return models
}

func (m *match) compareDay(s span, rows map[string]*dayRow) {
	if !m.v1 {
		joinSpellings(rows)
	}
	oneCurrency := m.v1 || convertDay(rows)
	// Providers bill web searches and the like without a model, but Creto adds them to the call. If
	// they explain the day's cost, only tokens are compared by model.
	var day dayRow
	fees := rows[""] != nil
	for _, r := range rows {
		fees = fees || r.item != ""
		day.provider.cost, day.rounding = day.provider.cost+r.provider.cost, day.rounding+r.rounding
		day.low, day.high = day.low.plus(r.low), day.high.plus(r.high)
	}
	explained := oneCurrency && fees && day.provider.cost > day.low.cost-day.rounding && day.provider.cost < day.high.cost+day.rounding
	for _, key := range slices.Sorted(maps.Keys(rows)) {
		r := rows[key]
		p := r.provider
		p.priced = p.priced && !explained
		notes := p.differences(r.low, r.high, cmp.Or(r.currency, p.currency), r.rounding)
		f, class := Finding{Time: utc(s.start), Model: r.model, Creto: ledgerStatement(r.creto, r.currency).figures()}, different
		var file *File
		switch {
		case r.first == nil && r.low == usage{} && r.open == 0:
			continue
		case r.first == nil:
			class = onlyCreto
		case len(notes) == 0:
			m.Matched++
			m.Rows.Matched += r.lines
			continue
		case r.high == usage{} && r.open == 0:
			class, notes, f.Creto = onlyProvider, nil, nil
		}
		if r.first != nil {
			f.Provider, f.Line, file = r.provider.figures(), r.first.line, &m.files[r.first.file]
		}
		if excess, ok := r.excess(); ok {
			f.Gap = m.markGap(s, excess)
		}
		m.Rows.Listed += r.lines
		if !m.v1 && p.currency != "" && r.currency != "" && p.currency != r.currency {
			notes = append(notes, fmt.Sprintf("the bill is in %s and states no amount in %s", p.currency, r.currency))
		}
		if !m.v1 && r.model == "" && r.first != nil {
			notes = append(notes, cmp.Or(r.item, r.first.service+": all charges"))
		}
		if r.open > 0 {
			notes = append(notes, fmt.Sprintf("calls that are not settled: %d", r.open))
		}
		f.Note = strings.Join(notes, ", ")
		m.add(class, f, file)
	}
}
