package launch

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	creto "github.com/creto-systems/creto/sdk/go"
)

func TestRepositoryLabel(t *testing.T) {
	for want, remotes := range map[string]string{
		"github.com/acme/api": `https://github.com/acme/api https://ada:p@ss@GitHub.com:443/Acme/API.git/ git@github.com:acme/api.git
			github.com:/acme/api ssh://git@ssh.github.com:443/acme/api.git https://github.com/acme/api.git?token=secret#main`,
		"example.com/w%c3%a9b":            "https://example.com/wéb.git https://example.com/w%C3%A9b",
		"dev.azure.com/acme/my%20app/api": "https://acme@dev.azure.com/acme/My%20App/_git/api git@ssh.dev.azure.com:v3/acme/My%20App/api",
		"": `/home/ada/api ../api ./a:b api.git file:///home/ada/api file://host/api C:/api C:\api ext::ssh origin https://github.com
			ada:secret@github.com:acme/api https://ada:12/secret@github.com/api https://ada:12/secret#@github.com/api host:a,b:c`,
	} {
		for remote := range strings.FieldsSeq(remotes) {
			if got := RepositoryLabel(remote); got != want {
				t.Errorf("%s: got %q, want %q", remote, got, want)
			}
		}
	}
}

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
