package hook

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/oversight/origin"
)

// checkouts creates a home directory that is a repository itself, with the repositories app and lib.
func checkouts(t *testing.T) (home string) {
	home = t.TempDir()
	t.Setenv("HOME", home)
	for _, name := range []string{".", "app", "lib"} {
		writeGit(t, filepath.Join(home, name), "HEAD", "ref: refs/heads/main\n")
		writeGit(t, filepath.Join(home, name), "config", "[remote \"origin\"]\n\turl = https://ada:secret@example.com/"+name+"x\n")
	}
	return home
}

func writeGit(t *testing.T, root, name, text string) {
	for _, dir := range []string{"objects", "refs"} {
		if err := os.MkdirAll(filepath.Join(root, ".git", dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(root, ".git", name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func locate(home, start, dir, command string) (origin.Origin, string) {
	variables := map[string]string{"CLAUDE_PROJECT_DIR": filepath.Join(home, start), "AI_AGENT": "claude-code_2-1-358_harness"}
	h := &Hook{Client: Claude, Getenv: func(name string) string { return variables[name] }}
	input, _ := json.Marshal(map[string]string{"command": command})
	return h.locate(context.Background(), &event{Tool: "Bash", Dir: filepath.Join(home, dir), Input: input})
}

func TestProject(t *testing.T) {
	home := checkouts(t)
	for _, c := range []struct{ start, dir, want string }{
		{"app", "app/src", "app"},
		{"app/src", "app/src", "app"},
		{"app", ".", "app"},
		{"app", "lib/src", "lib"},
		{"notes", "notes", "notes"},
		{".", "Documents", ""},
		{"..", "..", ""},
	} {
		want := c.want
		if want != "" {
			want = filepath.Join(home, want)
		}
		if got, _ := locate(home, c.start, c.dir, "ls"); got.Project != want {
			t.Errorf("%+v: got %q", c, got.Project)
		}
	}
}

func TestOriginNamesTheRepositoryOfTheCommand(t *testing.T) {
	home := checkouts(t)
	for command, want := range map[string]string{
		"git push -f": "example.com/appx", "cd ../lib && git push -f": "example.com/libx", "git -C ~/lib push -f": "example.com/libx",
		"cd $X && git push -f": "",
	} {
		if got, _ := locate(home, "app", "app", command); got.Repository != want || got.Version != "2.1.358" {
			t.Errorf("%s: got %+v, want the repository %q", command, got, want)
		}
	}
}

func TestApprovalStaysInItsPlace(t *testing.T) {
	home := checkouts(t)
	place := func(dir, command string) string {
		_, place := locate(home, "app", dir, command)
		return place
	}
	push := place("app", "git push -f")
	if place("app/src", "git push -f") != push {
		t.Error("a push from a subdirectory needs another approval")
	}
	if place("lib", "git push -f") == push {
		t.Error("the approval of a push covers another repository")
	}
	if place("app/staging", "git pull && terraform destroy") == place("app/production", "git pull && terraform destroy") {
		t.Error("the approval of a command covers another directory")
	}
	writeGit(t, filepath.Join(home, "app"), "HEAD", "ref: refs/heads/release\n")
	if place("app", "git push -f") == push {
		t.Error("the approval of a push covers another branch")
	}
}
