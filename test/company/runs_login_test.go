//go:build linux

package company

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/internal/expect"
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

// outlastLogin follows a run through two ends of its person's only session at the identity provider.
func (c *company) outlastLogin(t *testing.T, s *shop) {
	dan := c.people["dan"]
	dan.login(t)
	run := startRun(t, dan.shell, inShop("Work all day", "login.creto-run", "--wait", "--download", "result"))
	expect.Until(t, "the agent's first push", func() bool {
		if len(run.ended) > 0 {
			t.Fatalf("the run has ended:\n%s", <-run.ended)
		}
		return strings.Contains(s.Shell("git ls-remote "+shopURL), "agent/all-day")
	})
	c.directory.refusesRefreshes.Store(true)
	defer c.directory.refusesRefreshes.Store(false)

	t.Log("Dan's login expires while his laptop sleeps. He signs in again, and his run continues.")
	dan.ageToken(t, -time.Minute)
	run.await(t, "unless its token is renewed")
	dan.login(t)
	run.await(t, "so the run continues")

	t.Log("It expires again while he is away. The run stops in time, and loses no work.")
	dan.ageToken(t, 2*time.Minute)
	r := <-run.ended
	wantText(t, r.String(), "(exit code 2)", "its token cannot be renewed", "creto login", "wrote the evidence")
	wantText(t, s.file(t, find(t, r.stderr, `creto: branch: (\S+)`), "notes"), "draft")
	wantText(t, readFile(t, dan.path("result/notes")), "draft")
	wantText(t, dan.try(t, "sandbox", "runs").String(), "(exit code 2)", "creto login")
}
