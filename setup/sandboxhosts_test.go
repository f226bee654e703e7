//go:build unix

package setup

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/creto-systems/creto/server/sandboxnode"
	"github.com/creto-systems/creto/setup/hosts"
	"github.com/creto-systems/creto/test/lane"
)

// startSandboxHost copies a host's directory, and runs the part of a node that keeps its certificate.
func (s *site) startSandboxHost() (stop func()) {
	dir := s.t.TempDir()
	s.must(exec.CommandContext(s.t.Context(), "cp", "-a", s.path("cluster/sandbox/box")+"/.", dir).Run())
	ctx, cancel := context.WithCancel(s.t.Context())
	member := orPanic(sandboxnode.Open(ctx, dir, nil))
	var running sync.WaitGroup
	running.Go(func() {
		defer member.Close()
		_ = member.Serve(ctx, slog.New(slog.DiscardHandler), func(ctx context.Context) error { <-ctx.Done(); return nil })
	})
	s.t.Cleanup(running.Wait)
	return func() { cancel(); running.Wait() }
}

func TestSandboxHostsConverge(t *testing.T) {
	lane.E2E(t)
	const (
		section = "sandboxes: {hosts: [box], secrets: {git: {file: git.token, hosts: [git.example.org]}}}\n"
		writes  = "write a new directory for the sandbox host box"
		revokes = "revoke the sandbox node"
	)
	s := newSite(t)
	awaitOutput := func(text string) { s.await(text, func() bool { return strings.Contains(s.run(), text) }) }
	s.write("git.token", "first")
	s.edit("node:", section+"node:")
	s.run(succeeds)
	stopServer := s.start("node1", 0)
	restart := func() { stopServer(); stopServer = s.start("node1", 0) }
	s.run(writes, "ssh box", succeeds)
	if out := s.run("ssh box", succeeds); strings.Contains(out, writes) || strings.Contains(out, "Nothing to do") {
		t.Error("want the same directory, and no match while the host does not run")
	}
	stopHost := s.startSandboxHost()
	awaitOutput("Nothing to do")
	if hosts.Exists(s.path("cluster/sandbox/box")) {
		t.Error("the host's keys are still here")
	}
	s.do(func(setup *Setup, _ context.Context) error { return setup.Export(s.path("keys")) }, succeeds)
	s.cli("keys/admin", "cluster", "backup", "--out", "b.creto-backup", "--keyring", "b.creto-keyring")

	s.write("git.token", "second")
	if strings.Contains(s.run(writes, succeeds), revokes) {
		t.Error("the old node was revoked before its successor ran")
	}
	stopHost()
	stopHost = s.startSandboxHost()
	awaitOutput(revokes)

	stopHost()
	restart() // which forgets the host's last report
	s.run("--replace box", "error: a host is down: box")
	s.do(func(setup *Setup, ctx context.Context) error { setup.Replace = "box"; return setup.Run(ctx) }, revokes, writes, succeeds)

	stopServer()
	s.must(os.RemoveAll(s.path("cluster")))
	s.do(func(setup *Setup, ctx context.Context) error { return setup.Restore(ctx, s.path("b.creto-backup")) }, succeeds)
	restart()
	s.run(writes, succeeds)
	s.startSandboxHost()
	awaitOutput("Nothing to do")

	s.do(func(setup *Setup, ctx context.Context) error {
		setup.Rotate, setup.NewPassphrase = true, func(string) (string, error) { return "rotated", nil }
		return setup.Run(ctx)
	})
	s.write("passphrase", "rotated")
	restart()
	s.run("keeps its access")
	restart()
	s.run("The rotation is finished", succeeds)
	s.run("Nothing to do", succeeds)

	s.edit(section, "")
	s.run(revokes, succeeds)
	s.run("Nothing to do", succeeds)
}
