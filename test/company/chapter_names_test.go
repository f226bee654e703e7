//go:build linux

package company

import "testing"

// namesInTables: engineers who have only a login see names in the CLI's tables, and are told that
// the tables cover only their own work.
func namesInTables(t *testing.T, c *company) {
	ada, ben := c.people["ada"], c.people["ben"]
	cost := ada.try(t, "usage", "cost", "--by-chain")
	wantText(t, cost.stdout, address("ada")+" > ada-agent")
	wantText(t, cost.stderr, "a login shows only your own agent's cost")
	wantText(t, ada.try(t, "usage", "cost", "-o", "csv").stderr, "a login shows only your own agent's cost")
	find(t, c.people["eve"].creto(t, "approval", "list"), `quota\.raise +account:eve-agent +`+address("eve"))

	t.Run("a teammate's request", func(t *testing.T) {
		ben.login(t)
		request := ada.runClaude(t).wantWaits(t, forcePush)
		find(t, ben.creto(t, "approval", "list"), `(?m)^`+request+` +pending .* ada-agent `)
		ben.decide(t, request, "deny")
		wantText(t, ada.creto(t, "agent", "timeline", "ada-agent", "--from", "24h"), "Denied by "+address("ben"))
	})
}
