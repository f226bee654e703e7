package signin

import (
	"slices"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
)

// GroupsByPerson returns the groups of each active person's last sign-in or SCIM update. Its work is
// not bounded, so Apply must not call it.
func GroupsByPerson(v ledger.View) map[nhi.ID][]string {
	prefix := personKey(nhi.ID{})[:1]
	var ids []nhi.ID
	v.Scan(TableSignIn, prefix, nil, false, func(key, _ []byte) bool {
		ids = append(ids, nhi.ID(key[len(prefix):]))
		return true
	})
	groups := make(map[nhi.ID][]string)
	for _, id := range ids {
		if people.Active(v, id) {
			// The claimed groups can lack that of the rule, if the person has very many.
			groups[id] = append(slices.Clone(people.Get(v, id).ClaimedGroups), GetPerson(v, id).Rule)
		}
	}
	return groups
}
