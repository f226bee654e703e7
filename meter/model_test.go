package meter

import (
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/test/lane"
)

// The model knows quotas, leases and direct spends, and no counters: it derives charged, open and excess from the whole
// history each time, by what the design says they are.
type model struct {
	at     int64 // stamp of the next decision
	parent map[nhi.ID]nhi.ID
	closed map[nhi.ID]bool
	paths  [][]nhi.ID // of every leaf's account, as it stood then
	quotas map[place]modelQuota
	leases []*modelLease
	spends []modelSpend
	beyond []modelBeyond
	before map[modelCounter]uint64            // charged + open of every counter after the last step, for Q1
	rolled map[place]uint64                   // and of every window
	shared map[modelCounter]map[nhi.ID]uint64 // what came through accounts with a share
}

type place struct {
	account nhi.ID
	period  kind.Period
}

type modelQuota struct {
	limit  uint64
	mode   kind.Mode
	raises []modelRaise
	each   *uint64
	last   int
	shares map[nhi.ID]uint64
}

type modelRaise struct {
	by    uint64
	until int64
}

// quota is an account's own, or what the one above gives to each.
func (m *model) quota(p place) modelQuota {
	q, ok := m.quotas[p]
	if ok || p.account == tenantID {
		return q
	}
	above := m.quotas[place{m.parent[p.account], p.period}]
	if above.each == nil {
		return modelQuota{}
	}
	return modelQuota{limit: *above.each, mode: above.mode, last: above.last}
}

// window returns the counters of a rolling quota that count at a stamp.
func (m *model) window(p place, at int64) (out []modelCounter) {
	start := InstanceAt(p.period, 0, time.UTC, at).Start
	for i := range m.quota(p).last {
		out = append(out, modelCounter{p, start - int64(i)*int64(time.Hour)})
	}
	return out
}

// held adds up charged and open over a window.
func (m *model) held(p place, at int64) (sum uint64) {
	for _, c := range m.window(p, at) {
		charged, open, _, _ := m.derive(c)
		sum += charged + open
	}
	return sum
}

// rewindow is called when windows may have become longer: what they hold then may lie above the limit, as after it was lowered.
func (m *model) rewindow(at int64) {
	for p := range m.rolled {
		m.rolled[p] = m.held(p, at)
	}
}

// limit is the one in force.
func (m *model) limit(p place, at int64) uint64 {
	q := m.quota(p)
	for _, r := range q.raises {
		if at < r.until {
			q.limit += r.by
		}
	}
	return q.limit
}

type modelCounter struct {
	place
	start int64
}

type modelCharge struct {
	modelCounter
	holds bool
}

type modelLease struct {
	id                           uint64
	holder, account              nhi.ID
	granted, settled, over, next uint64
	taken                        uint64 // of over, what took room
	expires                      int64
	state                        LeaseState
	list                         []modelCharge
}

// modelBeyond is what one step added to, or a correction took from, what a counter has beyond limit and grants.
type modelBeyond struct {
	modelCounter
	excess, over uint64
	back         bool
}

type modelSpend struct {
	n    uint64
	list []modelCharge
}

// path returns an account and those above it.
func (m *model) path(account nhi.ID) []nhi.ID {
	path := []nhi.ID{account}
	for account != tenantID && !account.IsZero() {
		account = m.parent[account]
		path = append(path, account)
	}
	return path
}

// refuses says whether an ask at an account is refused because something is closed.
func (m *model) refuses(account nhi.ID) bool {
	return slices.ContainsFunc(m.path(account), func(id nhi.ID) bool { return m.closed[id] })
}

func (m *model) list(account nhi.ID, at int64) []modelCharge {
	var out []modelCharge
	path := m.path(account)
	for i, a := range path {
		for p := kind.Hour; p <= kind.Hours; p++ {
			q, ok := m.quotas[place{a, p}]
			if !ok {
				continue
			}
			start := InstanceAt(p, 0, time.UTC, at).Start
			if q.each != nil && i > 0 {
				if _, own := m.quotas[place{path[i-1], p}]; !own {
					out = append(out, modelCharge{modelCounter{place{path[i-1], p}, start}, q.mode == kind.Block})
				}
			}
			out = append(out, modelCharge{modelCounter{place{a, p}, start}, q.mode == kind.Block})
		}
	}
	return out
}

