package console

import (
	"cmp"
	"slices"

	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
)

// timelineEntry is one thing that happened to a request.
type timelineEntry struct {
	Time       int64
	Who, What  string
	Class      string // of the marker
	Notes      []string
	Uncounted  string // why a vote does not count
	Text       string
	Unverified bool // the agent wrote Text
}

var (
	voteVerbs = map[kind.Choice]string{
		kind.Approve: "approved", kind.Deny: "denied", kind.Abstain: "abstained",
		kind.Edit: "suggested a change", kind.Respond: "responded", kind.BreakGlass: "approved by break-glass",
	}
	assuranceLabels = map[kind.Assurance]string{
		kind.AssuranceKey: "Own key", kind.AssurancePasskey: "Passkey", kind.AssuranceSession: "Console session",
		kind.AssuranceSlack: "Slack", kind.AssuranceEmail: "E-mail code", kind.AssuranceWebhook: "Webhook",
	}
	// stateEvents describe the states that no vote or claim explains.
	stateEvents = map[kind.State]string{
		kind.StateExpired:   "The request expired without a decision",
		kind.StateCancelled: "The request was cancelled",
		kind.StateLapsed:    "The approval lapsed without being used",
		kind.StateExecuted:  "The agent reported that the action ran",
		kind.StateFailed:    "The agent reported that the action failed",
		kind.StateUnknown:   "The agent did not report an outcome in time",
	}
)

// timelineOf returns a request's history, oldest first.
func timelineOf(state *approvalapi.State, p *approvalPage) []timelineEntry {
	entries := []timelineEntry{{Time: p.Created, Who: p.AgentName(), What: "requested approval"}}
	if p.Allowed {
		entries[0].What = "was allowed to run the action"
	}
	addEvent := func(index uint64, who, what string) {
		if index == 0 {
			return
		}
		if _, err := state.Log().Leaf(state.Tenant().Slot, index); isArchiveError(err) {
			entries = append(entries, timelineEntry{Time: p.Since, Who: who, What: what, Notes: []string{"At or before this time; the archive cannot be read now"}})
		} else if leaf, ok := state.Leaf(index); ok {
			entries = append(entries, timelineEntry{Time: leaf.Time, Who: who, What: what})
		}
	}
	for i, v := range p.Votes {
		e := timelineEntry{
			Time: max(v.Time, p.Created), Who: p.Name(v.Human.String()), What: voteVerbs[v.Choice], Class: voteBadges[v.Choice].Class,
			Notes: []string{assuranceLabels[v.Assurance]}, Text: p.Detail.GetVotes()[i].GetReason(),
		}
		if v.Standing {
			e.Notes = append(e.Notes, "Standing grant")
		}
		if e.Uncounted = p.uncounted[v.Human]; e.Uncounted != "" {
			e.Class = ""
		}
		entries = append(entries, e)
		addEvent(v.Withdrawn, e.Who, "withdrew their approval")
	}
	for _, c := range p.Detail.GetComments() {
		entries = append(entries, timelineEntry{
			Time: c.GetTimeNs(), Who: p.Name(c.GetAuthor()), What: "commented", Text: cmp.Or(c.GetText(), "(erased)"), Unverified: c.GetFromAgent(),
		})
	}
	entries = append(entries, escalationEntries(state, p.Approval)...)
	for _, r := range p.Restores {
		entries = append(entries, timelineEntry{Time: r.Resumed, What: "The cluster was restored, which voided earlier approvals", Class: "danger"})
	}
	if p.Prompted {
		addEvent(p.Claim, p.AgentName(), "reported that its client asks the owner")
	} else if !p.Allowed {
		addEvent(p.Claim, p.AgentName(), "claimed the approval")
	}
	if what, ok := stateEvents[p.State]; ok {
		if p.Budget != nil {
			what = cmp.Or(map[kind.State]string{kind.StateExecuted: "The budget was raised", kind.StateFailed: "The budget could not be raised"}[p.State], what)
		}
		if p.Voided {
			what = "A policy change voided the request"
		}
		entries = append(entries, timelineEntry{Time: p.Since, What: what, Class: badgeOf(p.Approval).Class})
	}
	if review := p.Detail.GetReview(); review != nil {
		entries = append(entries, timelineEntry{Time: review.GetTimeNs(), Who: p.Name(review.GetAuthor()), What: "reviewed", Text: review.GetText()})
	}
	slices.SortStableFunc(entries, func(a, b timelineEntry) int { return cmp.Compare(a.Time, b.Time) })
	return entries
}
