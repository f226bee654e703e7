package image

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestHostImage(t *testing.T) {
	// A shim starts a virtual environment in the home directory. Its interpreter is in a linked prefix.
	home := must(filepath.EvalSymlinks(tempDirIn(t, "/var/tmp")))
	for _, dir := range []string{"shims", "bin", "lib", ".ssh", "3.12.1/bin", "3.12.1/lib"} {
		check(os.MkdirAll(filepath.Join(home, dir), 0o755))
	}
	check(os.Symlink("3.12.1", home+"/3.12"))
	check(os.Symlink(home+"/3.12/bin/python3", home+"/bin/python3"))
	check(os.WriteFile(home+"/3.12/bin/python3", []byte("old"), 0o755))
	check(os.WriteFile(home+"/pyvenv.cfg", []byte("home"), 0o644))
	check(os.WriteFile(home+"/shims/python3", fmt.Appendf(nil, "#!/bin/sh\nprintf '%%s\\0%%s\\0%%s' %[1]s/bin/python3 %[1]s %[1]s/3.12", home), 0o755))
	t.Setenv("HOME", home)
	t.Setenv("PATH", home+"/shims")

	s, template := must(NewStore(Config{Dir: t.TempDir(), Sources: Sources{Host: true}})), templateOf(t, "host")
	root := prepare(t, s, template).Rootfs
	got := slices.DeleteFunc(slices.Clone(root.HostDirs), func(dir string) bool { return slices.Contains(hostDirs, dir) })
	if want := []string{home + "/3.12.1/bin", home + "/3.12.1/lib", home + "/bin", home + "/lib"}; !slices.Equal(got, want) || !slices.Contains(root.HostDirs, "/usr") {
		t.Errorf("got mounts %q, want /usr and %q", root.HostDirs, want)
	}
	if got, want := listing(root.Dir+home), []string{"3.12->3.12.1", "pyvenv.cfg=home"}; !slices.Equal(got, want) {
		t.Errorf("got files %q, want %q", got, want)
	}
	if !strings.HasPrefix(root.Env[0], "PATH="+home+"/bin:") {
		t.Errorf("got %q, want the interpreter first in PATH", root.Env)
	}
	if _, err := s.Prepare(t.Context(), requiring(t, "host", testKey)); !errors.Is(err, ErrNoProvenance) {
		t.Errorf("got %v, want %v", err, ErrNoProvenance)
	}

	check(os.WriteFile(home+"/3.12/bin/python3", []byte("new"), 0o755))
	if _, err := s.Prepare(t.Context(), template); err == nil || !strings.Contains(err.Error(), "set the template again") {
		t.Errorf("got %v for a changed interpreter, want a refusal", err)
	}
	check(errors.Join(os.Remove(home+"/lib"), os.Symlink(".", home+"/lib")))
	if _, _, err := Resolve(t.Context(), "host"); err == nil || !strings.Contains(err.Error(), "would expose") {
		t.Errorf("got %v for a link to the home directory, want a refusal", err)
	}
	t.Setenv("PATH", home+"/.ssh")
	if _, _, err := Resolve(t.Context(), "host"); err == nil || !strings.Contains(err.Error(), "install Python") {
		t.Errorf("got %v without Python, want advice", err)
	}
}

func TestHostImageRefusesHiddenPython(t *testing.T) {
	venv := tempDirIn(t, "/tmp")
	check(os.Mkdir(venv+"/bin", 0o755))
	check(os.WriteFile(venv+"/bin/python3", fmt.Appendf(nil, "#!/bin/sh\nprintf '%%s\\0%%s\\0%%s' %[1]s/bin/python3 %[1]s /usr", venv), 0o755))
	t.Setenv("PATH", venv+"/bin")
	if _, _, err := Resolve(t.Context(), "host"); err == nil || !strings.Contains(err.Error(), "a sandbox has its own /tmp") {
		t.Errorf("got %v, want a refusal that names /tmp", err)
	}
}

func tempDirIn(t *testing.T, parent string) string {
	dir := must(os.MkdirTemp(parent, "creto-test-"))
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}
