//go:build unix

package console

import (
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

// startWithUnresolvedCalls starts a seeded cluster in which the agent bot has three unresolved calls.
// dev-approver is a tenant admin, and dev-reviewer is a member without agents.
func startWithUnresolvedCalls(t *testing.T) *devCluster {
	upstream, err := provider.Start(provider.Options{})
	check(t, err)
	t.Cleanup(func() { upstream.Close() })
	prices := filepath.Join(t.TempDir(), "prices.json")
	check(t, os.WriteFile(prices, provider.PriceList(), 0o600))
	d := startReports(t, "--upstream", upstream.URL, "--prices", prices)
	d.seed(t)
	d.creto(t, "role", "set", "dev-approver", "tenant-admin", "approver")
	d.creto(t, "role", "set", "dev-reviewer", "member")
	d.creto(t, "agent", "create", "bot", "--budget", "50USD/day")
	gateway := strings.Fields(d.creto(t, "run", "--agent", "bot", "--", "printenv", "OPENAI_BASE_URL", "OPENAI_API_KEY"))
	for range 3 {
		body := fmt.Sprintf(`{"model": %q, "max_tokens": 4000, "messages": [{"role": "user", "content": "[[fake usage=missing]]"}]}`, provider.Large)
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, gateway[0]+"/chat/completions", strings.NewReader(body))
		check(t, err)
		req.Header = http.Header{"Authorization": {"Bearer " + gateway[1]}, "Content-Type": {"application/json"}}
		res, err := http.DefaultClient.Do(req)
		check(t, err)
		answer, err := io.ReadAll(res.Body)
		check(t, errors.Join(err, res.Body.Close()))
		if res.StatusCode != http.StatusOK {
			t.Fatalf("model call: got status %d, want 200: %s", res.StatusCode, answer)
		}
	}
	for len(strings.Fields(d.creto(t, "inference", "calls", "--unresolved", "-q"))) < 3 { // the gateway reports after it answers
		if deadline, ok := t.Deadline(); ok && time.Until(deadline) < time.Minute {
			t.Fatal("the calls did not become unresolved")
		}
		time.Sleep(50 * time.Millisecond)
	}
	return d
}

// expectPost posts a form as console.js does. The answer must have the status and contain the text.
func (v *viewer) expectPost(path string, form url.Values, status int, text string) {
	v.t.Helper()
	req, err := http.NewRequestWithContext(v.t.Context(), http.MethodPost, v.base+path, strings.NewReader(form.Encode()))
	check(v.t, err)
	req.Header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "Hx-Request": {"true"}}
	res, err := v.client.Do(req)
	check(v.t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	check(v.t, err)
	if res.StatusCode != status || !strings.Contains(html.UnescapeString(string(body)), text) {
		v.t.Errorf("%s %v: got status %d and %s, want %d and %q", path, form, res.StatusCode, body, status, text)
	}
}

