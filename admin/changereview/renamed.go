package changereview

import (
	"cmp"
	"fmt"
	"math"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

// A sender who has missed a rename creates a second account under the old name. The limits that they
// meant for the team then apply to nobody.

type accountPlace struct {
	parent nhi.ID
	name   string
}

// formerName is a name that an open account has lost.
type formerName struct {
	old, current string
	byAdmin      bool // otherwise the authority renamed it, as release 0.7 can
}

func formerNames(state *approvalapi.State) map[accountPlace]formerName {
	tenant := state.Tenant()
	former := make(map[accountPlace]formerName)
	namedAt := make(map[nhi.ID]uint64)
	for _, index := range ledger.IndexesOfKind(state.View, meterkind.RenameAccount, 0, math.MaxInt) {
		e := logged(state, index)
		if e == nil {
			continue
		}
		account, ok := meter.LookupAccount(state.View, e.body.(*meterkind.RenameAccountBody).Account)
		if !ok || account.Closed != 0 {
			continue
		}
		old := state.PersonalAt(cmp.Or(namedAt[account.ID], account.Created)).Name
		namedAt[account.ID] = index
		if current := state.AccountName(account); old != "" && old != current {
			leaf, _ := state.Leaf(index)
			former[accountPlace{cmp.Or(account.Parent, tenant.ID), old}] = formerName{old, current, leaf.Agent != tenant.AuthorityID}
		}
	}
	return former
}

// reusedNames returns the former names under which events create accounts.
func reusedNames(state *approvalapi.State, events []*event) (reused []formerName) {
	var former map[accountPlace]formerName
	for _, e := range events {
		b, ok := e.body.(*meterkind.AccountBody)
		if !ok {
			continue
		}
		if former == nil {
			former = formerNames(state)
		}
		if name, ok := former[accountPlace{cmp.Or(b.Parent, state.Tenant().ID), e.name()}]; ok {
			reused = append(reused, name)
		}
	}
	return reused
}

// CheckNames refuses an account with a name that an admin has taken from a team.
func CheckNames(state *approvalapi.State, events []change.Event) error {
	decoded, err := decodeAll(events)
	if err != nil {
		return err
	}
	for _, name := range reusedNames(state, decoded) {
		if name.byAdmin {
			return fmt.Errorf("the team %s was renamed to %s; write the new name, or create another team with the old one in the console first",
				quoted(name.old), quoted(name.current))
		}
	}
	return nil
}

// reusedNameWarnings covers the renames that CheckNames accepts, and those after the request was sent.
func reusedNameWarnings(state *approvalapi.State, events []*event) (warnings []string) {
	reused := reusedNames(state, events)
	for _, name := range reused[:min(len(reused), maxNamed)] {
		warnings = append(warnings, fmt.Sprintf("The team %s was renamed to %s. This creates another account with the old name, whose limits do not apply to that team.",
			quoted(name.old), quoted(name.current)))
	}
	return warnings
}
