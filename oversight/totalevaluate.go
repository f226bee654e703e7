package oversight

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/kind"
)

// TotalInput returns what an action adds to a running total, and the values that it is grouped by.
// An error denies the action. It names the argument, but not its value.
func TotalInput(t *kind.Total, req *authz.Request) (amount int64, group []string, err error) {
	amount = 1
	if t.Amount != "" {
		text, ok := argumentText(req, t.Amount)
		if ok {
			amount, ok = authz.ParseFixed(text, int(t.Decimals))
		}
		if !ok || amount < 0 || amount > maxTotalAmount {
			return 0, nil, fmt.Errorf("total %q needs the argument %q: a number with at most %d decimals, from 0 to 2^53-1 of the smallest unit", t.Name, t.Amount, t.Decimals)
		}
	}
	for _, field := range t.GroupBy {
		text, ok := argumentText(req, field)
		if !ok {
			return 0, nil, fmt.Errorf("total %q needs the argument %q: a string, number or boolean", t.Name, field)
		}
		group = append(group, text)
	}
	return amount, group, nil
}

// argumentText returns an argument as text, so that 7 and "7" are one group.
func argumentText(req *authz.Request, field string) (string, bool) {
	value, _ := req.Lookup(strings.Split(field, ".")...)
	switch value := value.(type) {
	case string:
		return value, true
	case int64:
		return strconv.FormatInt(value, 10), true
	case bool:
		return strconv.FormatBool(value), true
	}
	return "", false
}

// evaluateTotals decides a request or claim with context.totals, and returns the findings for Apply.
//
// A claim sees the values that its request saw, so that later actions cannot void an approval. If
// the request's amount no longer counts, the claim is counted as a new action.
func (o *Oversight) evaluateTotals(v ledger.View, q *Question) (d authz.Decision, f findings, err error) {
	totals := declaredTotals(v)
	if len(totals) == 0 {
		return q.Decide(&q.Request), f, nil
	}
	var held []share
	if q.Claimed != 0 {
		held = sharesOf(v, q.Claimed)
	}
	values := make(map[string]authz.Value)
	var added []totalFinding
	for i := range totals {
		t := &totals[i]
		if !t.Counts(q.Action.Operation) {
			continue
		}
		denied := authz.Decision{Outcome: authz.Deny, Policies: []string{kind.TotalPolicy(t.Name)}}
		amount, group, err := TotalInput(t, &q.Request)
		if err != nil {
			return denied, findings{}, nil
		}
		id, err := counterID(v, q, t, group)
		if err != nil {
			return authz.Decision{}, findings{}, fmt.Errorf("read total %q: %w", t.Name, err)
		}
		c := loadCounter(v, id)
		if j := slices.IndexFunc(held, func(s share) bool {
			return s.Counter == id && s.Bucket.Amount == amount && c.bucket(s.Bucket.End) != nil
		}); j >= 0 {
			values[t.Name] = authz.Long(held[j].Value)
			f.Counted = v.Active() >= level.VoidedTotals
			continue
		}
		voided := o.voidedHolders(v, q, id)
		value := c.valueWithout(v, voided) + amount
		if value > maxTotal {
			return denied, findings{}, nil
		}
		values[t.Name] = authz.Long(value)
		low, high := q.Engine.TotalRange(&q.Request, q.Guards, t.Name, value)
		added = append(added, totalFinding{
			Counter: id, Amount: amount, Low: low, High: min(high, maxTotal), Period: t.Period, Window: t.Window, Voided: voided,
		})
	}
	q.Request.Reserve(authz.KeyTotals, authz.Record(values))
	d = q.Decide(&q.Request)
	if d.Outcome != authz.Deny && len(added) > 0 {
		f.Totals = canon.MustMarshal(added)
	}
	return d, f, nil
}

// counterID identifies the counter of an action. It leaves out the operations and the period, so
// that changing them does not reset a total. Arguments enter it only through a keyed digest.
func counterID(v ledger.View, q *Question, t *kind.Total, group []string) (nhi.Digest, error) {
	text := fmt.Appendf(nil, "creto/total/v1\x00%s %s %s %t %d", t.Name, t.Scope, totalOwner(v, q, t.Scope), t.Amount == "", t.Decimals)
	if len(group) == 0 {
		return sha256.Sum256(text), nil
	}
	for _, value := range group {
		text = fmt.Appendf(text, " %d:%s", len(value), value)
	}
	return q.KeyedDigest(text)
}

// totalOwner returns whose total an action counts toward. Identities that act for no person share
// the zero owner, so that registering more of them gains nothing.
func totalOwner(v ledger.View, q *Question, scope kind.TotalScope) (owner nhi.ID) {
	switch {
	case scope == kind.ScopeAgent:
		return PolicyPrincipal(q.Event.Agent, q.Chain)
	case scope == kind.ScopePerson && q.Request.Chain.RootHuman != "":
		return q.Chain.Root
	case scope == kind.ScopePerson && q.Request.PrincipalType == authz.TypeHuman:
		return q.Event.Agent
	case scope == kind.ScopeAccount:
		owner = q.Event.Account
		if r, ok := load(v, q.Claimed); ok {
			owner = r.Account
		}
		if owner.IsZero() {
			return v.Tenant().ID
		}
	}
	return owner
}
