package hook

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/oversight/gap"
	"github.com/creto-systems/creto/oversight/githook"
	"github.com/creto-systems/creto/oversight/origin"
)

// cleared runs git without the session's variables, in a way that no script's text shows.
const cleared = `run="env -i PATH=/usr/bin:/bin git"; $run `

// owner runs git as in the owner's own terminal: with their identity, and without the session's variables.
const owner = `env -i PATH=/usr/bin:/bin GIT_COMMITTER_EMAIL=test@example.com git `

// newDivergedProject returns a project whose commit replaces that of a remote behind a stand-in for ssh.
func newDivergedProject(t *testing.T) (p *project, from, to string) {
	p = newProject(t, "approved")
	t.Setenv("GIT_COMMITTER_NAME", "test")
	t.Setenv("GIT_COMMITTER_EMAIL", "test@example.com")
	ids := strings.Fields(p.shell(t, `git init -q --bare shop.git && git remote set-url origin git.example.com:shop.git && git remote add local ./shop.git
		git config ssh.variant simple && git config core.sshCommand "sh -c 'unset GIT_CONFIG_PARAMETERS; eval \"\$2\"' ssh"
		git push -qu --no-verify origin main && git push -q --no-verify origin main:team/topic && git fetch -q local && git rev-parse HEAD
		git commit -q --allow-empty --amend -m Second && git rev-parse HEAD`))
	for _, trace := range p.GitSession.EndedPushes(true) {
		trace.Done()
	}
	return p, ids[0], ids[1]
}

// call runs a command between its two events, and returns the session's escapes.
func (p *project) call(t *testing.T, command string, during ...func()) (escapes []string) {
	t.Helper()
	if err := p.send(t, preToolUse, command); err != nil {
		t.Fatal(err)
	}
	for _, f := range during {
		f()
	}
	if err := p.send(t, postToolUse, command, p.shell(t, command)); err != nil {
		t.Fatal(err)
	}
	return p.escapes()
}

func (p *project) escapes() []string {
	return slices.DeleteFunc(slices.Clone(p.cluster.actions), func(a string) bool { return !strings.HasPrefix(a, origin.UnobservedPush) })
}

func TestPushWithoutTheSessionsVariables(t *testing.T) {
	for _, c := range []struct {
		command, escape string
		gap             bool
	}{
		{cleared + "push -qf --no-verify", "git push --force-with-lease=refs/heads/main:OLD origin NEW:refs/heads/main # derived from the reflog", true},
		{cleared + "push -q origin +HEAD:team/topic", "origin NEW:refs/heads/team/topic", true},
		{"git push -q local HEAD:backup; " + cleared + "push -qf", "origin NEW:refs/heads/main", true},
		{owner + "push -qf", "origin NEW:refs/heads/main", true},
		{"git config alias.up 'push -qf'; " + owner + "up", "origin NEW:refs/heads/main", true},
		{cleared + "push -q origin HEAD:new", "", true},
		{"env -i PATH=/usr/bin:/bin git push -q origin :team/topic", "", true},
		{cleared + "push -qf local main", "", false},
		{"git -C shop.git branch -f team/topic $(git -C shop.git commit-tree -m Other main^{tree}); " + cleared + "fetch -q", "", false},
		{"git push -q --no-verify origin HEAD:new", "", false},
		{cleared + "push -qf; sleep 0.05; git push -q --no-verify origin HEAD:new", "origin NEW:refs/heads/main", true},
		{"git push -qf --no-verify", "git push -qf --no-verify", false},
		{
			"git config remote.origin.push +HEAD:main; git push -q --no-verify",
			"git push origin +HEAD:main # derived from remote.origin.push, which may have applied to: git push -q --no-verify", false,
		},
	} {
		p, from, to := newDivergedProject(t)
		p.call(t, c.command)
		escapes := p.call(t, "true") // nothing is recorded twice
		want := strings.NewReplacer("OLD", from, "NEW", to).Replace(c.escape)
		if len(escapes) != min(len(want), 1) || !strings.Contains(strings.Join(escapes, ""), want) || slices.Equal(p.cluster.gaps, []string{gap.GitHookMissing}) != c.gap {
			t.Errorf("%s: got the escapes %q and the gaps %q, want %q and a gap: %t", c.command, escapes, p.cluster.gaps, want, c.gap)
		}
	}
}

