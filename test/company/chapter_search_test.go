//go:build linux

package company

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

// searchForCommand: Ida works in security and has only a login. She finds every agent that read one
// file, which policy allowed. An engineer finds only their own call, and finance only what it cost.
func searchForCommand(t *testing.T, c *company) {
	const command = "cat vendor/leftpad/install.js"
	ada, ben := c.people["ada"], c.people["ben"]
	var sessions []string
	for _, p := range []*person{ada, ben} {
		p.login(t)
		claude := p.runClaude(t)
		claude.wantRuns(t, command)
		claude.wantRuns(t, "cat README.md")
		sessions = append(sessions, claude.session)
	}
	ida, finance := c.hireInto(t, "ida", "incidents"), c.hireInto(t, "flo", "controlling")
	for _, p := range []*person{ida, finance} {
		p.signIn(t)
		p.login(t)
	}

	wantFound := func(reader *person, owners ...*person) {
		t.Helper()
		for _, text := range []string{
			reader.creto(t, "activity", command),
			reader.creto(t, "activity", "--file", "leftpad/install.js", "--outcome", "allowed", "--from", "1d", "-o", "csv"),
			reader.browser.Post(t, c.console("/activity"), url.Values{"q": {"cat leftpad"}}).Body,
			reader.browser.Post(t, c.console("/activity"), url.Values{"q": {command}, "format": {"csv"}}).Body,
		} {
			if strings.Count(text, command) != len(owners) {
				t.Fatalf("%s: want %d calls:\n%s", reader.name, len(owners), text)
			}
			for _, owner := range owners {
				wantText(t, text, address(owner.name))
			}
		}
	}
	wantFound(ida, ada, ben)
	approved := ida.creto(t, "activity", "--outcome", "approved", "--person", address("ada"))
	if !strings.Contains(approved, forcePush) || strings.Contains(approved, command) {
		t.Errorf("want the force-push that ran after an approval, and no allowed call:\n%s", approved)
	}
	var calls []struct {
		Decision  string
		DecidedBy []string `json:"decided_by"`
		Rules     []string
	}
	ida.cretoJSON(t, &calls, "activity", "--outcome", "approved", "--person", address("ada"))
	for _, call := range calls {
		if call.Decision != "approved" || len(call.DecidedBy) == 0 || slices.Contains(call.DecidedBy, address("ada")) || len(call.Rules) == 0 {
			t.Fatalf("got %+v, want a second person and a rule", call)
		}
	}
	approver, rule := calls[0].DecidedBy[0], calls[0].Rules[0]
	wantText(t, ida.creto(t, "activity", "--decided-by", approver, "--rule", rule, "-o", "csv", "--details"), ",approved,"+approver+",", rule)
	wantText(t, ida.browser.Post(t, c.console("/activity"), url.Values{"decision": {"approved"}, "rule": {rule}}).Body, approver)
	if r := ida.try(t, "activity", "--team", ada.id); r.code == 0 || !strings.Contains(r.stderr, "no team or account") {
		t.Errorf("want an ID that is no team refused:\n%s", r)
	}
	ada.signIn(t)
	wantText(t, ada.try(t, "agent", "timeline", "--session", sessions[1]).stderr, "a login shows only")
	wantText(t, ada.browser.Get(t, c.console("/timeline?session="+sessions[1])).Body, "You cannot see other people")
	wantFound(ada, ada)
	if r := finance.try(t, "activity", command); r.code == 0 || r.stdout != "" {
		t.Errorf("want finance refused:\n%s", r)
	}
	resp, err := finance.browser.Client.Get(c.console("/activity"))
	expect.NoError(t, err)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusForbidden {
		t.Errorf("got status %d, want finance refused", resp.StatusCode)
	}

	for _, p := range []*person{ida, finance, ada} {
		for _, text := range []string{
			p.creto(t, "activity", "--sessions", "--person", ada.id),
			p.browser.Get(t, c.console("/sessions?person="+address("ada"))).Body,
		} {
			wantText(t, text, sessions[0], address("ada"), "USD")
			if strings.Contains(text, sessions[1]) {
				t.Errorf("%s: want only Ada's sessions:\n%s", p.name, text)
			}
		}
	}
	link := find(t, ada.browser.Get(t, c.console("/sessions")).Body, `(/timeline\?session=`+sessions[0]+`)`)
	wantText(t, ada.browser.Get(t, c.console(link)).Body, command)

	request := ida.try(t, "activity", command, "--person", address("ben"), "--team", ben.team, "-q").stdout
	c.operator.authority.creto(t, "erase", "request", strings.TrimSpace(request), "--as", "keys/authority/authority.key")
	wantFound(ida, ada)
	wantText(t, ida.try(t, "activity", command, "--person", ben.id).stderr, "Not searched: 1 whose arguments were erased")
}
