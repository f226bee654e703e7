package meter

import (
	"encoding/binary"
	"slices"
	"sort"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// Quota is a limit in force: on one meter, at one account, for one period.
type Quota struct {
	Period     kind.Period
	Mode       kind.Mode
	Anchor     int
	Limit      uint64
	Until      int64 // of Observe
	Thresholds []uint16
	SetBy      nhi.ID // who signed it; see quotaOwner
	Set        uint64 // index of its leaf

	// From feature level 2 on.
	Raises   []Raise // some may have ended
	Last     uint8   // of Hours and Days: how many
	Burst    uint64  // of Throttle; 0 = the limit
	Each     *uint64 // what accounts right below get that have no quota of their own; nil = they share this one
	Carry    kind.Carry
	Since    int64  // from when on periods are carried over, ns
	Beyond   uint64 // what holders may spend while the ledger cannot be reached
	Credited bool   // it has, or had, credits
	Shares   []Share
}

// modeAt is the mode in force: Observe ends at its date.
func (q *Quota) modeAt(at int64) kind.Mode {
	if q.Mode == kind.Observe && q.Until != 0 && at >= q.Until {
		return kind.Block
	}
	return q.Mode
}

func quotaKey(account nhi.ID, meter string) []byte {
	k := make([]byte, 0, len(account)+len(meter))
	return append(append(k, account[:]...), meter...)
}

// second says whether the quota has anything that feature level 1 does not know.
func (q *Quota) second() bool {
	return len(q.Raises) > 0 || q.Last != 0 || q.Mode == kind.Throttle || q.Each != nil || q.Carry != (kind.Carry{}) || q.Beyond != 0 || q.Credited || len(q.Shares) > 0
}

// All periods of one meter at one account share a row, since every spend looks at all of them.
func quotaRow(qs []Quota) []byte {
	version := byte(rowVersion)
	for i := range qs {
		if qs[i].second() {
			version = rowSecond
		}
	}
	b := append(make([]byte, 0, 64), version, byte(len(qs)))
	for i := range qs {
		q := &qs[i]
		b = append(b, byte(q.Period), byte(q.Mode), byte(q.Anchor))
		b = binary.AppendUvarint(b, q.Limit)
		b = binary.AppendVarint(b, q.Until)
		b = append(b, q.SetBy[:]...)
		b = binary.AppendUvarint(b, q.Set)
		b = append(b, byte(len(q.Thresholds)))
		for _, t := range q.Thresholds {
			b = binary.AppendUvarint(b, uint64(t))
		}
		if version == rowSecond {
			b = q.appendSecond(b)
		}
	}
	return b
}

func (q *Quota) appendSecond(b []byte) []byte {
	b = append(b, byte(len(q.Raises)))
	for i := range q.Raises {
		b = q.Raises[i].append(b)
	}
	flags := byte(0)
	if q.Each != nil {
		flags |= 1
	}
	if q.Credited {
		flags |= 2
	}
	if len(q.Shares) > 0 {
		flags |= 4
	}
	b = append(b, flags, q.Last)
	if q.Each != nil {
		b = binary.AppendUvarint(b, *q.Each)
	}
	for _, n := range [...]uint64{q.Burst, q.Carry.Min, q.Carry.Max, q.Beyond} {
		b = binary.AppendUvarint(b, n)
	}
	b = binary.AppendVarint(b, q.Since)
	if len(q.Shares) > 0 {
		b = appendShares(b, q.Shares, func(s *Share) uint64 { return s.Amount })
	}
	return b
}

func (q *Quota) readSecond(r *rowReader) {
	for range r.byte() {
		q.Raises = append(q.Raises, readRaise(r))
	}
	flags := r.byte()
	q.Last, q.Credited = r.byte(), flags&2 != 0
	if flags&1 != 0 {
		each := r.uint()
		q.Each = &each
	}
	q.Burst, q.Carry.Min, q.Carry.Max, q.Beyond, q.Since = r.uint(), r.uint(), r.uint(), r.uint(), r.int()
	if flags&4 != 0 {
		q.Shares = readShares(r)
	}
}

// readQuotas appends the quotas of a row to dst.
func readQuotas(dst []Quota, key, value []byte) []Quota {
	r, second := readEither(value)
	for range r.byte() {
		q := Quota{Period: kind.Period(r.byte()), Mode: kind.Mode(r.byte()), Anchor: int(r.byte()), Limit: r.uint(), Until: r.int(), SetBy: r.id(), Set: r.uint()}
		if n := int(r.byte()); n > 0 && n <= kind.MaxThresholds {
			q.Thresholds = make([]uint16, n)
			for i := range q.Thresholds {
				q.Thresholds[i] = uint16(r.uint())
			}
		}
		if second {
			q.readSecond(&r)
		}
		dst = append(dst, q)
	}
	r.end(TableQuota, key)
	return dst
}

func (m *Meter) decideQuota(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	decode := kind.DecodeQuotaBody
	if v.Active() < level.ExtendedQuotas {
		decode = kind.DecodeFirstQuotaBody
	} else if v.Active() < level.Budgets {
		decode = kind.DecodeLevel2QuotaBody
	}
	b, err := decode(ev.Body)
	if err != nil {
		return refuseBody(err)
	}
	if refused := maySetQuota(v, ev, b); refused != nil {
		return refused.Decision()
	}
	if ev.Gateway != nil && ev.Signer.Type == registry.Agent {
		return refuse(verify.OutcomeUnauthorized, "an agent's token cannot change budgets or quotas")
	}
	if b.Mode == kind.Remove {
		return removeQuota(v, b)
	}
	writes, refused := m.setQuota(v, at, quotaOwner(v, ev), b)
	if refused != nil {
		return refused.Decision()
	}
	// Any other signer restores the raises with further events, which a token cannot send.
	if byToken := ev.Gateway != nil && !ev.Confirmed; byToken && b.Limit > 0 && v.Active() >= level.RaisesByToken {
		writes = append(writes, KeepRaises(Ahead(v, writes), v, b)...)
	}
	return ledger.Decision{Writes: writes}
}

// removeQuota deletes a quota. Its counters stay, because open leases still refer to them.
func removeQuota(v ledger.View, b *kind.QuotaBody) ledger.Decision {
	qs, i, refused := quotaAt(v, b.Account, b.Meter, b.Period)
	if refused != nil || qs[i].Last != b.Last {
		return refuse(verify.OutcomeNotFound, "the account has no such budget or quota of its own")
	}
	w := ledger.Write{Table: TableQuota, Key: quotaKey(b.Account, b.Meter), Delete: len(qs) == 1}
	if !w.Delete {
		w.Value = quotaRow(slices.Delete(qs, i, i+1))
	}
	return ledger.Decision{Writes: []ledger.Write{w}}
}

// setQuota returns the writes of a quota. The caller passes them to [Meter.Recount].
func (m *Meter) setQuota(v ledger.View, at ledger.Stamp, by nhi.ID, b *kind.QuotaBody) ([]ledger.Write, *Refusal) {
	if _, ok := LookupAccount(v, b.Account); !ok {
		return nil, refusal(verify.OutcomeNotFound, "the account does not exist")
	}
	if b.Period != kind.Total {
		if _, ok := m.location(v); !ok {
			return nil, refusal(verify.OutcomeNotFound, "the system log has no rules for the tenant's time zone: an admin sets them with admin.tz")
		}
	}
	key := quotaKey(b.Account, b.Meter)
	var qs []Quota
	if value, ok := v.Get(TableQuota, key); ok {
		qs = readQuotas(qs, key, value)
	}
	q := Quota{
		Period: b.Period, Mode: b.Mode, Anchor: int(b.Anchor), Limit: b.Limit, Until: b.Until,
		Thresholds: b.Thresholds, SetBy: by, Set: v.NextIndex(),
		Last: b.Last, Burst: b.Burst, Each: b.Each, Beyond: b.Beyond,
	}
	if b.Carry != nil {
		q.Carry, q.Since = *b.Carry, at.Time
	}
	var begun []ledger.Write
	i := sort.Search(len(qs), func(i int) bool { return qs[i].Period >= b.Period })
	if i < len(qs) && qs[i].Period == b.Period {
		if max(qs[i].Anchor, 1) != max(q.Anchor, 1) {
			return nil, refusal(verify.OutcomeConflict, "the anchor day of an existing quota cannot change")
		}
		q.Credited, q.Shares = qs[i].Credited, qs[i].Shares // what its owner was given stays, and what is kept for others
		if q.Carry.Max != 0 && qs[i].Carry.Max != 0 {
			if q.sameLimits(&qs[i]) {
				q.Since = qs[i].Since
			} else {
				begun = m.charges(v, at).begin(b.Account, b.Meter, qs[i])
			}
		}
		qs[i] = q
	} else {
		begun = endDefaultRaises(v, defaultRaisesKey(b.Account, b.Meter, b.Period))
		qs = append(qs, Quota{})
		copy(qs[i+1:], qs[i:])
		qs[i] = q
	}
	return append(begun, ledger.Write{Table: TableQuota, Key: key, Value: quotaRow(qs)}), nil
}

// SetLimit changes the limit of an account's quota and nothing else of it but its raises, which end. Without a quota it makes one that
// blocks. It is for domains that decide by what somebody else says an account may use.
func (m *Meter) SetLimit(v ledger.View, at ledger.Stamp, by, account nhi.ID, meter string, p kind.Period, limit uint64) ([]ledger.Write, *Refusal) {
	b := &kind.QuotaBody{Account: account, Meter: meter, Period: p, Limit: limit, Mode: kind.Block}
	if qs, i, none := quotaAt(v, account, meter, p); none == nil {
		q := &qs[i]
		if q.Limit == limit {
			return nil, nil
		}
		b.Mode, b.Anchor, b.Thresholds, b.Until, b.Last = q.Mode, uint8(q.Anchor), q.Thresholds, q.Until, q.Last
		b.Burst, b.Each, b.Beyond = q.Burst, q.Each, q.Beyond
		if q.Carry != (kind.Carry{}) {
			b.Carry = &q.Carry
		}
	}
	writes, refused := m.setQuota(v, at, by, b)
	if refused != nil {
		return nil, refused
	}
	return m.Recount(v, at, writes)
}

func (q *Quota) sameLimits(was *Quota) bool {
	return q.Limit == was.Limit && (q.Each == nil) == (was.Each == nil) && (q.Each == nil || *q.Each == *was.Each)
}

// begin returns what keeps that the current instance of a quota has been carried something, before its limit changes: what was left of the
// instance before is known by the old limit only.
func (c *charges) begin(account nhi.ID, meter string, was Quota) []ledger.Write {
	i, r := c.charge(account, meter, &was)
	if r != nil || c.counters[i].carried == 0 {
		return nil
	}
	c.counters[i].dirty = true
	return c.writes(nil)
}

// quotaOf returns the quota that holds for an account now: its own, or what the account above says that each below it gets; nil = none.
// It is valid until the next quota is read.
func (c *charges) quotaOf(account nhi.ID, meter string, p kind.Period) *Quota {
	if q := c.ownQuota(account, meter, p); q != nil {
		return q
	}
	a, ok := LookupAccount(c.v, account)
	if !ok || a.Depth == 0 {
		return nil
	}
	q := c.ownQuota(a.Parent, meter, p)
	if q == nil || q.Each == nil {
		return nil
	}
	*q = q.defaultFor(c.v, account, meter)
	return q
}

func (c *charges) ownQuota(account nhi.ID, meter string, p kind.Period) *Quota {
	c.key = append(append(c.key[:0], account[:]...), meter...)
	value, ok := c.v.Get(TableQuota, c.key)
	if !ok {
		return nil
	}
	qs := readQuotas(c.quotaBuf[:0], c.key, value)
	if i := slices.IndexFunc(qs, func(q Quota) bool { return q.Period == p }); i >= 0 {
		return &qs[i]
	}
	return nil
}

// quotaAt returns the quotas of a meter at an account, and which of them is for a period.
func quotaAt(v ledger.View, account nhi.ID, meter string, p kind.Period) ([]Quota, int, *Refusal) {
	key := quotaKey(account, meter)
	value, ok := v.Get(TableQuota, key)
	if !ok {
		return nil, 0, refusal(verify.OutcomeNotFound, "the account has no quota of its own of this meter: set one, or look at the accounts above it, which may limit it")
	}
	qs := readQuotas(nil, key, value)
	i := slices.IndexFunc(qs, func(q Quota) bool { return q.Period == p })
	if i < 0 {
		return nil, 0, refusal(verify.OutcomeNotFound, "the account has no quota of its own of this meter for this period")
	}
	return qs, i, nil
}
