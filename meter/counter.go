package meter

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// MaxCounters is how many counters one spend of one meter touches at most: each level's, for each of its periods. Facts are charged to
// all there are.
const MaxCounters = 24

// counterRef names a counter and, in a lease, whether it holds the lease's units.
type counterRef struct {
	link   bool   // the budget of a link
	id     nhi.ID // of an account, or registry.BudgetCounter of the link
	inst   Instance
	holds  bool       // mode block when it was charged: Q1 counts it; else all of it is excess
	budget uint64     // of a link: its limit, which never changes
	linkID nhi.LinkID // to name the level by; not kept in leases
}

func (c *counterRef) appendKey(b []byte, meter string) []byte {
	kind := byte(levelAccount)
	if c.link {
		kind = levelLink
	}
	b = append(append(b, kind), c.id[:]...)
	b = append(append(b, meter...), 0, byte(c.inst.Period))
	return appendTime(b, c.inst.Start)
}

// counter is the state of one counter while a decision is made.
type counter struct {
	counterRef
	meter      string
	limit      uint64
	mode       kind.Mode // in force at the stamp
	thresholds []uint16
	set        uint64 // leaf of the quota in force; 0 = the budget of a link

	charged, open uint64
	// What Q1 does not count. Both stay at 2^64−1 once they are there: no statement of what was spent is refused because
	// others came before it, and the leaves have the amounts.
	excess   uint64 // takes room: spent where the quota does not block, or beyond a grant as far as an ask could have had it
	over     uint64 // takes none, except for counted: claimed beyond that
	counted  uint64 // the part of over that exceeded this counter's own limit
	notified uint64 // the highest threshold that was noticed, percent
	dirty    bool

	// From feature level 2 on.
	carried  uint64    // left over from the instance before: adds to the limit of this one
	covered  uint64    // of what takes room, what credits have paid for
	beyond   uint64    // what a holder may spend while the ledger cannot be reached
	standing *standing // nil = the quota keeps nothing
	shares   []Share   // of the limit
	via      nhi.ID    // see through
	noted    uint64    // what took room then
}

// refuses says whether a spend has to find room.
func (c *counter) refuses() bool { return c.holds || c.mode == kind.Throttle }

// used is what was spent, by all that was signed.
func (c *counter) used() uint64 { return addSat(addSat(c.charged, c.excess), c.over) }

// taken is what takes room in this instance.
func (c *counter) taken() uint64 {
	return addSat(addSat(c.charged, c.excess), addSat(c.open, c.counted))
}

// own is what the limit leaves, with what was carried over: limit − charged − open − excess, never below zero. What credits have paid
// for does not count, and what is kept for other accounts is not there.
func (c *counter) own() uint64 {
	return subSat(addSat(c.limit, c.carried), addSat(subSat(addSat(c.taken(), c.others()), c.covered), c.keptFromIt()))
}

// room is what can be spent: what the limit leaves, and then the credits. What is charged and open stays below 2^63.
func (c *counter) room() uint64 {
	switch {
	case c.mode == kind.Throttle:
		return c.rateRoom()
	case c.standing == nil && c.carried == 0:
		return c.own()
	}
	room := c.own()
	if c.standing != nil {
		room = addSat(room, c.standing.left())
	}
	return min(room, subSat(kind.MaxAmount, c.charged+c.open))
}

// drawing is what a lease took out of credits when it was granted.
type drawing struct {
	amount uint64
	above  uint64 // what took room then and no credit had paid for
}

// lend sets n units aside for a lease, and returns what credits gave.
func (c *counter) lend(n uint64) drawing {
	before := c.covered
	c.take(n)
	if c.holds {
		c.open += n // ≤ limit
		c.dirty = true
	}
	if c.covered == before {
		return drawing{}
	}
	return drawing{c.covered - before, subSat(addSat(c.taken(), c.others()), c.covered)}
}

// take is called before n units take room: what the limit does not leave comes out of the credits.
func (c *counter) take(n uint64) {
	if c.standing == nil {
		return
	}
	if c.mode == kind.Throttle {
		c.flow(n)
	} else if own := c.own(); c.holds && n > own {
		part := min(n-own, c.standing.left())
		c.covered += part
		c.standing.draw(part)
	}
}

