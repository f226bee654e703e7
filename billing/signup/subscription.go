package signup

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// The statuses of a subscription. A paused one is Active.
const (
	Pending    = "pending" // it starts later
	Active     = "active"
	Terminated = "terminated"
	Canceled   = "canceled" // before it started
)

// Subscription is a subscription as its application sees it. It keeps its ID when its plan changes.
type Subscription struct {
	ID, Customer                   nhi.ID
	ExternalID, ExternalCustomerID string // empty once they are erased
	Name, Status                   string
	Plan, PreviousPlan, NextPlan   string
	Amount                         uint64 // of the plan's recurring fees, in the currency's smallest unit
	Currency                       string
	Calendar                       bool // its periods are calendar months, quarters or years

	Created, Start, TrialEnd time.Time
	PeriodStart, PeriodEnd   time.Time // of an active one; the end is exclusive
	NextPlanAt               time.Time // in the customer's zone
	EndsAt, Ended            time.Time // scheduled, and past
}

// SubscriptionFilter selects subscriptions. An empty field selects all.
type SubscriptionFilter struct {
	ExternalCustomerID, Plan string
	Statuses                 []string
}

// subscription is the state of one subscription.
type subscription struct {
	id      nhi.ID
	history []customer.Version // the newest first
	current *customer.Subscription
	next    *customer.Subscription // a scheduled change, or nil
	status  string
}

func (s *state) loadSubscription(id nhi.ID) *subscription {
	sub := &subscription{id: id, history: customer.History(s.View, id), status: Active}
	last := sub.history[0].Subscription
	i := slices.IndexFunc(sub.history, func(v customer.Version) bool { return v.From <= s.now })
	if i < 0 {
		sub.current, sub.status = last, Pending
		return sub
	}
	sub.current = sub.history[i].Subscription
	switch {
	case sub.current.Standing == customer.Canceled && sub.current.From < sub.current.Start:
		sub.status = Canceled
	case sub.current.Standing == customer.Canceled:
		sub.status = Terminated
	case i > 0:
		sub.next = last
	}
	return sub
}

func (sub *subscription) hasEnded() bool { return sub.status == Terminated || sub.status == Canceled }

func (sub *subscription) isEnding() bool {
	return sub.next != nil && sub.next.Standing == customer.Canceled
}

func (sub *subscription) firstIndex() uint64 { return sub.history[len(sub.history)-1].Index }

// findSubscription returns the workload's newest subscription with an external ID, or nil.
func (s *state) findSubscription(externalID string) *subscription {
	payer, ok := customer.Resolve(s.View, s.externalDigest(kind.ExternalSubscription, externalID), versions.Latest)
	if !ok || payer.Subscription.IsZero() || !s.hasCustomer(payer.Customer) {
		return nil
	}
	return s.loadSubscription(payer.Subscription)
}

func (s *state) planOf(terms *customer.Subscription) *kind.PlanBody {
	plan, _, _ := customer.LookupPlan(s.View, terms.Plan, terms.PlanLeaf)
	return plan
}

// recurringAmount returns what a plan costs in each period.
func recurringAmount(plan *kind.PlanBody) (sum uint64) {
	for _, fee := range plan.Fees {
		if !fee.Once {
			sum += fee.Amount
		}
	}
	return sum
}

// fitsCalendar reports whether periods that begin in the month of a time are calendar months, quarters or years.
func fitsCalendar(plan *kind.PlanBody, start time.Time) bool {
	months := int(plan.Months)
	return 12%months == 0 && int(start.Month()-1)%months == 0
}

// nameDetail is where a customer's details have the name of a subscription. Only a change of plan
// could store it with the subscription.
func nameDetail(externalID string) string { return "subscription:" + externalID }

// Subscription returns the newest subscription with an external ID.
func (s *Service) Subscription(ctx context.Context, c Caller, externalID string) (*Subscription, error) {
	return read(ctx, s, c, func(st *state) (*Subscription, error) {
		sub := st.findSubscription(externalID)
		if sub == nil {
			return nil, NotFoundError("subscription")
		}
		found, err := st.describeSubscription(sub)
		if err == nil {
			found.ExternalID = externalID
		}
		return found, err
	})
}

// Subscriptions lists the subscriptions of the caller's customers.
func (s *Service) Subscriptions(ctx context.Context, c Caller, f SubscriptionFilter, p Page) (List[*Subscription], error) {
	return read(ctx, s, c, func(st *state) (List[*Subscription], error) {
		isOwn := st.hasCustomer
		if f.ExternalCustomerID != "" {
			only := st.findCustomer(f.ExternalCustomerID)
			isOwn = func(id nhi.ID) bool { return only != nil && id == only.ID }
		}
		var ids []nhi.ID
		customer.EachSubscription(st.View, func(id nhi.ID, last *customer.Subscription) {
			if isOwn(last.Customer) {
				ids = append(ids, id)
			}
		})
		var found []*subscription
		for _, id := range ids {
			sub := st.loadSubscription(id)
			if (len(f.Statuses) == 0 || slices.Contains(f.Statuses, sub.status)) && (f.Plan == "" || f.Plan == sub.current.Plan) {
				found = append(found, sub)
			}
		}
		slices.SortFunc(found, func(a, b *subscription) int { return cmp.Compare(b.firstIndex(), a.firstIndex()) })
		return listOf(found, p, st.describeSubscription)
	})
}

func (s *state) describeSubscription(sub *subscription) (*Subscription, error) {
	terms, plan := sub.current, s.planOf(sub.current)
	loc, err := s.locationOf(s.customerWithID(sub.current.Customer))
	if err != nil {
		return nil, err
	}
	owner, err := s.personalOf(terms.Customer)
	if err != nil {
		return nil, err
	}
	var own names.Personal
	if _, err := s.readAddendum(sub.firstIndex(), &own); err != nil {
		return nil, err
	}
	out := &Subscription{
		ID: sub.id, Customer: terms.Customer, ExternalID: firstExternalID(own), ExternalCustomerID: firstExternalID(owner),
		Name: owner.Details[nameDetail(firstExternalID(own))], Status: sub.status,
		Plan: plan.Name, Amount: recurringAmount(plan), Currency: plan.Currency,
		Calendar: terms.Anchor == 1 && fitsCalendar(plan, timeAt(max(terms.Start, terms.Counted)).In(loc)),
		Created:  s.timeOf(sub.firstIndex()), Start: timeAt(terms.Start), PreviousPlan: sub.previousPlan(),
	}
	if terms.TrialEnd <= s.now {
		out.TrialEnd = timeAt(terms.TrialEnd)
	}
	switch {
	case sub.hasEnded():
		out.Ended = timeAt(terms.From)
	case sub.isEnding():
		out.EndsAt = timeAt(sub.next.From)
	case sub.next != nil && sub.next.Plan != terms.Plan:
		out.NextPlan, out.NextPlanAt = sub.next.Plan, timeAt(sub.next.From).In(loc)
	}
	if sub.status == Active {
		period := terms.PeriodAt(loc, plan.Months, s.now)
		out.PeriodStart, out.PeriodEnd = timeAt(max(period.Start, terms.Start)), timeAt(period.End)
	}
	return out, nil
}

// previousPlan skips the scheduled changes that were dropped.
func (sub *subscription) previousPlan() string {
	until := sub.current.From
	for _, v := range sub.history {
		if v.From >= until {
			continue
		}
		if until = v.From; v.Plan != sub.current.Plan {
			return v.Plan
		}
	}
	return ""
}