// derive adds up history: charged, open, excess and over of one counter.
func (m *model) derive(c modelCounter) (charged, open, excess, over uint64) {
	for _, s := range m.spends {
		for _, e := range s.list {
			if e.modelCounter == c && e.holds {
				charged += s.n
			}
		}
	}
	for _, l := range m.leases {
		for _, e := range l.list {
			if e.modelCounter == c && e.holds {
				charged += l.settled
				if l.state == LeaseOpen || l.state == LeaseExpired {
					open += l.granted - l.settled
				}
			}
		}
	}
	for _, b := range m.beyond {
		switch {
		case b.modelCounter != c:
		case b.back:
			excess, over = excess-b.excess, over-b.over
		default:
			excess, over = addSat(excess, b.excess), addSat(over, b.over)
		}
	}
	return charged, open, excess, over
}

// below is the account right below one on the way to another now.
func (m *model) below(id, account nhi.ID) nhi.ID {
	if path := m.path(account); slices.Contains(path, id) && account != id {
		return path[slices.Index(path, id)-1]
	}
	return nhi.ID{}
}

// shares are those that hold: of a quota that blocks.
func (m *model) shares(p place) map[nhi.ID]uint64 {
	if q := m.quotas[p]; q.mode == kind.Block {
		return q.shares
	}
	return nil
}

// through runs a step that changes counters, and remembers what of it came through whom.
func (m *model) through(account nhi.ID, list []modelCharge, step func()) {
	taken := func(c modelCounter) uint64 {
		charged, open, excess, _ := m.derive(c)
		return addSat(addSat(charged, excess), open)
	}
	before := make([]uint64, len(list))
	for i, c := range list {
		before[i] = taken(c.modelCounter)
	}
	step()
	for i, c := range list {
		now, used := taken(c.modelCounter), make(map[nhi.ID]uint64)
		for id := range m.shares(c.place) {
			used[id] = m.shared[c.modelCounter][id]
			if id == m.below(c.account, account) {
				used[id] = addSat(subSat(used[id], subSat(before[i], now)), subSat(now, before[i]))
			}
		}
		m.shared[c.modelCounter] = used
	}
}

// room is what a spend at an account finds.
func (m *model) room(account nhi.ID, list []modelCharge) uint64 {
	room := uint64(math.MaxUint64)
	for _, c := range list {
		if c.holds {
			charged, open, excess, _ := m.derive(c.modelCounter)
			used := addSat(charged+open, excess)
			for _, other := range m.window(c.place, m.at) {
				if other != c.modelCounter {
					charged, open, excess, _ := m.derive(other)
					used = addSat(used, addSat(charged+open, excess))
				}
			}
			kept, limit := uint64(0), m.limit(c.place, m.at)
			for _, amount := range m.shares(c.place) {
				kept += amount
			}
			for id, amount := range m.shares(c.place) {
				if kept > limit {
					amount = amount * limit / kept
				}
				if id != m.below(c.account, account) {
					used = addSat(used, subSat(amount, m.shared[c.modelCounter][id]))
				}
			}
			room = min(room, subSat(m.limit(c.place, m.at), used))
		}
	}
	return room
}

