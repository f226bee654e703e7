package tenant

import (
	"cmp"

	"github.com/creto-systems/creto/nhi"
)

// The name service tells setup's renames from the console's by their signer. An admin signs those of
// a change request, so only creto.state knows that they are setup's.

// teamNameItem starts the name of an item that ends in a team's ID. Its file value is the name that setup
// last gave the team, and its cluster value the one that the name service then reported as setup's.
const teamNameItem = "name of the team with the ID "

// applyRequestedNames gives teams the names from setup's change requests.
func (t *teamFinder) applyRequestedNames() {
	for id, account := range t.teams.byID {
		account.signedName = account.name
		item := teamNameItem + id.String()
		last, known := t.state.Applied[item]
		current := cmp.Or(account.shown, account.name)
		switch {
		case !known || last.Cluster != account.name:
		case t.restored && current != last.File: // the backup can be from before the rename
			delete(t.state.Applied, item)
			t.unsaved = true
		default:
			account.name = last.File
			account.renamed = true
			account.shown = ""
			if current != last.File {
				account.shown = current
			}
		}
	}
}

// recordName returns the items that must follow a team's rename. Without the rule, there are usually none.
func (t *teamPlanner) recordName(id nhi.ID, rename *planItem) []*planItem {
	account := t.teams.byID[id]
	item := &planItem{name: teamNameItem + id.String(), file: account.name, cluster: account.name, after: rename.name}
	if t.requestsChanges() {
		item.cluster = account.signedName
	} else if _, known := t.state.Applied[item.name]; !known {
		return nil
	}
	return []*planItem{item}
}
