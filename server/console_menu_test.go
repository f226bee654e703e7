package server

import (
	"io"
	"maps"
	"net/http"
	"path"
	"regexp"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/console"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/test/lane"
)

const maxMenuEntries = 14

// menuPages are the pages that the menu or a tab must lead to, for everybody who can open them.
var menuPages = []string{
	"access", "account", "activity", "agents", "approvals", "budgets", "calls", "cluster", "controls", "denials", "events", "invoices",
	"models", "overview", "people", "policy", "prices", "record", "requests", "runs", "sandboxes", "sessions", "spend", "teams",
	"timeline", "verify",
}

var (
	menuHTML = regexp.MustCompile(`(?s)<nav aria-label="Main">.*?</nav>`)
	tabsHTML = regexp.MustCompile(`(?s)<nav class="tabs" id="sections".*?</nav>`)
	linkHTML = regexp.MustCompile(`<a href="([^"]+)"( aria-current="page")?>`)
)

// navigationLinks returns the pages that a part of a page links to, and those of them that are marked as current.
func navigationLinks(part *regexp.Regexp, body string) (all, current []string) {
	for _, link := range linkHTML.FindAllStringSubmatch(part.FindString(body), -1) {
		all = append(all, path.Base(link[1]))
		if link[2] != "" {
			current = append(current, path.Base(link[1]))
		}
	}
	return all, current
}

func TestConsoleMenu(t *testing.T) {
	lane.Integration(t)
	s := startMemberTenant(t)
	people := []*person{s.ada, s.newManager("manager", s.team)}
	for _, role := range roles.All() {
		if role.OfTenant() && role != roles.Member {
			people = append(people, s.newPerson(role.String(), role))
		}
	}
	both := s.newPerson("member-and-finance", roles.Member)
	s.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: both.id, Roles: []roles.Role{roles.Member, roles.Finance}})
	for _, p := range append(people, both) {
		t.Run(p.name, func(t *testing.T) { s.testMenu(t, p) })
	}
}

// testMenu checks that an entry and a tab lead to exactly the pages that the person can open.
func (s *memberTenant) testMenu(t *testing.T, p *person) {
	opened := make(map[string]string)
	for _, page := range menuPages {
		target := "https://" + consoleHost + console.TenantPath(s.Tenant, "/"+page)
		resp := must(s.browserOf(t, p).client.Do(must(http.NewRequestWithContext(t.Context(), http.MethodGet, target, nil))))
		body := must(io.ReadAll(resp.Body))
		resp.Body.Close()
		if resp.StatusCode == http.StatusOK {
			opened[page] = string(body)
		}
	}
	entries, _ := navigationLinks(menuHTML, opened["overview"])
	if len(entries) > maxMenuEntries {
		t.Errorf("got %d entries, want at most %d: %v", len(entries), maxMenuEntries, entries)
	}
	var reached []string
	for _, entry := range entries {
		tabs, _ := navigationLinks(tabsHTML, opened[entry])
		if len(tabs) == 0 {
			reached = append(reached, entry)
			continue
		}
		reached = append(reached, tabs...)
		for _, tab := range tabs {
			_, currentEntries := navigationLinks(menuHTML, opened[tab])
			siblings, currentTabs := navigationLinks(tabsHTML, opened[tab])
			got := [][]string{currentEntries, currentTabs, siblings}
			if diff := cmp.Diff([][]string{{entry}, {tab}, tabs}, got); diff != "" {
				t.Errorf("the current entry, the current tab and the tabs of %s (-want +got):\n%s", tab, diff)
			}
		}
	}
	slices.Sort(reached)
	if diff := cmp.Diff(slices.Sorted(maps.Keys(opened)), reached); diff != "" {
		t.Errorf("pages (-that open +that the menu and its tabs lead to):\n%s", diff)
	}
}