func TestModel(t *testing.T) {
	lane.Volume(t)
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorld(t)
		m := &model{
			quotas: make(map[place]modelQuota), before: make(map[modelCounter]uint64), closed: make(map[nhi.ID]bool), rolled: make(map[place]uint64),
			shared: make(map[modelCounter]map[nhi.ID]uint64),
			parent: map[nhi.ID]nhi.ID{acctOrg: tenantID, acctTeam: acctOrg, acctOther: acctOrg},
		}
		accounts := rapid.SampledFrom([]nhi.ID{tenantID, acctOrg, acctTeam, acctOther})
		agents := rapid.SampledFrom([]nhi.ID{agentA, agentB})
		periods := rapid.SampledFrom([]kind.Period{kind.Hour, kind.Day, kind.Total, kind.Hours})
		amount := rapid.Uint64Range(0, 60)
		// What somebody claims to have spent may be anything.
		claim := rapid.OneOf(amount, amount, amount, amount, rapid.Uint64Range(kind.MaxAmount-5, kind.MaxAmount))
		anyLease := func(rt *rapid.T) *modelLease {
			if len(m.leases) == 0 {
				rt.Skip("no lease")
			}
			return rapid.SampledFrom(m.leases).Draw(rt, "lease")
		}
		refusedFor := func(rt *rapid.T, d ledger.Decision, want verify.OutcomeCode) bool {
			if d.Outcome != want {
				rt.Fatalf("got outcome %v, want %v", d.Outcome, want)
			}
			return want != verify.OutcomeAccepted
		}
		spendLease := func(l *modelLease, n uint64) {
			in := uint64(0)
			if l.state == LeaseOpen || l.state == LeaseExpired {
				in = min(n, l.granted-l.settled)
			}
			over := n - in
			take := min(over, l.granted-l.taken, m.room(l.account, l.list))
			for _, c := range l.list {
				b := modelBeyond{modelCounter: c.modelCounter, excess: take, over: over - take}
				if !c.holds {
					b.excess += in
				}
				m.beyond = append(m.beyond, b)
			}
			l.settled += in
			l.over = addSat(l.over, over)
			l.taken += take
		}

		rt.Repeat(map[string]func(*rapid.T){
			"set": func(rt *rapid.T) {
				p := place{accounts.Draw(rt, "account"), periods.Draw(rt, "period")}
				q := modelQuota{limit: rapid.Uint64Range(0, 200).Draw(rt, "limit"), mode: kind.Block}
				if rapid.IntRange(0, 4).Draw(rt, "mode") == 0 {
					q.mode = kind.Overage
				}
				if rapid.IntRange(0, 3).Draw(rt, "inherit") == 0 {
					each := rapid.Uint64Range(0, 80).Draw(rt, "each")
					q.each = &each
				}
				if p.period == kind.Hours {
					q.last = rapid.IntRange(2, 4).Draw(rt, "last")
				}
				w.quota(kind.QuotaBody{Account: p.account, Meter: "tok", Period: p.period, Limit: q.limit, Mode: q.mode, Each: q.each, Last: uint8(q.last)})
				q.shares = m.quotas[p].shares
				m.quotas[p] = q
				m.rewindow(w.now)
			},
			"share": func(rt *rapid.T) {
				p := place{accounts.Draw(rt, "account"), periods.Draw(rt, "period")}
				child, n := accounts.Draw(rt, "for"), rapid.Uint64Range(0, 80).Draw(rt, "share")
				if p.period == kind.Hours || child == p.account {
					rt.Skip("no such body")
				}
				q, ok := m.quotas[p]
				shares := maps.Clone(q.shares)
				delete(shares, child)
				sum := n
				for _, x := range shares {
					sum += x
				}
				want := verify.OutcomeAccepted
				switch {
				case !ok:
					want = verify.OutcomeNotFound
				case n == 0:
				case child == tenantID || m.parent[child] != p.account:
					want = verify.OutcomeNotFound
				case q.mode != kind.Block:
					want = verify.OutcomeInvalid
				case sum > q.limit:
					want = verify.OutcomeLimit
				}
				if refusedFor(rt, w.submit(kind.Share, kind.ShareBody{Account: p.account, Meter: "tok", Period: p.period, For: child, Amount: n}), want) {
					return
				}
				if n > 0 {
					if shares == nil {
						shares = make(map[nhi.ID]uint64)
					}
					shares[child] = n
				}
				q.shares = shares
				m.quotas[p] = q
			},
			"raise": func(rt *rapid.T) {
				p := place{accounts.Draw(rt, "account"), periods.Draw(rt, "period")}
				q, ok := m.quotas[p]
				r := modelRaise{rapid.Uint64Range(1, 100).Draw(rt, "by"), w.now + int64(rapid.SampledFrom([]time.Duration{time.Minute, 2 * time.Hour}).Draw(rt, "for"))}
				want := verify.OutcomeAccepted
				q.raises = slices.DeleteFunc(slices.Clone(q.raises), func(r modelRaise) bool { return m.at >= r.until })
				switch {
				case !ok:
					want = verify.OutcomeNotFound
				case len(q.raises) == MaxRaises:
					want = verify.OutcomeLimit
				}
				if refusedFor(rt, w.submit(kind.Raise, kind.RaiseBody{Account: p.account, Meter: "tok", Period: p.period, By: r.by, Until: r.until, Reason: "r"}), want) {
					return
				}
				q.raises = append(q.raises, r)
				m.quotas[p] = q
			},
			"use": func(rt *rapid.T) {
				account, n := accounts.Draw(rt, "account"), amount.Draw(rt, "n")
				list := m.list(account, w.now+1)
				want := verify.OutcomeAccepted
				switch {
				case m.refuses(account):
					want = verify.OutcomeClosed
				case n > m.room(account, list):
					want = verify.OutcomeQuotaExhausted
				}
				d := w.use(account, n, by(agents.Draw(rt, "agent")))
				if refusedFor(rt, d, want) {
					return
				}
				m.through(account, list, func() {
					m.spends = append(m.spends, modelSpend{n, list})
					for _, c := range list {
						if !c.holds {
							m.beyond = append(m.beyond, modelBeyond{modelCounter: c.modelCounter, excess: n})
						}
					}
				})
			},
			"report": func(rt *rapid.T) {
				account, n := accounts.Draw(rt, "account"), claim.Draw(rt, "n")
				list := m.list(account, w.now+1)
				take := min(n, m.room(account, list))
				w.ok(w.report(account, n, by(agents.Draw(rt, "agent"))))
				m.through(account, list, func() {
					m.spends = append(m.spends, modelSpend{take, list})
					for _, c := range list {
						b := modelBeyond{modelCounter: c.modelCounter, over: n - take}
						if !c.holds {
							b.excess = take
						}
						m.beyond = append(m.beyond, b)
					}
				})
			},
			"reserve": func(rt *rapid.T) {
				account, agent := accounts.Draw(rt, "account"), agents.Draw(rt, "agent")
				wanted := rapid.Uint64Range(1, 80).Draw(rt, "want")
				least := rapid.Uint64Range(0, wanted).Draw(rt, "min")
				ttl := rapid.SampledFrom([]time.Duration{0, time.Minute, 3 * time.Hour}).Draw(rt, "ttl")
				list := m.list(account, w.now+1)
				id := w.v.next
				d := w.reserve(account, kind.ReserveBody{Want: wanted, Min: least, TTL: int64(ttl)}, by(agent))
				room := m.room(account, list)
				want := verify.OutcomeAccepted
				switch {
				case m.refuses(account):
					want = verify.OutcomeClosed
				case room < max(least, 1):
					want = verify.OutcomeQuotaExhausted
				}
				if refusedFor(rt, d, want) {
					return
				}
				g, err := kind.DecodeGrant(d.Detail)
				if err != nil || g.Lease != id || g.Granted != min(wanted, room) {
					rt.Fatalf("got grant %+v (%v), want %d under lease %d", g, err, min(wanted, room), id)
				}
				for _, c := range list { // Q4
					if end := InstanceAt(c.period, 0, time.UTC, w.now).End; g.Expires > end {
						rt.Fatalf("lease expires at %d, after its %s ends at %d", g.Expires, c.period, end)
					}
				}
				held := slices.DeleteFunc(slices.Clone(list), func(c modelCharge) bool { return !c.holds }) // others are not written
				m.through(account, held, func() {
					m.leases = append(m.leases, &modelLease{id: id, holder: agent, account: account, granted: g.Granted, expires: g.Expires, state: LeaseOpen, list: list})
				})
			},
			"settle": func(rt *rapid.T) {
				l, n := anyLease(rt), claim.Draw(rt, "n")
				from := l.next + rapid.SampledFrom([]uint64{0, 0, 0, 1}).Draw(rt, "gap")
				if from > 0 && rapid.IntRange(0, 4).Draw(rt, "back") == 0 {
					from--
				}
				to := from + rapid.Uint64Range(1, 3).Draw(rt, "len")
				agent := l.holder
				if rapid.IntRange(0, 9).Draw(rt, "thief") == 0 {
					agent = agents.Draw(rt, "agent")
				}
				want := verify.OutcomeAccepted
				switch {
				case agent != l.holder:
					want = verify.OutcomeUnauthorized
				case from != l.next:
					want = verify.OutcomeConflict
				}
				if refusedFor(rt, w.settle(l.id, n, from, to, by(agent)), want) {
					return
				}
				l.next = to
				m.through(l.account, l.list, func() { spendLease(l, n) })
			},
			"close": func(rt *rapid.T) {
				l := anyLease(rt)
				spent := rapid.OneOf(rapid.Uint64Range(0, 100), claim).Draw(rt, "spent")
				state, k, who := LeaseClosed, kind.Close, by(l.holder)
				if rapid.Bool().Draw(rt, "writeoff") {
					state, k, who = LeaseWrittenOff, kind.WriteOff, byAuthority
				}
				want := verify.OutcomeAccepted
				switch {
				case l.state == LeaseClosed || l.state == LeaseWrittenOff:
					want = verify.OutcomeClosed
				case spent < min(addSat(l.settled, l.over), kind.MaxAmount):
					want = verify.OutcomeConflict
				}
				if refusedFor(rt, w.close(k, l.id, spent, who), want) {
					return
				}
				m.through(l.account, l.list, func() {
					spendLease(l, subSat(spent, addSat(l.settled, l.over)))
					l.state = state
				})
			},
			"move": func(rt *rapid.T) {
				account, to := accounts.Draw(rt, "account"), accounts.Draw(rt, "to")
				if account == to {
					rt.Skip("no such body")
				}
				want := verify.OutcomeAccepted
				switch {
				case account == tenantID:
					want = verify.OutcomeNotFound
				case m.refuses(to):
					want = verify.OutcomeClosed
				case m.parent[account] == to:
					want = verify.OutcomeExists
				case slices.Contains(m.path(to), account):
					want = verify.OutcomeConflict
				}
				if !refusedFor(rt, w.submit(kind.MoveAccount, kind.MoveAccountBody{Account: account, Parent: to}), want) {
					m.parent[account] = to
					m.rewindow(w.now)
				}
			},
			"shut": func(rt *rapid.T) {
				account, reopen := accounts.Draw(rt, "account"), rapid.IntRange(0, 3).Draw(rt, "reopen") > 0
				want := verify.OutcomeAccepted
				switch {
				case account == tenantID:
					want = verify.OutcomeNotFound
				case reopen && !m.closed[account]:
					want = verify.OutcomeConflict
				case !reopen && m.closed[account]:
					want = verify.OutcomeClosed
				}
				if !refusedFor(rt, w.submit(kind.CloseAccount, kind.CloseAccountBody{Account: account, Reopen: reopen}), want) {
					m.closed[account] = !reopen
				}
			},
			"correct": func(rt *rapid.T) {
				if len(m.beyond) == 0 {
					rt.Skip("nothing to take back")
				}
				c := rapid.SampledFrom(m.beyond).Draw(rt, "counter").modelCounter
				_, _, excess, over := m.derive(c)
				b := modelBeyond{modelCounter: c, back: true}
				b.excess = rapid.OneOf(amount, rapid.Just(excess)).Draw(rt, "excess")
				b.over = rapid.OneOf(amount, rapid.Just(over)).Draw(rt, "over")
				if b.excess == 0 && b.over == 0 {
					return
				}
				want := verify.OutcomeAccepted
				if b.excess > excess || b.over > over {
					want = verify.OutcomeConflict
				}
				d := w.correct(kind.CorrectBody{Account: c.account, Period: c.period, Start: c.start, Excess: b.excess, Over: b.over}, byAuthority)
				if refusedFor(rt, d, want) {
					return
				}
				m.through(nhi.ID{}, []modelCharge{{modelCounter: c}}, func() { m.beyond = append(m.beyond, b) })
			},
			"failover": func(*rapid.T) { w.m = New() }, // Q6: a new leader has the state and nothing else
			"wait": func(rt *rapid.T) {
				d := rapid.SampledFrom([]time.Duration{time.Second, time.Minute, time.Hour, 13 * time.Hour}).Draw(rt, "d")
				w.advance(w.now + int64(d))
				for _, l := range m.leases {
					if l.state == LeaseOpen && l.expires <= w.now {
						l.state = LeaseExpired
					}
				}
			},
			"": func(rt *rapid.T) {
				m.check(rt, w)
				m.at = w.now + 1
			},
		})
	})
}

