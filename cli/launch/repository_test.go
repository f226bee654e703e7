package launch

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	creto "github.com/creto-systems/creto/sdk/go"
)

func TestRemote(t *testing.T) {
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `git init -q none; git init -q main; cd main; git remote add origin host:a
		git -c user.name=a -c user.email=a@example.com commit -q --allow-empty -m a; git worktree add -q ../tree; mkdir ../tree/sub`)
	cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH")}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for sub, want := range map[string]string{"main": "host:a", "tree/sub": "host:a", "none": "", "missing": ""} {
		if got := Remote(t.Context(), filepath.Join(dir, sub)); got != want {
			t.Errorf("%s: got %q, want %q", sub, got, want)
		}
	}
	t.Setenv("PATH", dir)
	if got := Remote(t.Context(), filepath.Join(dir, "main")); got != "" {
		t.Errorf("without git: got %q", got)
	}
}

func TestLabelKeepsCustomHeaders(t *testing.T) {
	const name = "ANTHROPIC_CUSTOM_HEADERS"
	for _, c := range []struct{ label, own, want string }{
		{"", "A: b", "A: b"},
		{"host/a", "", "Creto-Repository: host/a"},
		{"host/a", "A: b", "Creto-Repository: host/a\nA: b"},
		{"host/a", "creto-repository: host/b", "creto-repository: host/b"},
	} {
		local, err := Prepare(Gateway{URL: "http://localhost/v1", Repository: c.label}, "", []string{"claude"}, []string{name + "=" + c.own})
		if err != nil || local.Env[name] != c.want {
			t.Errorf("%+v: got %+v, %v", c, local, err)
		}
		run := creto.Command{Args: []string{"claude"}, Env: map[string]string{name: c.own}}
		if _, err := PrepareSandboxed(Guest{Repository: c.label}, "", &run); err != nil || run.Env[name] != c.want {
			t.Errorf("%+v in a sandbox: got %q, %v", c, run.Env[name], err)
		}
	}
}
