package oversight

import (
	"cmp"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/kind"
)

// TableTotal holds the running totals, from feature level 4:
//
//	0                     → the policy's declarations, if it has any
//	1 ‖ counter           → buckets
//	1 ‖ counter ‖ request → a refund that the buckets do not include yet
//	2 ‖ request           → the shares of an unclaimed request
//	3 ‖ counter ‖ request → nothing, while that request has a share; from level.VoidedTotals
const TableTotal ledger.Table = 0x4f

const (
	timerTotal = handlerName + ".total" // Ref = counter: the end of one of its buckets

	maxTotalAmount = 1<<53 - 1
	maxTotal       = 1 << 62 // leaves room to add an amount without overflow

	// windowSteps is the number of buckets in a rolling window. An amount counts for the window and
	// up to one more bucket.
	windowSteps = 24
)

func declaredTotalsKey() []byte            { return []byte{0} }
func counterKey(counter nhi.Digest) []byte { return append([]byte{1}, counter[:]...) }
func sharesKey(request uint64) []byte      { return append([]byte{2}, requestKey(request)...) }

func holdersPrefix(counter nhi.Digest) []byte { return append([]byte{3}, counter[:]...) }

// totalFinding tells Apply to add an amount to a counter. The verdict holds only if the counter is
// then between Low and High.
type totalFinding struct {
	Counter nhi.Digest  `cbor:"1,keyasint"`
	Amount  int64       `cbor:"2,keyasint"`
	Low     int64       `cbor:"3,keyasint"`
	High    int64       `cbor:"4,keyasint"`
	Period  kind.Period `cbor:"5,keyasint,omitempty"`
	Window  int64       `cbor:"6,keyasint,omitzero"`
	Voided  []uint64    `cbor:"7,keyasint,omitempty"` // requests to take out first; from level.VoidedTotals
}

// bucket is the part of a total that stops counting at one time.
type bucket struct {
	End    int64 `cbor:"1,keyasint"`
	Amount int64 `cbor:"2,keyasint"`
}

// share is what an unclaimed request has added to a counter.
type share struct {
	Counter nhi.Digest `cbor:"1,keyasint"`
	Bucket  bucket     `cbor:"2,keyasint"`
	Value   int64      `cbor:"3,keyasint"` // of the total, including this share
}

// counter is a running total for one scope and group. A bucket counts until its timer removes it,
// so the edge and Apply read the same value without sharing a clock.
type counter struct {
	id      nhi.Digest
	buckets []bucket
	refunds [][]byte // keys of the refunds that buckets includes
}

func loadCounter(v ledger.View, id nhi.Digest) *counter {
	c, prefix := &counter{id: id}, counterKey(id)
	v.Scan(TableTotal, prefix, nil, false, func(key, value []byte) bool {
		if len(key) == len(prefix) {
			c.buckets = *rows.Decode[[]bucket](TableTotal, key, value)
			return true
		}
		refund := rows.Decode[bucket](TableTotal, key, value)
		if b := c.bucket(refund.End); b != nil {
			b.Amount -= refund.Amount
		}
		c.refunds = append(c.refunds, slices.Clone(key))
		return true
	})
	return c
}

func (c *counter) bucket(end int64) *bucket {
	if i := slices.IndexFunc(c.buckets, func(b bucket) bool { return b.End == end }); i >= 0 {
		return &c.buckets[i]
	}
	return nil
}

func (c *counter) value() (sum int64) {
	for _, b := range c.buckets {
		sum += b.Amount
	}
	return sum
}

// valueWithout returns the value without the shares of some unclaimed requests.
func (c *counter) valueWithout(v ledger.View, requests []uint64) int64 {
	sum := c.value()
	for _, request := range requests {
		for _, s := range sharesOf(v, request) {
			if s.Counter == c.id && c.bucket(s.Bucket.End) != nil {
				sum -= s.Bucket.Amount
			}
		}
	}
	return sum
}

func (c *counter) add(b bucket) (timers []ledger.Timer) {
	if existing := c.bucket(b.End); existing != nil {
		existing.Amount += b.Amount
		return nil
	}
	c.buckets = append(c.buckets, b)
	return []ledger.Timer{{Due: b.End, Name: timerTotal, Ref: c.id[:]}}
}

func (c *counter) writes() []ledger.Write {
	writes := []ledger.Write{{Table: TableTotal, Key: counterKey(c.id), Delete: len(c.buckets) == 0}}
	if len(c.buckets) > 0 {
		writes[0].Value = canon.MustMarshal(c.buckets)
	}
	for _, key := range c.refunds {
		writes = append(writes, ledger.Write{Table: TableTotal, Key: key, Delete: true})
	}
	return writes
}

// expireTotal removes the buckets of a counter that have ended, and the counter with the last one.
func expireTotal(v ledger.View, ref []byte, at int64) ledger.Decision {
	c := loadCounter(v, nhi.Digest(ref))
	c.buckets = slices.DeleteFunc(c.buckets, func(b bucket) bool { return b.End <= at })
	return ledger.Decision{Writes: c.writes()}
}