// check compares every counter, lease and sum of the meter with what history says, and holds the invariants.
func (m *model) check(rt *rapid.T, w *world) {
	for _, l := range m.leases {
		got, ok := LookupLease(w.v, l.id)
		if !ok || got.State != l.state || got.Settled != l.settled || got.Over != l.over || got.Taken != l.taken || got.Next != l.next || got.Granted != l.granted {
			rt.Fatalf("got lease %+v, want %+v", got, l)
		}
		if got.Settled > got.Granted {
			rt.Fatalf("Q2: lease %d settled %d of %d", l.id, got.Settled, got.Granted)
		}
	}
	seen := make(map[modelCounter]bool)
	for _, s := range m.spends {
		for _, c := range s.list {
			seen[c.modelCounter] = true
		}
	}
	for _, l := range m.leases {
		for _, c := range l.list {
			seen[c.modelCounter] = true
		}
	}
	for c := range seen {
		charged, open, excess, over := m.derive(c)
		k := counter{counterRef: counterRef{id: c.account, inst: Instance{Period: c.period, Start: c.start}}}
		key := k.appendKey(nil, "tok")
		if value, ok := w.v.Get(TableCounter, key); ok {
			k.read(key, value)
		}
		if got, want := [4]uint64{k.charged, k.open, k.excess, k.over}, [4]uint64{charged, open, excess, over}; got != want {
			rt.Fatalf("counter %s %s: got charged, open, excess, over %v, want %v", c.account, c.period, got, want)
		}
		// Q1 and Q5: within the limit; if it was lowered, no step makes it more.
		if held := k.charged + k.open; held > max(m.limit(c.place, w.now), m.before[c]) {
			rt.Fatalf("Q1: counter %s %s holds %d of %d, and held %d before", c.account, c.period, held, m.limit(c.place, w.now), m.before[c])
		} else {
			m.before[c] = held
		}
	}
	for _, p := range []nhi.ID{tenantID, acctOrg, acctTeam, acctOther} {
		rolling := place{p, kind.Hours}
		held := m.held(rolling, w.now)
		if held > max(m.limit(rolling, w.now), m.rolled[rolling]) {
			rt.Fatalf("Q1: the window of %s holds %d of %d, and held %d before", p, held, m.limit(rolling, w.now), m.rolled[rolling])
		}
		m.rolled[rolling] = held
	}
	m.checkUsage(rt, w)
}

