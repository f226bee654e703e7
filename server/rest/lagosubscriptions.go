package rest

import (
	"cmp"
	"slices"
	"time"

	"github.com/creto-systems/creto/billing/signup"
)

// neutralSubscriptionFields are the values that ask for what Creto does anyway.
var neutralSubscriptionFields = object{
	"consolidate_invoice": true, "progressive_billing_disabled": false,
	"on_termination_credit_note": "credit", "on_termination_invoice": "generate",
}

func subscribe(c *signUpCall) (object, error) {
	f, err := c.fields("subscription")
	if err != nil {
		return nil, err
	}
	r := signup.SubscribeRequest{
		ExternalID: f.required("external_id"), ExternalCustomerID: f.required("external_customer_id"), Plan: f.required("plan_code"),
		Name: f.text("name"), Start: f.time("subscription_at"),
	}
	switch f.text("billing_time") {
	case "", "calendar":
	case "anniversary":
		r.Anniversary = true
	default:
		f.refuse("billing_time", signup.Invalid, "use calendar or anniversary")
	}
	if f.text("ending_at") != "" {
		f.refuse("ending_at", signup.Unsupported, "update the subscription with this field in its last period")
	}
	f.allow(neutralSubscriptionFields)
	if err := f.finish(); err != nil {
		return nil, err
	}
	sub, err := c.api.Subscribe(c.Context(), c.by, r)
	return wrapped("subscription", lagoSubscription, sub, err)
}

func updateSubscription(c *signUpCall) (object, error) {
	f, err := c.fields("subscription")
	if err != nil {
		return nil, err
	}
	id := c.PathValue("external_id")
	u := signup.SubscriptionUpdate{Name: f.optionalText("name"), EndsAt: f.optionalTime("ending_at")}
	if start := f.time("subscription_at"); !start.IsZero() {
		u.Start = &start
	}
	f.ignore("/status", "external_customer_id") // an external ID has only one subscription that has not ended
	f.allow(object{"external_id": id})
	f.allow(neutralSubscriptionFields)
	if err := f.finish(); err != nil {
		return nil, err
	}
	sub, err := c.api.UpdateSubscription(c.Context(), c.by, id, u)
	return wrapped("subscription", lagoSubscription, sub, err)
}

func terminateSubscription(c *signUpCall) (object, error) {
	status, credit := c.query.get("status"), c.query.get("on_termination_credit_note")
	switch {
	case !slices.Contains([]string{"", signup.Active, signup.Pending}, status):
		return nil, unsupported("status", "use active or pending")
	case !slices.Contains([]string{"", "credit", "skip"}, credit):
		return nil, unsupported("on_termination_credit_note", "use credit or skip; only a person refunds a payment")
	case !slices.Contains([]string{"", "generate"}, c.query.get("on_termination_invoice")):
		return nil, unsupported("on_termination_invoice", "the month's invoice always bills a subscription's last usage")
	}
	t := signup.Termination{OnlyPending: status == signup.Pending, NoCredit: credit == "skip"}
	sub, err := c.api.Terminate(c.Context(), c.by, c.PathValue("external_id"), t)
	return wrapped("subscription", lagoSubscription, sub, err)
}

func getSubscription(c *signUpCall) (object, error) {
	sub, err := c.api.Subscription(c.Context(), c.by, c.PathValue("external_id"))
	if err == nil && sub.Status != cmp.Or(c.query.get("status"), signup.Active) {
		return nil, lagoNotFound("subscription")
	}
	return wrapped("subscription", lagoSubscription, sub, err)
}

func listSubscriptions(c *signUpCall) (object, error) {
	filter := signup.SubscriptionFilter{ExternalCustomerID: c.query.get("external_customer_id"), Plan: c.query.get("plan_code"), Statuses: c.query["status[]"]}
	if len(filter.Statuses) == 0 {
		filter.Statuses = []string{signup.Active}
	}
	return paged(c, "subscriptions", lagoSubscription, func(p signup.Page) (signup.List[*signup.Subscription], error) {
		return c.api.Subscriptions(c.Context(), c.by, filter, p)
	})
}

func lagoSubscription(s *signup.Subscription) object {
	out := object{
		"lago_id": uuidOf(s.ID[:]), "external_id": s.ExternalID, "lago_customer_id": uuidOf(s.Customer[:]), "external_customer_id": s.ExternalCustomerID,
		"name": textOrNull(s.Name), "status": s.Status, "billing_time": "anniversary",
		"plan_code": s.Plan, "plan_amount_cents": s.Amount, "plan_amount_currency": s.Currency,
		"previous_plan_code": textOrNull(s.PreviousPlan), "next_plan_code": textOrNull(s.NextPlan), "downgrade_plan_date": nil,
		"created_at": timeOrNull(s.Created), "subscription_at": timeOrNull(s.Start), "started_at": nil, "trial_ended_at": timeOrNull(s.TrialEnd),
		"ending_at": timeOrNull(s.EndsAt), "terminated_at": nil, "canceled_at": nil,
		"current_billing_period_started_at": timeOrNull(s.PeriodStart), "current_billing_period_ending_at": nil,
	}
	if s.Calendar {
		out["billing_time"] = "calendar"
	}
	if s.NextPlan != "" {
		out["downgrade_plan_date"] = s.NextPlanAt.Format(time.DateOnly)
	}
	switch s.Status {
	case signup.Active:
		out["started_at"], out["current_billing_period_ending_at"] = timeOrNull(s.Start), timeOrNull(s.PeriodEnd.Add(-time.Second))
	case signup.Terminated:
		out["started_at"], out["terminated_at"] = timeOrNull(s.Start), timeOrNull(s.Ended)
	case signup.Canceled:
		out["canceled_at"] = timeOrNull(s.Ended)
	}
	return out
}
