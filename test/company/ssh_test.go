//go:build linux

package company

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/internal/expect"
)

// setupOverSSH runs `creto setup --ssh --yes`, which must succeed, and plays systemd on the hosts.
// It calls meanwhile repeatedly while no node restarts. It returns the output and the number of restarts.
func (c *company) setupOverSSH(t *testing.T, meanwhile func(), flags ...string) (output string, restarts int) {
	t.Helper()
	return c.setupFrom(t, c.operator.shell, func(string) { meanwhile() }, flags...)
}

// setupFrom is setupOverSSH on any workstation. meanwhile gets the output so far.
func (c *company) setupFrom(t *testing.T, workstation *shell, meanwhile func(output string), flags ...string) (output string, restarts int) {
	t.Helper()
	links := t.TempDir()
	scripts, err := filepath.Abs("testdata/bin")
	expect.NoError(t, err)
	expect.NoError(t, os.Symlink(c.bin, filepath.Join(links, "creto")))
	for _, h := range c.hosts {
		ip, _, _ := net.SplitHostPort(h.addr)
		expect.NoError(t, os.Symlink(h.home, filepath.Join(links, ip)))
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	workstation = workstation.with("HOSTS_DIR="+links, "PATH="+scripts+":"+links+":"+os.Getenv("PATH"))
	setup := workstation.command(ctx, append([]string{"setup", "creto.yaml", "--ssh", "--yes"}, flags...)...)
	log, err := os.Create(filepath.Join(t.TempDir(), "output"))
	expect.NoError(t, err)
	defer log.Close()
	printed := func() string { return readFile(t, log.Name()) }
	setup.Stdout, setup.Stderr = log, log
	expect.NoError(t, setup.Start())
	done := make(chan error, 1)
	go func() { done <- setup.Wait() }()
	for {
		select {
		case err := <-done:
			if err != nil || *transcriptFlag {
				t.Logf("%s\n%s", setup, printed())
			}
			expect.NoError(t, err)
			return printed(), restarts
		case <-time.After(100 * time.Millisecond):
		}
		meanwhile(printed())
		for _, h := range c.hosts {
			if os.Remove(h.path("reload")) == nil {
				expect.NoError(t, h.server.Process.Signal(syscall.SIGHUP))
			}
			if _, err := os.Stat(h.path("restart")); err == nil {
				restarts++
				h.stop(t)
				if installed, err := os.Readlink(h.path("bin/creto")); err == nil { // see testdata/bin/dpkg
					h.bin = installed
				}
				h.start(t)
				h.awaitListener(t)
				expect.NoError(t, os.Remove(h.path("restart")))
			}
		}
	}
}
