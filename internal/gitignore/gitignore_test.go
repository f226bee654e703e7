package gitignore

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

func TestFind(t *testing.T) {
	lane.Integration(t)
	lane.Program(t, "git")
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	const files = "echo .env >.gitignore; echo build >>.gitignore; mkdir build src; touch .env build/a src/.env src/a\n"
	for name, c := range map[string]struct{ script, dir, want string }{
		"repository":        {files + "git init -q", "", ".env build src/.env"},
		"no repository":     {files, "", ".env build src/.env"},
		"tracked":           {files + "git init -q; git add -f .env build/a", "", "src/.env"},
		"subdirectory":      {files + "git init -q", "src", ".env"},
		"link":              {files + "git init -q; ln -s src link", "link", ".env"},
		"ignored directory": {files + "git init -q; touch build/.env", "build", ""},
		"local patterns":    {"git init -q; echo notes >.git/info/exclude; touch notes", "", "notes"},
		"nested repository": {files + "git init -q; git init -q src; echo a >src/.gitignore", "", ".env build src/a"},
		"monitor":           {files + "git init -q; git add src/a; git config core.fsmonitor 'touch build/../.gitignore.ran; echo \"*.ran\" >>.gitignore'", "", ".env build src/.env"},
	} {
		root := t.TempDir()
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", c.script)
		cmd.Dir = root
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", name, err, out)
		}
		ignored, err := Find(t.Context(), filepath.Join(root, c.dir))
		if got := strings.Join(slices.Sorted(maps.Keys(ignored)), " "); got != c.want || err != nil {
			t.Errorf("%s: got %q and the error %v, want %q", name, got, err, c.want)
		}
	}
}

func TestPatternsNeedGit(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if _, err := Find(t.Context(), dir); err != nil {
		t.Errorf("got the error %v without patterns", err)
	}
	if err := os.WriteFile(filepath.Join(dir, ".gitignore"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Find(t.Context(), dir); err == nil {
		t.Error("got no error, although the patterns cannot be applied")
	}
}
