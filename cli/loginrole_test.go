//go:build unix

package cli

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/session/sessiontest"
	"github.com/creto-systems/creto/test/lane"
)

func (s shell) wantTokenFrom(t *testing.T, want string) {
	t.Helper()
	if got := s.sources(t)["token"]; got != want {
		t.Errorf("got a token from %q, want %q", got, want)
	}
}

func TestLoginWithRoleLeavesTheAgentAlone(t *testing.T) {
	lane.Integration(t)
	t.Parallel()
	fake, sh := sessiontest.Start(t), newShell(t)
	sh.expect(t, exit.Local, "cannot have the role", "login", fake.URL, "--role", "developer")
	sh.expect(t, 0, "ada-agent", "login", fake.URL)
	agentToken := strings.TrimSpace(sh.expect(t, 0, "", "auth", "token"))

	sh.expect(t, 0, "Commands use your role: auditor.", "login", "--role", "auditor")
	sh.wantTokenFrom(t, cmdenv.FromRoleLogin)
	sh.expect(t, 0, "auditor", "auth", "status")
	sh.expect(t, 0, agentToken, "auth", "token")
	sh.expect(t, 0, "", "run", "sh", "-c", `test "$(cat "$CRETO_TOKEN_FILE")" = `+agentToken)

	sh.expect(t, 0, "ada-agent", "login")
	sh.wantTokenFrom(t, cmdenv.FromLogin)

	sh.expect(t, 0, "finance", "login", "--role", "finance")
	sh.expect(t, 0, "signed out", "logout")
	sh.expect(t, exit.Local, "not signed in", "auth", "status")
	fake.Do(func(st *sessiontest.State) {
		// A new login does not revoke the agent's earlier token.
		if len(st.Live) != 1 || !st.Live[agentToken] {
			t.Errorf("got %d valid tokens, want only the agent's first", len(st.Live))
		}
	})
}

func TestLoginWithoutTeamRunsNoAgent(t *testing.T) {
	lane.Integration(t)
	t.Parallel()
	fake, sh := sessiontest.Start(t), newShell(t)
	fake.Do(func(st *sessiontest.State) { st.Roles = []string{"auditor", "finance"} })
	sh.expect(t, 0, "Commands use your role: auditor, finance.", "login", fake.URL)
	sh.wantTokenFrom(t, cmdenv.FromRoleLogin)
	sh.expect(t, exit.Refused, "you are in no team", "run", "true")
}
