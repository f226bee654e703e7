package meter

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// MaxCredits is how many credits a quota has at a time.
const MaxCredits = 16

// Credit is units on top of a quota's limit, given by a `quota.grant`. They are used when the limit of the period is, and what is
// left outlives the period.
type Credit struct {
	Index    uint64 // of its leaf
	Amount   uint64
	Left     uint64
	Expires  int64 // ns; 0 = never
	Priority uint8
	Who      nhi.ID // who signed it

	back uint64 // what may come back to it beyond its amount: drawn from credits that have made place
}

func (k *Credit) append(b []byte) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(b, k.Index), k.Amount), k.Left)
	b = append(binary.AppendVarint(b, k.Expires), k.Priority)
	return binary.AppendUvarint(append(b, k.Who[:]...), k.back)
}

func readCredit(r *rowReader) Credit {
	return Credit{Index: r.uint(), Amount: r.uint(), Left: r.uint(), Expires: r.int(), Priority: r.byte(), Who: r.id(), back: r.uint()}
}

func (k *Credit) expired(at int64) bool { return k.Expires != 0 && at >= k.Expires }

// compareCredits is the order of use: the lower number first, then what expires earlier, then what was made earlier.
func compareCredits(a, b Credit) int {
	end := func(k Credit) int64 {
		if k.Expires == 0 {
			return math.MaxInt64
		}
		return k.Expires
	}
	return cmp.Or(cmp.Compare(a.Priority, b.Priority), cmp.Compare(end(a), end(b)), cmp.Compare(a.Index, b.Index))
}

// left is what can be drawn.
func (s *standing) left() (sum uint64) {
	for i := range s.credits {
		if !s.credits[i].expired(s.at) {
			sum = addSat(sum, s.credits[i].Left)
		}
	}
	return sum
}

// draw takes n units out of the credits, in their order.
func (s *standing) draw(n uint64) {
	for i := range s.credits {
		if k := &s.credits[i]; !k.expired(s.at) {
			part := min(n, k.Left)
			k.Left -= part
			n -= part
		}
	}
	s.dirty = true
}

// refill puts n units back in the opposite order: what is left is then as if they had never been drawn. What credits that have
// expired meanwhile had given is gone with them.
func (s *standing) refill(n uint64) {
	for i := len(s.credits) - 1; i >= 0; i-- {
		if k := &s.credits[i]; !k.expired(s.at) && (s.newest == 0 || k.Index <= s.newest) {
			part := min(n, addSat(k.Amount, k.back)-k.Left)
			k.Left += part
			n -= part
		}
	}
	s.dirty = true
}

// add takes a credit in, in the place of one that is used up if there is no other. Leases may still give back what they drew from that:
// the newcomer gets it.
func (s *standing) add(k Credit) bool {
	if len(s.credits) >= MaxCredits {
		i := slices.IndexFunc(s.credits, func(k Credit) bool { return k.Left == 0 })
		if i < 0 {
			return false
		}
		k.back = addSat(s.credits[i].Amount, s.credits[i].back)
		s.credits = slices.Delete(s.credits, i, i+1)
	}
	s.credits = append(s.credits, k)
	slices.SortFunc(s.credits, compareCredits)
	return true
}

// decideCredit gives a quota units on top of its limit, or takes back what is left of them.
func (m *Meter) decideCredit(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeCreditBody(ev.Body)
	if err != nil {
		return refuseBody(err)
	}
	if !mayAdminister(v, ev, kind.Credit, b.Account) && !mayAdminister(v, ev, kind.Set, b.Account) {
		return refuse(verify.OutcomeUnauthorized, "only the authority, or a link that names quota.grant or quota.set on the account, gives credit")
	}
	qs, i, r := quotaAt(v, b.Account, b.Meter, b.Period)
	if r != nil {
		return r.Decision()
	}
	if qs[i].Mode == kind.Throttle {
		return refuse(verify.OutcomeInvalid, "a rate has no limit that units could be on top of: raise it")
	}
	c := m.charges(v, at)
	s := c.stand(b.Account, b.Meter, b.Period)
	s.credits = slices.DeleteFunc(s.credits, func(k Credit) bool { return k.expired(at.Time) })
	s.dirty = true
	if b.Void != 0 {
		void := slices.IndexFunc(s.credits, func(k Credit) bool { return k.Index == b.Void })
		if void < 0 {
			return refuse(verify.OutcomeNotFound, "the quota has no such credit, or it has expired")
		}
		s.credits = slices.Delete(s.credits, void, void+1)
	} else {
		if b.Expires != 0 && b.Expires <= at.Time {
			return refuse(verify.OutcomeExpired, "the credit would have expired")
		}
		if !s.add(Credit{Index: v.NextIndex(), Amount: b.Amount, Left: b.Amount, Expires: b.Expires, Priority: b.Priority, Who: ev.Agent}) {
			return refuse(verify.OutcomeLimit, "the quota has sixteen credits already, and none is used up")
		}
	}
	d := ledger.Decision{Detail: canon.MustMarshal(kind.Credited{Left: s.left()}), Writes: c.standingWrites(nil)}
	if !qs[i].Credited {
		qs[i].Credited = true
		d.Writes = append(d.Writes, ledger.Write{Table: TableQuota, Key: quotaKey(b.Account, b.Meter), Value: quotaRow(qs)})
	}
	return d
}
