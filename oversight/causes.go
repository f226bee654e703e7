package oversight

import (
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// suggestionMemory is how long an action that equals a suggestion counts as its author's, although the
// request does not name the edited one. A model that is shown a suggestion often repeats it.
const suggestionMemory = int64(time.Hour)

// barredPeople returns those who cannot decide a request: its delegation chain, and its barred causes.
func (r *requestRow) barredPeople() []nhi.ID {
	people := r.Members
	for _, c := range r.Causes {
		if c.Barred {
			people = kind.Union(people, []nhi.ID{c.Human})
		}
	}
	return people
}

// isNewOwner reports whether an agent in the request's chain was handed over to a person after the request.
func (r *requestRow) isNewOwner(v ledger.View, person nhi.ID) bool {
	return handedOver(v, r.Members, r.Created, person)
}

// IsNewOwner reports whether a person cannot decide the request, because its agent has since become theirs.
func (a *Approval) IsNewOwner(v ledger.View, person nhi.ID) bool {
	return handedOver(v, a.Members, a.Created, person)
}

func handedOver(v ledger.View, members []nhi.ID, since int64, person nhi.ID) bool {
	if v.Active() < level.OneVote {
		return false
	}
	identities := ledger.RegistryView(v)
	for _, member := range members {
		for _, id := range registry.NewestLinksTo(identities, member, maxOwnerLinks) {
			record, err := registry.ResolveLink(identities, id, v.NextIndex())
			if err != nil || record.Time < since {
				break
			}
			if record.Link.Parent.IsZero() && samePerson(v, person, record.Link.Issuer) {
				return true
			}
		}
	}
	return false
}

// indirectBar says why a person is barred who is neither in the delegation chain nor a cause.
func indirectBar(newOwner bool) string {
	if newOwner {
		return "has become the agent's owner since the request"
	}
	return "may share a credential with the requester, because of an invitation's link"
}

// recordCauses sets who caused a new request besides its delegation chain. Routine calls are frequent,
// so an action that asks no second person gets causes only if it follows an edit.
func (r *requestRow) recordCauses(v ledger.View, ev *ledger.Event, asksOthers bool) *ledger.Decision {
	if v.Active() < level.Causes || !asksOthers && r.Supersedes == 0 {
		return nil
	}
	r.addAuthors(v, findingsOf(ev).Suggestions)
	r.addMakers(v, ev)
	if ev.Token != nil {
		token := registry.TokenProvenance(ledger.RegistryView(v), ev.Token.ID)
		if asksOthers && token.NeedsStarter && len(token.Starters) == 0 {
			return new(refuse(verify.OutcomeUnauthorized, kind.Refusal{
				Reason: kind.ReasonNoApprovers, Index: token.Job,
				Hint: "this CI job's starter matches no person in Creto, so they could approve it themselves; " +
					"they must sign in once, or an operator must map their CI user under `starters` in the workload's entry; then start the job again",
			}))
		}
		r.addTokenHolders(token)
	}
	if len(r.Causes) > kind.MaxCauses {
		return new(refuse(verify.OutcomeLimit, kind.Refusal{
			Reason: kind.ReasonTooMany, Hint: fmt.Sprintf("more than %d people had a part in this action; request it as a new one", kind.MaxCauses),
		}))
	}
	return nil
}

// addCause lists a person once for each role. The delegation chain needs no entry, except as the
// starter, which shows that the job's user was identified.
func (r *requestRow) addCause(c kind.Cause) {
	if c.Role != kind.CauseStarter && (c.Human.IsZero() || kind.HasID(r.Members, c.Human)) {
		return
	}
	i := slices.IndexFunc(r.Causes, func(other kind.Cause) bool { return other.Role == c.Role && other.Human == c.Human })
	switch {
	case i < 0:
		r.Causes = append(r.Causes, c)
	case c.Barred && !r.Causes[i].Barred:
		r.Causes[i] = c
	}
}

// addAuthors adds the authors of the suggestions that the action follows, and who caused the requests
// that they edited.
func (r *requestRow) addAuthors(v ledger.View, found []suggestion) {
	if r.Supersedes != 0 && !slices.ContainsFunc(found, func(s suggestion) bool { return s.Request == r.Supersedes }) {
		// The edge could not compare the arguments, so the edit may do more than lower a number.
		found = append(found, suggestion{Request: r.Supersedes, Barred: isCodingAction(r.Action.Operation)})
	}
	for _, s := range found {
		old, ok := load(v, s.Request)
		if !ok || s.Request != r.Supersedes && r.Created-old.status.Since > suggestionMemory {
			continue
		}
		for _, c := range old.Causes {
			r.addCause(c)
		}
		if edit := old.denial(); edit != nil {
			r.addCause(kind.Cause{Role: kind.CauseSuggestion, Human: edit.human, Index: edit.Index, Barred: s.Barred})
		}
	}
}

// addMakers adds who created the chain's agents and assigned its root link.
func (r *requestRow) addMakers(v ledger.View, ev *ledger.Event) {
	identities := ledger.RegistryView(v)
	for _, id := range r.Members {
		who, err := registry.ResolveIdentity(identities, id, v.NextIndex())
		if err != nil || who.Type == registry.Human {
			continue
		}
		maker := registry.RegistrationOf(identities, id).By
		if _, isPerson := human(v, maker); !isPerson {
			continue
		}
		// The maker of an agent from before level.Causes may be its only approver, so they are only named.
		barred := registry.AgentProvenance(identities, id).Maker == maker
		r.addCause(kind.Cause{Role: kind.CauseAgent, Human: maker, Index: who.Registered, Barred: barred})
	}
	if ev.Chain != nil {
		link := registry.LinkProvenance(identities, ev.Chain.IDs[0])
		r.addCause(kind.Cause{Role: kind.CauseDelegation, Human: link.Maker, Index: link.Made, Barred: true})
	}
}

func (r *requestRow) addTokenHolders(token registry.Provenance) {
	role := kind.CauseToken
	if token.Binding {
		role = kind.CauseBinding
	}
	r.addCause(kind.Cause{Role: role, Human: token.Maker, Index: token.Made, Barred: true})
	for _, starter := range token.Starters {
		r.addCause(kind.Cause{Role: kind.CauseStarter, Human: starter, Index: token.Job, Barred: true})
	}
	if token.Job != 0 && len(token.Starters) == 0 {
		r.addCause(kind.Cause{Role: kind.CauseStarter, Index: token.Job})
	}
}

// checkClaimToken keeps a token from using an approval that it could not have obtained itself. Any
// token of an agent can claim, so its maker or its job's starter may be among the approvers.
func (r *request) checkClaimToken(v ledger.View, ev *ledger.Event) *ledger.Decision {
	if ev.Token == nil || !r.Owner.IsZero() {
		return nil
	}
	token := registry.TokenProvenance(ledger.RegistryView(v), ev.Token.ID)
	var starters []nhi.ID // of the request's job; zero if that was not identified
	for _, c := range r.Causes {
		if c.Role == kind.CauseStarter {
			starters = append(starters, c.Human)
		}
	}
	otherStarter := slices.ContainsFunc(token.Starters, func(id nhi.ID) bool { return !slices.Contains(starters, id) }) ||
		token.Job != 0 && len(token.Starters) == 0 && !slices.Contains(starters, nhi.ID{})
	makerVoted := !token.Maker.IsZero() && slices.ContainsFunc(r.votes, func(one vote) bool { return samePerson(v, one.human, token.Maker) })
	var hint string
	switch {
	case otherStarter:
		hint = "the request is not from a CI job that the same person started"
	case makerVoted:
		hint = "an approver of the request created this API key or its binding"
	default:
		return nil
	}
	return new(refuse(verify.OutcomeUnauthorized, kind.Refusal{
		Reason: kind.ReasonNotExecutor, Hint: hint + "; request the action again with a new idempotency key",
	}))
}

// withCauses adds the leaf that names a new request's causes to its decision.
func (r *requestRow) withCauses(v ledger.View, d ledger.Decision) ledger.Decision {
	if len(r.Causes) == 0 || !d.Outcome.Accepted() {
		return d
	}
	d.Leaves = slices.Insert(d.Leaves, 0, ledger.SystemLeaf{
		Kind: kind.Causes, Body: canon.MustMarshal(kind.CausesBody{Request: v.NextIndex(), Causes: r.Causes}),
		Agent: r.Agent, Link: r.Link, Account: r.Account, Ref: requestKey(v.NextIndex()),
	})
	return d
}

// barringCause returns what a person did that bars them from deciding a request, or "".
func barringCause(v ledger.View, causes []kind.Cause, person nhi.ID) string {
	for _, c := range causes {
		if c.Barred && samePerson(v, person, c.Human) {
			return kind.CausePhrase(c.Role)
		}
	}
	return ""
}

// BarredBecause returns what a person did that bars them from deciding the request, such as "started
// the CI job", or "". It does not cover the delegation chain.
func (a *Approval) BarredBecause(v ledger.View, person nhi.ID) string {
	return barringCause(v, a.Causes, person)
}

// firstBarringCause returns what the first barred person outside the delegation chain did, or "".
func (r *requestRow) firstBarringCause() string {
	for _, c := range r.Causes {
		if c.Barred && !kind.HasID(r.Members, c.Human) {
			return kind.CausePhrase(c.Role)
		}
	}
	return ""
}
