package invariants

import (
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	okind "github.com/creto-systems/creto/oversight/kind"
)

func (q *quotas) set(body []byte) error {
	b, err := kind.DecodeQuotaBody(body)
	if err != nil {
		return err
	}
	n := quota{period: b.Period, anchor: int(b.Anchor), limit: b.Limit, mode: b.Mode, until: b.Until, each: b.Each, set: q.index}
	n.loose = b.Last != 0 || b.Carry != nil || b.Mode == kind.Throttle
	at := level{b.Account, b.Meter}
	if b.Mode == kind.Remove {
		q.limits[at] = slices.DeleteFunc(q.limits[at], func(o quota) bool { return o.period == b.Period })
		return nil
	}
	for i := range q.limits[at] {
		if o := &q.limits[at][i]; o.period == b.Period {
			n.loose = n.loose || o.loose
			*o = n
			return nil
		}
	}
	q.limits[at] = append(q.limits[at], n)
	delete(q.defaultRaises, limitID{at, b.Period})
	return nil
}

func (q *quotas) raise(account nhi.ID, m string, p kind.Period, r raise) error {
	for i := range q.limits[level{account, m}] {
		if k := &q.limits[level{account, m}][i]; k.period == p {
			k.raises = append(k.raises, r)
			return nil
		}
	}
	if !slices.ContainsFunc(q.limits[level{q.parents[account], m}], func(k quota) bool { return k.period == p && k.each != nil }) {
		return fmt.Errorf("%s has no quota of %s for a %s to raise", account, m, p)
	}
	id := limitID{level{account, m}, p}
	q.defaultRaises[id] = append(q.defaultRaises[id], r)
	return nil
}

// defaultFor returns the quota that an account has from its parent's k.
func (q *quotas) defaultFor(k quota, account nhi.ID, m string) *quota {
	k.limit, k.raises = *k.each, q.defaultRaises[limitID{level{account, m}, k.period}]
	return &k
}

// approved makes the raise that a claim makes.
func (q *quotas) approved(a *okind.Action) error {
	m, err := a.Check()
	if err != nil {
		return err
	}
	p, err := kind.ParseRaiseParams(m)
	if err != nil {
		return err
	}
	id, err := nhi.ParseID(strings.TrimPrefix(a.Resource, "account:"))
	if err != nil {
		return err
	}
	return q.raise(id, p.Meter, p.Period, raise{p.By, q.now + int64(p.For)})
}

// list is the charge list of a spend: each quota of the account and its ancestors, then each budget of the chain.
func (q *quotas) list(account nhi.ID, link nhi.LinkID, m string, at int64) ([]charge, error) {
	var out []charge
	below := nhi.ID{}
	for a, depth := account, 0; ; below, a, depth = a, q.parents[a], depth+1 {
		if depth > meter.MaxDepth || a.IsZero() {
			return nil, fmt.Errorf("account %s does not lead to the root", account)
		}
		for _, k := range q.limits[level{a, m}] {
			mode := k.mode
			if mode == kind.Observe && k.until != 0 && at >= k.until {
				mode = kind.Block
			}
			inst := meter.InstanceAt(k.period, k.anchor, q.loc, at)
			if k.each != nil && !below.IsZero() && !slices.ContainsFunc(q.limits[level{below, m}], func(o quota) bool { return o.period == k.period }) {
				out = append(out, charge{counterID{false, below, m, k.period, inst.Start}, mode == kind.Block, q.defaultFor(k, below, m).at(at), inst.End, k.loose})
			}
			out = append(out, charge{counterID{false, a, m, k.period, inst.Start}, mode == kind.Block, k.at(at), inst.End, k.loose})
		}
		if a == q.tenant {
			break
		}
	}
	for depth := 0; link != (nhi.LinkID{}); depth++ {
		l := q.links[link]
		if l == nil || depth > 16 {
			return nil, fmt.Errorf("link %s is not registered", link)
		}
		for _, b := range l.Budgets {
			if b.Meter == m {
				inst := meter.InstanceAt(kind.Period(b.Window), 1, q.loc, at)
				out = append(out, charge{counterID{true, registry.BudgetCounter(link), m, kind.Period(b.Window), inst.Start}, true, b.Limit, inst.End, false})
			}
		}
		link = l.Parent
	}
	return out, nil
}
