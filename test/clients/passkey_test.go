//go:build linux

package clients

import (
	"encoding/json"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/browser"
)

// An approver is a person without a signing key, who uses the console with a software passkey.
type approver struct {
	browser *browser.Browser
	pages   string // URL of the tenant's console pages
}

// inviteApprover invites a person and accepts the invitation.
func (g *gateway) inviteApprover(t *testing.T, name string) *approver {
	t.Helper()
	link := regexp.MustCompile(`http://\S+/console/invitation#[^\s"]+`).Find(output(t, g.command("approver", "invite", name)))
	b := browser.New(name, &http.Transport{DisableKeepAlives: true})
	console, _, _ := strings.Cut(b.AcceptInvitation(t, string(link)).URL, g.tenant.String())
	return &approver{browser: b, pages: console + g.tenant.String()}
}

// decide reads a request's page, signs a decision with the passkey, and returns the page.
func (a *approver) decide(t *testing.T, request string, form url.Values) string {
	t.Helper()
	return a.browser.Decide(t, a.pages+"/approvals/"+request, form).Body
}

func marshal(t *testing.T, v any) string {
	t.Helper()
	data, err := json.Marshal(v)
	check(t, err)
	return string(data)
}
