//go:build linux

package company

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

// leaver: the identity provider deactivates Leo while he works. Nobody touches Creto, and his token,
// his running agent, his console session and his next login all stop working.
func leaver(t *testing.T, c *company) {
	leo := c.people["leo"]
	leo.login(t)
	leo.signIn(t)
	session := leo.runClaude(t)
	session.wantRuns(t, "git status")
	withToken := leo.with("CRETO_ADDR="+c.url, "CRETO_TOKEN="+leo.token)
	wantText(t, withToken.creto(t, "activity", "git"), "git status")
	for _, h := range c.hosts {
		c.modelsAt(h, leo.token).claude(t, "Hello.").wantAnswer(t)
		if !leo.hasConsoleAt(t, h) {
			t.Fatalf("%s does not accept his console session", h.name)
		}
	}

	c.directory.deactivate(t, leo)

	// Under `admission: ahead`, a host can use a spare reservation until it learns of the change.
	for _, h := range c.hosts {
		expect.Eventually(t, h.name+" refuses him", func() error {
			if r := c.modelsAt(h, leo.token).claude(t, "Hello."); r.status != http.StatusUnauthorized {
				return errors.New(r.String())
			}
			return nil
		})
		expect.Until(t, h.name+" ends his console session", func() bool { return !leo.hasConsoleAt(t, h) })
	}
	session.claude(t, "Are you there?").want(t, http.StatusUnauthorized)
	call := object{"id": "toolu_last", "name": "Bash", "input": object{"command": "git status"}}
	if session.hook(t, "PreToolUse", call) == "" {
		t.Fatal("want the hook to block his tool call")
	}
	if r := withToken.try(t, "activity", "git"); r.code == 0 || strings.Contains(r.stdout, "git status") {
		t.Fatalf("want his search refused:\n%s", r)
	}
	if r := leo.tryLogin(t); r.code == 0 || !strings.Contains(r.stderr, "deactivated your access") {
		t.Fatalf("want his login refused:\n%s", r)
	}
}

// hasConsoleAt reports whether a host accepts the person's console session.
func (p *person) hasConsoleAt(t *testing.T, h *host) bool {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, p.company.console("/account"), nil)
	expect.NoError(t, err)
	for _, cookie := range p.browser.Client.Jar.Cookies(req.URL) {
		req.AddCookie(cookie)
	}
	req.URL.Host = h.api // the Host header stays the company's
	resp, err := p.company.transport.RoundTrip(req)
	expect.NoError(t, err)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK && !strings.Contains(resp.Header.Get("Location"), "/signin") {
		t.Fatalf("%s answered %s, want the page or a redirect to sign in", h.name, resp.Status)
	}
	return resp.StatusCode == http.StatusOK
}
