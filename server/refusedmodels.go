package server

import (
	"slices"

	"github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
)

// refusedModels returns the models that the teams at and above an account do not allow.
func refusedModels(v ledger.View, account nhi.ID, models []string) []string {
	path := slices.Concat([]nhi.ID{account}, meter.Ancestors(v, account))
	return team.RefusedModels(string(oversight.CurrentPolicy(v).Bundle.Hard), path, models)
}
