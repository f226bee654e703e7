// Package messagingtest runs three server processes on loopback for messaging tests of the e2e and
// long lanes.
//
//	func TestMain(m *testing.M) { messagingtest.Main(m) }
//
//	func TestHello(t *testing.T) {
//		lane.E2E(t)
//		tenant := messagingtest.Shared(t).Tenant(t)
//		alice, bob := tenant.Agent(t), tenant.Agent(t)
//		outbox, inbox := alice.Mailbox(t), bob.Mailbox(t)
//		sent, err := outbox.Send(t.Context(), bob.ID, []byte("hello"), mailbox.SendOptions{})
//		...
//	}
//
// The tests use the binary in CRETO_BIN, or build one.
package messagingtest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/cluster"
)

// Patience ends a wait that hangs.
const Patience = 2 * time.Minute

// steady are Raft timers that keep the leader on a busy machine.
var steady = datadir.RaftConfig{Heartbeat: 2 * time.Second, Election: 2 * time.Second, LeaderLease: 2 * time.Second}

// Cluster is a running cluster.
type Cluster struct {
	*cluster.Cluster
	Dir string // has the data directories and the logs

	mu sync.Mutex // serializes CreateTenant
}

var (
	workDir string // set by Main
	binary  = sync.OnceValues(func() (string, error) { return cluster.Binary(workDir) })
	shared  struct {
		once    sync.Once
		cluster *Cluster
		err     error
	}
)

// Main runs the tests, stops the shared cluster and exits.
func Main(m *testing.M) {
	var err error
	if workDir, err = os.MkdirTemp("", "creto-messagingtest-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	if shared.cluster != nil {
		shared.cluster.Close()
	}
	_ = os.RemoveAll(workDir)
	os.Exit(code)
}

// Binary returns the path of creto.
func Binary(t testing.TB) string {
	t.Helper()
	if workDir == "" {
		t.Fatal("TestMain does not call messagingtest.Main")
	}
	bin, err := binary()
	Check(t, err)
	return bin
}

// Shared returns a cluster that all tests of the package share. They must not stop its nodes.
func Shared(t testing.TB) *Cluster {
	t.Helper()
	bin := Binary(t)
	shared.once.Do(func() {
		shared.cluster, shared.err = start(cluster.Options{Bin: bin, Dir: filepath.Join(workDir, "shared")})
	})
	Check(t, shared.err)
	return shared.cluster
}

// Start starts a cluster that ends with the test. It sets Bin and Dir.
func Start(t testing.TB, o cluster.Options) *Cluster {
	t.Helper()
	o.Bin, o.Dir = Binary(t), t.TempDir()
	c, err := start(o)
	Check(t, err)
	t.Cleanup(c.Close)
	return c
}

func start(o cluster.Options) (*Cluster, error) {
	if o.Raft == (datadir.RaftConfig{}) {
		o.Raft = steady
	}
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, err
	}
	c, err := cluster.Start(context.Background(), o)
	if err != nil {
		return nil, err
	}
	return &Cluster{Cluster: c, Dir: o.Dir}, nil
}

// Tenant creates a tenant with the default policy.
func (c *Cluster) Tenant(t testing.TB) *Tenant {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	created, err := c.CreateTenant(t.Context())
	Check(t, err)
	tenant, err := NewTenant(t.Context(), c.Cluster, created, t.TempDir())
	Check(t, err)
	return tenant
}

// Eventually polls until try returns nil, and fails the test with its last error if it never does.
func Eventually(t testing.TB, what string, try func(context.Context) error) {
	t.Helper()
	Check(t, cluster.Eventually(t.Context(), Patience, what, try))
}

// Check fails the test if err is not nil.
func Check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
