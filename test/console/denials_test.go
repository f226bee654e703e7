//go:build unix

package console

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	denyingRules = `@id("all") permit (principal, action, resource);
@id("no-deletes") forbid (principal, action == Action::"tool.Delete", resource);
@id("no-models") forbid (principal, action == Action::"inference.reserve", resource);
`
	askingRules = `@id("push") @oversight("routine") forbid (principal, action == Action::"tool.Push", resource);
@id("install") @oversight("owner") forbid (principal, action == Action::"tool.Install", resource);
`
)

// testDenials continues with the cluster of startTimeline, and replaces its policy.
func testDenials(t *testing.T, d *devCluster) {
	publish := func(hard string) {
		dir := t.TempDir()
		check(t, os.WriteFile(filepath.Join(dir, "hard"), []byte(hard), 0o600))
		check(t, os.WriteFile(filepath.Join(dir, "soft"), []byte(askingRules), 0o600))
		d.creto(t, "policy", "publish", "--prune", "--as", d.vars["CRETO_AUTHORITY"], "--hard", filepath.Join(dir, "hard"), "--soft", filepath.Join(dir, "soft"), "--chains", "testdata/chains.yaml")
	}
	publish(denyingRules)
	for _, command := range []string{"approver invite sam", "role set sam security", "role set dev-approver billing"} {
		d.creto(t, strings.Fields(command)...)
	}
	api, _, _ := strings.Cut(d.vars["CRETO_API_URL"], ",")
	tokens := map[string]string{"coder": d.creto(t, "agent", "env", "coder", "--api", "-q"), "other": d.creto(t, "agent", "env", "other", "--api", "-q")}
	ask := func(agent, operation, command string) string {
		body, err := json.Marshal(map[string]any{"idempotency_key": fmt.Sprintf("%.100s", command), "execution_id": rand.Text(), "action": map[string]any{
			"operation": operation, "resource": "repo", "erasable": true, "parameters": fmt.Sprintf(`{"command": %q}`, command),
		}})
		check(t, err)
		_, answer := send(t, http.DefaultClient, "POST", api+"/v1/tenants/"+d.vars["CRETO_TENANT"]+"/approvals", string(body),
			"Authorization", "Bearer "+tokens[agent], "Content-Type", "application/json")
		return answer
	}
	admin, ada, reviewer, security := newViewer(t, d, "dev-owner"), newViewer(t, d, "ada"), newViewer(t, d, "dev-reviewer"), newViewer(t, d, "sam")
	deny := func(v *viewer, request string) {
		ballot := submatch(t, ballotField, v.get("approvals/"+request, 200))
		if code, body := send(t, v.client, "POST", v.base+"approvals/"+request+"/decide", "choice=deny&ballot="+url.QueryEscape(ballot)); code != 200 {
			t.Fatalf("deny: got status %d: %s", code, body)
		}
	}
	// rows checks how many rows a page has, and the texts in it.
	rows := func(v *viewer, path string, want int, texts ...string) string {
		t.Helper()
		page := v.get(path, 200, texts...)
		if got := len(find(`(class="sentence")`, page)); got != want {
			t.Errorf("%s: got %d rows, want %d", path, got, want)
		}
		return page
	}

	blocks := admin.get("denials", 200, "a guardrail blocked are not listed or counted here")
	if !strings.Contains(blocks, `/timeline">timeline</a>`) {
		t.Error("the note about guardrails does not link to the timeline")
	}

	push := submatch(t, requestID, ask("other", "tool.Push", "git push --force"))
	install := submatch(t, requestID, ask("coder", "tool.Install", "npm install leftpad"))
	rows(reviewer, "approvals?q=git+push", 1)
	rows(reviewer, "approvals?q=npm", 0)
	rows(ada, "approvals?q=npm", 1, "Left to ada")
	rows(ada, "approvals?view=all&q=force", 0)
	rows(admin, "approvals?view=all&q=npm", 0)
	admin.get("overview", 200, "Pending approvals1 ")
	ada.get("overview", 200, "1 waiting for you")
	ask("coder", "tool.Delete", "rm -rf <data>")
	for i := range 105 { // more than one batch
		ask("other", "tool.Delete", fmt.Sprintf("shred file%d", i))
	}
	deny(reviewer, push)
	deny(ada, install)
	file := filepath.Join(t.TempDir(), "push")
	link := find(`/(events/`+push+`/[^"]*)" aria-label="Proof`, admin.get("timeline?agent=other&day=today", 200))[0]
	check(t, os.WriteFile(file, []byte(admin.get(link, 200)), 0o600))
	if out := d.creto(t, "verify", file); !strings.Contains(out, "git push --force") || !strings.Contains(out, `"dev-reviewer" denied`) {
		t.Errorf("the proof of a denied command lacks the command or the denial:\n%s", out)
	}
	send(t, http.DefaultClient, "POST", d.vars["CRETO_INFERENCE_URL"]+"/v1/chat/completions", `{"model": "large", "max_tokens": 1, "messages": [{"role": "user", "content": "Hi"}]}`,
		"Authorization", "Bearer "+tokens["other"], "Content-Type", "application/json")
	rows(admin, "approvals?view=owners", 1, "ada denied (console session)")
	if listed := strings.Fields(d.creto(t, "approval", "list", "--state", "denied", "-q")); len(listed) != 2 {
		t.Errorf("approval list: got %v, want %s and %s", listed, push, install)
	}

	page := rows(admin, "denials", 50, "Tried to call large", "Rule no-models", "ada denied", "dev-reviewer denied", "Rule no-deletes", "security role cannot")
	rule := find(`id="denial-rule">(.*?)</pre>`, page)[0]
	page = rows(admin, "denials"+find(`rel="next" href="([^"]*)`, page)[0], 50, "file57", "file8")
	rows(admin, "denials"+find(`rel="next" href="([^"]*)`, page)[0], 9, "file7", "rm -rf <data>")
	rows(admin, "denials?q=rm+-rf&from=today&to=today", 1, "coder", "ada")
	rows(admin, "denials?to=yesterday", 0)
	admin.get("denials?from=today&to=yesterday", 400, "must not be before")
	admin.get("overview", 200, "Denials109 in the last 7 days")
	admin.get("overview", 200, "Denials109 in") // none is counted twice
	ada.get("overview", 200, "Denials2 that involve you")
	rows(ada, "denials", 2, "npm install leftpad", "rm -rf <data>")
	rows(reviewer, "denials?q=force", 1)
	rows(reviewer, "denials?q=shred", 0)
	newViewer(t, d, "dev-approver").get("denials", 403)

	// The permit for every action grants nothing, and a search does not reveal hidden arguments.
	if page := rows(security, "denials", 50, "Rule no-deletes", "Arguments hidden", "a tenant admin adds"); strings.Contains(page, "shred") || strings.Contains(page, "leftpad") || strings.Contains(page, "large") {
		t.Error("the security role reads arguments without a grant")
	}
	if page := rows(security, "denials?q=force", 0, "Not searched: the arguments of 109 denials"); strings.Contains(page, "No matching") {
		t.Error("the page reports no matches for arguments that it did not search")
	}
	for v, want := range map[*viewer]int{admin: 105, security: 0} {
		if file := v.get("denials?format=csv&before=1", 200); strings.Count(file, "Tried to") != 109 || strings.Count(file, "shred") != want {
			t.Errorf("want every denial, and %d with the command:\n%s", want, file)
		}
	}
	for i := range 10 { // more than one request of a search reads, so the Activity page must continue by itself
		ask("other", "tool.Large", fmt.Sprint(i, strings.Repeat(" padding", 125_000)))
	}
	admin.get("activity?q=shred", 200, "Matches: 0.", "Not searched yet")
	d.runScript(t, "denials.mjs")
	publish(denyingRules + rule)
	rows(security, "denials", 50, "shred file104", "git push --force", "npm install leftpad", "call large")
	rows(reviewer, "denials?q=shred", 0)
	admin.get("denials", 200, "lets the security role read")
	security.get("approvals/"+push, 403)
	if strings.Contains(security.get("timeline?agent=coder", 200), "go test") {
		t.Error("the grant opens the arguments of an allowed call")
	}

	d.creto(t, "account", "create", "--name", "research")
	d.creto(t, "agent", "create", "scout", "--account", "research")
	for search, want := range map[string]string{"ADA": "coder tester", "resea": "scout", "test": "tester"} {
		if got := strings.Join(csvColumns(t, admin.get("agents?format=csv&q="+search, 200), "name"), " "); got != want {
			t.Errorf("agents?q=%s: got %q, want %q", search, got, want)
		}
	}
	if got := csvColumns(t, ada.get("agents?format=csv&q=research", 200), "name"); len(got) > 0 {
		t.Errorf("a member finds other people's agents: %v", got)
	}
	reviewer.get("suggest?kind=agents&q=SCO", 200, "scout")

	for i := range 102 {
		ask([]string{"coder", "other"}[i%2], "tool.Push", fmt.Sprint("git push origin b", i))
	}
	admin.get("overview", 200, "Pending approvals102 ")
}
