package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/creto-systems/creto/evidence/timeline"
	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/budgets"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/owned"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// The most events of each type of denial, and bytes of their payloads, that one read of the log returns.
const (
	denialBatch      = 100
	denialBatchBytes = 2 << 20
)

// denial is an event that policy refused, or the record that a person denied a request.
type denial struct {
	Index, Request uint64 // Request is 0 if policy refused the action before anybody was asked
	Time           int64
	Agent, Owner   namedID
	Action         timeline.Sentence
	Note           string // why Action lacks the arguments
	Cause          string // the rule or the person
	arguments      []byte // that the person may read

	event    *ledger.StoredEvent
	approval *oversight.Approval // that a person denied
}

// listDenials returns a batch of the denials that the person may see, newest first, and the
// ToIndex of the next batch or 0. It reads the log directly, so it makes the only access check.
func listDenials(r *request, state *approvalapi.State, period ledger.Query) (found []denial, next uint64, err error) {
	period.NewestFirst, period.Limit, period.MaxBytes = true, denialBatch, denialBatchBytes
	all := r.Can(roles.PolicyRead)
	forbidden, unapproved, byPerson := period, period, period
	forbidden.Outcome, unapproved.Outcome, byPerson.Kind = new(verify.OutcomeDenied), new(verify.OutcomeNeedsApproval), kind.Denied
	if !all {
		forbidden.Human, unapproved.Human = r.Human, r.Human
	}
	for _, q := range []ledger.Query{forbidden, unapproved, byPerson} {
		page, err := state.Log().List(state.Tenant().Slot, q)
		if err != nil {
			return nil, 0, err
		}
		if page.Next != "" {
			next = max(next, page.From)
		}
		for _, e := range page.Events {
			if signed, err := nhi.DecodeEvent(e.Payload); err == nil && kinds.RefusedSpare(e.Leaf, signed.Body) {
				continue
			}
			d := denial{Index: e.Index, Time: e.Leaf.Time, event: e}
			if q.Kind != "" {
				if body, err := kind.DecodeResolution(e.Payload); err == nil {
					d.approval, _ = oversight.GetApproval(state.View, body.Request)
				}
			}
			if all || q.Kind == "" || d.approval != nil && d.approval.Involves(r.Human) {
				found = append(found, d)
			}
		}
	}
	// Below next, one of the three lists is not read yet.
	found = slices.DeleteFunc(found, func(d denial) bool { return d.Index < next })
	slices.SortFunc(found, func(a, b denial) int { return cmp.Compare(b.Index, a.Index) })
	return found, next, nil
}

// readDenials is listDenials with the rows' texts. With arguments, the person may read those of
// every denial, and not only those that other pages show them.
func (c *Console) readDenials(r *request, period ledger.Query, arguments bool) (found []denial, next uint64, err error) {
	var others []*denial // that are not about a request
	var views []*cretov1.EventView
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) (err error) {
		state.BeginList(r.Context(), r.Human)
		found, next, err = listDenials(r, state, period)
		for i := range found {
			d := &found[i]
			e := d.event
			readable := arguments || r.Roles.Has(roles.Member) && owned.HasLink(state.View, r.Human, e.Leaf.Link)
			if d.describeCause(state); !d.describeRequest(r, state, readable) {
				view := &cretov1.EventView{Index: e.Index, Leaf: e.Raw}
				if readable {
					view.Payload, view.Detail = e.Payload, e.Detail
				} else {
					d.Note = "Arguments hidden"
				}
				others, views = append(others, d), append(views, view)
			}
		}
		return err
	})
	if err != nil {
		return nil, 0, err
	}
	rows, err := (&timeline.Reader{Conn: c.cfg.Conn, Tenant: r.Tenant}).Describe(r.Context(), views...)
	for i := range rows {
		others[i].Action = rows[i].Text
	}
	return found, next, err
}

// describeCause sets who was denied, and by which rule or person.
func (d *denial) describeCause(state *approvalapi.State) {
	leaf := d.event.Leaf
	d.Agent = namedID{leaf.Agent, state.Name(leaf.Agent)}
	if chain, err := registry.Walk(ledger.RegistryView(state.View), leaf.Link, state.NextIndex()); err == nil {
		d.Owner = namedID{chain[0].Link.Issuer, state.Name(chain[0].Link.Issuer)}
	}
	if a := d.approval; a != nil {
		var people []string
		for _, v := range a.Votes {
			if v.Counted && (v.Choice == kind.Deny || v.Choice == kind.Edit || v.Choice == kind.Respond) {
				people = append(people, state.Name(v.Human)+" "+voteVerbs[v.Choice])
			}
		}
		d.Cause = strings.Join(people, ", ")
		return
	}
	_, detail, _ := creto.OpenDetail(leaf.Outcome.Code, d.event.Detail)
	switch why := refusal.Decode(leaf.Kind, leaf.Outcome.Code, detail); {
	case why == nil:
	case why.Cause == refusal.Policy && why.Policy != nil && len(why.Policy.Policies) > 0:
		d.Cause = "Rule " + strings.Join(why.Policy.Policies, ", ")
	case why.Cause == refusal.Quota:
		d.Cause = strings.TrimSuffix(sentence(why.InUnit(budgets.APIMeterOf(state.View, why.Meter.Meter).Meter)), ".")
	default:
		d.Cause = strings.TrimSuffix(sentence(why.Message), ".")
	}
}

// describeRequest sets the action of a denied request or claim. It reports false for other events.
func (d *denial) describeRequest(r *request, state *approvalapi.State, readable bool) bool {
	leaf, a := d.event.Leaf, d.approval
	var body []byte
	if signed, err := nhi.DecodeEvent(d.event.Payload); err == nil {
		body = signed.Body
	}
	if claim, err := kind.DecodeClaimBody(body); err == nil && leaf.Kind == kind.Claim {
		// A refused claim can name any request, including somebody else's.
		if claimed, ok := oversight.GetApproval(state.View, claim.Request); ok && claimed.Agent == leaf.Agent && claimed.Link == leaf.Link {
			a = claimed
		}
	}
	var shown display.Request
	if a != nil {
		d.Request, shown = a.ID, state.Displayed(a)
		readable = readable || r.Can(roles.ApprovalRead) || r.Roles.Has(roles.Member) && a.Involves(r.Human)
	} else if asked, err := kind.DecodeRequestBody(body); err == nil && leaf.Kind == kind.Request {
		action := &asked.Action
		shown = display.Request{Operation: action.Operation, Resource: action.Resource}
		if shown.OwnAccount = action.Resource == "account:"+leaf.Account.String(); readable {
			shown.Parameters = state.Arguments(d.Index, action)
		}
	} else {
		return false
	}
	switch omitted := state.Omitted(); {
	case !readable:
		shown, d.Note = display.Request{Operation: shown.Operation}, "Arguments hidden"
	case len(shown.Parameters) > 0:
	case omitted > 0:
		d.Note = "The arguments are too large to list or search"
	default:
		d.Note = "The arguments were erased or not stored"
	}
	summary := display.Summarize(shown)
	d.arguments = shown.Parameters
	d.Action = timeline.Sentence{{Text: "Tried to "}, {Text: summary.Action, HTML: summary.HTML()}}
	return true
}
