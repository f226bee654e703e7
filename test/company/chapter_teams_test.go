//go:build linux

package company

import "testing"

// everyTeam: one member of each team signs in and works. Their SCIM group alone gives them their
// team's budget and their own.
func everyTeam(t *testing.T, c *company) {
	for i, team := range c.teams {
		member := c.people[team+"-1"]
		member.login(t)
		c.modelsAt(c.hosts[i%len(c.hosts)], member.token).gpt(t, "Hello.").wantAnswer(t)
		budgets := member.creto(t, "budget", "get")
		find(t, budgets, `(?m)^`+team+` .* 5000\.00 `)
		find(t, budgets, `(?m)^`+member.name+`-agent .* 5\.00 `)
	}
}
