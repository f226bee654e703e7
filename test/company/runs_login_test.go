//go:build linux

package company

import (
	"fmt"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/oauth"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// ageToken makes the CLI think that the person's token of one hour has some time left.
func (p *person) ageToken(t *testing.T, left time.Duration) {
	t.Helper()
	file := p.loginFile(t)
	text := readFile(t, file)
	for field, fromNow := range map[string]time.Duration{"issued": left - time.Hour, "expires": left} {
		value := fmt.Sprintf("%q: %q", field, time.Now().Add(fromNow).Format(time.RFC3339))
		text = regexp.MustCompile(`"`+field+`": *"[^"]+"`).ReplaceAllString(text, value)
	}
	expect.NoError(t, os.WriteFile(file+".new", []byte(text), 0o600))
	expect.NoError(t, os.Rename(file+".new", file))
}

// workAllDay signs a person in, and returns their run once it has an uncommitted file.
func workAllDay(t *testing.T, p *person, s *shop) *backgroundRun {
	p.login(t)
	run := startRun(t, p.shell, inShop("Work all day", "login.creto-run", "--wait", "--download", "result"))
	expect.Until(t, "the agent's first push", func() bool {
		if len(run.ended) > 0 {
			t.Fatalf("the run has ended:\n%s", <-run.ended)
		}
		return strings.Contains(s.Shell("git ls-remote "+shopURL), "agent/all-day")
	})
	return run
}

// outlastLogin follows a run through two ends of its person's only session at the identity provider.
func (c *company) outlastLogin(t *testing.T, s *shop) {
	dan := c.people["dan"]
	run := workAllDay(t, dan, s)
	c.directory.refusesRefreshes.Store(true)
	defer c.directory.refusesRefreshes.Store(false)

	t.Log("Dan's login expires while his laptop sleeps. He signs in again, and his run continues.")
	dan.ageToken(t, -time.Minute)
	run.await(t, "token has expired, and the run may have ended")
	dan.login(t)
	run.await(t, "the run's token is renewed")

	t.Log("It expires again while he is away. The run stops in time, and loses no work.")
	dan.ageToken(t, 2*time.Minute)
	r := <-run.ended
	wantText(t, r.String(), "(exit code 2)", "its token cannot be renewed", "creto login", "wrote the evidence")
	wantText(t, s.file(t, find(t, r.stderr, `creto: branch: (\S+)`), "notes"), "draft")
	wantText(t, readFile(t, dan.path("result/notes")), "draft")
	wantText(t, dan.try(t, "sandbox", "runs").String(), "(exit code 2)", "creto login")
}

// TestSleepingRunOutlastsItsLogin waits the ten minutes until a refused person's access ends.
func TestSleepingRunOutlastsItsLogin(t *testing.T) {
	lane.Long(t)
	c := startRunCompany(t, size{people: len(cast), teams: 2})
	dan := c.people["dan"]
	run := workAllDay(t, dan, c.forge)
	pid, err := strconv.Atoi(strings.TrimSpace(readFile(t, dan.path("run.pid"))))
	expect.NoError(t, err)
	expect.NoError(t, syscall.Kill(pid, syscall.SIGSTOP))

	t.Log("Dan's token ends while his laptop sleeps, and the provider refuses the next refresh.")
	dan.expireToken(t) // revoking the token that started the run would end it
	form := url.Values{"client_id": {oauth.ClientID}, "token": {strings.TrimSpace(dan.creto(t, "auth", "token"))}}
	resp, err := dan.browser.Client.PostForm(c.url+"/oauth/tenants/"+c.tenant+"/revoke", form)
	expect.NoError(t, err)
	expect.NoError(t, resp.Body.Close())
	dan.ageToken(t, -time.Minute)
	c.directory.refusesRefreshes.Store(true)
	refused := time.Now()
	wantText(t, dan.try(t, "sandbox", "runs").String(), "(exit code 2)")

	t.Log("The node pushes the work before his access ends.")
	id := find(t, readFile(t, run.log), `creto: run (\d+)`)
	ownBranch := regexp.MustCompile(`refs/heads/(agent/\S*` + id + `\S*)`)
	var branch []string
	for poll := time.Tick(5 * time.Second); branch == nil; <-poll {
		if time.Since(refused) > signin.RunPatience+2*time.Minute {
			t.Fatal("the node has pushed nothing")
		}
		branch = ownBranch.FindStringSubmatch(c.forge.Shell("git ls-remote " + shopURL))
	}
	if waited := time.Since(refused); waited < signin.RunPatience {
		t.Errorf("the run ended after %s, want at least %s", waited, signin.RunPatience)
	}
	wantText(t, c.forge.file(t, branch[1], "notes"), "draft")
	time.Sleep(time.Until(refused.Add(signin.RunPatience + time.Minute + 5*time.Second))) // his access has then ended
	dan.login(t)
	expect.Until(t, "the list of runs to name the branch", func() bool { return strings.Contains(dan.creto(t, "sandbox", "runs"), branch[1]) })

	t.Log("His command wakes, and says that the run has ended.")
	expect.NoError(t, syscall.Kill(pid, syscall.SIGCONT))
	ended := (<-run.ended).String()
	wantText(t, ended, "(exit code 2)", "the run ended while", "its work is on", branch[1])
	if text := regexp.MustCompile(`not found|may run until|stops at`).FindString(ended); text != "" {
		t.Errorf("the command says %q:\n%s", text, ended)
	}
}
