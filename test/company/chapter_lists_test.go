//go:build linux

package company

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

// longLists: the admin pages through, searches and exports people, agents and teams. Form fields
// suggest only the names that each reader may see.
func longLists(t *testing.T, c *company) {
	eve := c.people["eve"]
	if eve.token == "" { // this chapter also runs alone
		eve.login(t)
	}
	eve.signIn(t)
	read := func(p *person, page string) string { return p.browser.Get(t, c.console(page)).Body }
	export := func(page string) [][]string {
		rows, err := csv.NewReader(strings.NewReader(read(c.admin, page+"&format=csv"))).ReadAll()
		expect.NoError(t, err)
		return rows[1:]
	}
	for list, least := range map[string]int{"people": len(c.people), "agents": 1, "teams": len(c.teams)} {
		rows := export("/" + list + "?page=2") // an export has every page
		if len(rows) < least {
			t.Fatalf("exported %d %s, want at least %d", len(rows), list, least)
		}
		count := fmt.Sprintf(">%d %s", len(rows), strings.TrimSuffix(list, "s"))
		wantText(t, read(c.admin, "/"+list), count, rows[0][0])
		wantText(t, read(c.admin, "/"+list+"?page=9999"), count, rows[len(rows)-1][0])
	}
	// In the large company, a full page of these events exceeds the size of a message.
	if rows := export("/events?kind=access.scim_user"); len(rows) < len(c.people) {
		t.Fatalf("exported %d events, want one for each of %d people", len(rows), len(c.people))
	}
	wantText(t, read(c.admin, "/people?page=2"), "page 2 of", `rel="prev"`, `rel="next"`)
	wantText(t, read(c.admin, "/people?q=EVE@"), ">1 person<", address("eve"))
	wantText(t, read(c.admin, "/agents?q=EVE@"), ">1 agent<", "eve-agent")
	wantText(t, read(c.admin, "/agents?q=research"), "eve-agent")
	wantText(t, read(c.admin, "/teams?q=RESEARCH"), ">1 team<")
	previous := math.Inf(1)
	for _, row := range export("/teams?sort=spent") {
		spent, err := strconv.ParseFloat(cmp.Or(row[2], "0"), 64)
		if err != nil || spent > previous {
			t.Fatalf("sorted by spend, %v follows %v", row, previous)
		}
		previous = spent
	}

	for _, try := range []struct {
		by          *person
		query, want string
	}{
		{c.admin, "people&q=ADA@", `["ada@example.com"]`},
		{c.admin, "teams&q=resea", `["research"]`},
		{eve, "people+agents+teams", `["eve-agent","eve@example.com"]`},
		{eve, "people+agents&q=ada", `[]`},
	} {
		wantText(t, read(try.by, "/suggest?kind="+try.query), try.want)
	}
}