func TestPolicyAndCallPages(t *testing.T) {
	lane.System(t)
	d := startWithUnresolvedCalls(t)
	calls := strings.Fields(d.creto(t, "inference", "calls", "--unresolved", "-q"))
	resolve := url.Values{"call": calls, "resolution": {"unbilled"}}
	draft := url.Values{"base": {"1"}, "hard.cedar": {""}, "soft.cedar": {""}, "chains.yaml": {""}, "totals.yaml": {""}}

	t.Run("roles", func(t *testing.T) {
		member, developer := newViewer(t, d, "dev-reviewer"), newViewer(t, d, "dev-owner")
		d.creto(t, "role", "set", "dev-owner", "developer") // signing in made dev-owner a tenant admin
		for _, path := range []string{"policy", "policy/try", "policy/history", "policy/history?format=csv", "policy/edit"} {
			member.get(path, http.StatusForbidden)
		}
		for _, path := range []string{"policy/try", "policy/review", "policy/publish"} {
			member.expectPost(path, draft, http.StatusForbidden, "reading the policy")
		}
		member.get("calls", http.StatusOK, "No unresolved calls")
		if got := member.get("calls?format=csv", http.StatusOK); strings.Count(got, "\n") != 1 {
			t.Errorf("got another person's calls in %q, want only the header", got)
		}
		for _, v := range []*viewer{member, developer} {
			v.expectPost("calls/review", resolve, http.StatusForbidden, "tenant-admin")
			v.expectPost("calls/resolve", resolve, http.StatusForbidden, "tenant-admin")
		}
		developer.expectPost("policy/publish", draft, http.StatusForbidden, "tenant-admin")
		d.creto(t, "role", "set", "dev-owner", "member")
		developer.get("calls", http.StatusOK, "bot", "#"+calls[2], "A tenant admin can resolve")
		d.creto(t, "role", "set", "dev-owner", "developer")
	})

	admin := newViewer(t, d, "dev-approver")
	t.Run("same decisions as the CLI", func(t *testing.T) {
		admin.t = t
		for _, tc := range []struct{ agent, operation, arguments, want string }{
			{"billing-agent", "refund", `{"amount_cents": 1}`, "allow"},
			{"billing-agent", "refund", `{"amount_cents": 50001}`, "approval"},
			{"billing-agent", "refund", `{}`, "error"},
			{"billing-agent", "delete", `{}`, "refused"},
			{"", "delete", `{}`, "allow"},
		} {
			if got := d.creto(t, "policy", "explain", tc.operation, "order:7", "--agent="+tc.agent, "--params", tc.arguments, "-q"); got != tc.want {
				t.Errorf("%+v: got %s from the CLI", tc, got)
			}
			form := url.Values{"agent": {tc.agent}, "operation": {tc.operation}, "resource": {"order:7"}, "arguments": {tc.arguments}}
			admin.expectPost("policy/try", form, http.StatusOK, `data-decision="`+tc.want+`"`)
		}
	})

	t.Run("bad input", func(t *testing.T) {
		admin.t = t
		const bad = http.StatusBadRequest
		admin.expectPost("policy/try", url.Values{"operation": {"pay"}, "resource": {"x"}, "arguments": {"[1]"}}, bad, "The arguments")
		admin.expectPost("policy/try", url.Values{"operation": {"pay"}, "resource": {"x"}, "agent": {"nobody"}}, bad, `No agent is named "nobody"`)
		admin.expectPost("policy/review", url.Values{"base": {"1"}, "hard.cedar": {""}}, bad, "The form lacks")
		admin.expectPost("policy/review", draft, http.StatusOK, "you will not be able to change the policy again")
		admin.expectPost("policy/review", draft, http.StatusOK, "changes the answer for 3 of 3 calls") // the draft permits nothing
		admin.expectPost("policy/publish", draft, http.StatusConflict, "Review your changes again")
		draft.Set("chains.yaml", "- {name: a, steps: [{eligible: [bot], approve: 1, timeout: 1h}]}")
		admin.expectPost("policy/review", draft, http.StatusOK, `"bot" is not a person`)
		admin.expectPost("calls/resolve", resolve, http.StatusConflict, "Review the resolution again")
		admin.expectPost("calls/review", url.Values{"resolution": {"unbilled"}}, bad, "Select from 1 to 100 calls")
		admin.expectPost("calls/review", url.Values{"call": calls, "resolution": {"usage"}, "llm_tokens_input": {"1"}}, bad, "select a single call")
		admin.expectPost("calls/review", url.Values{"call": calls[:1], "resolution": {"usage"}, "llm_tokens_output": {"99999"}}, bad, "more than the call reserved")
		admin.get("calls?agent=nobody", bad, "No agent is named")
		admin.get("calls?format=csv&agent=bot", http.StatusOK, calls[0]+",", provider.Large)
	})

	t.Run("history", func(t *testing.T) {
		admin.t = t
		totals := filepath.Join(t.TempDir(), "totals.yaml")
		check(t, os.WriteFile(totals, []byte("- {name: refunded, operations: [refund], amount: amount_cents, scope: agent, period: day}"), 0o600))
		publish := []string{"policy", "publish", "--soft", "testdata/soft.cedar", "--chains", "testdata/chains.yaml"}
		d.creto(t, append(publish, "--totals", totals)...)
		admin.get("policy", http.StatusOK, "Version 2", "refunded")
		for range 9 {
			d.creto(t, append(publish, "--prune")...)
		}
		page := admin.get("policy/history", http.StatusOK, "Version 11", "+- name: refunded", "-- name: refunded")
		admin.get("policy/history"+find(`href="(\?at=\d+)"`, page)[0], http.StatusOK, "Version 1", "+    - eligible: [dev-reviewer]")
		if got := strings.Count(admin.get("policy/history?format=csv", http.StatusOK), "Tenant authority"); got != 11 {
			t.Errorf("got %d exported versions, want 11", got)
		}
	})

	t.Run("browser", func(t *testing.T) { d.runScript(t, "policy.mjs", "CALLS="+strings.Join(calls, ",")) })
}
