package origin

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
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

func TestReferencesKeepTheOrigin(t *testing.T) {
	for _, want := range []Origin{
		{Client: "codex"},
		{Client: "claude", Version: "2.1.358", Directory: "/home/ada/my app", Project: "/home/ada/my app", Repository: "host/a", Branch: "repo:x"},
		{Client: "claude", Directory: "/home/ada"},
		{Client: "copilot", Directory: "/a/b", Project: "/a"},
	} {
		got, others := Split(append(want.References(), "doc:1"))
		if got != want || !slices.Equal(others, []string{"doc:1"}) {
			t.Errorf("got %+v and %q, want %+v", got, others, want)
		}
	}
}

func TestOtherReferencesHaveNoOrigin(t *testing.T) {
	if got := Decode([]byte(`["branch:main","repo:host/a"]`)); got != (Origin{}) {
		t.Errorf("got %+v, want no origin", got)
	}
}

func TestLongDirectoryIsNoPath(t *testing.T) {
	references := Origin{Client: "claude", Directory: strings.Repeat("/é", 400)}.References()
	got, _ := Split(references)
	if len(references[1]) > maxReference || !strings.HasPrefix(got.Directory, "…") {
		t.Errorf("got %d bytes: %q", len(references[1]), got.Directory)
	}
}

func TestCheckout(t *testing.T) {
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `git init -q -b solo local; git init -q -b main main; cd main
		git remote add fork https://example.com/fork; git remote add origin https://ada:secret@example.com/acme/api.git
		git -c user.name=a -c user.email=a@example.com commit -q --allow-empty -m a
		git worktree add -q -b fix/12 ../tree; mkdir ../tree/sub; git worktree add -q --detach ../detached`)
	cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH")}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for sub, want := range map[string]string{
		"main": "example.com/acme/api main", "tree/sub": "example.com/acme/api fix/12", "detached": "example.com/acme/api ", "local": " solo",
	} {
		c := FindCheckout(filepath.Join(dir, sub))
		if got := c.Repository() + " " + c.Branch(); got != want {
			t.Errorf("%s: got %q, want %q", sub, got, want)
		}
	}
}

func TestPushRepository(t *testing.T) {
	for script, want := range map[string]string{
		"":                                       "example.com/ada/fork",
		"git config remote.pushDefault upstream": "example.com/acme/core",
		"git config branch.main.remote upstream": "example.com/acme/core",
		"git config remote.origin.pushurl example.com:acme/prod":                                         "example.com/acme/prod",
		"git remote set-url --add --push origin a.org:a; git remote set-url --add --push origin b.org:b": "",
	} {
		dir := t.TempDir()
		cmd := exec.CommandContext(t.Context(), "sh", "-ec",
			"git init -q -b main; git remote add origin example.com:ada/fork; git remote add upstream example.com:acme/core; "+script)
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH")}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		for remote, want := range map[string]string{"": want, "upstream": "example.com/acme/core", "https://example.com/pay.git": "example.com/pay"} {
			if got := FindCheckout(dir).PushRepository(t.Context(), remote); got != want {
				t.Errorf("%q, remote %q: got %q, want %q", script, remote, got, want)
			}
		}
	}
}
