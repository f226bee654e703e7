package console

import (
	"fmt"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
)

// sections are the console's areas, in the order of the navigation. A name is also a path and an icon.
var sections = []struct{ group, name, label string }{
	{"", "overview", "Overview"},
	{"", "approvals", "Approvals"},
	{"Fleet", "agents", "Agents"},
	{"Fleet", "timeline", "Timeline"},
	{"Fleet", "denials", "Denials"},
	{"Fleet", "sandboxes", "Sandboxes"},
	{"Fleet", "controls", "Controls"},
	{"Cost", "spend", "Spend"},
	{"Cost", "budgets", "Budgets"},
	{"Cost", "models", "Models"},
	{"Cost", "calls", "Unresolved calls"},
	{"Cost", "invoices", "Invoices"},
	{"Tenant", "teams", "Teams"},
	{"Tenant", "people", "People"},
	{"Tenant", "policy", "Policy"},
	{"Tenant", "events", "Events"},
	{"Tenant", "verify", "Verify"},
	{"Tenant", "cluster", "Cluster"},
	{"Tenant", "account", "Account"},
}

// Opens reports whether the person can open a section. It only selects links: each route checks
// access itself.
func (s *session) Opens(section string) bool {
	switch section {
	case "overview", "verify", "cluster", "account":
		return true
	case "approvals":
		return s.CanOpen(roles.ApprovalRead)
	case "controls":
		return s.CanOpen(roles.ApprovalRead) || s.IsAdmin()
	case "agents":
		return s.CanOpen(roles.IdentityRead)
	case "timeline", "events":
		return s.CanOpen(roles.EventRead)
	case "denials": // rows name rules
		return s.Can(roles.PolicyRead) || s.Roles.Has(roles.Member)
	case "sandboxes":
		return s.Can(roles.SandboxRead)
	case "spend", "calls":
		return s.CanOpen(roles.MeterSplit)
	case "budgets":
		return s.CanOpen(roles.MeterRead)
	case "models":
		return s.Can(roles.MeterRead)
	case "teams":
		return s.Can(roles.MeterRead) || s.manager
	case "invoices":
		return s.Can(roles.InvoiceRead)
	case "people":
		return s.Can(roles.ApproverRead)
	case "policy":
		return s.Can(roles.PolicyRead)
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
		if !s.Opens(section.name) {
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