func TestLinkedWorktreeSharesTheReflog(t *testing.T) {
	p, _, _ := newDivergedProject(t)
	main, linked := p.dir, t.TempDir()
	p.shell(t, "git worktree add -q --detach '"+linked+"'")
	p.dir = linked
	if escapes := p.call(t, cleared+"-C '"+main+"' push -qf"); len(escapes) != 1 {
		t.Errorf("got the escapes %q, want one", escapes)
	}
}

func TestPushesOfOthersAreNoEscapes(t *testing.T) {
	p, from, to := newDivergedProject(t)
	p.shell(t, cleared+"push -q origin +HEAD:team/topic && sleep 0.05") // the owner, between two calls
	other := *p.Hook
	other.GitSession = githook.Session(t.TempDir())
	if _, err := githook.Install(other.GitSession, p.StateDir, ""); err != nil {
		t.Fatal(err)
	}
	escapes := p.call(t, "true", func() {
		if err := other.PrePush(t.Context(), p.dir, "origin", "git.example.com:shop.git", strings.NewReader("HEAD "+to+" refs/heads/main "+from)); err != nil {
			t.Fatal(err)
		}
		p.shell(t, cleared+"push -qf")
	})
	if len(escapes)+len(p.cluster.gaps) > 0 {
		t.Errorf("got the escapes %q and the gaps %q, want none", escapes, p.cluster.gaps)
	}
}

func TestOwnersForcePushDuringACommandIsNoEscape(t *testing.T) {
	for _, command := range []string{"true", "env CI=1 git status", "false && sudo make install; true"} {
		p, _, _ := newDivergedProject(t)
		escapes := p.call(t, command, func() { p.shell(t, "sleep 0.05; "+owner+"push -qf") })
		if len(escapes) > 0 || !slices.Equal(p.cluster.gaps, []string{gap.GitHookMissing}) {
			t.Errorf("%s: got the escapes %q and the gaps %q, want only a gap", command, escapes, p.cluster.gaps)
		}
	}
}

func TestForcePushNeedsOneApproval(t *testing.T) {
	for _, command := range []string{"git push -f --all", "export SSH_AUTH_SOCK=$HOME/agent; git push -f"} {
		p, from, to := newDivergedProject(t)
		p.shell(t, "git branch unchanged "+from+" && git push -q --no-verify origin unchanged && git branch new")
		if err := p.send(t, preToolUse, command); err != nil {
			t.Fatal(err)
		}
		refs := "refs/heads/main " + to + " refs/heads/main " + from + "\n"
		if strings.HasSuffix(command, "--all") {
			refs += "refs/heads/new " + to + " refs/heads/new " + strings.Repeat("0", 40) + "\n"
		}
		if err := p.PrePush(t.Context(), p.dir, "origin", "git.example.com:shop.git", strings.NewReader(refs)); err != nil || len(p.cluster.actions) != 1 {
			t.Errorf("%s: got %v and the requests %q, want one", command, err, p.cluster.actions)
		}
	}
}

func TestSessionWithoutGitsHookIsNotObserved(t *testing.T) {
	for client, call := range map[Client]string{
		Codex:   `"tool_use_id":"c","tool_name":"Bash"`,
		Copilot: `"tool_name":"Bash"`,
	} {
		c := &askingCluster{outcome: "approved"}
		h := c.hook(t, client, "")
		for range 2 { // the directory is in no repository
			text := `{"hook_event_name":"PreToolUse","session_id":"s","cwd":"/",` + call + `,"tool_input":{"command":"make -C app release"}}`
			if err := h.Run(t.Context(), strings.NewReader(text), io.Discard); err != nil {
				t.Fatal(err)
			}
		}
		if !slices.Equal(c.gaps, []string{gap.GitHookMissing}) {
			t.Errorf("%s: got the gaps %q, want one", client, c.gaps)
		}
	}
}
