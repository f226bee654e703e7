package console

import (
	"slices"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
)

// options are what a person can do with a request. They only choose the forms to show: the ledger
// checks every act again.
type options struct {
	Vote, Comment, Withdraw, BreakGlass, Review bool

	Enroll bool   // a passkey would allow more
	UseKey bool   // a chain accepts only the person's own key
	Why    string // why the person cannot vote, or cannot review
}

// assurance returns the strongest assurance that the person has in the console.
func (s *session) assurance() kind.Assurance {
	if s.HasPasskey() {
		return kind.AssurancePasskey
	}
	return kind.AssuranceSession
}

// isQuestion reports whether the agent asks for an answer and not for permission.
func isQuestion(a *oversight.Approval) bool { return a.Action.Operation == "ask" }

// requiredAssurance returns the lowest assurance that every chain that asks a human accepts, or 0 if
// no step of any chain asks them.
func requiredAssurance(a *oversight.Approval, human nhi.ID) (least kind.Assurance) {
	for _, c := range a.Chains {
		if kind.HasID(c.Asked(len(c.Steps)-1), human) {
			least = max(least, c.Minimum())
		}
	}
	return least
}

func optionsOf(v ledger.View, a *oversight.Approval, s *session) (o options) {
	// allowed also notes what the person would need if they lack the assurance.
	allowed := func(least kind.Assurance) bool {
		o.Enroll = o.Enroll || least == kind.AssurancePasskey && !s.HasPasskey()
		o.UseKey = o.UseKey || least == kind.AssuranceKey
		return least <= s.assurance()
	}
	least, member := requiredAssurance(a, s.Human), kind.HasID(a.Members, s.Human)
	pending, eligible := a.State == kind.StatePending, kind.HasID(a.Eligible, s.Human)
	var own *oversight.Vote
	if i := slices.IndexFunc(a.Votes, func(v oversight.Vote) bool { return v.Human == s.Human }); i >= 0 {
		own = &a.Votes[i]
	}
	o.Vote = eligible && allowed(least)
	o.Comment = pending && a.Budget == nil && (eligible || own != nil) && a.Comments < kind.MaxComments
	approves := own != nil && own.Withdrawn == 0 && (own.Choice == kind.BreakGlass || own.Choice == kind.Approve && own.Counted)
	o.Withdraw = approves && (pending || a.State == kind.StateApproved) && allowed(least)

	bar, rival := barOf(v, a, s.Human), rivalOf(v, a, s.Human)
	listed, strictest := pending && bar == "", kind.AssurancePasskey
	for _, c := range a.Chains {
		listed, strictest = listed && kind.HasID(c.BreakGlass, s.Human), max(strictest, c.Minimum())
	}
	unreviewed := listed && people.Unreviewed(v, s.Human) != 0
	o.BreakGlass = listed && !unreviewed && allowed(strictest)

	ownReview := !a.BreakGlass.IsZero() && (people.SameHuman(v, s.Human, a.BreakGlass) || isBehind(v, a, s.Human))
	o.Review = a.ReviewDue && !ownReview && (member || least != 0 || s.IsAdmin())

	switch {
	case a.ReviewDue && ownReview && bar == "" && !registry.SamePerson(ledger.RegistryView(v), s.Human, a.BreakGlass):
		o.Why = "One person could hold both your credentials and those that broke the glass, " + sharedLink + ". Another person must review this request."
	case a.ReviewDue && !o.Review:
		o.Why = "Another approver or a tenant admin must review this request."
	case !pending || eligible:
	case !a.Owner.IsZero():
		o.Why = "Only the agent's owner can confirm this, signed in as the identity that delegated to the agent."
	case bar != "":
		o.Why = bar
	case own != nil:
		o.Why = "You have voted. The request is waiting for other approvers."
	case unreviewed:
		o.Why = "You can use break-glass again after another person reviews your last use."
	case least == 0:
		o.Why = "You are not an approver of this request."
	case rival != "":
		o.Why = rival
	case slices.ContainsFunc(a.Chains, func(c oversight.ChainStatus) bool { return kind.HasID(c.Asked(c.Step), s.Human) }):
		o.Why = "This request asked you through a group or a person who is no longer eligible."
	default:
		o.Why = "You will be asked if the current step times out."
	}
	return o
}
