package server

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
	fake "github.com/creto-systems/creto/test/spiffe"
)

// issuers are the Workload API endpoints of a development cluster's nodes, and the CA behind them.
type issuers struct {
	t    testing.TB
	dir  string
	ca   *spiffe.CA
	ids  []nhi.ID
	ends []*fake.Server
}

// startWorkloadDev starts a development cluster whose nodes get their SVIDs from one endpoint each.
func startWorkloadDev(t *testing.T, nodes int) (*cluster, *issuers) {
	t.Helper()
	dir, err := os.MkdirTemp("", "creto-w-") // a short path: sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	is := &issuers{t: t, dir: dir, ids: make([]nhi.ID, nodes), ends: make([]*fake.Server, nodes)}
	data := t.TempDir()
	c := startDev(t, DevConfig{Nodes: nodes, Dir: data, configure: func(i int, cfg *datadir.Config) {
		if is.ca == nil {
			if is.ca, err = spiffe.LoadCA(filepath.Join(data, datadir.CADir), rand.Reader); err != nil {
				t.Fatal(err)
			}
		}
		k, _, err := keyfile.Read(cfg.Path(datadir.NodeKeyFile), nil)
		if err != nil {
			t.Fatal(err)
		}
		is.ids[i] = k.ID
		cfg.CADir = ""
		cfg.SPIFFE.EndpointSocket = fake.Addr(is.socket(i))
		is.start(i)
		is.give(i, is.svid(is.ca, i), is.bundle(is.ca))
	}})
	return c, is
}

func (is *issuers) socket(i int) string { return filepath.Join(is.dir, fmt.Sprint(i)) }

func (is *issuers) start(i int) {
	is.t.Helper()
	s, err := fake.Start(is.socket(i))
	if err != nil {
		is.t.Fatal(err)
	}
	is.ends[i] = s
	is.t.Cleanup(s.Stop)
}

func (is *issuers) bundle(cas ...*spiffe.CA) *spiffe.Bundle {
	is.t.Helper()
	b, err := cas[0].Bundle()
	for _, ca := range cas[1:] {
		if err == nil {
			b, err = b.With(ca.Certificate())
		}
	}
	if err != nil {
		is.t.Fatal(err)
	}
	return b
}

func (is *issuers) svid(ca *spiffe.CA, i int) *spiffe.SVID {
	is.t.Helper()
	v, err := ca.NewSVID(spiffe.Order{Principal: spiffe.SystemPrincipal("dev.creto.internal", spiffe.RoleNode, is.ids[i])}, time.Now())
	if err != nil {
		is.t.Fatal(err)
	}
	return v
}

func (is *issuers) give(i int, v *spiffe.SVID, b *spiffe.Bundle) {
	is.t.Helper()
	if err := is.ends[i].Give(v, b); err != nil {
		is.t.Fatal(err)
	}
}

// traffic submits events through every node until it is stopped, each once, and keeps what was acknowledged and what was not.
type traffic struct {
	c     *cluster
	acks  []atomic.Int64 // by node
	stop  context.CancelFunc
	group sync.WaitGroup

	mu      sync.Mutex
	indices []uint64              // guarded by mu; acknowledged
	leaves  map[uint64]nhi.Digest // guarded by mu; what was acknowledged, by index
	failed  []error               // guarded by mu
}

// trafficPause lies between two events of a client: what is tested is to happen beside others' events, not under overload.
const trafficPause = 50 * time.Millisecond

