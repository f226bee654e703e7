//go:build linux

package company

import (
	"net/url"
	"strings"
	"testing"
)

// onlyWhatWasGiven: two admins change different parts of the same things with their logins, and neither
// undoes the other's work.
func onlyWhatWasGiven(t *testing.T, c *company, deputy *person) {
	admin := c.admin
	admin.change(t, "account create --name kiosk")
	admin.change(t, "budget set kiosk 100USD/month --each 1USD --threshold 80")
	deputy.change(t, "budget raise kiosk +5USD --for 4h --reason launch")
	deputy.change(t, "budget set kiosk 110USD/month", "by 5 USD again")
	admin.change(t, "agent create till --account kiosk --scope usage,purchase")
	wantText(t, admin.creto(t, "budget", "get", "till", "-o", "jsonl"), `"limit":"1.00"`, `"limit":"115.00"`, `"thresholds":[80]`)

	admin.write(t, "purchases.cedar", `@id("purchases") @oversight("group.finance") forbid (principal, action == Action::"purchase", resource);`)
	admin.change(t, "policy publish --soft purchases.cedar")
	deputy.write(t, "wires.cedar", `@id("no-wires") forbid (principal, action == Action::"wire", resource);`)
	deputy.change(t, "policy publish --hard wires.cedar")
	admin.start(t, "approval", "request", "purchase", "shelf", "--agent", "till").wantEnd(t, 0, "deadline")

	// A request that was built before the deputy's change would drop that, so it goes stale.
	sent := admin.send(t, strings.Fields("stripe set --meter tool_calls=calls --no-wait")...)
	sent.wantEnd(t, 0)
	deputy.change(t, "stripe set --meter llm_tokens_output=output_tokens")
	admin.wantRefused(t, sent.page+"/confirm", url.Values{"passkey": {"prepare"}, "code": {sent.code}}, "has since changed the same thing")
	admin.change(t, "stripe set --meter tool_calls=calls")
	wantText(t, admin.creto(t, "stripe", "show"), "tool_calls", "output_tokens")

	// One confirmation narrows the agent and ends its old token.
	var env []string
	for line := range strings.Lines(admin.creto(t, "agent", "env", "till", "--api")) {
		if assignment, ok := strings.CutPrefix(strings.TrimSpace(line), "export "); ok {
			env = append(env, strings.ReplaceAll(assignment, "'", ""))
		}
	}
	old := admin.with(env...)
	purchase := []string{"approval", "request", "purchase", "counter"}
	old.start(t, purchase...).wantEnd(t, 0)
	admin.change(t, "agent renew till --scope usage", "Revoke")
	old.start(t, purchase...).wantEnd(t, 2, "revoked")
	admin.change(t, "workload bind till --issuer https://kubernetes.example --audience creto --subject till", "Revoke")
	admin.start(t, "agent", "env", "till", "--api").wantEnd(t, 1, "no stored token")
}
