package team

import (
	"slices"

	"github.com/creto-systems/creto/billing/pricebook/models"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/policy"
)

// RefusedModels returns the names that the list of one of the accounts omits, or that the console
// forbids to one of them. It does not evaluate the other hard rules.
func RefusedModels(hard string, accounts []nhi.ID, names []string) []string {
	lists, forbidden := Models.Published(hard), policy.ForbiddenModels(hard)
	bases := map[string]bool{}
	for _, account := range accounts {
		for _, name := range forbidden[account] {
			bases[models.Base(name)] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		unlisted := slices.ContainsFunc(accounts, func(account nhi.ID) bool { return !lists[account].Allows(name) })
		return !unlisted && (len(bases) == 0 || !bases[models.Base(name)])
	})
}