func (c *cluster) startTraffic(source *spiffe.Source, nodes ...int) *traffic {
	c.t.Helper()
	cc := c.dialAs(nodes[0], source, c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	ctx, stop := context.WithCancel(c.t.Context())
	tr := &traffic{c: c, stop: stop, leaves: make(map[uint64]nhi.Digest), acks: make([]atomic.Int64, len(c.Servers()))}
	for _, node := range nodes {
		client := cretov1.NewEventServiceClient(c.dialAs(node, source, c.ReadToken, false))
		for range 2 {
			tr.group.Go(func() {
				for ctx.Err() == nil {
					resp, err := client.Submit(context.WithoutCancel(ctx), &cretov1.SubmitRequest{
						Tenant: c.Tenant[:], Envelopes: []*cretov1.Envelope{c.sign(key, c.usage(service, 1))},
					})
					if err == nil && !sequenced(resp.GetResults()[0]) {
						err = fmt.Errorf("result %v", resp.GetResults()[0])
					}
					tr.mu.Lock()
					if err != nil {
						tr.failed = append(tr.failed, fmt.Errorf("node %d at %v: %w", node, time.Now(), err))
					} else {
						r := resp.GetResults()[0]
						tr.indices = append(tr.indices, r.GetIndex())
						tr.leaves[r.GetIndex()] = nhi.Digest(r.GetLeafHash())
						tr.acks[node].Add(1)
					}
					tr.mu.Unlock()
					time.Sleep(trafficPause)
				}
			})
		}
	}
	c.t.Cleanup(tr.end)
	return tr
}

func (tr *traffic) end() {
	tr.stop()
	tr.group.Wait()
}

// more waits until every node that has clients has acknowledged n further events.
func (tr *traffic) more(n int64, nodes ...int) {
	tr.c.t.Helper()
	for _, node := range nodes {
		want := tr.acks[node].Load() + n
		eventually(tr.c.t, fmt.Sprintf("%d further acknowledgements through node %d", n, node), func() bool { return tr.acks[node].Load() >= want })
	}
}

// sequenced says whether a result promises an accepted event with a leaf: one that is to be sent again has neither.
func sequenced(r *cretov1.Result) bool {
	return (r.GetState() == cretov1.Result_STATE_SEQUENCED || r.GetState() == cretov1.Result_STATE_DUPLICATE) &&
		r.GetOutcome() == "accepted" && len(r.GetLeafHash()) == len(nhi.Digest{})
}

// check ends the traffic and holds the acknowledged events against the logs of all nodes.
func (tr *traffic) check() {
	tr.c.t.Helper()
	tr.end()
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if len(tr.leaves) != len(tr.indices) {
		tr.c.t.Errorf("got %d indices for %d acknowledged events, want each once", len(tr.leaves), len(tr.indices))
	}
	tr.c.holds(tr.leaves)
}

// holds waits until every node has applied what was acknowledged, and holds the hash of each leaf against the one that was answered.
func (c *cluster) holds(acked map[uint64]nhi.Digest) {
	c.t.Helper()
	last := uint64(0)
	for i := range acked {
		last = max(last, i)
	}
	for _, s := range c.Servers() {
		// read calls fn with the tenant's slot and size.
		read := func(fn func(snap *ledger.Snapshot, slot uint32, size uint64)) {
			snap, err := s.ledger.Read()
			if err != nil {
				c.t.Fatal(err)
			}
			defer snap.Close()
			tn, err := snap.Tenant(c.Tenant)
			if err != nil {
				c.t.Fatal(err)
			}
			h, err := snap.Head(tn.Slot)
			if err != nil {
				c.t.Fatal(err)
			}
			fn(snap, tn.Slot, h.Size)
		}
		eventually(c.t, "every acknowledged event in the log of node "+s.ID().String(), func() (ok bool) {
			read(func(_ *ledger.Snapshot, _ uint32, size uint64) { ok = len(acked) == 0 || size > last })
			return ok
		})
		read(func(snap *ledger.Snapshot, slot uint32, _ uint64) {
			wrong := 0
			for i, want := range acked {
				leaf, err := snap.Leaf(slot, i)
				if err != nil || verify.LeafHash(leaf) != want {
					if wrong++; wrong == 1 {
						c.t.Errorf("node %s, leaf %d: got %x, %v, want the hash that was acknowledged, %x", s.ID(), i, verify.LeafHash(leaf), err, want)
					}
				}
			}
			if wrong > 1 {
				c.t.Errorf("node %s: %d leaves of %d are not what was acknowledged", s.ID(), wrong, len(acked))
			}
		})
	}
}

// The CA and every SVID are replaced while events go through all nodes, in the order that the design demands, and no event goes
// without its acknowledgement.
func TestRaft32RotationUnderLoad(t *testing.T) {
	lane.Volume(t)
	c, is := startWorkloadDev(t, 3)
	clients, err := spiffe.NewSource(time.Now, nil, is.bundle(is.ca))
	if err != nil {
		t.Fatal(err)
	}
	all := []int{0, 1, 2}
	tr := c.startTraffic(clients, all...)
	tr.more(20, all...)

	next, err := spiffe.NewCA(rand.Reader, "dev.creto.internal", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	both := is.bundle(is.ca, next)
	if err := clients.SetBundle(both); err != nil {
		t.Fatal(err)
	}
	peers := c.Servers()
	before, err := peers[0].conns.to(peers[1].ID())
	if err != nil {
		t.Fatal(err)
	}
	old := make([]*spiffe.SVID, len(all))
	for _, step := range []struct {
		name   string
		give   func(i int)
		isDone func(s *spiffe.Source, i int) bool
	}{
		{"both roots are trusted", func(i int) {
			old[i] = is.svid(is.ca, i)
			is.give(i, old[i], both)
		}, func(s *spiffe.Source, _ int) bool { return len(s.Bundle().Roots()) == 2 }},
		{"SVIDs are of the new CA", func(i int) { is.give(i, is.svid(next, i), both) }, func(s *spiffe.Source, i int) bool {
			return s.SVID().Certificate().CheckSignatureFrom(next.Certificate()) == nil
		}},
		{"the old root is gone", func(i int) { is.give(i, is.svid(next, i), is.bundle(next)) }, func(s *spiffe.Source, _ int) bool {
			return len(s.Bundle().Roots()) == 1 && s.Bundle().Roots()[0].Equal(next.Certificate())
		}},
	} {
		for i := range all {
			step.give(i)
		}
		for i, s := range c.Servers() {
			eventually(t, fmt.Sprintf("node %d: %s", i, step.name), func() bool { return step.isDone(s.source, i) })
		}
		tr.more(20, all...)
	}
	if err := clients.SetBundle(is.bundle(next)); err != nil {
		t.Fatal(err)
	}
	if after, err := peers[0].conns.to(peers[1].ID()); err != nil || after == before {
		t.Errorf("got the connection of the old SVID or the error %v, want a new connection", err)
	}
	// Also on new connections, and after another node leads.
	second := c.startTraffic(clients, all...)
	second.more(20, all...)
	second.check()
	tr.check()
	if len(tr.failed)+len(second.failed) > 0 {
		t.Errorf("got %d of %d events without acknowledgement, want none: %v", len(tr.failed)+len(second.failed), len(tr.indices), errors.Join(append(tr.failed, second.failed...)...))
	}
	t.Logf("%d events acknowledged during and %d after a rotation of the CA and of all SVIDs, none failed", len(tr.indices), len(second.indices))

	// What nobody vouches for any more opens nothing: an SVID of the old CA for a node of the cluster.
	src, err := spiffe.NewSource(time.Now, old[0], both)
	if err != nil {
		t.Fatal(err)
	}
	err = callAny(t, c.dialAs(1, src, "", true), cretov1.NodeService_ReadIndex_FullMethodName, c.Tenant)
	if status.Code(err) != codes.Unavailable {
		t.Errorf("read index with an SVID of the old CA: got %v, want no connection", err)
	}
}

// Where nodes have their SVIDs from a Workload API, a node that joins gets none from the cluster: its own endpoint gives it one, for
// the id under which it was enrolled, and it follows the log like any other.
func TestJoinWithWorkloadAPI(t *testing.T) {
	lane.Integration(t)
	c, is := startWorkloadDev(t, 1)
	admin := c.dial(0, "", true)
	bundle := is.bundle(is.ca).PEM()
	ls, err := (&Dev{cfg: DevConfig{Nodes: 1}}).listen()
	if err != nil {
		t.Fatal(err)
	}
	l := ls[0]
	join := JoinConfig{Addr: c.Servers()[0].GRPCAddr(), Bundle: bundle, Dir: filepath.Join(t.TempDir(), "node2"), Node: datadir.Config{
		Listen: datadir.ListenConfig{
			Peer: l.Peer.Addr().String(), GRPC: l.GRPC.Addr().String(), Read: l.Read.Addr().String(), Metrics: l.Metrics.Addr().String(), Admin: "off",
		},
		PlainRead: true, PlainMetrics: true, Raft: devRaft,
	}}
	// Without an endpoint of its own it does not become a node, and keeps its keys for the next attempt.
	join.Token = c.joinToken(admin, registry.RoleVoter)
	if _, err := JoinCluster(t.Context(), join); err == nil || !strings.Contains(err.Error(), "Workload API") {
		t.Fatalf("join without an endpoint: got %v, want it to say what is missing", err)
	}
	join.Node.SPIFFE.EndpointSocket = fake.Addr(is.socket(1))
	joined, err := JoinCluster(t.Context(), join)
	if err != nil {
		t.Fatalf("join: %v", err)
	}
	if _, err := os.Stat(datadir.SVIDFiles(filepath.Join(joined.Dir, datadir.SVIDDir)).Cert); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a certificate of the cluster's: got %v, want none", err)
	}
	is.ids, is.ends = append(is.ids, joined.NodeID), append(is.ends, nil)
	is.start(1)
	is.give(1, is.svid(is.ca, 1), is.bundle(is.ca))
	eventually(t, "addition", func() bool {
		resp, err := c.changeMember(t.Context(), &cretov1.ChangeMemberRequest{
			Envelope: c.sign(c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindMember, &ledger.MemberBody{Op: ledger.MemberAdd, Node: joined.NodeID, Address: l.Peer.Addr().String()})),
		})
		return err == nil && resp.GetResult().GetOutcome() == "accepted"
	})
	cfg, err := datadir.LoadConfig(filepath.Join(joined.Dir, datadir.ConfigFile))
	if err != nil {
		t.Fatal(err)
	}
	s, err := New(*cfg, Options{Clock: c.Clock, Logger: c.cfg.Logger, Listeners: l})
	if err != nil {
		t.Fatal(err)
	}
	c.run(context.WithoutCancel(t.Context()), 1, s)
	select {
	case <-s.Ready():
	case <-c.running()[1].done:
		t.Fatalf("joined node: %v", c.running()[1].err)
	}
	tr := c.startTraffic(c.adminSource(), 0, 1)
	tr.more(5, 0, 1)
	tr.check()
	// Sandbox nodes have none.
	sandbox := JoinConfig{Addr: join.Addr, Bundle: bundle, Dir: filepath.Join(t.TempDir(), "s"), Role: "sandbox", Token: c.joinToken(admin, registry.RoleSandbox)}
	if _, err := JoinCluster(t.Context(), sandbox); status.Code(err) != codes.InvalidArgument {
		t.Errorf("join of a sandbox node: got %v, want invalid", err)
	}
}
