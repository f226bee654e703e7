//go:build unix

package console

import (
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

var (
	requestID   = regexp.MustCompile(`"request_id":\s*"(\d+)"`)
	ballotField = regexp.MustCompile(`name="ballot" value="([^"]+)"`)
)

// send makes a request and returns the status and the body. header alternates names and values.
func send(t *testing.T, client *http.Client, method, target, body string, header ...string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, target, strings.NewReader(body))
	check(t, err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := client.Do(req)
	check(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	check(t, err)
	return resp.StatusCode, string(text)
}

// reviewerAndRequest signs dev-reviewer in, and opens a request that a session can decide.
func reviewerAndRequest(t *testing.T) (client *http.Client, page, ballot string) {
	t.Helper()
	vars := dev(t).vars
	jar, err := cookiejar.New(nil)
	check(t, err)
	client = &http.Client{Jar: jar}
	send(t, client, "POST", vars["CRETO_CONSOLE_URL"]+"signin/dev", "human=dev-reviewer")
	api, _, _ := strings.Cut(vars["CRETO_API_URL"], ",")
	_, created := send(t, client, "POST", api+"/v1/tenants/"+vars["CRETO_TENANT"]+"/approvals",
		`{"action": {"operation": "ask", "resource": "support"}, "idempotency_key": "`+t.Name()+`"}`,
		"Authorization", "Bearer "+vars["AGENT_TOKEN"], "Content-Type", "application/json")
	page = vars["CRETO_CONSOLE_URL"] + "t/" + vars["CRETO_TENANT"] + "/approvals/" + submatch(t, requestID, created)
	_, html := send(t, client, "GET", page, "")
	return client, page, submatch(t, ballotField, html)
}

func submatch(t *testing.T, re *regexp.Regexp, text string) string {
	t.Helper()
	m := re.FindStringSubmatch(text)
	if m == nil {
		t.Fatalf("no %s in:\n%s", re, text)
	}
	return m[1]
}

func TestOversight40ConsoleHidesOtherTenants(t *testing.T) {
	lane.System(t)
	client, page, ballot := reviewerAndRequest(t)
	d := dev(t)
	other := d.creto(t, "tenant", "create", "--strict-time=false", "--as", d.vars["CRETO_ADMIN"], "--dir", t.TempDir(), "--plain", "-q")
	foreign := strings.Replace(page, d.vars["CRETO_TENANT"], other, 1)
	_, missing := send(t, client, "GET", page+"000000", "")
	clock := regexp.MustCompile(`data-now="\d+"`)
	missing = clock.ReplaceAllString(missing, "")
	for _, call := range [][2]string{{"GET", page + "000000"}, {"GET", foreign}, {"GET", foreign + "/evidence"}, {"POST", foreign + "/decide"}} {
		if code, body := send(t, client, call[0], call[1], "choice=deny&ballot="+ballot); code != http.StatusNotFound || clock.ReplaceAllString(body, "") != missing {
			t.Errorf("%s: got %d, want the 404 page of a missing request:\n%s", call, code, body)
		}
	}
}

func TestBadFormsDecideNothing(t *testing.T) {
	lane.System(t)
	client, page, ballot := reviewerAndRequest(t)
	id, digests, _ := strings.Cut(ballot, ".")
	deny := "choice=deny&ballot=" + url.QueryEscape(ballot)
	for _, c := range []struct {
		name, form, site string
		want             int
	}{
		{"another site", deny, "cross-site", http.StatusForbidden},
		{"large body", deny + "&text=" + strings.Repeat("x", 8<<20), "", http.StatusRequestEntityTooLarge},
		{"long reason", deny + "&text=" + strings.Repeat("x", 17<<10), "", http.StatusBadRequest},
		{"no choice", "ballot=" + ballot, "", http.StatusBadRequest},
		{"short ballot", deny[:len(deny)-2], "", http.StatusBadRequest},
		{"ballot of another request", "choice=deny&ballot=1." + digests, "", http.StatusBadRequest},
		{"other digests", "choice=deny&ballot=" + id + "." + strings.Repeat("0", len(digests)), "", http.StatusConflict},
		{"malformed assertion", deny + "&passkey=x", "", http.StatusBadRequest},
		{"valid, so nothing was decided before", deny, "same-origin", http.StatusOK},
	} {
		if code, body := send(t, client, "POST", page+"/decide", c.form, "Sec-Fetch-Site", c.site); code != c.want {
			t.Errorf("%s: got %d, want %d:\n%s", c.name, code, c.want, body)
		}
	}
}
