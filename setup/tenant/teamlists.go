package tenant

import (
	"errors"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/billing/pricebook/models"
	"github.com/creto-systems/creto/setup/spec"
)

// planLists adds the teams' models and MCP servers to the next plan of the policy. One publication
// changes them all, so the items have no steps. They follow it, and only record what was applied.
func (t *teamPlanner) planLists(teams *team.Tenant) (items []*planItem, _ error) {
	var errs []error
	for i, file := range t.File.Teams {
		account := t.teams.of(file.Name)
		for _, l := range team.Limits {
			item := &planItem{
				name: l.Noun + " of " + file.Name, key: fmt.Sprintf("teams[%d].%s", i, l.Key),
				file: file.List(l).String(), cluster: teams.List(l, account).String(),
			}
			if item.file == "" && t.state.Applied[item.name].File == "" { // the list is left to the console
				if item.cluster != "" {
					t.keep(item.name)
				}
				continue
			}
			if item.file != item.cluster {
				wins, conflict := t.fileWins(item)
				if !wins {
					errs = append(errs, conflict)
					continue
				}
				errs = append(errs, teams.PlanList(l, account, file.Name, file.List(l)))
				item.cluster = item.file
				item.after = policyItem
				if l == team.Models {
					t.warnAboutModels(item.key, &file)
				}
			}
			items = append(items, item)
		}
	}
	return append(items, t.announceServers(teams)...), errors.Join(errs...)
}

// warnAboutModels points out what a new list does not limit, and likely typing errors. Such a name
// allows nothing, so it is no error.
func (t *teamPlanner) warnAboutModels(key string, file *spec.Team) {
	if file.OwnLogin && file.Models != nil {
		t.Warn(t.File.ErrorAt(key, "this limits only calls through the gateway, and not those with the team's own logins").Error())
	}
	book, err := t.File.ReadBook(t.Prices, t.now(), nil)
	if err != nil { // planPrices reports it, if the file has prices
		return
	}
	if unknown := file.Models.Unknown(models.Names(book)); len(unknown) > 0 {
		t.Warn(t.File.ErrorAt(key, "no model in the price list matches %s", strings.Join(unknown, ", ")).Error())
	}
}

// announceServers says which teams gain an MCP server that is new in the file, without naming it.
func (t *teamPlanner) announceServers(teams *team.Tenant) (items []*planItem) {
	var unlimited []string
	for _, file := range t.File.Teams {
		if teams.List(team.MCPServers, t.teams.of(file.Name)) == nil {
			unlimited = append(unlimited, file.Name)
		}
	}
	for _, server := range t.File.MCPServers {
		item := &planItem{name: "MCP server " + server.Name, file: "listed"}
		if _, known := t.state.Applied[item.name]; !known && len(unlimited) > 0 {
			t.printf("These teams can use the %s, because they do not list their mcp_servers: %s.", item.name, strings.Join(unlimited, ", "))
		}
		items = append(items, item)
	}
	return items
}
