package signup

import (
	"context"
	"fmt"
	"math/big"
	"slices"
	"time"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// SubscribeRequest creates a subscription, or changes the plan of the one with the external ID.
type SubscribeRequest struct {
	ExternalID, ExternalCustomerID string
	Plan                           string
	Name                           string // empty keeps it

	// These apply only to a new subscription.
	Start       time.Time // zero means now
	Anniversary bool      // its periods begin on the day of its start, and not on the first
}

// Subscribe creates the customer too, if that is new. A plan that costs as much in a year as the
// present one, or more, applies at once. A cheaper one applies when the period ends.
func (s *Service) Subscribe(ctx context.Context, c Caller, r SubscribeRequest) (*Subscription, error) {
	if err := s.change(ctx, c, func(st *state) (*step, error) { return st.planSubscription(r) }); err != nil {
		return nil, err
	}
	return s.Subscription(ctx, c, r.ExternalID)
}

func (s *state) planSubscription(r SubscribeRequest) (*step, error) {
	if kind.CheckMeter(r.Plan) != nil {
		return nil, NotFoundError("plan")
	}
	plan, _, ok := customer.LookupPlan(s.View, r.Plan, versions.Latest)
	if !ok {
		return nil, NotFoundError("plan")
	}
	if err := subaccount.CheckID(r.ExternalID); err != nil {
		return nil, refuse("external_id", Invalid, "use 1 to %d ASCII characters without spaces", subaccount.MaxID)
	}
	if err := subaccount.CheckID(r.ExternalCustomerID); err != nil && s.findCustomer(r.ExternalCustomerID) == nil {
		return nil, refuse("external_customer_id", Invalid, "%v", err)
	}
	details := CustomerChange{ExternalID: r.ExternalCustomerID, Currency: plan.Currency}
	if r.Name != "" {
		details.Details = map[string]string{nameDetail(r.ExternalID): r.Name}
	}
	owner := s.findCustomer(r.ExternalCustomerID)
	changesCustomer := owner == nil || r.Name != ""
	if owner == nil {
		var err error
		if owner, err = s.newCustomer(details); err != nil {
			return nil, err
		}
	}
	// The subscription is planned first, so that an invalid request creates no customer.
	var next *step
	var err error
	sub := s.findSubscription(r.ExternalID)
	_, taken := customer.Resolve(s.View, s.externalDigest(kind.ExternalSubscription, r.ExternalID), versions.Latest)
	switch {
	case sub == nil && taken, sub != nil && !sub.hasEnded() && sub.current.Customer != owner.ID:
		return nil, refuse("external_id", Exists, "another customer's subscription has the ID")
	case sub != nil && sub.isUndoneBy(r, owner.ID):
		return nil, refuse("subscription_at", Exists, "this request has already created the subscription, which has changed since; to subscribe to the plan again, omit the field")
	case sub == nil || sub.hasEnded():
		next, err = s.planStart(r, owner, plan, sub)
	default:
		next, err = s.planChange(sub, plan)
	}
	if err != nil || !changesCustomer {
		return next, err
	}
	return s.withCustomerFirst(details, next)
}

// isUndoneBy reports whether a request is a late repeat of the one that created the subscription, and
// would undo its termination or a change of its plan.
func (sub *subscription) isUndoneBy(r SubscribeRequest, owner nhi.ID) bool {
	first := sub.history[len(sub.history)-1]
	isRepeat := first.Customer == owner && first.Plan == r.Plan && !r.Start.IsZero() && first.Start == r.Start.UnixNano()
	return isRepeat && (sub.status == Terminated || sub.status == Active && sub.current.Plan != r.Plan)
}

// withCustomerFirst returns the step that a change of a customer still needs, or else next.
func (s *state) withCustomerFirst(change CustomerChange, next *step) (*step, error) {
	first, err := s.planCustomer(change)
	if first == nil || err != nil {
		return next, err
	}
	first.isLast = first.isLast && next == nil
	return first, nil
}

// planStart plans a new subscription. previous has had its external ID, and can be nil.
func (s *state) planStart(r SubscribeRequest, owner *kind.CustomerBody, plan *kind.PlanBody, previous *subscription) (*step, error) {
	loc, err := s.locationOf(owner)
	if err != nil {
		return nil, err
	}
	b := kind.SubscriptionBody{Customer: owner.ID, Plan: plan.Name, External: s.externalDigest(kind.ExternalSubscription, r.ExternalID), Change: kind.ChangeNow}
	start := timeAt(s.now)
	if !r.Start.IsZero() {
		start, b.Start, b.Anchor = r.Start, r.Start.UnixNano(), uint8(r.Start.In(loc).Day())
		if previous != nil && previous.status == Terminated && previous.current.Customer == owner.ID && b.Start < previous.current.From {
			start, b.Start = timeAt(previous.current.From), previous.current.From // the earlier one has paid for that time
		}
	}
	if !r.Anniversary {
		if !fitsCalendar(plan, start.In(loc)) {
			return nil, refuse("billing_time", Unsupported, "the plan's periods of %d months would begin with the subscription; use anniversary", plan.Months)
		}
		b.Anchor = 1
	}
	for n := 0; b.ID.IsZero() || len(customer.History(s.View, b.ID)) > 0; n++ {
		b.ID = deriveID("subscription", owner.ID, fmt.Sprint(n, " ", r.ExternalID))
	}
	// An account has one subscription at a time, so further ones get an account below the customer's.
	own := deriveID("account", owner.Account, r.ExternalID)
	if !s.isFree(owner.Account) || previous != nil && previous.current.Account == own {
		b.Account = own
		if first, err := s.accountStep(kind.AccountBody{ID: own, Parent: owner.Account, Type: subaccount.SubscriptionType}, nil); first != nil || err != nil {
			return first, err
		}
	}
	return &step{kind: kind.SubscriptionSet, body: b, addendum: names.Personal{ExternalIDs: []string{r.ExternalID}}, isLast: true}, nil
}

func (s *state) isFree(account nhi.ID) bool {
	ids := customer.SubscriptionsAt(s.View, account)
	return len(ids) == 0 || s.loadSubscription(ids[0]).hasEnded()
}

func (s *state) planChange(sub *subscription, plan *kind.PlanBody) (*step, error) {
	switch {
	case plan.Name == sub.current.Plan, sub.next != nil && plan.Name == sub.next.Plan:
		return nil, nil
	case sub.status == Pending:
		return nil, refuse("plan_code", Unsupported, "the subscription has not started; terminate it with status=pending, and create it again")
	case sub.isEnding():
		return nil, refuse("plan_code", Unsupported, "the subscription is set to end; first remove its ending_at")
	case sub.next != nil:
		return sub.dropScheduled()
	}
	b := kind.SubscriptionBody{ID: sub.id, Customer: sub.current.Customer, Plan: plan.Name, Change: kind.ChangeNext}
	if monthlyAmount(plan).Cmp(monthlyAmount(s.planOf(sub.current))) >= 0 {
		b.Change = kind.ChangeProrated
	}
	return &step{kind: kind.SubscriptionSet, body: b, isLast: true}, nil
}

func monthlyAmount(plan *kind.PlanBody) *big.Rat {
	return new(big.Rat).SetFrac(new(big.Int).SetUint64(recurringAmount(plan)), big.NewInt(int64(plan.Months)))
}

// dropScheduled returns the step that discards a scheduled change.
func (sub *subscription) dropScheduled() (*step, error) {
	if sub.current.Standing == customer.Paused || sub.next.Standing == customer.Paused {
		return nil, refuse("base", Unsupported, "an admin has paused the subscription, so its scheduled change stays; ask them to resume it")
	}
	return &step{kind: kind.SubscriptionResume, body: kind.StandingBody{Subscription: sub.id, Change: kind.ChangeProrated}}, nil
}

func (sub *subscription) cancel(when kind.Change) *step {
	return &step{kind: kind.SubscriptionCancel, body: kind.StandingBody{Subscription: sub.id, Change: when}, isLast: true}
}

// SubscriptionUpdate changes the fields that are not nil.
type SubscriptionUpdate struct {
	Name *string
	// EndsAt is a time on the last day of the period or trial, at whose end the subscription then ends.
	// The zero time removes the end.
	EndsAt *time.Time
	// Start can only repeat the subscription's.
	Start *time.Time
}

// UpdateSubscription changes a subscription that has not ended.
func (s *Service) UpdateSubscription(ctx context.Context, c Caller, externalID string, u SubscriptionUpdate) (*Subscription, error) {
	if err := s.change(ctx, c, func(st *state) (*step, error) { return st.planUpdate(externalID, u) }); err != nil {
		return nil, err
	}
	return s.Subscription(ctx, c, externalID)
}

func (s *state) planUpdate(externalID string, u SubscriptionUpdate) (next *step, err error) {
	sub := s.findSubscription(externalID)
	if sub == nil || sub.hasEnded() {
		return nil, NotFoundError("subscription")
	}
	if u.Start != nil && u.Start.Unix() != timeAt(sub.current.Start).Unix() {
		return nil, refuse("subscription_at", Unsupported, "a subscription's start cannot change; terminate it, and create it again")
	}
	if u.EndsAt != nil {
		if next, err = s.planEnd(sub, *u.EndsAt); err != nil {
			return nil, err
		}
	}
	if u.Name == nil {
		return next, nil
	}
	owner, err := s.personalOf(sub.current.Customer)
	if err != nil {
		return nil, err
	}
	if len(owner.ExternalIDs) == 0 {
		return nil, refuse("name", Unsupported, "the customer's external ID is erased or missing; update the customer first")
	}
	return s.withCustomerFirst(CustomerChange{ExternalID: owner.ExternalIDs[0], Details: map[string]string{nameDetail(externalID): *u.Name}}, next)
}

func (s *state) planEnd(sub *subscription, at time.Time) (*step, error) {
	switch {
	case at.IsZero() && sub.isEnding():
		return sub.dropScheduled()
	case at.IsZero():
		return nil, nil
	case sub.status == Pending:
		return nil, refuse("ending_at", Unsupported, "the subscription has not started")
	}
	loc, err := s.locationOf(s.customerWithID(sub.current.Customer))
	if err != nil {
		return nil, err
	}
	end := timeAt(sub.current.PeriodAt(loc, s.planOf(sub.current).Months, s.now).End)
	if s.now < sub.current.TrialEnd {
		end = timeAt(sub.current.TrialEnd)
	}
	switch {
	case at.After(end) || at.Before(end.In(loc).AddDate(0, 0, -1)):
		return nil, refuse("ending_at", Unsupported, "a subscription ends at once, or with its period or trial: use %s", end.Format(time.RFC3339))
	case sub.isEnding():
		return nil, nil
	case sub.next != nil:
		return sub.dropScheduled()
	}
	return sub.cancel(kind.ChangeNext), nil
}

// Termination says how a subscription ends.
type Termination struct {
	// OnlyPending ends a subscription that has not started, or drops the scheduled plan of one that has.
	OnlyPending bool
	// NoCredit charges the running period in full.
	NoCredit bool
}

// Terminate ends a subscription now. It succeeds if that has already happened.
func (s *Service) Terminate(ctx context.Context, c Caller, externalID string, t Termination) (*Subscription, error) {
	if err := s.change(ctx, c, func(st *state) (*step, error) { return st.planTermination(externalID, t) }); err != nil {
		return nil, err
	}
	return s.Subscription(ctx, c, externalID)
}

func (s *state) planTermination(externalID string, t Termination) (*step, error) {
	sub := s.findSubscription(externalID)
	switch {
	case sub == nil, sub.status == Pending && !t.OnlyPending:
		return nil, NotFoundError("subscription")
	case sub.hasEnded():
		return nil, nil
	case sub.status == Pending:
		return sub.cancel(kind.ChangeProrated), nil
	case t.OnlyPending && sub.next != nil && sub.next.Plan != sub.current.Plan:
		return sub.dropScheduled()
	case t.OnlyPending:
		return nil, nil
	case !t.NoCredit:
		return sub.cancel(kind.ChangeProrated), nil
	case slices.ContainsFunc(s.planOf(sub.current).Fees, func(f kind.Fee) bool { return f.Arrears }), s.changedInPeriod(sub):
		return nil, refuse("on_termination_credit_note", Unsupported,
			"skip needs a period on one plan whose fees are in advance; set ending_at to end the subscription with its period")
	}
	return sub.cancel(kind.ChangeNow), nil
}

// changedInPeriod reports whether the running period began on another plan. To charge it in full
// would charge that plan.
func (s *state) changedInPeriod(sub *subscription) bool {
	loc, err := s.locationOf(s.customerWithID(sub.current.Customer))
	if err != nil {
		return true
	}
	start := max(sub.current.Start, sub.current.PeriodAt(loc, s.planOf(sub.current).Months, s.now).Start)
	first, _, ok := customer.InForce(s.View, sub.id, versions.Latest, start)
	return !ok || first.PlanLeaf != sub.current.PlanLeaf
}
