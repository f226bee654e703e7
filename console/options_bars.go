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

// The functions in this file explain the bars of package oversight, and must agree with them.

const sharedLink = "because an admin saw an invitation's link"

// barOf explains why a person can neither vote on a request nor break its glass, or returns "".
func barOf(v ledger.View, a *oversight.Approval, person nhi.ID) string {
	identities := ledger.RegistryView(v)
	inChain := registry.SamePerson(identities, person, a.Members...)
	caused := slices.IndexFunc(a.Causes, func(c kind.Cause) bool { return c.Barred && registry.SamePerson(identities, person, c.Human) })
	switch {
	case inChain && a.Budget != nil:
		return "This is your request, so another person must decide."
	case inChain:
		return "The agent acts on your behalf, so another person must decide."
	case caused >= 0:
		return "You " + kind.CausePhrase(a.Causes[caused].Role) + ", so another person must decide."
	case isBehind(v, a, person):
		return "One person could hold both your credentials and those of somebody behind this request, " + sharedLink + ". Another person must decide."
	case a.IsNewOwner(v, person):
		return "You have become the agent's owner since this request, so another person must decide."
	}
	return ""
}

// isBehind reports whether a person can act as somebody who is in a request's delegation chain or caused it.
func isBehind(v ledger.View, a *oversight.Approval, person nhi.ID) bool {
	return people.SameHuman(v, person, a.Members...) || a.BarredBecause(v, person) != ""
}

// rivalOf explains which other identity has cast a person's one vote, or returns "".
func rivalOf(v ledger.View, a *oversight.Approval, person nhi.ID) string {
	var others []nhi.ID
	for _, vote := range a.Votes {
		if vote.Human != person {
			others = append(others, vote.Human)
		}
	}
	switch {
	case registry.SamePerson(ledger.RegistryView(v), person, others...):
		return "You have voted with another identity of yours, and one person has one vote."
	case people.SameHuman(v, person, others...):
		return "One person could hold both your credentials and those of somebody who has voted, " + sharedLink + ". Together you have one vote."
	}
	return ""
}
