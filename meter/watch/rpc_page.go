package watch

import (
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	pageLeaves = 1000   // that are read at once
	maxSaid    = 50_000 // counters that a stream remembers; beyond, it says some again

	nowhere = math.MaxUint64
)

// watcher is where one stream is in the log, and what it has said about quotas.
type watcher struct {
	meter         *meter.Meter
	account       nhi.ID
	meters        []string // nil = all
	usage, quotas bool

	next uint64            // leaf to read
	last uint64            // index of the last message; nowhere = there was none
	said map[uint64]uint64 // hash of which counter → hash of how it stood
	seed maphash.Seed
}

// begin stands on the first leaf to tell about.
func (w *watcher) begin(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo, from *uint64) error {
	v, err := snap.View(t)
	if err != nil {
		return err
	}
	if _, ok := meter.LookupAccount(v, w.account); !ok {
		return fmt.Errorf("watch %s: %w", w.account, meter.ErrNoAccount)
	}
	w.next = info.GetTreeSize()
	if from == nil {
		return nil
	}
	if *from > w.next {
		return fmt.Errorf("watch from leaf %d of %d: %w", *from, w.next, ledger.ErrRange)
	}
	since, leaf, err := snap.WholeFrom(t.Slot)
	if err == nil && *from < since {
		return &ledger.PrunedError{Index: *from, Since: since, Leaf: leaf}
	}
	if w.next = *from; w.next > 0 {
		w.last = w.next - 1
	}
	return err
}

// page reads what follows in the log. more says that there is more than one page. position asks for a message at the end that says how far this is, if
// there is something to say.
func (w *watcher) page(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo, position bool) (out []*cretov1.WatchResponse, more bool, err error) {
	v, err := snap.View(t)
	if err != nil {
		return nil, false, err
	}
	p := page{watcher: w, snap: snap, tenant: t, view: v, now: info.GetTimeNs(), under: make(map[nhi.ID]bool), latest: make(map[nhi.ID]int)}
	to := min(w.next+pageLeaves, max(info.GetTreeSize(), w.next))
	if err := snap.Leaves(t.Slot, w.next, to, p.leaf); err != nil {
		return nil, false, err
	}
	for i, m := range p.messages {
		if at, quotas := p.latest[p.where[i]]; quotas && at == i {
			if m.Counters, err = p.counters(p.where[i]); err != nil {
				return nil, false, err
			}
		}
		if len(m.Used) > 0 || m.Refused != nil || m.Threshold != nil || len(m.Counters) > 0 {
			out = append(out, m)
		}
	}
	w.next, more = to, to < info.GetTreeSize()
	if len(out) > 0 {
		w.last = out[len(out)-1].GetIndex()
	}
	if !position || more || w.next == 0 {
		return out, more, nil
	}
	m := &cretov1.WatchResponse{Index: w.next - 1, TimeNs: info.GetTimeNs()}
	if w.quotas { // a period can have begun, or a raise ended, without a leaf
		if m.Counters, err = p.counters(w.account); err != nil {
			return nil, false, err
		}
	}
	if m.Index != w.last || len(m.Counters) > 0 {
		w.last = m.Index
		out = append(out, m)
	}
	return out, false, nil
}

// page is a part of the log on its way into messages.
type page struct {
	*watcher
	snap     *ledger.Snapshot
	tenant   ledger.Tenant
	view     ledger.View
	now      int64
	under    map[nhi.ID]bool // whether an account is the one that is watched, or below it
	messages []*cretov1.WatchResponse
	where    []nhi.ID       // by message: the account whose quotas its leaf may have changed
	latest   map[nhi.ID]int // by that account: its last message, which says how they stand
}

// leaf makes a message of a leaf that may have something to say.
func (p *page) leaf(index uint64, raw []byte) error {
	l, err := verify.DecodeLeaf(raw)
	if err != nil {
		return fmt.Errorf("read leaf %d: %w", index, err)
	}
	account, err := p.charged(l)
	if err != nil || account.IsZero() {
		return err
	}
	m := &cretov1.WatchResponse{Index: index, TimeNs: l.Time}
	if p.isUnder(account) {
		m.Kind, m.Account = l.Kind, account[:]
		if !l.Agent.IsZero() {
			m.Agent = l.Agent[:]
		}
		if !l.Link.IsZero() {
			m.LinkId = l.Link[:]
		}
		if p.usage {
			p.used(m, l)
		}
		if p.quotas {
			if err := p.noticed(m, l); err != nil {
				return err
			}
		}
	} else {
		account = p.account // of whose quotas those above both have changed
	}
	if p.quotas && l.Outcome.Code.Accepted() {
		p.latest[account] = len(p.messages)
	}
	p.messages, p.where = append(p.messages, m), append(p.where, account)
	return nil
}

// charged is the account that a leaf is about. A reversal gets the agent and link of its report, so that sums by them come out right.
func (p *page) charged(l *verify.Leaf) (nhi.ID, error) {
	if l.Reverses != nil {
		e, err := p.snap.Event(p.tenant.Slot, *l.Reverses)
		if errors.Is(err, ledger.ErrPruned) { // the leaf that takes it back names the account as well
			return meter.ChargedTo(p.view, l, nil)
		}
		if err != nil {
			return nhi.ID{}, err
		}
		l.Agent, l.Link = e.Leaf.Agent, e.Leaf.Link
		return meter.ChargedTo(p.view, e.Leaf, e.Detail)
	}
	if !l.Outcome.Code.Accepted() {
		return l.Account, nil
	}
	switch l.Kind {
	case kind.ExternalUsage, kind.Set, kind.Raise, kind.Credit, kind.Correct:
	default:
		return meter.ChargedTo(p.view, l, nil)
	}
	e, err := p.snap.Event(p.tenant.Slot, l.Index)
	if err != nil {
		return nhi.ID{}, err
	}
	if l.Kind == kind.ExternalUsage {
		return meter.ChargedTo(p.view, l, e.Detail)
	}
	return limited(e)
}

