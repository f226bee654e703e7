package console

import (
	"fmt"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
)

// sections are the console's areas, in the order of the navigation. A name is also a path and an icon.
var sections = []struct {
	group, name, label string
	need               permission // of its first page
}{
	{"", "overview", "Overview", signedIn},
	{"", "approvals", "Approvals", readRequests},
	{"Fleet", "agents", "Agents", readAgents},
	{"Fleet", "activity", "Activity", readRequests},
	{"Fleet", "sessions", "Sessions", readSpend},
	{"Fleet", "timeline", "Timeline", readEvents},
	{"Fleet", "denials", "Denials", readDenials},
	{"Fleet", "runs", "Runs", listRuns},
	{"Fleet", "sandboxes", "Sandboxes", readSandboxes},
	{"Fleet", "controls", "Controls", useControls},
	{"Cost", "spend", "Spend", readSpend},
	{"Cost", "budgets", "Budgets", readBudgets},
	{"Cost", "models", "Models", readModels},
	{"Cost", "calls", "Unresolved calls", readSpend},
	{"Cost", "invoices", "Invoices", readInvoices},
	{"Tenant", "requests", "Change requests", confirmChanges},
	{"Tenant", "teams", "Teams", readTeams},
	{"Tenant", "people", "People", readPeople},
	{"Tenant", "policy", "Policy", readPolicy},
	{"Tenant", "events", "Events", readEvents},
	{"Tenant", "record", "Control record", readRecord},
	{"Tenant", "verify", "Verify", signedIn},
	{"Tenant", "cluster", "Cluster", signedIn},
	{"Tenant", "account", "Account", signedIn},
}

// Opens reports whether the person can open a section. It only selects links.
func (s *session) Opens(name string) bool {
	for _, section := range sections {
		if section.name == name {
			return section.need.allows(s)
		}
	}
	return false
}

type navigationGroup struct {
	Label string
	Items []navigationItem
}

type navigationItem struct {
	Section, Label, Path string
	Current              bool
}

// navigation returns the sections that the person can open.
func (s *session) navigation(current string) (groups []navigationGroup) {
	for _, section := range sections {
		if !section.need.allows(s) {
			continue
		}
		if len(groups) == 0 || groups[len(groups)-1].Label != section.group {
			groups = append(groups, navigationGroup{Label: section.group})
		}
		group := &groups[len(groups)-1]
		group.Items = append(group.Items, navigationItem{section.name, section.label, s.Path("/" + section.name), section.name == current})
	}
	return groups
}

// linkTarget parses the ID that a template passed as an nhi.ID or as text.
func linkTarget(id any) (nhi.ID, bool) {
	target, err := nhi.ParseID(fmt.Sprint(id))
	return target, err == nil && !target.IsZero()
}

// OpensAgent reports whether the person can open an agent's page.
func (s *session) OpensAgent(id any) bool {
	agent, ok := linkTarget(id)
	if !ok || !s.OwnOnly(roles.IdentityRead) {
		return ok && s.Opens("agents")
	}
	own := s.own()
	return own != nil && own.Agents[agent]
}

// OpensPerson reports whether the person can open somebody's page.
func (s *session) OpensPerson(id any) bool {
	_, ok := linkTarget(id)
	return ok && s.Opens("people")
}

// OpensAccount reports whether the person can open an account's spend.
func (s *session) OpensAccount(id any) bool {
	account, ok := linkTarget(id)
	if !ok || !s.OwnOnly(roles.MeterSplit) {
		return ok && s.Opens("spend")
	}
	own := s.own()
	return own != nil && own.Accounts[account]
}
