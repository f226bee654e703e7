package replay

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/meter"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/gap"
	"github.com/creto-systems/creto/oversight/kind"
)

const (
	windowSteps = 24      // buckets of a rolling window, as in package oversight
	maxTotal    = 1 << 62 // likewise

	// timerDelay is how long after its end the server may still have counted a bucket.
	timerDelay = int64(5 * time.Second)
)

var periods = map[kind.Period]struct {
	period  meterkind.Period
	longest time.Duration
}{
	kind.PeriodHour: {meterkind.Hour, time.Hour}, kind.PeriodDay: {meterkind.Day, 25 * time.Hour},
	kind.PeriodWeek: {meterkind.Week, 169 * time.Hour}, kind.PeriodMonth: {meterkind.Month, 745 * time.Hour},
}

// reach returns the longest time in ns for which an action counts toward any of the totals.
func reach(totals ...kind.Total) (longest int64) {
	for _, t := range totals {
		longest = max(longest, t.Window+t.Window/windowSteps, int64(periods[t.Period].longest))
	}
	return longest
}

// totals recomputes the running totals of one sequence of answers.
type totals struct {
	zone     *time.Location                 // nil if it is unknown
	counters map[nhi.Digest]map[int64]int64 // amounts by the time at which they stop counting
	open     map[uint64]*openRequest
	sweepAt  int // the number of counters at which to drop those that have ended

	unknownUntil map[string]int64 // by name, after a call whose arguments are missing
	missed       int64            // the time of the last call that could not be read at all
	level7       uint64           // the index of the first event of level7Kinds, or 0
}

// share is what a call adds to a counter.
type share struct {
	total       *kind.Total
	counter     nhi.Digest
	amount, end int64
}

// openRequest is a request whose shares are returned if it ends without a claim.
type openRequest struct {
	shares  []share
	granted bool
}

func newTotals(zone string) *totals {
	t := &totals{counters: map[nhi.Digest]map[int64]int64{}, open: map[uint64]*openRequest{}, unknownUntil: map[string]int64{}}
	if zone != "" {
		t.zone, _ = time.LoadLocation(zone) // nil on an error
	}
	return t
}

// read sets context.totals and a.shares. It returns false if a total denies the action.
func (t *totals) read(v *version, c *call, req *authz.Request, a *answer) bool {
	if len(v.totals) == 0 {
		return true
	}
	values, counted := make(map[string]authz.Value), true
	for i := range v.totals {
		total := &v.totals[i]
		if !total.Counts(req.Action) {
			continue
		}
		amount, group, err := oversight.TotalInput(total, req)
		if err != nil && c.lacksArguments() {
			t.unknownUntil[total.Name] = t.end(total, c.Time)
		}
		key := fmt.Appendf(nil, "%s %s %s %t %d %q", total.Name, total.Scope, c.owner(total.Scope), total.Amount == "", total.Decimals, group)
		s := share{total: total, counter: sha256.Sum256(key), amount: amount, end: t.end(total, c.Time)}
		value, exact := amount, t.zone != nil || total.Period == ""
		for end, n := range t.counters[s.counter] {
			if end > c.Time {
				value += n
			} else if end+timerDelay > c.Time {
				exact = false
			}
		}
		if err != nil || value > maxTotal {
			if counted {
				a.Policies = []string{kind.TotalPolicy(total.Name)}
			}
			counted = false
			continue
		}
		values[total.Name], a.shares = authz.Long(value), append(a.shares, s)
		low, high := v.engine.TotalRange(req, c.Guards, total.Name, value)
		// From level 7, the server leaves out open requests that are void, and the log does not name them.
		voided := t.level7 != 0 && c.Index > t.level7 && low > amount && value-t.unclaimed(s.counter, c.Time) < low
		if !exact && (low > amount || high < math.MaxInt64) || voided {
			a.doubt = UnknownTotal
		}
		if high < math.MaxInt64 && (c.Time < t.unknownUntil[total.Name] || c.Time < t.missed+reach(*total)) {
			a.missing = cmp.Or(a.missing, UnknownTotal)
		}
	}
	a.plainTotals = req.Arguments == nil && len(values) > 0
	req.Reserve(authz.KeyTotals, authz.Record(values))
	return counted
}

// unclaimed returns what the open requests add to a counter at a time.
func (t *totals) unclaimed(counter nhi.Digest, at int64) (sum int64) {
	for _, r := range t.open {
		for _, s := range r.shares {
			if s.counter == counter && s.end > at {
				sum += s.amount
			}
		}
	}
	return sum
}

