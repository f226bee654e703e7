package console

import "slices"

// section is a page that the navigation leads to, together with the pages below it.
type section struct {
	name  string // also its path and its icon
	label string
	need  permission // of its route
}

// menu is the main navigation. An entry opens the first of its sections that the person can open, and
// the others are tabs there. Add a new section to an entry: TestConsoleMenu limits the entries to 14.
var menu = []struct {
	group    string
	label    string // for a person who can open several of the sections
	sections []section
}{
	{"", "", []section{{"overview", "Overview", signedIn}}},
	{"", "", []section{{"approvals", "Approvals", readRequests}}},
	{"", "", []section{{"requests", "Change requests", confirmChanges}}},
	{"Fleet", "Agents", []section{
		{"agents", "Agents", readAgents},
		{"controls", "Kill switches and grants", useControls},
	}},
	{"Fleet", "Activity", []section{
		{"activity", "Tool calls", readRequests},
		{"sessions", "Sessions", readSpend},
		{"timeline", "Timeline", readEvents},
		{"denials", "Denials", readDenials},
		{"events", "Events", readEvents},
	}},
	{"Fleet", "Sandboxed runs", []section{
		{"runs", "Sandboxed runs", listRuns},
		{"sandboxes", "Sandboxes", readSandboxes},
	}},
	{"Cost", "Spend", []section{
		{"spend", "Spend", readSpend},
		{"calls", "Unresolved calls", readSpend},
		{"invoices", "Invoices", readInvoices},
	}},
	{"Cost", "", []section{{"budgets", "Budgets", readBudgets}}},
	{"Cost", "Models and prices", []section{
		{"models", "Models", readModels},
		{"prices", "Prices", changePrices},
	}},
	{"Organization", "Teams and people", []section{
		{"teams", "Teams", readTeams},
		{"people", "People", readPeople},
		{"access", "Access", readAccess},
	}},
	{"Organization", "", []section{{"policy", "Policy", readPolicy}}},
	{"Organization", "Audit", []section{
		{"record", "Control record", readRecord},
		{"verify", "Verify", signedIn},
	}},
	{"Organization", "", []section{{"cluster", "Cluster", signedIn}}},
	{"Organization", "", []section{{"account", "Account", signedIn}}},
}

// Opens reports whether the person can open a section. It only selects links.
func (s *session) Opens(name string) bool {
	for _, entry := range menu {
		for _, section := range entry.sections {
			if section.name == name {
				return section.need.allows(s)
			}
		}
	}
	return false
}

// navigation is the links that the layout offers to one person on one page.
type navigation struct {
	Groups []navigationGroup
	Tabs   navigationGroup // empty unless the page is one of several that its entry leads to
}

type navigationGroup struct {
	Label string
	Items []navigationItem
}

type navigationItem struct {
	Section, Label, Path string
	Current              bool
}

// navigation returns the menu and the tabs for a page, given its section and its path. A page below
// a section has a breadcrumb instead of tabs.
func (s *session) navigation(current, path string) navigation {
	var n navigation
	for _, entry := range menu {
		tabs := s.openSections(entry.sections, path)
		if len(tabs) == 0 {
			continue
		}
		item := tabs[0]
		item.Current = slices.ContainsFunc(entry.sections, func(in section) bool { return in.name == current })
		if len(tabs) > 1 {
			item.Section = entry.sections[0].name
			item.Label = entry.label
			if slices.ContainsFunc(tabs, func(tab navigationItem) bool { return tab.Current }) {
				n.Tabs = navigationGroup{Label: entry.label, Items: tabs}
			}
		}
		if len(n.Groups) == 0 || n.Groups[len(n.Groups)-1].Label != entry.group {
			n.Groups = append(n.Groups, navigationGroup{Label: entry.group})
		}
		group := &n.Groups[len(n.Groups)-1]
		group.Items = append(group.Items, item)
	}
	return n
}

// openSections returns a link to each section that the person can open. The one to path is current.
func (s *session) openSections(sections []section, path string) (links []navigationItem) {
	for _, section := range sections {
		if section.need.allows(s) {
			target := s.Path("/" + section.name)
			links = append(links, navigationItem{Section: section.name, Label: section.label, Path: target, Current: target == path})
		}
	}
	return links
}
