// Package browser uses the console over HTTP, as a person with cookies and a software passkey. It
// runs no scripts.
package browser

import (
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi/webauthn/webauthntest"
	"github.com/creto-systems/creto/test/internal/expect"
)

// Browser is one person's browser.
type Browser struct {
	// Client has the cookies. Use it for a request that may fail.
	Client *http.Client

	name    string
	passkey *webauthntest.Passkey // nil until the person accepts an invitation
}

// New returns a browser without cookies. The name determines its passkey.
func New(name string, transport http.RoundTripper) *Browser {
	jar, _ := cookiejar.New(nil) // never fails
	return &Browser{Client: &http.Client{Jar: jar, Transport: transport}, name: name}
}

// A Page is a response with status 200.
type Page struct {
	URL  string // after redirects
	Body string
}

// Field returns the value of a form's field.
func (p Page) Field(t testing.TB, name string) string {
	t.Helper()
	match := regexp.MustCompile(`name="` + name + `" value="([^"]*)"`).FindStringSubmatch(p.Body)
	if match == nil {
		t.Fatalf("%s has no field %q:\n%s", p.URL, name, withoutMenu(p.Body))
	}
	return match[1]
}

// Get opens a page. Like the other methods, it stops the test unless the status is 200.
func (b *Browser) Get(t testing.TB, address string) Page {
	t.Helper()
	resp, err := b.Client.Get(address)
	expect.NoError(t, err)
	return readPage(t, resp)
}

// Post submits a form.
func (b *Browser) Post(t testing.TB, address string, form url.Values) Page {
	t.Helper()
	resp, err := b.Client.PostForm(address, form)
	expect.NoError(t, err)
	return readPage(t, resp)
}

// Decide opens an approval request and submits a decision, with the passkey if the person has one.
// It returns the page on which the person decided.
func (b *Browser) Decide(t testing.TB, request string, form url.Values) Page {
	t.Helper()
	page := b.Get(t, request)
	form.Set("ballot", page.Field(t, "ballot"))
	if b.passkey == nil {
		b.Post(t, page.URL+"/decide", form)
	} else {
		b.Confirm(t, page.URL+"/decide", form)
	}
	return page
}

// withoutMenu shortens a page for an error message.
func withoutMenu(page string) string { return page[max(0, strings.Index(page, "<main")):] }

func readPage(t testing.TB, resp *http.Response) Page {
	t.Helper()
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	expect.NoError(t, err)
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: got %s\n%s", resp.Request.Method, resp.Request.URL, resp.Status, withoutMenu(string(body)))
	}
	return Page{URL: resp.Request.URL.String(), Body: string(body)}
}
