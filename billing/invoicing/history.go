package invoicing

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// IsRecord reports whether events of a kind determine the terms of invoices.
func IsRecord(name string) bool {
	switch name {
	case kind.MeterDefine, kind.MeterRetire, kind.CustomerSet, kind.CustomerTerms, kind.PlanSet,
		kind.SubscriptionSet, kind.SubscriptionPause, kind.SubscriptionResume, kind.SubscriptionCancel,
		kind.FundOpen, kind.FundTopUp, kind.FundClose, kind.InvoiceIssue, kind.InvoiceVoid:
		return true
	}
	return false
}

// record is an accepted event that determines terms.
type record struct {
	kind   string
	index  uint64
	time   int64
	detail nhi.Digest
	body   []byte
}

// history is the billing records that a file proves, in log order.
type history struct {
	records []record
	// complete: no record from before the end of the period is missing.
	complete bool
	// final: neither is any record from before the invoice was drafted. Only then can a figure be
	// wrong for having no record, because a subscription or fund can be added for a past period.
	final bool
	zone  string            // the tenant's time zone, if known
	rules map[string][]byte // TZif data by zone

	leaves   []uint64        // of an evidence file, ascending
	reversed map[uint64]bool // the leaves that others take back
}

// checkReversed fails unless the history takes back each of its leaves that terms leave out.
func (h *history) checkReversed(t *invoice.Terms) error {
	for _, index := range t.Reversed {
		if _, has := slices.BinarySearch(h.leaves, index); has && !h.reversed[index] {
			return contradiction("leaf %d is not reversed", index)
		}
	}
	return nil
}

func (h *history) add(leaf *verify.Leaf, payload []byte) {
	if target, ok := invoice.TakenBack(leaf); ok && h.reversed != nil && leaf.Outcome.Code.Accepted() {
		h.reversed[target] = true
	}
	if !IsRecord(leaf.Kind) || !leaf.Outcome.Code.Accepted() {
		return
	}
	r, err := recordOf(leaf, payload)
	if err != nil { // exported without payloads
		h.complete = false
		return
	}
	h.records = append(h.records, r)
}

func recordOf(leaf *verify.Leaf, payload []byte) (record, error) {
	event, err := nhi.DecodeEvent(payload)
	if err != nil {
		return record{}, err
	}
	at := leaf.Time
	if _, again := nhi.LostUsageIndex(leaf.Token); again { // see meter.OriginalStamp
		at = min(at, event.ClientTime)
	}
	return record{leaf.Kind, leaf.Index, at, leaf.Outcome.Detail, slices.Clone(event.Body)}, nil
}

// recordingLog collects the history of a log while it is read.
type recordingLog struct {
	Log
	history *history
}

func (l *recordingLog) Verify(ctx context.Context, visit func(*verify.Leaf, []byte) error) (*verify.Report, error) {
	l.history = new(history)
	return l.Log.Verify(ctx, func(leaf *verify.Leaf, payload []byte) error {
		if leaf.Index == 0 {
			l.history.complete = true
		}
		l.history.add(leaf, payload)
		return visit(leaf, payload)
	})
}

// check fails if an invoice's terms contradict the records, and notes which terms they confirm.
func (h *history) check(ctx context.Context, inv *invoice.Invoice, src Source, done *checked) error {
	period := src.Log.Header()
	confirmed, err := h.checkMeters(inv, invoice.Meters(invoice.AllCharges(src.Book, inv.Terms)), period)
	if done.meters = done.meters || confirmed; err != nil || inv.Terms == nil {
		return err
	}
	if err := h.checkStored(inv, done); err != nil {
		return err
	}
	if err := h.checkFeePrices(inv); err != nil || !h.complete {
		return err
	}
	return h.replay(ctx, inv, period, done)
}

func contradiction(format string, args ...any) error {
	return newError(TermsMismatch, "the invoice contradicts the log: "+format, args...)
}

