package cost

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// maxStatementRows bounds the memory of one statement.
const maxStatementRows = 1 << 19

var errPrunedPeriod = errors.New("retention has pruned events of the period, so its statement cannot be made again: use a saved copy")

// The values of a statement's correction column.
const (
	lateCall   = "late_call"
	adjustment = "adjustment"
)

// statementKey identifies a row. It has no link, because a person's links change with sign-in rules.
type statementKey struct {
	day, corrected                     date
	correction                         string
	teams                              string // their IDs, the outermost first
	person, agent                      nhi.ID
	product, provider, model, currency string
}

func (a statementKey) compare(b statementKey) int {
	return cmp.Or(cmp.Compare(a.day, b.day), cmp.Compare(a.correction, b.correction), cmp.Compare(a.corrected, b.corrected),
		cmp.Compare(a.teams, b.teams), bytes.Compare(a.person[:], b.person[:]), bytes.Compare(a.agent[:], b.agent[:]),
		cmp.Compare(a.product, b.product), cmp.Compare(a.provider, b.provider), cmp.Compare(a.model, b.model), cmp.Compare(a.currency, b.currency))
}

// The numbers of a row.
const (
	inputTokens = iota
	outputTokens
	cachedTokens
	cacheWriteTokens
	rowAmount
	rowNumbers
)

type statementSums struct {
	numbers   [rowNumbers]price.Decimal
	unpriced  bool
	uncharged meterSet // of the usage that no charge covers
	estimated bool     // part of the amount is at a fallback price
}

func tokenColumn(meter string) (column int, ok bool) {
	switch {
	case !strings.HasPrefix(meter, tokenMeterPrefix):
		return 0, false
	case strings.HasPrefix(meter, kind.TokensCacheRead):
		return cachedTokens, true
	case strings.HasPrefix(meter, kind.TokensCacheWrite):
		return cacheWriteTokens, true
	case strings.HasSuffix(meter, "_output"), meter == kind.TokensReasoning:
		return outputTokens, true
	}
	return inputTokens, true
}

type statementRows map[statementKey]*statementSums

func (r statementRows) at(k statementKey) *statementSums {
	if r[k] == nil {
		r[k] = new(statementSums)
	}
	return r[k]
}

// statement is the cost of a period by day, team, person, agent and model. It depends only on the
// leaves before the period's end.
type statement struct {
	*revisions
	q    Question
	now  int64
	rows statementRows
	// whole is false if adjustments may be missing, because the usage that they correct was pruned.
	whole bool
	teams map[nhi.ID]bool // whether an account can be a team
	sold  meterSet        // whose usage only selling prices cover
}

func newStatement(ctx context.Context, s *ledger.Snapshot, t ledger.Tenant, q Question, now int64) (*statement, error) {
	switch {
	case q.Book != nil || len(q.GroupBy)+len(q.GroupValues) > 0:
		return nil, &kind.InvalidError{Field: "statement", Reason: "cannot be combined with book or group_by"}
	case q.From%int64(day) != 0 || q.To%int64(day) != 0:
		return nil, &kind.InvalidError{Field: "statement", Reason: "must start and end at midnight UTC"}
	case q.From > now:
		return nil, &kind.InvalidError{Field: "statement", Reason: "starts in the future"}
	}
	q.To, q.GroupBy = min(cmp.Or(q.To, now+1), now+1), []string{kind.DimModel}
	r, err := newRevisions(s, t, q)
	if err != nil {
		return nil, err
	}
	if q.BookID+q.Currency != "" && !slices.ContainsFunc(billing.BooksInForce(r.view, 0, billing.Forever), q.selects) {
		return nil, noBook("no approved price book has this ID or currency: see `creto price books`")
	}
	st := &statement{revisions: r, q: q, now: now, whole: true, teams: make(map[nhi.ID]bool), sold: make(meterSet)}
	if st.rows, err = st.price(ctx, r.period, r.period.end); err != nil {
		return nil, err
	}
	if !st.whole {
		return nil, errPrunedPeriod
	}
	return st, st.addAdjustments(ctx)
}

// keys returns the rows that say something, in an order that does not depend on names.
func (st *statement) keys() []statementKey {
	return slices.DeleteFunc(slices.SortedFunc(maps.Keys(st.rows), statementKey.compare), func(k statementKey) bool {
		return !st.rows[k].unpriced && !slices.ContainsFunc(st.rows[k].numbers[:], func(n price.Decimal) bool { return !n.IsZero() })
	})
}

// price returns the rows of a span, with the price books and reversals that precede a leaf.
func (st *statement) price(ctx context.Context, in span, before uint64) (statementRows, error) {
	q := st.q
	q.From, q.To, q.before = in.from, in.to, max(before, 1)
	windows, err := plan(st.snap, st.tenant, q, st.now)
	if err != nil {
		return nil, err
	}
	rows, err := st.priceWindows(ctx, q, windows)
	if err != nil || !rows.hasEstimate() {
		return rows, err
	}
	if windows, err = replanWithRealPrices(st.snap, st.tenant, q, st.now); windows == nil {
		return rows, err
	}
	return st.priceWindows(ctx, q, windows)
}

