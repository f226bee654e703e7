//go:build unix

package githook

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestPublicDirBelongsToTheUser(t *testing.T) {
	parent := t.TempDir()
	own, link, writable := filepath.Join(parent, "own"), filepath.Join(parent, "link"), t.TempDir()
	if err := os.Symlink(own, link); err != nil || os.Chmod(writable, 0o777) != nil {
		t.Fatal("cannot prepare the directories")
	}
	created, reused := preparePublicDir(own), preparePublicDir(own)
	if !created || !reused || preparePublicDir(link) || preparePublicDir(writable) {
		t.Error("want only the user's own directory accepted")
	}
	if os.Chown(own, os.Getuid()+1, -1) == nil && preparePublicDir(own) { // only root can give it away
		t.Error("another user's directory is accepted")
	}
}

func TestGitWorksAsAnotherUser(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can run git as another user")
	}
	c := newClone(t)
	s, public := Session(t.TempDir()), filepath.Join(t.TempDir(), "public")
	defer syscall.Umask(syscall.Umask(0o077))
	variables, err := Install(s, public, "")
	if err != nil || s.SetCheck("true", "claude", nil) != nil || !preparePublicDir(public) {
		t.Fatalf("cannot install the hook: %v", err)
	}
	const nobody = 65534
	c.shell(t, `mkdir -p .git/hooks && printf '#!/bin/sh\necho ran\n' >.git/hooks/pre-commit && chmod +x .git/hooks/pre-commit
		chown -R 65534 . && chmod 711 .. '`+filepath.Dir(public)+`' && chmod 700 '`+string(s)+`'`)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", Exports(variables)+"git commit -q --allow-empty -m Other && ! git push -qf")
	cmd.Dir, cmd.Env, cmd.SysProcAttr = c.dir, c.env, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	if out, err := cmd.CombinedOutput(); err != nil || !strings.HasPrefix(string(out), "ran\ncreto: nothing was pushed") || !strings.Contains(string(out), "as another user") {
		t.Errorf("got %v and %q, want the repository's hook, and a refused push", err, out)
	}
}