// owner returns whose total an action counts toward.
func (c *call) owner(scope kind.TotalScope) (id nhi.ID) {
	switch {
	case scope == kind.ScopeAgent:
		return c.seenAs
	case scope == kind.ScopePerson:
		return c.person
	case scope == kind.ScopeAccount && c.Account != c.tenant:
		return c.Account
	}
	return id
}

// end returns when an amount that is added at a time stops counting.
func (t *totals) end(total *kind.Total, at int64) int64 {
	if total.Period != "" {
		return meter.InstanceAt(periods[total.Period].period, 1, cmp.Or(t.zone, time.UTC), at).End
	}
	step := total.Window / windowSteps
	return ((at+total.Window)/step + 1) * step
}

// count adds a call's shares. refundable says that they depend on how its request ends.
func (t *totals) count(c *call, shares []share, refundable bool) {
	for _, s := range shares {
		t.add(s, c.Time)
	}
	if refundable && len(shares) > 0 {
		t.open[c.Index] = &openRequest{shares: shares}
	}
}

func (t *totals) add(s share, at int64) {
	expire := func(_ nhi.Digest, buckets map[int64]int64) bool {
		maps.DeleteFunc(buckets, func(end, _ int64) bool { return end+timerDelay <= at })
		return len(buckets) == 0
	}
	if len(t.counters) > t.sweepAt {
		maps.DeleteFunc(t.counters, expire)
		t.sweepAt = 2*len(t.counters) + 1024
	}
	if expire(s.counter, t.counters[s.counter]) {
		t.counters[s.counter] = make(map[int64]int64)
	}
	t.counters[s.counter][s.end] += s.amount
}

// level7Kinds show that the cluster is at level.VoidedTotals, which a tenant's log does not state.
var level7Kinds = []string{setuprun.Kind, control.StatementKind, control.StatementKindV2, gap.Kind, access.Job, access.SubAgent}

// noteLevel applies an accepted event, in any order.
func (t *totals) noteLevel(e *entry) {
	if slices.Contains(level7Kinds, e.Kind) && (t.level7 == 0 || e.Index < t.level7) {
		t.level7 = e.Index
	}
}

// endings are the kinds that follow reads.
var endings = []string{kind.Granted, kind.Denied, kind.Expired, kind.Lapsed, kind.Cancel, kind.Withdraw, kind.Decide, kind.Claim}

// follow applies an accepted event that can end an open request.
func (t *totals) follow(e *entry) {
	if len(t.open) == 0 || !slices.Contains(endings, e.Kind) {
		return
	}
	for _, id := range requestsOf(e) {
		r := t.open[id]
		switch {
		case r == nil, !r.granted && (e.Kind == kind.Withdraw || e.Kind == kind.Decide):
			continue
		case e.Kind == kind.Granted:
			r.granted = true
			continue
		}
		delete(t.open, id)
		for _, s := range r.shares {
			if e.Kind != kind.Claim && s.end > e.Time {
				t.counters[s.counter][s.end] -= s.amount
			} else if e.Kind == kind.Claim && s.end <= e.Time { // it counts as a new action
				s.end = t.end(s.total, e.Time)
				t.add(s, e.Time)
			}
		}
	}
}

// requestsOf returns the requests that one of the endings is about. Of decisions, only withdrawals count.
func requestsOf(e *entry) (ids []uint64) {
	switch e.Kind {
	case kind.Granted:
		if b, err := kind.DecodeGrant(e.body); err == nil {
			return []uint64{b.Request}
		}
	case kind.Claim:
		if b, err := kind.DecodeClaimBody(e.body); err == nil {
			return []uint64{b.Request}
		}
	case kind.Cancel, kind.Withdraw:
		if b, err := kind.DecodeRefBody(e.body); err == nil {
			return []uint64{b.Request}
		}
	case kind.Decide:
		body, err := kind.DecodeBody(e.Kind, e.body)
		if b, ok := body.(*kind.DecideBody); err == nil && ok && b.Choice == kind.Retract {
			for _, ballot := range b.Ballots {
				ids = append(ids, ballot.Request)
			}
		}
	default:
		if b, err := kind.DecodeResolution(e.body); err == nil {
			return []uint64{b.Request}
		}
	}
	return ids
}