// bucketEnd returns when an amount that is added now stops counting.
func (o *Oversight) bucketEnd(v ledger.View, f *totalFinding, at int64) int64 {
	if f.Period != "" && o.cfg.PeriodEnd != nil {
		return o.cfg.PeriodEnd(v, f.Period, at)
	}
	window := max(cmp.Or(f.Window, int64(longestPeriod(f.Period))), int64(kind.MinTotalWindow))
	step := window / windowSteps
	return ((at+window)/step + 1) * step
}

func longestPeriod(p kind.Period) time.Duration {
	switch p {
	case kind.PeriodHour:
		return time.Hour
	case kind.PeriodDay:
		return 24 * time.Hour
	case kind.PeriodWeek:
		return 7 * 24 * time.Hour
	}
	return 31 * 24 * time.Hour
}

// countAction adds the running totals to the decision about a request or claim. If other actions
// have moved a total past a rule's threshold since the edge read it, the edge must evaluate again.
func (o *Oversight) countAction(v ledger.View, ev *ledger.Event, at int64, d ledger.Decision) ledger.Decision {
	accepted := d.Outcome == verify.OutcomeAccepted
	if accepted && ev.Kind == kind.Claim {
		request := refOf(ev.Body, kind.DecodeClaimBody, func(b *kind.ClaimBody) uint64 { return b.Request })
		shares := sharesOf(v, request)
		if len(shares) == 0 && findingsOf(ev).Counted { // another action has taken them out as void
			return ledger.Decision{Stale: true}
		}
		d.Writes = append(d.Writes, deleteShares(v, request, shares)...) // they can no longer be refunded
	}
	encoded := findingsOf(ev).Totals
	if len(encoded) == 0 || !accepted && !isNotNeeded(d) {
		return d
	}
	var findings []totalFinding
	if err := canon.Unmarshal(encoded, &findings); err != nil {
		return refuseInvalid(err)
	}
	shares := make([]share, len(findings))
	var voided []uint64
	for i, f := range findings {
		c := loadCounter(v, f.Counter)
		s := share{Counter: f.Counter, Bucket: bucket{End: o.bucketEnd(v, &f, at), Amount: f.Amount}}
		s.Value = c.valueWithout(v, f.Voided) + f.Amount
		if s.Value < f.Low || s.Value > f.High {
			return ledger.Decision{Stale: true}
		}
		d.Timers = append(d.Timers, c.add(s.Bucket)...)
		d.Writes, shares[i] = append(d.Writes, c.writes()...), s
		voided = append(voided, f.Voided...)
	}
	slices.Sort(voided)
	for _, request := range slices.Compact(voided) {
		d.Writes = append(d.Writes, refundShares(v, request)...)
	}
	if ev.Verdict.Outcome == ledger.VerdictNeedsOversight {
		d.Writes = append(d.Writes, ledger.Write{Table: TableTotal, Key: sharesKey(v.NextIndex()), Value: canon.MustMarshal(shares)})
		for _, key := range holderKeys(v, v.NextIndex(), shares) {
			d.Writes = append(d.Writes, ledger.Write{Table: TableTotal, Key: key})
		}
	}
	d.KeepWrites = !accepted
	return d
}

// isNotNeeded reports whether a refusal tells a client without an idempotency key to go ahead.
func isNotNeeded(d ledger.Decision) bool {
	r, err := kind.DecodeRefusal(d.Detail)
	return err == nil && r.Reason == kind.ReasonNotNeeded
}

func sharesOf(v ledger.View, request uint64) []share {
	key := sharesKey(request)
	value, ok := v.Get(TableTotal, key)
	if !ok {
		return nil
	}
	return *rows.Decode[[]share](TableTotal, key, value)
}

// holderKeys returns the keys that list a request under the counters of its shares.
func holderKeys(v ledger.View, request uint64, shares []share) (keys [][]byte) {
	if v.Active() < level.VoidedTotals {
		return nil
	}
	for _, s := range shares {
		keys = append(keys, append(holdersPrefix(s.Counter), requestKey(request)...))
	}
	return keys
}

// deleteShares forgets which part of the counters belongs to a request.
func deleteShares(v ledger.View, request uint64, shares []share) []ledger.Write {
	if len(shares) == 0 {
		return nil
	}
	writes := []ledger.Write{deletion(TableTotal, sharesKey(request))}
	for _, key := range holderKeys(v, request, shares) {
		writes = append(writes, deletion(TableTotal, key))
	}
	return writes
}

// refundTotals returns the amounts of a request that has just ended without a claim.
func (r *request) refundTotals(v ledger.View) []ledger.Write {
	if !r.status.State.Final() || r.status.Claim != 0 {
		return nil
	}
	return refundShares(v, r.id)
}

// refundShares takes a request's amounts out of their counters. Each refund is its own row, because
// one decision can refund several requests that share a counter.
func refundShares(v ledger.View, request uint64) (writes []ledger.Write) {
	shares := sharesOf(v, request)
	for _, s := range shares {
		if loadCounter(v, s.Counter).bucket(s.Bucket.End) != nil {
			writes = append(writes, ledger.Write{Table: TableTotal, Key: append(counterKey(s.Counter), requestKey(request)...), Value: canon.MustMarshal(s.Bucket)})
		}
	}
	return append(writes, deleteShares(v, request, shares)...)
}
