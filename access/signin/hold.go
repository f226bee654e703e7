package signin

import (
	"slices"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// HoldableFor returns those of some matches for whom an existing person can be held. They are the ones
// for whom `identity join` ends the hold and keeps both identities:
//
//   - A join with somebody who is not linked to the provider would revoke the held person.
//   - Two people who are held for each other cannot be joined.
//   - A person with joined identities could be joined to the match through those, and would stay held.
func HoldableFor(v ledger.View, human nhi.ID, matches []nhi.ID) []nhi.ID {
	if v.Active() < level.OneVote || !people.Active(v, human) || len(registry.Joined(ledger.RegistryView(v), human)) > 0 {
		return nil
	}
	different := people.Get(v, human).Different
	return slices.DeleteFunc(slices.Clone(matches), func(id nhi.ID) bool {
		linked := people.Get(v, id).Subject != nhi.Digest{}
		return id == human || !linked || people.Held(v, id) || slices.Contains(different, id)
	})
}
