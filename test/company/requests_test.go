//go:build linux

package company

import (
	"bufio"
	"context"
	"errors"
	"html"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/creto-systems/creto/test/internal/expect"
)

var (
	requestLink = regexp.MustCompile(`(?:the code (\w+)|this change): (https://\S+/requests/\d+)$`)
	requestDone = regexp.MustCompile(`All \d+ steps were made|A step that is not listed`)
	markup      = regexp.MustCompile(`(\s*<[^>]*>)+\s*`)
)

// needsTwoAdmins is on the page of a protected change.
const needsTwoAdmins = "This change needs two admins"

// A sender is a running command that can send change requests.
type sender struct {
	prompt         string
	cmd            *exec.Cmd
	lines          *bufio.Scanner // of stderr
	stdout, stderr strings.Builder

	page, code string // of its last request
}

func (s *shell) start(t testing.TB, args ...string) *sender {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	r := &sender{prompt: s.owner + "$ creto " + strings.Join(args, " "), cmd: s.command(ctx, args...)}
	r.cmd.Stdout = &r.stdout
	pipe, err := r.cmd.StderrPipe()
	expect.NoError(t, err)
	if args[0] == "setup" { // its requests are on standard output
		r.cmd.Stdout = r.cmd.Stderr
	}
	expect.NoError(t, r.cmd.Start())
	r.lines = bufio.NewScanner(io.TeeReader(pipe, &r.stderr))
	return r
}

// next reports whether the command sends another request.
func (r *sender) next() bool {
	for r.lines.Scan() {
		if m := requestLink.FindStringSubmatch(r.lines.Text()); m != nil {
			r.code, r.page = m[1], m[2]
			return true
		}
	}
	return false
}

// send starts a command that must send a request.
func (s *shell) send(t testing.TB, args ...string) *sender {
	t.Helper()
	r := s.start(t, args...)
	if !r.next() {
		t.Fatalf("want a change request:\n%s", r.end(t))
	}
	return r
}

// end waits for the command, which must send no further request.
func (r *sender) end(t testing.TB) result {
	t.Helper()
	if r.next() {
		t.Fatalf("%s: got another request, want none:\n%s", r.prompt, &r.stderr)
	}
	_ = r.cmd.Wait() // the result has the exit code
	ended := result{r.prompt, r.stdout.String(), r.stderr.String(), r.cmd.ProcessState.ExitCode()}
	if *transcriptFlag {
		t.Log(ended)
	}
	return ended
}

// wantEnd checks how the command ends, and returns its output.
func (r *sender) wantEnd(t testing.TB, code int, parts ...string) string {
	t.Helper()
	ended := r.end(t)
	if ended.code != code {
		t.Fatalf("want exit code %d:\n%s", code, ended)
	}
	wantText(t, ended.stdout+ended.stderr, parts...)
	return ended.stdout
}

// read returns the text of a console page, with a bar in place of its markup.
func (p *person) read(t testing.TB, address string) string {
	t.Helper()
	body := p.browser.Get(t, address).Body
	return html.UnescapeString(markup.ReplaceAllString(body[strings.Index(body, "<h1"):], "|"))
}

// confirm opens a command's request and confirms it. It returns the page that the person saw.
func (p *person) confirm(t testing.TB, r *sender) string {
	t.Helper()
	page := p.read(t, r.page)
	if *transcriptFlag {
		t.Log(page)
	}
	form := url.Values{"code": {r.code}}
	if strings.Contains(page, needsTwoAdmins) {
		form.Set("reason", "ticket 17")
	}
	p.browser.Confirm(t, r.page+"/confirm", form)
	if strings.Contains(page, "would now refuse") || strings.Contains(page, "in ways that are not shown") {
		t.Errorf("the preview of a valid request failed:\n%s", page)
	}
	return page
}

// second confirms a request as its second admin, and waits until its steps are made.
func (p *person) second(t testing.TB, page string) {
	t.Helper()
	p.browser.Confirm(t, page+"/confirm", url.Values{})
	expect.Eventually(t, "all steps of "+page, func() error {
		if text := p.read(t, page); !requestDone.MatchString(text) {
			return errors.New(text)
		}
		return nil
	})
}

// change runs a command that needs exactly one confirmation, on a page with some texts. It returns
// the command's standard output.
func (p *person) change(t testing.TB, command string, shown ...string) string {
	t.Helper()
	r := p.send(t, strings.Fields(command)...)
	wantText(t, p.confirm(t, r), shown...)
	return strings.TrimSpace(r.wantEnd(t, 0, "Confirmed by "+address(p.name)))
}

// wantRefused posts a form that the console must refuse with a text.
func (p *person) wantRefused(t testing.TB, address string, form url.Values, text string) {
	t.Helper()
	resp, err := p.browser.Client.PostForm(address, form)
	expect.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	expect.NoError(t, err)
	if resp.StatusCode == http.StatusOK {
		t.Fatalf("POST %s: got %s, want a refusal with %q", address, resp.Status, text)
	}
	wantText(t, html.UnescapeString(string(body)), text)
}

func (p *person) loginAs(t testing.TB, role string) {
	t.Helper()
	if r := p.tryLogin(t, "--role", role); r.code != 0 {
		t.Fatal(r)
	}
}

// newJob returns the shell of a CI job in a clean checkout. Its JWT has these claims.
func (c *company) newJob(t testing.TB, name string, claims jwt.MapClaims) *shell {
	t.Helper()
	maps.Copy(claims, jwt.MapClaims{"iss": githubIssuer, "aud": c.url, "sub": "repo:acme/app:ref:refs/heads/main", "exp": time.Now().Add(time.Hour).Unix()})
	identity, err := c.directory.oidc.Keypair.SignJWT(claims)
	expect.NoError(t, err)
	job := c.newShell(name, "CRETO_API_URL="+c.url, "CRETO_TENANT="+c.tenant, "CRETO_IDENTITY_TOKEN_FILE=jwt")
	job.write(t, "jwt", identity)
	return job
}
