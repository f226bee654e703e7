package meter

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/chaincost"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/internal/table"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// writeCostCSV prints a cost by group, or by delegation chain if there are no dimensions.
func writeCostCSV(env *cmdenv.Env, r *cretov1.QueryCostResponse, groupBy []string) error {
	var rows [][]string
	if len(groupBy) > 0 {
		for _, g := range r.GetGroups() {
			row := make([]string, len(groupBy))
			for i, value := range g.GetValues()[:min(len(row), len(g.GetValues()))] {
				row[i] = cmdenv.Visible(value)
			}
			rows = append(rows, append(row, g.GetAmount(), r.GetCurrency(), strconv.FormatBool(g.GetUnpriced())))
		}
		return table.WriteCSV(env.Stdout(), slices.Concat(groupBy, []string{"amount", "currency", "partly_unpriced"}), rows)
	}
	chains, err := chaincost.FromQuery(r)
	if err != nil {
		return err
	}
	var all []string
	for _, c := range chains.Chains {
		all = append(all, c.Identities...)
	}
	env.Label(names.Identity, strings.Join(all, " ")) // reads all names with one request
	for _, c := range chains.Chains {
		var id string
		if n := len(c.Identities); n > 0 {
			id = c.Identities[n-1]
		}
		name := func(ids ...string) string { return cmdenv.Visible(env.Label(names.Identity, strings.Join(ids, " > "))) }
		row := []string{name(id), id, name(c.Identities...), c.Link}
		for _, amount := range []string{c.Inference, c.Sandbox, c.Messages, c.Other, c.Total} {
			row = append(row, cmp.Or(amount, "0"))
		}
		rows = append(rows, append(row, chains.Currency))
	}
	header := []string{"agent", "agent_id", "chain", "link", "inference", "sandbox", "messages", "other", "amount", "currency"}
	return table.WriteCSV(env.Stdout(), header, rows)
}
