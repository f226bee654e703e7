//go:build unix

package setup

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/setup/hosts"
	"github.com/creto-systems/creto/test/lane"
)

// newOfflineSite returns a site that starts no node, and whose ssh is a script.
func newOfflineSite(t *testing.T, ssh string) *site {
	t.Setenv("CRETO_BIN", "unused")
	s, bin := newSite(t), t.TempDir()
	s.edit("  listen: {admin: \"off\"}\n", "")
	s.must(os.WriteFile(filepath.Join(bin, "ssh"), []byte("#!/bin/sh\n"+ssh+"\n"), 0o700))
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	return s
}

func overSSH(setup *Setup, ctx context.Context) error {
	setup.SSH = true
	return setup.Run(ctx)
}

func TestUnreachableHostLeavesNothing(t *testing.T) {
	s := newOfflineSite(t, "echo 'Host key verification failed.' >&2; exit 255")
	s.do(overSSH, "error: .*`ssh 127.0.0.1` failed: Host key verification failed")
	if hosts.Exists(s.path("creto.recovery")) || hosts.Exists(s.path("cluster")) {
		t.Error("setup has made keys")
	}
}

func TestFailedCopyLeavesKeysEncrypted(t *testing.T) {
	s := newOfflineSite(t, `case "$*" in *"tar -x"*) echo 'No space left on device' >&2; exit 2 ;; esac`)
	for range 2 {
		s.do(overSSH, "error: 127.0.0.1: No space left")
		s.must(fs.WalkDir(os.DirFS(s.dir), "cluster", func(name string, d fs.DirEntry, err error) error {
			if !d.IsDir() && (strings.Contains(name, "/keys/") || strings.Contains(s.read(name), "PRIVATE KEY")) {
				t.Errorf("%s is not encrypted", name)
			}
			return err
		}))
	}
	s.run("creto server --dir")
	if got := s.read("cluster/node1/keys/provider-one.key"); got != "provider-key" {
		t.Errorf("got the key %q back", got)
	}
}

func TestPackageIsVerified(t *testing.T) {
	lane.System(t)
	lane.Program(t, "ssh-keygen")
	s := newOfflineSite(t, "exit 255")
	const name, content = "-a $(b) 'c.deb", "!<arch>\ndebian-binary"
	load := func(want ...string) {
		t.Helper()
		s.do(func(setup *Setup, ctx context.Context) error {
			setup.SSH = true
			setup.Package = s.path(name)
			return setup.withHosts(ctx, func(context.Context) error { return nil })
		}, want...)
	}
	s.write(name, "<html>")
	load("error: .*is not a deb or an rpm")
	s.write(name, content)
	load("origin .* was not checked", succeeds)
	s.write("SHA256SUMS", fmt.Sprintf("%x  %s\n", sha256.Sum256([]byte(content)), name))
	load("The signature was not checked", succeeds)

	s.must(exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", s.path("release")).Run())
	s.write("allowed_signers", "creto "+s.read("release.pub"))
	load("error: .*is not a signature")
	s.must(exec.Command("ssh-keygen", "-Y", "sign", "-n", "creto-release", "-f", s.path("release"), s.path("SHA256SUMS")).Run())
	load("Verified the signature", succeeds)

	s.write(name, content+"changed")
	load("error: .*does not have the checksum")
	s.write("SHA256SUMS", fmt.Sprintf("%x  %s\n", sha256.Sum256([]byte(content+"changed")), name))
	load("error: .*is not a signature")
	s.must(os.Remove(s.path("SHA256SUMS")))
	load("error: .*put the release's SHA256SUMS")
}

func TestUnsynchronizedClocksStopTheInstallation(t *testing.T) {
	s := newOfflineSite(t, `case "$*" in *timedatectl*) echo creto-output; echo no ;; esac`)
	s.edit("  time: {max_error: 100ms}\n", "")
	s.do(overSSH, "error: the clock is not synchronized on 127.0.0.1")
	s.edit("hosts: [", `hosts: ["127.0.0.2:17000", "127.0.0.3:17000", `)
	s.do(overSSH, "error: the clock is not synchronized on 127.0.0.2.*127.0.0.1")
	if hosts.Exists(s.path("cluster")) {
		t.Error("setup has made nodes")
	}
}
