//go:build unix

package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// dev-reviewer is a member who owns the agent bot. dev-owner is a tenant admin.
func TestOwnerRequestsAndPolicyChanges(t *testing.T) {
	lane.System(t)
	d := startReports(t)
	d.creto(t, "approver", "invite", "dev-reviewer")
	d.creto(t, "role", "set", "dev-reviewer", "member")
	d.creto(t, "agent", "create", "bot", "--as", "dev-reviewer", "--scope", "tool.*,mcp.*,refund")
	token := d.creto(t, "agent", "env", "bot", "--api", "-q")
	publish := []string{"policy", "publish", "--prune", "--as", d.vars["CRETO_AUTHORITY"], "--chains", "testdata/chains.yaml", "--soft"}
	d.creto(t, append(publish, "testdata/owner.cedar")...)
	owner, approver, admin := newViewer(t, d, "dev-reviewer"), newViewer(t, d, "dev-approver"), newViewer(t, d, "dev-owner")

	api, _, _ := strings.Cut(d.vars["CRETO_API_URL"], ",")
	call := func(method, path, body string) string {
		_, answer := send(t, http.DefaultClient, method, api+"/v1/tenants/"+d.vars["CRETO_TENANT"]+"/"+path, body,
			"Authorization", "Bearer "+token, "Content-Type", "application/json")
		return answer
	}
	var requests int
	ask := func(operation string, arguments map[string]string) (page string) {
		parameters, err := json.Marshal(arguments)
		check(t, err)
		requests++
		return "approvals/" + submatch(t, requestID, call("POST", "approvals", fmt.Sprintf(
			`{"action": {"operation": %q, "resource": "tools", "parameters": %q, "erasable": true}, "idempotency_key": "%d"}`, operation, parameters, requests)))
	}
	bash := func(command string) string { return ask("tool.Bash", map[string]string{"command": command}) }
	offer := func(html string) []string { return find(`name="always" value="([^"]*)"`, html) }
	decide := func(v *viewer, page, choice string, always ...string) {
		ballot := submatch(t, ballotField, v.get(page, http.StatusOK))
		v.expectPost(page+"/decide", url.Values{"ballot": {ballot}, "choice": {choice}, "always": always}, http.StatusNoContent, "")
	}

	// The owner is offered only what would work.
	none := map[string]string{}
	for page, want := range map[string][]string{
		bash("ls && go vet | wc"):  {"go vet", "wc"},
		bash("wc .env"):            nil,
		bash("wc $FILE"):           nil,
		ask("tool.Read", none):     nil,
		ask("tool.WebFetch", none): {""},
		ask("mcp.db.query", none):  {""},
	} {
		if got := offer(owner.get(page, http.StatusOK, "Confirm")); !slices.Equal(got, want) {
			t.Errorf("%s: got the offer %q, want %q", page, got, want)
		}
	}

	first := bash("npm install a")
	decide(owner, first, "approve")
	owner.get(first, http.StatusOK, "confirmed this in the console")
	decide(owner, bash("npm install b"), "deny")
	third := bash("cd web && npm install")
	html := owner.get(third, http.StatusOK, "This command is not routine. npm install is not on the allowed list.", "approved 1 time and denied 1 time")
	form := url.Values{"ballot": {submatch(t, ballotField, html)}, "choice": {"approve"}, "always": {"curl"}}
	owner.expectPost(third+"/decide", form, http.StatusConflict, "Reload")
	approver.get(third, http.StatusOK, "Only the agent's owner")

	// The short link opens the page, but never for the agent's token or in another tenant.
	short := submatch(t, regexp.MustCompile(`"short_url":\s*"([^"]+)"`), call("GET", third+"/detail", ""))
	if _, html := send(t, owner.client, "GET", short, ""); !slices.Equal(offer(html), []string{"npm install"}) {
		t.Errorf("%s: got %s, want the request's page", short, html)
	}
	if _, html := send(t, http.DefaultClient, "GET", short, "", "Authorization", "Bearer "+token, "Cookie", "creto-session="+token); !strings.Contains(html, `name="next" value="/console/r/`) {
		t.Errorf("%s with a token: got %s, want the sign-in page", short, html)
	}
	if code, _ := send(t, owner.client, "GET", d.vars["CRETO_CONSOLE_URL"]+"r/-----"+filepath.Base(third), ""); code != http.StatusNotFound {
		t.Errorf("another tenant's short link: got %d, want 404", code)
	}

	decide(owner, third, "approve", "npm install")
	owner.get(bash("npm install c"), http.StatusOK, "always allows this")
	admin.get("controls", http.StatusOK, "dev-reviewer always allows npm install")
	grant := find(`/(controls/grants/\d+/revoke)`, owner.get("controls", http.StatusOK, "used 1 time"))[0]
	owner.expectPost(grant, nil, http.StatusNoContent, "")
	pending := bash("npm install d")
	owner.get(pending, http.StatusOK, "Your decision")

	standing := url.Values{"agent": {"bot"}, "operation": {"tool.Bash"}, "resource": {"*"}, "uses": {"1"}, "duration": {"1h"}}
	d.creto(t, "approver", "set", "dev-approver", "--group", "finance")
	approver.expectPost("controls/grants", standing, http.StatusBadRequest, "would never count")

	edit := ask("tool.Edit", map[string]string{"file_path": "a.go", "old_string": "a\nb = 1\n", "new_string": "a\nb = 2\n"})
	approver.get(edit, http.StatusOK, "-b = 1\n+b = 2", "Full arguments", "The rule edits requires approval")

	// The admin's draft voids the requests of the changed rule, and no others.
	editor := admin.get("policy/edit?request="+filepath.Base(pending), http.StatusOK, "This draft adds npm install")
	draft := url.Values{"base": {"1"}}
	for _, file := range []string{"hard.cedar", "soft.cedar", "chains.yaml", "totals.yaml"} {
		draft.Set(file, find(`name="`+file+`"[^>]*>\n(.*?)</textarea>`, editor)[0])
	}
	voided := bash("wc x")
	_, review := send(t, admin.client, "POST", admin.base+"policy/review", draft.Encode())
	if got := find(`/(approvals/\d+)"`, review); !slices.Contains(got, voided) || slices.Contains(got, pending) || slices.Contains(got, edit) {
		t.Errorf("got the voided requests %q, want %s without %s and %s", got, voided, pending, edit)
	}
	ballot := submatch(t, ballotField, owner.get(voided, http.StatusOK))
	soft := filepath.Join(t.TempDir(), "soft.cedar")
	check(t, os.WriteFile(soft, []byte(draft.Get("soft.cedar")), 0o600))

	// Of two publications at once, each that succeeds names the version that it replaced.
	var outputs [2][]byte
	var wg sync.WaitGroup
	for i := range outputs {
		wg.Go(func() {
			cmd := exec.CommandContext(t.Context(), d.bin, append(slices.Clone(publish), soft, "-o", "json")...)
			cmd.Env = d.environ()
			outputs[i], _ = cmd.CombinedOutput() // the text tells which one lost
		})
	}
	wg.Wait()
	for _, out := range outputs {
		text := string(out)
		if strings.Contains(text, "version 2 was published since") {
			continue
		}
		var published struct{ Epoch, Index int }
		check(t, json.Unmarshal([]byte(text[strings.Index(text, "{"):]), &published))
		if named := strings.Contains(text, filepath.Base(voided)+","); named != (published.Epoch == 2) {
			t.Fatalf("got %s, want only version 2 to name the voided request %s", text, voided)
		}
		event := d.creto(t, "event", "get", fmt.Sprint(published.Index), "--addenda", "-o", "json")
		if want := fmt.Sprintf(`{\"replaces\":%d}`, published.Epoch-1); !strings.Contains(event, want) {
			t.Errorf("got %s, want the addendum %s", event, want)
		}
	}

	if got := call("GET", voided+"/detail?wait_ms=1", ""); !regexp.MustCompile(`"voided":\s*true`).MatchString(got) {
		t.Errorf("got %s after a wait, want a voided request", got)
	}
	if html := owner.get(voided, http.StatusOK, "A policy change voided"); ballotField.MatchString(html) {
		t.Error("got a form on a voided request's page")
	}
	owner.expectPost(voided+"/decide", url.Values{"ballot": {ballot}, "choice": {"approve"}}, http.StatusConflict, "voided")
	decide(approver, edit, "approve")

	// Erasing the owner also erases the commands that they always allow.
	decide(owner, bash("go vet"), "approve", "go vet")
	admin.get("controls", http.StatusOK, "always allows go vet")
	d.creto(t, "erase", "subject", "dev-reviewer", "--as", d.vars["CRETO_AUTHORITY"])
	expect.Until(t, "the erasure", func() bool { return strings.Contains(admin.get("controls", http.StatusOK), "(erased)") })
	if got := d.creto(t, "approval", "standing", "list"); strings.Contains(got, "go vet") {
		t.Errorf("got %s, want no command", got)
	}
}
