//go:build linux

package sandbox

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/creto-systems/creto/internal/cgroups"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

func TestMain(m *testing.M) { sandboxtest.Main(m) }

// upstreamAddress is free, because the tests have a network namespace of their own.
const upstreamAddress = "127.0.0.1:18080"

var proxySecret, memorySecret = "proxy-" + rand.Text(), "memory-" + rand.Text()

// cluster returns the shared cluster. Tests that publish a policy in it must not be parallel.
func cluster(t *testing.T) *sandboxtest.Cluster {
	return sandboxtest.Shared(t, sandboxtest.Options{
		Config: `
lease: 30s
egress:
  hosts: {api.example.test: "` + upstreamAddress + `"}
secrets:
  items:
    api-token: {file: proxy.secret, hosts: [api.example.test]}
    signing-key: {file: memory.secret, delivery: memory}
`,
		Files: map[string]string{"proxy.secret": proxySecret, "memory.secret": memorySecret},
	})
}

const permitUpstream = `
@id("upstream") permit (principal, action in Action::"egress", resource == Resource::"api.example.test");
@id("secrets") permit (principal, action == Action::"secret.use", resource);
`

// serveUpstream serves api.example.test until the test ends.
func serveUpstream(t *testing.T, handler http.HandlerFunc) {
	listener, err := net.Listen("tcp", upstreamAddress)
	must(t, err)
	server := &http.Server{Handler: handler}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
}

var must = expect.NoError

func kill(t *testing.T, s *creto.Sandbox) *cretov1.Sandbox {
	t.Helper()
	info, err := s.Kill(t.Context())
	must(t, err)
	return info
}

// awaitEnd waits until the ledger has closed a sandbox, and checks the reason.
func awaitEnd(t *testing.T, c *sandboxtest.Cluster, s *creto.Sandbox, want kind.End) (info *cretov1.Sandbox) {
	t.Helper()
	sandboxtest.Eventually(t, func() error {
		if info = c.Info(t, s.ID()); info.GetSession().GetEndedNs() == 0 {
			return fmt.Errorf("sandbox %d is %s", s.ID(), info.GetState())
		}
		return nil
	})
	if got := info.GetSession().GetEndReason(); got != string(want) {
		t.Fatalf("got end reason %s (%s), want %s", got, info.GetReason(), want)
	}
	return info
}

func wantReason(t *testing.T, err error, want creto.SandboxReason) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got error %v, want reason %s", err, want)
	}
}

// sleep starts a command that runs until its sandbox ends.
func sleep(t *testing.T, s *creto.Sandbox) *creto.Process {
	t.Helper()
	p, err := s.Start(t.Context(), creto.Command{Args: []string{"sleep", "3600"}})
	must(t, err)
	return p
}

func used(info *cretov1.Sandbox, meter string) uint64 {
	for _, q := range info.GetUsage() {
		if q.GetMeter() == meter {
			return q.GetN()
		}
	}
	return 0
}

func receiptOf(t *testing.T, info *cretov1.Sandbox) *kind.Receipt {
	t.Helper()
	var envelope struct{ Payload []byte }
	var statement struct{ Predicate kind.Receipt }
	must(t, json.Unmarshal(info.GetStatement(), &envelope))
	must(t, json.Unmarshal(envelope.Payload, &statement))
	return &statement.Predicate
}

// A footprint is a pattern for the names of bundles and cgroups on the host.
type footprint string

// footprintOf returns the footprint of a running sandbox.
func footprintOf(t *testing.T, c *sandboxtest.Cluster, s *creto.Sandbox) footprint {
	t.Helper()
	f := footprint("*-sbx-" + receiptOf(t, c.Info(t, s.ID())).Instance[:20])
	if len(f.bundles()) != 1 || len(f.processes()) == 0 {
		t.Fatalf("got bundles %q and processes %v for %s, want one running sandbox", f.bundles(), f.processes(), f)
	}
	return f
}

// node returns the footprint of all instances of the same node.
func (f footprint) node() footprint {
	owner, _, _ := strings.Cut(filepath.Base(f.bundles()[0]), "-")
	return footprint(owner + "-*")
}

func (f footprint) bundles() []string {
	dirs, _ := filepath.Glob("/run/creto-sandbox/" + string(f))
	return dirs
}

func (f footprint) cgroups() []string {
	v1, _ := filepath.Glob("/sys/fs/cgroup/*/creto-sandbox/" + string(f))
	v2, _ := filepath.Glob(filepath.Join(cgroups.Mount, cgroups.Host().Base, "creto-sandbox", string(f)))
	return append(v1, v2...)
}

// processes returns the command lines of the host's processes, by process ID.
func (f footprint) processes() map[int]string {
	found := map[int]string{}
	for _, dir := range f.cgroups() {
		text, _ := os.ReadFile(filepath.Join(dir, "cgroup.procs"))
		for field := range strings.FieldsSeq(string(text)) {
			pid, _ := strconv.Atoi(field)
			line, _ := os.ReadFile("/proc/" + field + "/cmdline")
			found[pid] = string(line)
		}
	}
	return found
}

// killKernel kills the gVisor kernel of the test's sandbox.
func (f footprint) killKernel(t *testing.T) {
	t.Helper()
	for pid, line := range f.processes() {
		if strings.HasPrefix(line, "runsc-sandbox") {
			must(t, syscall.Kill(pid, syscall.SIGKILL))
			return
		}
	}
	t.Fatalf("got processes %v, want runsc-sandbox", f.processes())
}

// gone returns an error if a bundle, mount or cgroup is left. A cgroup outlives its processes.
func (f footprint) gone() error {
	if left := append(f.bundles(), f.cgroups()...); len(left) > 0 {
		return fmt.Errorf("left on the host: %q", left)
	}
	return nil
}