// give is called when n units take room no longer. Those that had none, or have none since the limit was lowered, are just gone; of the
// others credits get theirs back first, since the limit comes anew by itself.
//
// What a lease has drawn from credits goes back to them even under a lowered limit: only what has come without room since is paid first.
func (c *counter) give(n uint64, d drawing) {
	if c.standing == nil || c.covered == 0 {
		return
	}
	freed := func(limit uint64) uint64 {
		room, now := addSat(limit, c.covered), addSat(c.taken(), c.others())
		return n - (subSat(addSat(now, n), room) - subSat(now, room))
	}
	back := max(freed(addSat(c.limit, c.carried)), min(freed(d.above), d.amount))
	if part := min(back, c.covered); part > 0 {
		c.covered -= part
		c.standing.refill(part)
	}
}

// dropOver removes n units of over, and returns how many of them took room.
func (c *counter) dropOver(n uint64) (freed uint64) {
	c.over -= n
	freed = subSat(c.counted, c.over)
	c.counted -= freed
	return freed
}

func (c *counter) appendRow(b []byte) []byte {
	shared := slices.ContainsFunc(c.shares, func(s Share) bool { return s.Used > 0 })
	second := c.carried != 0 || c.covered != 0 || shared || c.counted != 0
	switch {
	case c.counted != 0:
		b = binary.AppendUvarint(append(b, rowCounted), c.counted)
	case second:
		b = append(b, rowSecond)
	default:
		b = append(b, rowVersion)
	}
	b = binary.AppendUvarint(b, c.charged)
	b = binary.AppendUvarint(b, c.open)
	b = binary.AppendUvarint(b, c.excess)
	b = binary.AppendUvarint(b, c.over)
	b = binary.AppendUvarint(b, c.notified)
	if second {
		b = binary.AppendUvarint(binary.AppendUvarint(b, c.carried), c.covered)
	}
	if shared {
		b = appendShares(b, c.shares, func(s *Share) uint64 { return s.Used })
	}
	return b
}

func (c *counter) read(key, value []byte) {
	r, second := readEither(value)
	if len(value) > 0 && value[0] == rowCounted {
		r, second = rowReader{b: value[1:]}, true
		c.counted = r.uint()
	}
	c.charged, c.open, c.excess, c.over, c.notified = r.uint(), r.uint(), r.uint(), r.uint(), r.uint()
	if second {
		c.carried, c.covered = r.uint(), r.uint()
		if !r.bad && len(r.b) > 0 {
			for _, s := range readShares(&r) {
				c.shares = append(c.shares, Share{Account: s.Account, Used: s.Amount})
			}
		}
	}
	r.end(TableCounter, key)
}

// exhausted describes the counter that refused a spend of want.
func (c *counter) exhausted(want uint64) *Refusal {
	r := &Refusal{Outcome: verify.OutcomeQuotaExhausted, Refusal: kind.Refusal{
		Account: c.id, Meter: c.meter, Limit: c.limit, Charged: c.charged, Open: c.open,
		Excess: c.excess, Over: c.over, Remaining: c.room(), Period: c.inst.Period, Want: want,
	}}
	if c.inst.End != math.MaxInt64 {
		r.ResetsAt = c.inst.End
	}
	if c.link {
		r.Account, r.Link = nhi.ID{}, c.linkID
		r.Hint = "ask the link's issuer for a link with a larger budget"
		return r
	}
	r.Hint = "ask who administers the account for a higher limit (quota.set)"
	if c.keptFromIt() > 0 {
		r.Hint = "the rest of the limit is kept for other accounts (quota.share); " + r.Hint
	}
	switch {
	case c.mode == kind.Throttle:
		if r.Mode, r.ResetsAt = c.mode, c.flowAt(want); r.ResetsAt != 0 {
			r.Hint = "this is a rate: try again then"
		}
	case c.inst.Period.Rolling():
		r.Last, r.ResetsAt = uint8(c.standing.last), c.roomAt(want)
	}
	if r.ResetsAt != 0 && c.mode != kind.Throttle {
		r.Hint += ", or wait until the period resets"
	}
	return r
}

// reached says whether used is at least percent of limit, in exact integers.
func reached(used, limit, percent uint64) bool {
	uh, ul := bits.Mul64(used, 100)
	lh, ll := bits.Mul64(limit, percent)
	return uh > lh || uh == lh && ul >= ll
}

// addSat adds, and stays at the highest number.
func addSat(a, b uint64) uint64 {
	if sum, carry := bits.Add64(a, b, 0); carry == 0 {
		return sum
	}
	return math.MaxUint64
}

func subSat(a, b uint64) uint64 {
	if b > a {
		return 0
	}
	return a - b
}
