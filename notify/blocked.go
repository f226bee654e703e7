package notify

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/blocked"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
)

// retryPause is longer than a gateway waits between two attempts.
const retryPause = 3 * time.Second

// describeBlocked writes the mail about a refusal. It has no recipients unless the person is blocked.
func (n *notice) describeBlocked(state *approvalapi.State, e *endpoint, url string) error {
	call, r, err := decodeBlocked(n.Message.Data)
	if err != nil {
		return err
	}
	who, active := activePerson(state, call.Person)
	limit := blockingLimit(state, r)
	if !active || limit == nil || !wasGivenUp(state, call.Index) {
		n.people = nil
		e.Settings.To = nil
		return nil
	}
	b := readBudget(state, cmp.Or(r.Account, state.Tenant().ID), r.Meter, r.Period)
	b.counter, b.runsOut, b.lasts = limit, 0, false
	name := "the " + b.Noun() + " of " + b.account
	if !r.Link.IsZero() {
		name = "the " + b.Noun() + " of a delegation"
	}
	mayAsk := r.Link.IsZero()
	var advice string
	if call.ToManagers {
		n.people = managersOf(state, r.Account, call.Person, len(e.Settings.To) > 0)
		n.subject = display.Line(cmp.Or(who.GetName(), call.Person.String())) + " is blocked by " + name
		advice = "A tenant admin can raise the limit."
		if mayAsk {
			advice += " The people whom it blocks can also ask for more."
		}
	} else {
		n.people = reachable(state, n.Message.To)
		n.subject = "You are blocked by " + name
		advice = "Give the agent a new delegation with a higher limit."
		if mayAsk {
			advice = "To ask for more, choose Request more in the console, or run: creto budget request +AMOUNT" + money.ModelFlag(r.Meter)
		}
	}
	n.title = "Blocked by a " + b.Noun()
	n.summary = fmt.Sprintf("%s. It has %s of %s left%s, and refused a call that needed %s.",
		n.subject, b.Number(limit.Remaining), b.Format(limit.Limit), b.current(), b.Format(r.Want))
	n.details = append(b.outlook(), advice, "Further refusals by this "+b.Noun()+" are not mailed in this period, unless it is raised. The console's Overview has today's:")
	n.link = url
	return nil
}

// blockingLimit returns the limit that refused, or nil if it no longer blocks the call.
func blockingLimit(state *approvalapi.State, r *meterkind.Refusal) *meter.Counter {
	now := state.Info.GetTimeNs()
	counters, _ := meter.New().QueryQuota(state.View, cmp.Or(r.Account, state.Tenant().ID), r.Meter, r.Link, now) // fails if it is gone
	i := slices.IndexFunc(counters, func(c meter.Counter) bool { return blocked.Still(&c, r, now) })
	if i < 0 {
		return nil
	}
	return &counters[i]
}

// wasGivenUp reports whether the last attempt of a refused call is over, and was refused by a limit too.
func wasGivenUp(state *approvalapi.State, index uint64) bool {
	first, ok := state.Leaf(index)
	if !ok {
		return false
	}
	for last := first.Leaf; ; {
		next, err := blocked.NextAttempt(state.Log(), last)
		if err != nil {
			return false
		}
		if next == nil {
			return last.Outcome.Code == verify.OutcomeQuotaExhausted && state.Info.GetTimeNs()-last.Time >= int64(retryPause)
		}
		last = next
	}
}

// managersOf returns the nearest managers of an account that mail can reach, except the blocked person.
// Tenant admins replace missing managers, unless the channel has fixed recipients.
func managersOf(state *approvalapi.State, account, except nhi.ID, fixed bool) []person {
	others := func(ids []nhi.ID) []person {
		return slices.DeleteFunc(reachable(state, ids), func(p person) bool { return p.id == except })
	}
	path, _ := meter.Path(state.View, account, nil)
	for _, team := range path {
		if managers := others(oversight.Managers(state.View, team)); len(managers) > 0 {
			return managers
		}
	}
	if fixed {
		return nil
	}
	return others(state.PeopleWith(roles.TenantAdmin))
}
