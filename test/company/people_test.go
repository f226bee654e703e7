//go:build linux

package company

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/smtp"
	"github.com/creto-systems/creto/test/internal/browser"
	"github.com/creto-systems/creto/test/internal/expect"
)

// cast lists the people whom the chapters name. Everybody else is called like research-7.
var cast = []struct{ name, team string }{
	{"ada", "engineering"},  // has the first chapter's day
	{"ben", "engineering"},  // approves Ada's force-push
	{"cleo", "engineering"}, // works in the checks
	{"dan", "engineering"},  // denies Cleo's force-pushes
	{"eve", "research"},     // runs out of budget
	{"mia", "research"},     // manages Eve's team
	{"ivy", "research"},     // moves to engineering
	{"leo", "research"},     // leaves
}

// A person has a laptop and a browser, and at first no access to Creto.
type person struct {
	*shell
	company    *company
	name, team string
	id         string // from SCIM
	browser    *browser.Browser
	token      string // of the last login
}

// largeTeamSize is the least size of engineering. It exceeds the 128 people whom a request can list.
const largeTeamSize = 150

// hire names the teams. It fills engineering first, and then all teams evenly, unless the
// company has only the cast.
func (c *company) hire(t testing.TB, s size) {
	if s.teams < 2 || s.people != len(cast) && s.people < s.teams+len(cast)+largeTeamSize {
		t.Fatalf("want at least 2 teams, and %d more people than teams", len(cast)+largeTeamSize)
	}
	c.teams, c.people = []string{"engineering", "research"}, map[string]*person{}
	for len(c.teams) < s.teams {
		c.teams = append(c.teams, fmt.Sprint("team", len(c.teams)+1))
	}
	for _, member := range cast {
		c.people[member.name] = c.newPerson(member.name, member.team)
	}
	hired := map[string]int{}
	for i := range s.people - len(cast) {
		team := c.teams[max(0, i-largeTeamSize)%s.teams]
		hired[team]++
		name := fmt.Sprint(team, "-", hired[team])
		c.people[name] = c.newPerson(name, team)
	}
}

func (c *company) newPerson(name, team string) *person {
	p := &person{shell: c.newShell(name), company: c, name: name, team: team, browser: browser.New(name, c.transport)}
	c.directory.remember(p)
	return p
}

// tryLogin runs `creto login`, and opens the URL that it prints in the person's browser.
func (p *person) tryLogin(t testing.TB, flags ...string) result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var stdout, stderr strings.Builder
	cmd := p.with("BROWSER=/bin/true").command(ctx, append([]string{"login", p.company.url}, flags...)...)
	cmd.Stdout = &stdout
	pipe, err := cmd.StderrPipe()
	expect.NoError(t, err)
	expect.NoError(t, cmd.Start())
	for lines := bufio.NewScanner(io.TeeReader(pipe, &stderr)); lines.Scan(); {
		if page := strings.TrimSpace(lines.Text()); strings.HasPrefix(page, p.company.url) {
			resp, err := p.browser.Client.Get(page) // the command reports a refusal
			expect.NoError(t, err)
			expect.NoError(t, resp.Body.Close())
		}
	}
	_ = cmd.Wait() // the result has the exit code
	return result{p.name + "$ creto login " + p.company.url, stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
}

func (p *person) login(t testing.TB) {
	t.Helper()
	if r := p.tryLogin(t); r.code != 0 {
		t.Fatal(r)
	}
	p.token = strings.TrimSpace(p.creto(t, "auth", "token"))
}

// signIn starts a console session.
func (p *person) signIn(t testing.TB) {
	t.Helper()
	p.browser.Get(t, p.company.url+"/console/oidc/"+p.company.tenant+"/signin")
}

// acceptInvitation opens the invitation in a text, and creates a passkey.
func (p *person) acceptInvitation(t testing.TB, text string) {
	t.Helper()
	p.browser.AcceptInvitation(t, find(t, text, `https://[^\s"]+/console/invitation#[^\s"<]+`))
}

// approvePrices approves the prices that wait in the console.
func (p *person) approvePrices(t testing.TB) {
	t.Helper()
	approve := find(t, p.browser.Get(t, p.company.console("/prices")).Body, `/prices/\w{64}/approve`)
	p.browser.Confirm(t, p.company.console(approve), url.Values{})
}

// decide approves or denies a request in the console, and returns the page that the person saw.
func (p *person) decide(t testing.TB, request, choice string) string {
	t.Helper()
	return p.browser.Decide(t, p.company.console("/approvals/"+request), url.Values{"choice": {choice}}).Body
}

// awaitMail waits for a mail to the person whose subject or body matches a pattern.
func (p *person) awaitMail(t testing.TB, pattern string) (found smtp.Mail) {
	t.Helper()
	matches := regexp.MustCompile(pattern).MatchString
	expect.Eventually(t, fmt.Sprintf("a mail to %s about %q", p.name, pattern), func() error {
		var others []string
		for _, m := range p.company.mail.Mails() {
			if m.To != "<"+address(p.name)+">" {
				continue
			}
			if matches(m.Subject + "\n" + m.Body) {
				found = m
				return nil
			}
			others = append(others, m.Subject)
		}
		return fmt.Errorf("got only %q", others)
	})
	return found
}

// mailedAbout returns the recipients of the mails that link to an approval request.
func (c *company) mailedAbout(request string) (recipients []string) {
	link := regexp.MustCompile(`/approvals/` + request + `\b`)
	for _, m := range c.mail.Mails() {
		if link.MatchString(m.Body) && !slices.Contains(recipients, m.To) {
			recipients = append(recipients, m.To)
		}
	}
	return recipients
}

// awaitMailsAbout waits until five of a team's approvers have a mail about a request.
func (c *company) awaitMailsAbout(t testing.TB, request string) {
	t.Helper()
	expect.Eventually(t, "five mails about request "+request, func() error {
		if got := c.mailedAbout(request); len(got) != 5 {
			return fmt.Errorf("got mails to %q", got)
		}
		return nil
	})
}

// loginFile returns the file in which the CLI keeps the person's login.
func (p *person) loginFile(t testing.TB) (path string) {
	t.Helper()
	expect.NoError(t, filepath.WalkDir(p.home, func(name string, _ fs.DirEntry, err error) error {
		if filepath.Base(name) == "login.json" {
			path = name
		}
		return err
	}))
	return path
}

// expireToken makes the CLI think that the person's token is old, so that it refreshes the login.
func (p *person) expireToken(t testing.TB) {
	t.Helper()
	text := regexp.MustCompile(`"issued": *"[^"]+"`).ReplaceAllString(readFile(t, p.loginFile(t)), `"issued": "2020-01-01T00:00:00Z"`)
	expect.NoError(t, os.WriteFile(p.loginFile(t), []byte(text), 0o600))
}