// checkUsage holds what queries say against the quantities of the leaves.
func (m *model) checkUsage(rt *rapid.T, w *world) {
	for _, l := range w.leaves[len(m.paths):] {
		m.paths = append(m.paths, m.path(l.account))
	}
	for _, account := range []nhi.ID{tenantID, acctOrg, acctTeam, acctOther} {
		for _, agent := range []nhi.ID{{}, agentA} {
			var sum, count uint64
			for i, l := range w.leaves {
				if !slices.Contains(m.paths[i], account) || !agent.IsZero() && l.agent != agent {
					continue
				}
				for _, q := range l.quantities {
					sum = addSat(sum, q.N)
					count++
				}
			}
			u, err := w.m.QueryUsage(w.v, UsageQuery{Account: account, Agent: agent, To: math.MaxInt64}, w.now)
			if err != nil {
				rt.Fatal(err)
			}
			var gotSum, gotCount uint64
			for _, r := range u.Rows {
				gotSum, gotCount = addSat(gotSum, r.Sum), gotCount+r.Count
			}
			if u.Exact != (sum != math.MaxUint64) && len(u.Rows) > 0 {
				rt.Fatalf("got exact %v for a sum of %d", u.Exact, sum)
			}
			if gotSum != sum || gotCount != count {
				rt.Fatalf("usage of %s by %s: got %d in %d events, want %d in %d", account, agent, gotSum, gotCount, sum, count)
			}
		}
	}
}
