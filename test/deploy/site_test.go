//go:build linux

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/hosts"
	"github.com/creto-systems/creto/test/lane"
)

// servers are the addresses that the guide uses.
var servers = []string{"192.0.2.11", "192.0.2.12", "192.0.2.13"}

// site is a network of hosts that share SSH keys.
type site struct {
	t       *testing.T
	network *hosts.Network
	deb     string        // Creto's package
	debian  string        // directory of the packages from testdata/download.sh
	keys    string        // directory of SSH keys
	limit   time.Duration // of each host; 0 means the default
}

func newSite(t *testing.T) *site {
	t.Helper()
	hosts.Require(t)
	for _, name := range []string{"ssh", "scp", "ssh-keygen", "dpkg", "setpriv", "jq", "curl"} {
		lane.Program(t, name)
	}
	debs, _ := filepath.Glob(filepath.Join(os.Getenv("CRETO_DIST"), "creto_*_"+runtime.GOARCH+".deb"))
	if len(debs) != 1 {
		lane.Missing(t, "CRETO_DIST has %d Debian packages, want one: run make test-dist", len(debs))
	}
	s := &site{t: t, deb: debs[0], debian: os.Getenv("CRETO_HOST_PACKAGES"), keys: t.TempDir()}
	if _, err := os.Stat(filepath.Join(s.debian, ".ready")); err != nil {
		lane.Missing(t, "CRETO_HOST_PACKAGES has no SSH server: run make test-system")
	}
	for _, name := range []string{"host", "user"} {
		s.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", filepath.Join(s.keys, name))
	}
	s.network = hosts.NewNetwork(t)
	return s
}

func (s *site) run(name string, args ...string) {
	s.t.Helper()
	if out, err := exec.CommandContext(s.t.Context(), name, args...).CombinedOutput(); err != nil {
		s.t.Fatalf("%s: %v\n%s", name, err, out)
	}
}

// boot starts a host that runs a function of testdata/setup.sh. c.Share must be set.
func (s *site) boot(c hosts.Config, function string) *hosts.Host {
	s.t.Helper()
	s.run("cp", "-r", s.debian, filepath.Join(c.Share, "debian"))
	s.run("cp", "-r", s.keys, filepath.Join(c.Share, "ssh"))
	c.Script, c.Limit = "main.sh", s.limit
	write(s.t, filepath.Join(c.Share, c.Script), read(s.t, "testdata/setup.sh")+function+"\n")
	return hosts.Boot(s.t, c)
}

// startServers boots servers and waits until they accept SSH connections.
func (s *site) startServers(addresses ...string) {
	s.t.Helper()
	var started []*hosts.Host
	for i, address := range addresses {
		c := hosts.Config{Name: fmt.Sprintf("server%d", i+1), Share: s.t.TempDir(), Network: s.network, Address: address}
		h := s.boot(c, "serve")
		started = append(started, h)
		s.t.Cleanup(func() {
			if s.t.Failed() {
				s.t.Logf("%s:\n%s", c.Name, h.Transcript())
			}
		})
	}
	for _, h := range started {
		if err := h.Await("SSH is ready"); err != nil {
			s.t.Fatal(err)
		}
	}
}

// workstation describes a host from which the servers can be reached.
func (s *site) workstation() hosts.Config {
	return hosts.Config{Name: "workstation", Network: s.network, Address: "192.0.2.10"}
}

// follow runs commands on a new host, in a directory with Creto's package and the given files. It
// returns a copy of that directory.
func (s *site) follow(c hosts.Config, commands string, files ...string) string {
	s.t.Helper()
	c.Share = s.t.TempDir()
	work := filepath.Join(c.Share, "work")
	s.run("mkdir", work)
	s.run("cp", append([]string{"-r", "-t", work, s.deb}, files...)...)
	write(s.t, filepath.Join(c.Share, "guide.sh"), commands)
	transcript, err := s.boot(c, "follow").Wait()
	s.t.Logf("%s:\n%s", c.Name, transcript)
	if err != nil || !strings.HasSuffix(transcript, "The guide succeeded\n") {
		s.t.Fatalf("the commands failed on %s (host error: %v)", c.Name, err)
	}
	return filepath.Join(c.Share, "result")
}

func read(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
