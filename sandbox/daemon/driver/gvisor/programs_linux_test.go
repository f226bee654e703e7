package gvisor

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// installRelease writes files in the layout of a gVisor release. The runsc that it hashes is a
// symbolic link in another directory.
func installRelease(t *testing.T) (dir string, p *programs) {
	t.Helper()
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "runsc")
	check(t, os.Mkdir(filepath.Join(dir, helperDir), 0o755))
	for _, name := range []string{"runsc", "init", "gvisor-bin/gvisor_sentry"} {
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(name), 0o644))
	}
	check(t, os.Symlink(filepath.Join(dir, "runsc"), link))
	p, err := hashPrograms(link, filepath.Join(dir, "init"))
	check(t, err)
	return dir, p
}

func TestBootErrorsNameTheFix(t *testing.T) {
	_, p := installRelease(t)
	for message, want := range map[string]string{
		`sidecar "gvisor_sentry" not usable`:     "install the gvisor-bin directory",
		"open cpuset.cpus.effective":             "needs the cpuset controller",
		"flag provided but not defined: -oom-fd": "install the creto-sandbox-init of this release",
	} {
		if got := p.explain(errors.New(message)); !strings.Contains(got.Error(), want) {
			t.Errorf("got %v, want %q", got, want)
		}
	}
}

func TestDigestsCoverHelpers(t *testing.T) {
	_, reference := installRelease(t)
	for name, change := range map[string]func(sentry string) error{
		"replace": func(sentry string) error { return os.WriteFile(sentry, []byte("other"), 0o644) },
		"add":     func(sentry string) error { return os.Symlink(sentry, sentry+"2") },
		"rename":  func(sentry string) error { return os.Rename(sentry, sentry+"2") },
		"remove":  func(sentry string) error { return os.RemoveAll(filepath.Dir(sentry)) },
	} {
		dir, before := installRelease(t)
		if before.changed() || !slices.Equal(before.digests, reference.digests) {
			t.Fatalf("got digests %q for an equal installation, want %q and no change", before.digests, reference.digests)
		}
		check(t, change(filepath.Join(dir, helperDir, "gvisor_sentry")))
		after, err := hashPrograms(before.runsc, before.init)
		check(t, err)
		if !before.changed() || slices.Equal(before.digests, after.digests) {
			t.Errorf("%s: got changed %v and digests %q, want a change and new digests", name, before.changed(), after.digests)
		}
	}
}