// checkMeters compares the definitions in an invoice with the last ones of its period.
func (h *history) checkMeters(inv *invoice.Invoice, priced []string, period *verify.CompletenessHeader) (confirmed bool, err error) {
	type state struct {
		def     *kind.MeterBody // nil if retired
		rescale []aggregate.Former
	}
	known := make(map[string]*state)
	for _, r := range h.records {
		if r.time >= period.To {
			break
		}
		if b, err := kind.DecodeMeterBody(r.body); r.kind == kind.MeterDefine && err == nil {
			s := cmp.Or(known[b.Name], new(state))
			if s.def != nil && s.def.Scale != b.Scale {
				s.rescale = append(s.rescale, aggregate.Former{Before: r.index, Scale: s.def.Scale})
			}
			s.def, known[b.Name] = b, s
		} else if b, err := kind.DecodeRetireBody(r.body); r.kind == kind.MeterRetire && err == nil {
			known[b.Name] = new(state)
		}
	}
	confirmed = true
	for _, name := range priced {
		var stated *aggregate.Meter
		if i := slices.IndexFunc(inv.Meters, func(m aggregate.Meter) bool { return m.Name == name }); i >= 0 {
			stated = &inv.Meters[i]
		}
		s := known[name]
		switch {
		case s == nil && h.complete && stated != nil:
			return false, contradiction("meter %q was never defined", name)
		case s == nil || s.def == nil:
			confirmed = confirmed && stated == nil && (s != nil || h.complete)
			continue
		case stated == nil:
			return false, contradiction("it omits the definition of meter %q", name)
		}
		want := aggregate.MeterOf(s.def)
		want.External, want.Former = stated.External, stated.Former
		if d := invoice.Diff(&invoice.Invoice{Meters: []aggregate.Meter{*stated}}, &invoice.Invoice{Meters: []aggregate.Meter{want}}); d != "" {
			return false, contradiction("meter %q: %s", name, strings.TrimPrefix(d, "meters[0]."))
		}
		// A scale from before the first known definition cannot be compared.
		for _, f := range stated.Former {
			confirmed = confirmed && slices.Contains(s.rescale, f)
		}
		for _, f := range s.rescale {
			confirmed = confirmed && (f.Before < inv.Log.First || slices.Contains(stated.Former, f))
		}
	}
	return confirmed, nil
}

// checkFeePrices compares fees with their plans. It needs no complete history: it is enough that
// the log has the plan's first version and the subscription to it.
func (h *history) checkFeePrices(inv *invoice.Invoice) error {
	plans := make(map[string][]*kind.PlanBody)
	subscribed := make(map[[2]string]bool) // by subscription and plan
	for _, r := range h.records {
		if b, err := kind.DecodePlanBody(r.body); r.kind == kind.PlanSet && err == nil {
			plans[b.Name] = append(plans[b.Name], b)
		} else if b, err := kind.DecodeSubscriptionBody(r.body); r.kind == kind.SubscriptionSet && err == nil {
			subscribed[[2]string{b.ID.String(), b.Plan}] = true
		}
	}
	for _, f := range inv.Terms.Fees {
		versions := plans[f.Plan]
		if !subscribed[[2]string{f.Subscription, f.Plan}] || len(versions) == 0 || versions[0].Version != 1 {
			continue
		}
		name, amount := f.Name, f.Price
		if refund, ok := strings.CutPrefix(amount, "-"); ok {
			name, amount = strings.TrimSuffix(name, refundSuffix), refund
		}
		if !slices.ContainsFunc(versions, func(p *kind.PlanBody) bool {
			return slices.ContainsFunc(p.Fees, func(x kind.Fee) bool { return x.Name == name && FormatMoney(x.Amount, p.Currency) == amount })
		}) {
			return contradiction("plan %q has no fee %q of %s %s", f.Plan, name, amount, inv.Currency)
		}
	}
	return nil
}
