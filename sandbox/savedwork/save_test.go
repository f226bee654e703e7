//go:build unix

package savedwork_test

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/sandbox/savedwork"
	"github.com/creto-systems/creto/sandbox/savedwork/savedworktest"
	"github.com/creto-systems/creto/test/fakes/githost"
)

// A run has the directories host, work and home.
type run struct {
	*testing.T
	*savedwork.Workspace
	savedworktest.Store
	root string
}

const clone = `git init -q -b main host; cd host; echo old >status; echo '*.log' >.gitignore; git add .; git commit -qm First
cd ..; git clone -q host work; cd work
`

func start(t *testing.T, setup string) *run {
	r := &run{T: t, root: t.TempDir()}
	r.sh("mkdir home; " + setup)
	var err error
	r.Workspace, err = savedwork.Watch(t.Context(), savedwork.Config{
		Sandbox: savedworktest.Sandbox(githost.Env()), Dir: filepath.Join(r.root, "work"), Scratch: filepath.Join(r.root, "home"),
		Cloned: strings.HasPrefix(setup, clone),
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *run) sh(script string) string {
	r.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir, cmd.Env = r.root, githost.Env()
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (r *run) want(script, want string) {
	r.Helper()
	if got := r.sh(script); got != want {
		r.Errorf("%s: got %q, want %q", script, got, want)
	}
}

// save unpacks the result in the directory saved.
func (r *run) save(pushed ...string) savedwork.Manifest {
	r.Helper()
	if err := r.Save(r.Context(), savedwork.Options{Open: r.Open, Pushed: pushed}); err != nil {
		r.Fatal(err)
	}
	r.sh("rm -rf saved")
	m, err := r.Unpack(filepath.Join(r.root, "saved"))
	if err != nil {
		r.Fatal(err)
	}
	return m
}

const restore = "cd host; git fetch -q ../saved/work.bundle '+refs/saved/*:refs/run/*'; git fsck --no-dangling; "

func TestSaveLeavesTheRepositoryAlone(t *testing.T) {
	r := start(t, clone)
	r.sh("cd work; echo new >status; git commit -qam New; git tag -am Tag v1 origin/main; echo secret >.env.local; echo staged >other; git add other; echo x >out.log")
	const state = "find work home -type f | sort | xargs cksum"
	before := r.sh(state)
	r.save()
	r.want(state, before)
	r.want(restore+"git show run/branches/main:status run/uncommitted:.env.local run/uncommitted:other; git cat-file -t run/tags/v1", "new\nsecret\nstaged\ntag")
	r.want("git -C host ls-tree --name-only run/uncommitted out.log", "")
}

func TestCheckoutIsWhereTheRunLeftOff(t *testing.T) {
	r := start(t, clone)
	for _, step := range [][2]string{
		{"git checkout -qb a; git commit -qm A --allow-empty; git checkout -qb b main; git commit -qm B --allow-empty", "branches/b"},
		{"git checkout -q main", "branches/a"},
		{"echo new >status", "uncommitted"},
	} {
		r.sh("cd work; " + step[0])
		if got := r.save().Bundles[0].Checkout; got != step[1] {
			t.Errorf("after %q: got %q, want %q", step[0], got, step[1])
		}
	}
}

func TestChangesThatTheFilesOrTheStatusHide(t *testing.T) {
	r := start(t, clone)
	r.sh("cd work; git update-index --assume-unchanged status; git update-index --skip-worktree .gitignore")
	if r.save(); r.Saves != 0 {
		t.Fatal("unchanged files were saved")
	}
	r.sh("cd work; echo assumed >status; echo skipped >.gitignore; for f in gone edited; do echo $f >$f; git add $f; done; rm gone; echo later >edited")
	r.save()
	r.want(restore+"git show run/uncommitted:status run/uncommitted:.gitignore run/uncommitted:edited run/staged:gone run/staged:edited", "assumed\nskipped\nlater\ngone\nedited")
}

func TestOnlyChangesAreUploaded(t *testing.T) {
	for name, setup := range map[string]string{"repository": clone + "echo key >uploaded", "directory": "mkdir work; echo key >work/uploaded"} {
		t.Run(name, func(t *testing.T) {
			r := start(t, setup)
			for _, step := range []struct {
				script string
				saves  int
				empty  bool
			}{
				{"true", 0, true}, {"echo a >new", 1, false}, {"true", 1, false}, {"echo b >new", 2, false},
				{"rm new", 3, true}, {"true", 3, true}, {"echo KEY >uploaded", 4, false},
			} {
				r.sh("cd work; " + step.script)
				if r.save(); r.Saves != step.saves || (len(r.Zip) == 0) != step.empty {
					t.Fatalf("after %q: got %d saves and %d bytes, want %+v", step.script, r.Saves, len(r.Zip), step)
				}
			}
		})
	}
}

func TestPushedWorkReplacesItsSave(t *testing.T) {
	r := start(t, clone)
	commit := r.sh("cd work; git commit -qm New --allow-empty; git rev-parse HEAD")
	r.save()
	if r.save(commit); r.Saves != 2 || len(r.Zip) != 0 {
		t.Errorf("got %d saves and %d bytes, want a second save without work", r.Saves, len(r.Zip))
	}
}

func TestUploadedRepositorySavesOnlyTheAgentsCommits(t *testing.T) {
	r := start(t, `git init -q -b main host; cd host; head -c 100000 /dev/urandom >large; git add .; git commit -qm Lost; git commit -qm First --amend
cp -R ../host ../work`)
	if r.save(); r.Saves != 0 {
		t.Fatal("the upload itself was saved")
	}
	r.sh("cd work; echo new >status; git add .; git commit -qm New")
	if r.save(); len(r.Zip) > 10_000 {
		t.Errorf("got %d bytes, which must have the uploaded commit", len(r.Zip))
	}
	r.want(restore+"git log --format=%s run/branches/main", "New\nFirst")
}

func TestDirectoryWithoutRepository(t *testing.T) {
	r := start(t, "mkdir work; cd work; echo a >same; echo a >edited; echo a >deleted; echo a >script")
	r.sh("cd work; touch -r edited ../time; echo b >edited; touch -r ../time edited; rm deleted; chmod +x script; mkdir -p a/b; echo c >a/b/new; ln -s b a/link; ln -s /etc outside")
	m := r.save()
	r.want("cd saved/files; find . ! -type d | sort | xargs; cat edited a/link/new; test -x script", "./a/b/new ./a/link ./edited ./script\nb\nc")
	if !slices.Equal(m.Deleted, []string{"deleted"}) || len(m.Problems) != 1 || !strings.Contains(m.Problems[0], "outside") {
		t.Errorf("got %+v, want the deleted file, and a problem with the link", m)
	}
}

func TestLimitKeepsWhatFits(t *testing.T) {
	const large = "head -c 3000000 /dev/urandom >large; echo new >status; "
	for name, c := range map[string]struct{ setup, script, check string }{
		"uncommitted": {clone, large, restore + "git show run/uncommitted:status"},
		"committed":   {clone, large + "git add .; git commit -qm Large", "cat saved/files/status"},
		"directory":   {"mkdir work", large, "cat saved/files/status"},
	} {
		t.Run(name, func(t *testing.T) {
			r := start(t, c.setup)
			r.SetLimit(2 << 20)
			r.sh("cd work; " + c.script)
			m := r.save()
			r.want(c.check, "new")
			if !r.Incomplete || !strings.Contains(strings.Join(m.Problems, "\n"), "work/large") {
				t.Errorf("got %+v, want an incomplete save that names the file", m)
			}
			if r.save(); r.Saves != 1 {
				t.Errorf("got %d saves of the same work", r.Saves)
			}
		})
	}
}

func TestBrokenRepositoryStillGivesItsFiles(t *testing.T) {
	for _, damage := range []string{"rm -rf .git", "echo junk >.git/index", "echo junk >.git/HEAD", "git commit -qam New; rm -f .git/objects/$(git rev-parse HEAD:status | sed 's|..|&/|')"} {
		t.Run(damage, func(t *testing.T) {
			r := start(t, clone)
			r.sh("cd work; echo new >status; " + damage)
			r.save()
			r.want("cat saved/files/status", "new")
		})
	}
}

// A dyingSandbox fails every call after a number of commands.
type dyingSandbox struct {
	savedwork.Sandbox
	commands int
}

var errGone = errors.New("the sandbox is gone")

func (s *dyingSandbox) Git(ctx context.Context, c savedwork.Command) (int, error) {
	if s.commands--; s.commands < 0 {
		return 0, errGone
	}
	return s.Sandbox.Git(ctx, c)
}

func (s *dyingSandbox) Size(ctx context.Context, path string) (int64, error) {
	if s.commands < 0 {
		return 0, errGone
	}
	return s.Sandbox.Size(ctx, path)
}

func TestDyingSandboxKeepsTheEarlierSave(t *testing.T) {
	r := start(t, clone)
	r.sh("cd work; echo first >status")
	r.save()
	r.sh("cd work; echo second >status")
	healthy := r.Sandbox
	for commands := 0; r.Saves == 1; commands++ {
		dying := &dyingSandbox{healthy, commands}
		r.Sandbox = dying
		if err := r.Save(t.Context(), savedwork.Options{Open: r.Open}); (err != nil) != (dying.commands < 0) || err != nil && r.Saves != 1 {
			t.Fatalf("after %d commands: got the error %v and %d saves", commands, err, r.Saves)
		}
	}
}

func FuzzUnpack(f *testing.F) {
	for _, name := range []string{"files/a", "../escape", "/escape", "files/link/escape"} {
		var file bytes.Buffer
		z := zip.NewWriter(&file)
		for _, entry := range [][2]string{{savedwork.ManifestFile, "{}"}, {"files/link", "../.."}, {name, "text"}} {
			h := &zip.FileHeader{Name: entry[0]}
			if entry[0] == "files/link" {
				h.SetMode(fs.ModeSymlink)
			}
			w, _ := z.CreateHeader(h)
			w.Write([]byte(entry[1]))
		}
		z.Close()
		f.Add(file.Bytes())
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		parent := t.TempDir()
		_, _ = savedwork.Unpack(bytes.NewReader(file), int64(len(file)), filepath.Join(parent, "saved"))
		if entries, _ := os.ReadDir(parent); len(entries) > 1 || len(entries) == 1 && entries[0].Name() != "saved" {
			t.Errorf("got %v beside the directory", entries)
		}
	})
}
