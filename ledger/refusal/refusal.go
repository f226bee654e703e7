// Package refusal decodes why the ledger refused an event, so that every API names the same cause.
// Each API maps the result to its own status codes and reasons.
package refusal

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	messaging "github.com/creto-systems/creto/messaging/kind"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

// Cause is what refused an event.
type Cause string

// The causes.
const (
	KillSwitch Cause = "kill switch"
	Policy     Cause = "policy"
	Delegation Cause = "delegation" // the signer's key, token or delegation chain
	Quota      Cause = "quota"      // a quota or a budget
	Domain     Cause = "domain"     // any other rule, such as a missing account or a full mailbox
)

// Refusal explains a refused event.
type Refusal struct {
	Outcome verify.OutcomeCode
	Cause   Cause
	Message string // describes the cause; empty if the detail is missing or unreadable
	Hint    string // how to fix it; may be empty
	Rule    string // the rule's name, or its text if the detail has nothing else; empty for the meter and messaging

	Currency string // of the budget that refused the event; empty for any other cause
	verb     string // what a quota refused

	// At most one of these is set, by the type of the detail.
	Policy    *ledger.PolicyRefusal
	Registry  *registry.Refusal
	Meter     *meter.Refusal
	Oversight *oversight.Refusal
	Messaging messaging.Reason
}

// Decode explains the outcome and detail of an event of the given kind. It returns nil if the event
// was accepted. The kind may be empty unless it is one of sandboxes, channels or updates.
func Decode(kind string, outcome verify.OutcomeCode, detail []byte) *Refusal {
	if outcome.Accepted() {
		return nil
	}
	r := &Refusal{Outcome: outcome, Cause: Domain}
	// Events of any kind can get these four details. No encoding fits two of them.
	if d, ok := decode[ledger.RoleRefusal](detail); ok && len(d.Roles) > 0 {
		r.setRole(kind, d)
	} else if d, ok := decode[meter.Refusal](detail); ok {
		r.setMeter(kind, d)
	} else if d, ok := decode[ledger.PolicyRefusal](detail); ok {
		r.setPolicy(kind, d)
	} else if d, ok := decode[registry.Refusal](detail); ok {
		r.setRegistry(kind, d)
	} else {
		r.setDomain(kind, detail)
	}
	return r
}

// Text returns the message and the hint in one line, or the outcome's name if there is no message.
func (r *Refusal) Text() string {
	if r.Hint != "" {
		return r.Message + "; " + r.Hint
	}
	return cmp.Or(r.Message, r.Outcome.String())
}

// OutsideScope reports whether the token and its delegation are valid but do not cover the event.
func (r *Refusal) OutsideScope() bool {
	return r.Cause == Delegation && r.Registry != nil && r.Outcome == verify.OutcomeUnauthorized
}

func decode[T any](detail []byte) (*T, bool) {
	d := new(T)
	return d, canon.UnmarshalMax(detail, d, ledger.MaxDetail) == nil
}

// Stopped explains a kill switch that refuses something other than an event.
func Stopped() *Refusal {
	r := &Refusal{Outcome: verify.OutcomeDenied}
	r.setKillSwitch()
	return r
}

func (r *Refusal) setKillSwitch() {
	r.Cause, r.Message, r.Hint = KillSwitch, "a kill switch stops this agent", killSwitchHint
}

func (r *Refusal) setMeter(kind string, d *meter.Refusal) {
	r.Meter, r.Message = d, Reword(d.Hint)
	switch {
	case r.Outcome == verify.OutcomeQuotaExhausted:
		r.verb = "reserve"
		if kind == meter.Usage {
			r.verb = "record"
		}
		standard, _ := limits.StandardMeters(d.Meter)
		r.Currency, _ = money.Currency(d.Meter)
		r.Cause, r.Message, r.Hint = Quota, r.InUnit(standard), d.Hint
	case strings.HasSuffix(d.Hint, meter.Zone):
		// The detail has no code, and its text is replicated state that cannot change.
		r.Message, r.Hint = "the cluster has no rules for the time zone", "an admin adds them with `creto tenant add-zone ZONE`"
	}
}

func (r *Refusal) setPolicy(kind string, d *ledger.PolicyRefusal) {
	r.Policy, r.Cause = d, Policy
	names := strings.Join(d.Policies, ", ")
	switch {
	case r.Outcome == verify.OutcomeNeedsApproval && kind == meter.Raise && names != "":
		r.Message = "a direct raise cannot wait for the approval required by soft policies " + names
		r.Hint = "to exempt people, write `principal is Agent` in those rules; an agent asks with `creto budget request`"
	case r.Outcome == verify.OutcomeNeedsApproval:
		r.Message = "this action cannot wait for the approval that a policy requires"
		if names != "" {
			r.Hint = "exclude it from policies " + names
		}
	case oversight.KillSwitchHint(d.Policies) != "":
		r.setKillSwitch()
	case names == oversight.TwoAdminsPolicy:
		r.Message = "this change needs two admins"
		if kind == oversight.Stop {
			r.Message = "somebody else has set this kill switch, and changing it needs two admins"
		}
		r.Hint = "make it in the console, or with `creto login URL --role tenant-admin` and no key; another admin then confirms it"
	case names == "":
		r.Message = "no policy permits this action"
	default:
		r.Message = "forbidden by policies " + names
	}
}

func (r *Refusal) setRegistry(kind string, d *registry.Refusal) {
	r.Registry, r.Rule, r.Message = d, d.Name, RuleText(d.Name)
	chain := d.Code >= registry.CodeWrongLedger && d.Code <= registry.CodeUnauthorized
	token := d.Code >= registry.CodeUnknownToken && d.Code <= registry.CodeTokenScope
	if !chain && !token {
		return
	}
	r.Cause, r.Message = Delegation, fmt.Sprintf("the token or its delegation is not valid (%s)", d.Name)
	if r.OutsideScope() {
		r.Message = fmt.Sprintf("the token or its delegation does not allow %s (%s)", cmp.Or(kind, "this"), d.Name)
	}
}

// RuleText describes a rule by its name.
func RuleText(name string) string { return "rule: " + strings.ReplaceAll(name, "_", " ") }