// limited is the account whose quota an event changes: its signer need not have named it beside the body.
func limited(e *ledger.StoredEvent) (nhi.ID, error) {
	ev, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return nhi.ID{}, fmt.Errorf("read leaf %d: %w", e.Index, err)
	}
	var account nhi.ID
	switch ev.Kind {
	case kind.Set:
		account, err = accountOf(kind.DecodeQuotaBody, ev.Body, func(b *kind.QuotaBody) nhi.ID { return b.Account })
	case kind.Raise:
		account, err = accountOf(kind.DecodeRaiseBody, ev.Body, func(b *kind.RaiseBody) nhi.ID { return b.Account })
	case kind.Credit:
		account, err = accountOf(kind.DecodeCreditBody, ev.Body, func(b *kind.CreditBody) nhi.ID { return b.Account })
	case kind.Correct:
		account, err = accountOf(kind.DecodeCorrectBody, ev.Body, func(b *kind.CorrectBody) nhi.ID { return b.Account })
	}
	if err != nil {
		return nhi.ID{}, fmt.Errorf("read leaf %d: %w", e.Index, err)
	}
	return account, nil
}

func accountOf[T any](decode func([]byte) (*T, error), body []byte, account func(*T) nhi.ID) (nhi.ID, error) {
	b, err := decode(body)
	if err != nil {
		return nhi.ID{}, err
	}
	return account(b), nil
}

func (p *page) isUnder(account nhi.ID) bool {
	if p.account == p.tenant.ID {
		return true
	}
	under, known := p.under[account]
	if !known {
		path, ok := meter.Path(p.view, account, nil)
		under = ok && slices.Contains(path, p.account)
		p.under[account] = under
	}
	return under
}

func (w *watcher) wants(name string) bool {
	return len(w.meters) == 0 || slices.Contains(w.meters, name)
}

// used adds what a leaf says was used.
func (p *page) used(m *cretov1.WatchResponse, l *verify.Leaf) {
	if !l.Outcome.Code.Accepted() {
		return
	}
	for _, q := range l.Quantities {
		if p.wants(q.Meter) {
			m.Used = append(m.Used, &cretov1.Quantity{Meter: q.Meter, N: q.N})
		}
	}
	if len(m.Used) > 0 {
		m.ReversesIndex = l.Reverses
	}
}

// noticed adds what a leaf says about a quota: that it refused, or how much of it is used.
func (p *page) noticed(m *cretov1.WatchResponse, l *verify.Leaf) error {
	refused := l.Outcome.Code == verify.OutcomeQuotaExhausted
	if !refused && l.Kind != kind.ThresholdReached {
		return nil
	}
	e, err := p.snap.Event(p.tenant.Slot, l.Index)
	if err != nil {
		return err
	}
	if refused {
		r, err := kind.DecodeRefusal(e.Detail)
		if err != nil {
			r = &kind.Refusal{} // the claim of an approval says it in its own words
		}
		if !p.wants(r.Meter) {
			return nil
		}
		m.Refused = &cretov1.QuotaRefusal{Meter: r.Meter, Want: r.Want, Remaining: r.Remaining, Limit: r.Limit, ResetsAtNs: r.ResetsAt}
		if r.Period != 0 {
			m.Refused.Period = r.Period.Span(r.Last)
		}
		if !r.Account.IsZero() {
			m.Refused.Account = r.Account[:]
		}
		if !r.Link.IsZero() {
			m.Refused.LinkId = r.Link[:]
		}
		return nil
	}
	var t kind.Threshold
	if err := canon.Unmarshal(e.Payload, &t); err != nil {
		return fmt.Errorf("read threshold in leaf %d: %w", l.Index, err)
	}
	if p.wants(t.Meter) {
		m.Threshold = &cretov1.QuotaThreshold{
			Account: t.Account[:], Meter: t.Meter, Period: t.Period.String(), PeriodStartNs: t.Start, Percent: uint32(t.Percent), Limit: t.Limit, Used: t.Used,
		}
	}
	return nil
}

// counters are those that a spend at an account touches, as far as they stand otherwise than was said before.
func (p *page) counters(account nhi.ID) (out []*cretov1.Counter, err error) {
	name := ""
	if len(p.meters) == 1 {
		name = p.meters[0]
	}
	all, err := p.meter.QueryQuota(p.view, account, name, nhi.LinkID{}, p.now)
	if errors.Is(err, meter.ErrNoAccount) {
		return nil, nil // an event can name what is no account
	}
	if err != nil {
		return nil, err
	}
	for i := range all {
		c := &all[i]
		if !p.wants(c.Meter) {
			continue
		}
		msg := c.Proto()
		b, err := proto.MarshalOptions{Deterministic: true}.Marshal(msg)
		if err != nil {
			return nil, fmt.Errorf("encode counter: %w", err)
		}
		which := maphash.String(p.seed, fmt.Sprintf("%s %s %s", c.Account, c.Meter, msg.GetPeriod()))
		how := maphash.Bytes(p.seed, b)
		if p.said[which] == how {
			continue
		}
		if len(p.said) >= maxSaid {
			clear(p.said)
		}
		p.said[which] = how
		out = append(out, msg)
	}
	return out, nil
}
