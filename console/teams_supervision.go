package console

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/access/names"
	teamplan "github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/billing/pricebook/models"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
)

// nameTeamPeople adds the names of a team's managers and approvers.
func (c *Console) nameTeamPeople(r *request, f *teamForm, account nhi.ID) error {
	return c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		for _, id := range f.teams.Managers(account) {
			f.ManagerNames = append(f.ManagerNames, teamManager{id, identityName(state, id)})
		}
		for _, id := range f.teams.InEffect(account).People {
			f.ApproverNames = append(f.ApproverNames, teamManager{id, identityName(state, id)})
		}
		return nil
	})
}

// ManagersText is the value of the field for managers.
func (f teamForm) ManagersText() string { return listNames(f.ManagerNames) }

// ApproversText is the value of the field for approvers.
func (f teamForm) ApproversText() string { return listNames(f.ApproverNames) }

// ApproverGroupsText is the value of the field for approver groups. It is empty while the team's own groups approve.
func (f teamForm) ApproverGroupsText() string {
	return strings.Join(cmp.Or(f.Approvers, new(teamplan.Approvers)).Groups, "\n")
}

func listNames(people []teamManager) string {
	var list []string
	for _, person := range people {
		list = append(list, person.Name)
	}
	return strings.Join(list, ", ")
}

// splitLines returns the lines of a text area that are not empty. A group's name can have commas.
func splitLines(text string) (lines []string) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}

// describeUnknownNames points out likely typing errors in a team's lists. They allow nothing, so they
// are saved.
func (c *Console) describeUnknownNames(r *request, s teamplan.Settings) (notice string) {
	if catalog, err := c.readCatalog(r); err == nil && catalog.book != nil {
		if unknown := s.Models.Unknown(models.Names(catalog.book)); len(unknown) > 0 {
			notice += " No model in the price book matches " + strings.Join(unknown, ", ") + "."
		}
	}
	if r.Tenant == c.cfg.MCPTenant && c.cfg.MCPServers != nil {
		if unknown := s.MCPServers.Unknown(c.cfg.MCPServers()); len(unknown) > 0 {
			notice += " The MCP gateway has no server " + strings.Join(unknown, ", ") + "."
		}
	}
	return notice
}

// resolvePeople returns the IDs of the active people in a list of names or IDs, separated by commas.
func (c *Console) resolvePeople(r *request, list string, current []teamManager) ([]string, error) {
	var ids []nhi.ID
	// A current person's name keeps its meaning, even if it has a comma or somebody else shares it.
	list = "," + strings.ReplaceAll(list, ", ", ",") + ","
	for _, m := range current {
		if before, after, found := strings.Cut(list, ","+strings.ReplaceAll(m.Name, ", ", ",")+","); found {
			list, ids = before+","+after, kind.Union(ids, []nhi.ID{m.ID})
		}
	}
	for name := range strings.SplitSeq(list, ",") {
		if name = strings.TrimSpace(name); name == "" {
			continue
		}
		id, err := c.resolveAgentField(r, names.Identity, "person", name)
		if err != nil {
			return nil, err
		}
		d, err := c.describe(r, names.Identity, []nhi.ID{id})
		if err != nil {
			return nil, err
		}
		if e, _ := d.Get(id); e.Type != registry.Human.String() || e.Status != registry.Active.String() {
			return nil, fmt.Errorf("%q is not an active person, so they cannot manage a team or approve for it", name)
		}
		ids = kind.Union(ids, []nhi.ID{id})
	}
	return teamplan.IDTexts(ids), nil
}
