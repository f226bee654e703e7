package cmdenv

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	messaging "github.com/creto-systems/creto/messaging/kind"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/sdk/go/mailbox"
)

// HintOfLink says which link an event was refused under because another identity holds it, and where it came from.
func (s *Settings) HintOfLink(err error) string {
	r, ok := errors.AsType[*creto.RefusedError](err)
	if !ok || s.Link.IsZero() {
		return ""
	}
	if why := decodeRefusal(r); why == nil || why.Registry == nil || why.Registry.Code != registry.CodeNotHolder {
		return ""
	}
	source := s.From["link"]
	if source == "" {
		source = "--parent"
	}
	h := fmt.Sprintf("delegation %s (from %s) was not issued to the signing identity", s.Link, source)
	if source == "CRETO_LINK" {
		h += "; unset CRETO_LINK, or pass the signer's delegation with --link"
	}
	return h
}

// errorView is an error for programs. JSON names are a contract.
type errorView struct {
	Code    int           `json:"exit_code"`
	Name    string        `json:"name,omitempty"` // of the exit code
	Message string        `json:"message"`
	Hints   []string      `json:"hints,omitempty"`
	Reason  string        `json:"reason,omitempty"`  // of a messaging error
	Kind    string        `json:"kind,omitempty"`    // of the event that was refused
	State   string        `json:"state,omitempty"`   // what became of it
	Outcome string        `json:"outcome,omitempty"` // if it has a leaf
	Index   Count         `json:"index,omitempty"`
	Retry   int64         `json:"retry_after_ms,omitempty"`
	Details *errorDetails `json:"details,omitempty"`
}

// errorDetails are why an event was refused, as far as its kind says: the level of a quota, the policies, or the rule.
type errorDetails struct {
	Account   string   `json:"account,omitempty"`
	Link      string   `json:"link_id,omitempty"`
	Meter     string   `json:"meter,omitempty"`
	Period    string   `json:"period,omitempty"`
	Limit     Count    `json:"limit,omitempty"`
	Remaining *Count   `json:"remaining,omitempty"`
	Wanted    Count    `json:"wanted,omitempty"`
	ResetsAt  Instant  `json:"resets_at,omitzero"`
	Policies  []string `json:"policies,omitempty"`
	Chains    []string `json:"chains,omitempty"`
	Rule      string   `json:"rule,omitempty"`
}

// ViewError returns the machine-readable form of a failure.
func ViewError(f *exit.Failure) errorView {
	v := errorView{Code: f.Code, Message: f.Text(), Hints: f.Hints, Retry: f.Retry.Milliseconds()}
	for _, e := range exitCodes {
		if e.code == f.Code {
			v.Name = e.name
		}
	}
	if errors.As(f.Err, new(mailbox.Reason)) || errors.As(f.Err, new(messaging.Reason)) {
		v.Reason = mailbox.Code(f.Err)
	}
	r, ok := errors.AsType[*creto.RefusedError](f.Err)
	if !ok {
		return v
	}
	v.Kind, v.State = r.Kind, string(r.Result.State)
	if r.Result.State != creto.StateSequenced && r.Result.State != creto.StateDuplicate {
		return v
	}
	v.Outcome, v.Index = r.Result.Outcome.String(), Count(r.Result.Index)
	switch why := decodeRefusal(r); {
	case why == nil:
	case why.Cause == refusal.Quota:
		q := why.Meter
		left := Count(q.Remaining)
		v.Details = &errorDetails{
			Account: IDOf(q.Account[:]), Link: HashOf(q.Link[:]), Meter: q.Meter, Period: q.Period.String(), Limit: Count(q.Limit), Remaining: &left,
			Wanted: Count(q.Want), ResetsAt: InstantNs(q.ResetsAt),
		}
	case why.Policy != nil && len(why.Policy.Policies) > 0:
		v.Details = &errorDetails{Policies: why.Policy.Policies, Chains: why.Policy.Chains}
	case why.Rule != "":
		v.Details = &errorDetails{Rule: why.Rule}
	}
	return v
}

func decodeRefusal(r *creto.RefusedError) *refusal.Refusal {
	return refusal.Decode(r.Kind, r.Result.Outcome, r.Result.Detail)
}

// describeDetail returns the hints for a refusal. It returns nil if the error's own message and hint
// say all that is known.
func describeDetail(r *creto.RefusedError) []string {
	switch why := decodeRefusal(r); {
	case why == nil:
	case why.Cause == refusal.Quota:
		return describeQuota(why.Meter, limits.Meter{}, "")
	case why.Cause == refusal.KillSwitch:
		return []string{why.Hint}
	case why.Oversight != nil:
		return describeOversight(why.Oversight)
	case why.Policy != nil:
		if why.Outcome == verify.OutcomeDenied && len(why.Policy.Policies) > 0 {
			return []string{r.Hint()}
		}
	case why.Registry != nil:
		text := refusal.RuleText(why.Rule)
		if hop := why.Registry.Hop; hop != nil {
			text += fmt.Sprintf(" (at delegation depth %d)", *hop)
		}
		return []string{text}
	case why.Message != "" && why.Text() != r.Result.Reason:
		return []string{why.Text()}
	}
	return nil
}

// describeQuota describes a refusal by a quota or, if currency is not empty, by a budget in money.
func describeQuota(q *meter.Refusal, m limits.Meter, currency string) []string {
	level := "account " + q.Account.String()
	if !q.Link.IsZero() {
		level = "the budget of delegation " + q.Link.String()
	}
	span := "this " + q.Period.String()
	if q.Period == meter.Total {
		span = "its lifetime"
	}
	if q.Period.Rolling() {
		span = "the last " + q.Period.Span(q.Last)
	}
	noun, unit, amount := "quota", q.Meter, func(n uint64) string { return Count(n).String() }
	if currency != "" {
		noun, unit, amount = "budget", currency, func(n uint64) string { return money.Number(n, currency) }
	} else if m.Definition.GetScale() > 0 {
		unit, amount = "of "+q.Meter, m.InUnit
	}
	s := fmt.Sprintf("%s has %s of %s %s left for %s (%s charged, %s reserved)",
		level, amount(q.Remaining), amount(q.Limit), unit, span, amount(q.Charged), amount(q.Open))
	if q.Want != 0 {
		s += "; requested " + amount(q.Want)
	}
	out := []string{s}
	if q.ResetsAt != 0 {
		what := "the " + noun + " resets at "
		if q.Mode == meter.Throttle || q.Period.Rolling() {
			what = "retry at "
		}
		out = append(out, what+time.Unix(0, q.ResetsAt).UTC().Format(time.RFC3339))
	}
	if q.Hint != "" {
		out = append(out, refusal.LimitHint(q, currency))
	}
	return out
}

func describeOversight(o *oversight.Refusal) []string {
	if o.Reason == oversight.ReasonNotSigner && o.Hint != "" {
		return []string{o.Hint} // it says who can sign
	}
	s := "reason: " + strings.ReplaceAll(string(o.Reason), "_", " ")
	if o.State != 0 {
		s += ", the request is " + o.State.String()
	}
	if o.Index != 0 {
		s += fmt.Sprintf(", see event %d", o.Index)
	}
	if o.Time != 0 {
		s += ", " + time.Unix(0, o.Time).UTC().Format(time.RFC3339)
	}
	out := []string{s}
	if o.Hint != "" {
		out = append(out, refusal.Reword(o.Hint))
	}
	return out
}