func (r statementRows) hasEstimate() bool {
	for _, sums := range r {
		if sums.estimated {
			return true
		}
	}
	return false
}

func (st *statement) priceWindows(ctx context.Context, q Question, windows []*window) (statementRows, error) {
	rows := make(statementRows)
	for _, w := range windows {
		st.whole = st.whole && w.whole
		if _, err := w.costs(ctx, func(c invoice.Cost) error { return st.add(rows, w, &c) }); err != nil {
			return nil, err
		}
	}
	uncharged := make(meterSet)
	for _, sums := range rows {
		maps.Copy(uncharged, sums.uncharged)
	}
	sold, err := salesOnly(ctx, q, windows, slices.Collect(maps.Keys(uncharged)), st.now)
	maps.Copy(st.sold, sold)
	for _, sums := range rows {
		sums.unpriced = !sums.uncharged.within(sold)
	}
	return rows, err
}

func (st *statement) add(rows statementRows, w *window, c *invoice.Cost) error {
	u := w.takeUse(c)
	path, chain, err := w.counts(c, u.path)
	if path == nil {
		return err
	}
	k := statementKey{
		day: u.day, corrected: u.callDay, teams: st.teamsOf(u.path), agent: c.Agent,
		product: kind.ProductOf(c.Meter), provider: u.provider, model: c.Group, currency: w.q.Book.Currency,
	}
	if len(chain) > 0 {
		k.person = chain[0].Link.Issuer
	}
	if u.callDay != 0 {
		k.correction = lateCall
	}
	unpriced := c.Charge == "" && !c.Units.IsZero()
	if unpriced && st.q.Currency == "" && w.isMoney(c.Meter) { // in a currency that no book has
		k.currency, _ = kind.MoneyCurrency(c.Meter)
		c.Amount, unpriced = invoice.MoneyAmount(c.Units), false
	}
	sums := rows.at(k)
	if column, ok := tokenColumn(c.Meter); ok {
		sums.numbers[column] = sums.numbers[column].Add(c.Units)
	}
	sums.numbers[rowAmount] = sums.numbers[rowAmount].Add(c.Amount)
	if unpriced {
		sums.uncharged = sums.uncharged.with(c.Meter)
	}
	sums.estimated = sums.estimated || price.IsEstimate(c.Charge) && !c.Units.IsZero()
	if len(rows) > maxStatementRows {
		return ErrTooWide
	}
	return nil
}

// teamsOf returns the accounts of a path that lie between the root and an agent's or a person's own.
func (st *statement) teamsOf(path []nhi.ID) string {
	var teams []byte
	for _, id := range path[1:] {
		if _, known := st.teams[id]; !known {
			a, _ := meter.LookupAccount(st.view, id)
			st.teams[id] = a.Type != "agent" && a.Type != "sign-in"
		}
		if !st.teams[id] {
			break
		}
		teams = append(teams, id[:]...)
	}
	return string(teams)
}

// addAdjustments adds what the period's reversals and backdated price books changed in earlier months.
func (st *statement) addAdjustments(ctx context.Context) error {
	kept, _, err := st.snap.WholeFrom(st.tenant.Slot)
	if err != nil || !st.changesEarlier() {
		return err
	}
	oldest, err := leafTime(st.snap, st.tenant, min(kept, st.period.first))
	if err != nil {
		return err
	}
	from := time.Date(oldest.Year(), oldest.Month(), 1, 0, 0, 0, 0, time.UTC)
	st.whole = kept == 0 || !st.changed(span{to: oldest.UnixNano(), end: kept}, st.period.first, st.period.end)
	for ; from.UnixNano() < st.period.from; from = from.AddDate(0, 1, 0) {
		month, err := st.span(from.UnixNano(), min(from.AddDate(0, 1, 0).UnixNano(), st.period.from))
		if err == nil && st.changed(month, st.period.first, st.period.end) {
			err = st.adjust(ctx, month)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// adjust prices an earlier month before and after each day that changed it, and adds the differences.
func (st *statement) adjust(ctx context.Context, month span) error {
	old, err := st.price(ctx, month, st.period.first)
	if err != nil {
		return err
	}
	for d := dateOf(st.period.from); d.start() < st.period.to; d++ {
		today, err := st.span(d.start(), (d + 1).start())
		if err != nil {
			return err
		}
		if !st.changed(month, today.first, today.end) {
			continue
		}
		revised, err := st.price(ctx, month, today.end)
		if err != nil {
			return err
		}
		for k := range revised {
			old.at(k)
		}
		for k, was := range old {
			is := cmp.Or(revised[k], new(statementSums))
			k.day, k.corrected, k.correction = d, k.day, adjustment
			for i := range rowNumbers {
				if diff := is.numbers[i].Sub(was.numbers[i]); !diff.IsZero() {
					sums := st.rows.at(k)
					sums.numbers[i], sums.unpriced = sums.numbers[i].Add(diff), sums.unpriced || is.unpriced
					// Reversing a whole row takes back its estimate. A listed price replaces the estimate.
					sums.estimated = sums.estimated || is.estimated || was.estimated && is.numbers[rowAmount].IsZero()
				}
			}
		}
		if old = revised; len(st.rows) > maxStatementRows {
			return ErrTooWide
		}
	}
	return nil
}
