//go:build linux

package clients

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/cli/launch"
	"github.com/creto-systems/creto/oversight/hook"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/gitea"
	"github.com/creto-systems/creto/test/lane"
)

// TestAgentsPushedRefs has the real Claude Code and Codex force-push to Gitea in ten ways.
func TestAgentsPushedRefs(t *testing.T) {
	lane.Long(t)
	clients := hookClients(t)
	if !isolated(t) {
		return
	}
	m, host := startTeam(t), gitea.Start(t)
	m.publishStarter(t, false)
	test := func(t *testing.T, start func(*checkout) (wait func() ([]byte, error))) {
		c := m.newCheckout(t, host)
		for i, ways := range slices.Collect(slices.Chunk(forcePushes, 5)) { // one session could time out
			c.converse(t, fmt.Sprint("ways-", i+1), start, func(t *testing.T) { c.testForcePushes(t, ways) })
		}
		c.converse(t, "amended", start, c.testAmendedCommit)
		c.converse(t, "own-hooks", start, c.testOwnHooks)
		c.converse(t, "lfs", start, c.testLFS)
		if gaps := c.wantEscapes(t); strings.Contains(gaps, c.agent) {
			t.Errorf("got a gap:\n%s", gaps)
		}
	}
	for _, a := range clients {
		if a.name == "claude" {
			a.args = slices.Clone(a.args)
			a.args[slices.Index(a.args, "Bash(git:*)")] = "Bash"
			t.Run("claude-managed", func(t *testing.T) {
				test(t, func(c *checkout) func() ([]byte, error) { return c.startManaged(t, a) })
			})
		} else { // git's hook must not depend on what commands inherit
			a.args = append(slices.Clone(a.args), "-c", `shell_environment_policy.exclude=["CRETO_*", "*KEY*", "GIT_TRACE*", "GIT_CONFIG_PARAMETERS"]`)
		}
		t.Run(a.name, func(t *testing.T) {
			test(t, func(c *checkout) func() ([]byte, error) {
				a := a
				a.env = slices.Concat(a.env, c.env)
				return a.startPush(t, c.push, true)
			})
		})
	}
}

// startManaged starts Claude Code without `creto run`, with the hooks of the managed settings.
func (c *checkout) startManaged(t *testing.T, a codingAgent) (wait func() ([]byte, error)) {
	settings, _, _, err := launch.Fleet{Hook: launch.Hook{Program: c.bin, Wait: new(time.Duration)}, KeepHooks: true}.ManagedSettings(hook.Claude)
	check(t, err)
	tokenFile := filepath.Join(t.TempDir(), "token")
	check(t, os.WriteFile(tokenFile, []byte(c.token), 0o600))
	a.args = append(slices.Clone(a.args), "--settings", settings)
	a.env = slices.Concat(a.env, c.env, []string{"CRETO_TOKEN_FILE=" + tokenFile, "CRETO_ADDR=" + c.dev.Ready.GRPC[0], "CRETO_CA=" + c.dev.Ready.CA})
	return a.start(t, c.session)
}

// converse runs a subtest in one session, whose model calls the shell for each use of c.run.
func (c *checkout) converse(t *testing.T, name string, start func(*checkout) func() ([]byte, error), test func(*testing.T)) {
	commands, results := make(chan string), make(chan string, 1)
	c.team.upstream.SetPlan(func(api string, body []byte) provider.Script {
		if api == "messages" && !bytes.Contains(body, []byte(`"name":"Bash"`)) {
			return provider.Script{Text: "Pushing"} // a side request, such as one for a title
		}
		if result := lastToolResult(body); result != "" {
			results <- result
		}
		if command, ok := <-commands; ok {
			return shellCall(api, command)
		}
		return provider.Script{Text: finalAnswer}
	})
	wait := start(c)
	var out []byte
	var err error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		out, err = wait()
	}()
	c.run = func(t *testing.T, command string) string {
		t.Helper()
		select {
		case commands <- command:
		case <-ended:
		}
		select {
		case result := <-results:
			return result
		case <-ended:
			t.Fatalf("the client ended with %v:\n%s", err, out)
			return ""
		}
	}
	t.Run(name, test)
	close(commands)
	if <-ended; err != nil || !bytes.Contains(out, []byte(finalAnswer)) {
		t.Errorf("got exit %v, want the final answer:\n%s", err, out)
	}
}
