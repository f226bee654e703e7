package accessapi

import (
	"fmt"
	"strings"

	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approver"
)

// matchPeople returns the candidates whose name or contact address matches one of some names or
// addresses, ascending. It omits those who are revoked or linked to the provider.
func matchPeople(state State, candidates []nhi.ID, labels ...string) []nhi.ID {
	var people names.People
	for _, id := range candidates {
		who, err := registry.ResolveIdentity(ledger.RegistryView(state.View), id, state.NextIndex())
		if err == nil && who.Status != registry.Revoked && approver.Get(state.View, who.ID).Subject == (nhi.Digest{}) {
			people.Add(who.ID, state.Name(who.ID), state.Email(who.ID))
		}
	}
	return people.Match(labels...)
}

// heldRefusal names people only by ID, because the caller has no access yet.
func heldRefusal(held nhi.ID, matches []nhi.ID) error {
	var commands []string
	for _, match := range matches {
		commands = append(commands, fmt.Sprintf("`creto identity join %s %s`", held, match))
	}
	return &Refusal{"your sign-in is held, because your name or e-mail address matches an existing person; ask a tenant admin to check " +
		"that you are that person and run " + strings.Join(commands, " or ") + ", with --different if you are not; then sign in again"}
}
