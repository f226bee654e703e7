//go:build linux

package sandbox

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

func localShell(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return strings.TrimSpace(string(out))
}

func TestRepositoryRoundTrip(t *testing.T) {
	lane.System(t)
	checkRoundTrip(t, 100)
}

func TestRoundTripBeyondTheListingLimit(t *testing.T) {
	lane.Long(t)
	checkRoundTrip(t, 10_500)
}

// checkRoundTrip copies a git repository with a number of untracked files in and out.
func checkRoundTrip(t *testing.T, files int) {
	lane.Program(t, "git")
	t.Parallel()
	s := cluster(t).Agent(t).Create(t, creto.SandboxOptions{})
	from, to := t.TempDir(), t.TempDir()
	localShell(t, from, `git init -q; seq 99999 >run; chmod +x run; ln -s run link; git add .
		git -c user.name=test -c user.email=test@example.test commit -qm first; git gc -q
		mkdir many; cd many; seq `+fmt.Sprint(files)+` | xargs touch`)
	must(t, s.UploadDir(t.Context(), from, "repo", creto.UploadDirOptions{}))
	if got := sandboxtest.Shell(t, s, "git -C repo status --short"); got != "?? many/" {
		t.Errorf("got status %q, want only the untracked directory", got)
	}
	must(t, s.DownloadDir(t.Context(), "repo", to, creto.DownloadDirOptions{}))
	const summary = `git status --short; find . -mindepth 1 -printf '%p %M %l\n' | sort | cksum`
	if got, want := localShell(t, to, summary), localShell(t, from, summary); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFileOperations(t *testing.T) {
	lane.System(t)
	t.Parallel()
	ctx := t.Context()
	s := cluster(t).Agent(t).Create(t, creto.SandboxOptions{Resources: &cretov1.SandboxResources{DiskBytes: 1 << 20}})
	must(t, s.Upload(ctx, "a", strings.NewReader("old"), 0o755))
	must(t, s.Upload(ctx, "a", strings.NewReader("#!/bin/sh\necho new"), 0))
	must(t, s.Rename(ctx, "a", "bin/b"))
	must(t, s.MkdirAll(ctx, "bin/c/d"))
	if got := sandboxtest.Shell(t, s, "cd bin/c/d && ../../b"); got != "new" {
		t.Errorf("got %q from the replaced script, want new", got)
	}
	wantReason(t, s.Remove(ctx, "bin"), creto.ErrFile)
	must(t, errors.Join(s.RemoveAll(ctx, "bin"), s.Remove(ctx, "bin")))
	_, err := s.Stat(ctx, "bin")
	wantReason(t, err, creto.ErrNoFile)

	local := t.TempDir()
	must(t, os.WriteFile(filepath.Join(local, "large"), make([]byte, 2<<20), 0o600))
	wantReason(t, s.DownloadDir(ctx, "missing", local, creto.DownloadDirOptions{}), creto.ErrNoFile)
	wantReason(t, s.UploadDir(ctx, local, "/usr/lib", creto.UploadDirOptions{}), creto.ErrReadOnly)
	wantReason(t, s.UploadDir(ctx, local, "full", creto.UploadDirOptions{}), creto.ErrDiskLimit)
	if files, err := s.ListFiles(ctx, "full"); err != nil || len(files) > 0 {
		t.Errorf("got %v, %v; want no partial file", files, err)
	}
	_, err = s.Run(ctx, creto.Command{Args: []string{"sh", "-c", strings.Repeat("#", 140_000)}})
	if err == nil || !strings.Contains(err.Error(), "standard input") {
		t.Errorf("got %v, want advice for a long argument", err)
	}
}

func TestSettingsApplyToOtherClients(t *testing.T) {
	lane.System(t)
	t.Parallel()
	c, ctx := cluster(t), t.Context()
	agent := c.Agent(t)
	s := agent.Create(t, creto.SandboxOptions{Env: map[string]string{"A": "1", "B": "2"}, Dir: "work"})
	must(t, s.Upload(ctx, "f", strings.NewReader("text"), 0))
	if _, err := agent.Sandboxes.Create(ctx, creto.SandboxOptions{Template: sandboxtest.Template, Env: map[string]string{"=": ""}}); err == nil {
		t.Error("an invalid variable was accepted")
	}
	if list, err := c.Agent(t).Sandboxes.List(ctx); err != nil || len(list) > 0 {
		t.Errorf("got %v, %v for another agent; want no sandbox", list, err)
	}

	other, err := c.Dial(t, agent.Token).Sandboxes()
	must(t, err)
	list, err := other.List(ctx)
	if must(t, err); len(list) != 1 {
		t.Fatalf("got %v, want one sandbox", list)
	}
	r, err := other.Attach(list[0].GetClaim()).Run(ctx, creto.Command{Args: []string{"sh", "-c", "echo $A $B $PWD $(cat f)"}, Env: map[string]string{"B": "3"}})
	if want := "1 3 /home/sandbox/work text\n"; err != nil || string(r.Stdout) != want {
		t.Errorf("got %q, %v; want %q", r.Stdout, err, want)
	}
}

func TestImageWorkingDirectory(t *testing.T) {
	lane.System(t)
	t.Parallel()
	c := cluster(t)
	agent := c.Agent(t)
	for i, test := range []struct{ image, want string }{{"/app", "/app"}, {"/sys", "/home/sandbox"}} {
		img, err := random.Image(1, 1)
		must(t, err)
		config, err := img.ConfigFile()
		must(t, err)
		config.OS, config.Architecture, config.Config = "linux", runtime.GOARCH, v1.Config{WorkingDir: test.image}
		img, err = mutate.ConfigFile(img, config)
		must(t, err)
		file, template := filepath.Join(t.TempDir(), "image.tar"), fmt.Sprint("workdir-", i)
		must(t, tarball.WriteToFile(file, name.MustParseReference("app:1"), img))
		c.Run(t, "sandbox", "template", "set", template, "--image", "docker-archive:"+file)

		s := agent.Create(t, creto.SandboxOptions{Template: template})
		must(t, s.Upload(t.Context(), "f", strings.NewReader(""), 0))
		_, statErr := s.Stat(t.Context(), test.want+"/f")
		if got, err := s.Dir(t.Context()); got != test.want || statErr != nil {
			t.Errorf("WORKDIR %s: got %q, %v; want the file in %s", test.image, got, errors.Join(err, statErr), test.want)
		}
	}
}

func TestUnattendedCommandFinishesAndKeepsItsOutput(t *testing.T) {
	lane.System(t)
	t.Parallel()
	c, ctx := cluster(t), t.Context()
	s := c.Agent(t).Create(t, creto.SandboxOptions{IdleTimeout: 3 * time.Second})
	daemon, err := s.StartDetached(ctx, creto.Command{Args: []string{"sh", "-c", "echo up; sleep 3600"}, Daemon: true})
	must(t, err)
	job, err := s.StartDetached(ctx, creto.Command{Args: []string{"sh", "-c", "sleep 4; echo done; exit 3"}})
	must(t, err)
	awaitEnd(t, c, s, kind.EndIdle)

	for _, want := range []struct {
		id, output string
		code       int
		err        error
	}{{job, "done\n", 3, nil}, {daemon, "up\n", -1, creto.ErrSandboxIdle}} {
		var output strings.Builder
		p, err := s.AttachProcess(ctx, want.id, nil, &output, nil)
		must(t, err)
		if code, err := p.Wait(); output.String() != want.output || code != want.code || !errors.Is(err, want.err) {
			t.Errorf("got %q, %d, %v; want %v", &output, code, err, want)
		}
	}
}
