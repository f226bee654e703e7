package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/gofrs/flock"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/attest"
	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/daemon/image"
	"github.com/creto-systems/creto/sandbox/daemon/secrets"
	"github.com/creto-systems/creto/sandbox/egress"
	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	// lockFile is also the lock of a node for batch runs, whose registration would replace this one's.
	lockFile = "spool.lock"
	// drainTimeout is how long a stopping node tries to commit its last events.
	drainTimeout = 10 * time.Second
)

// A Cluster sends each call to a server that answers. *creto.Client is one.
type Cluster interface {
	grpc.ClientConnInterface
	Submit(ctx context.Context, r *cretov1.SubmitRequest) ([]*creto.Result, error)
}

// Options are what a node needs. Connections present the node's SVID.
type Options struct {
	Config  *Config
	Dir     string // for the lock and the images
	Cluster Cluster
	Servers map[string]grpc.ClientConnInterface // each server, by address
	Ledger  nhi.Digest
	Tenant  nhi.ID
	ID      nhi.ID
	Key     nhi.Signer
	TTL     time.Duration // of the registration; 0 means the lease, but at least 10 seconds
	Log     *slog.Logger
}

// Node runs the sandboxes that the ledger allocates to it.
type Node struct {
	Options
	lock     *flock.Flock
	signer   *creto.Agent
	backends *backends
	images   imageStore
	secrets  *secrets.Store
	gateway  *egress.Gateway
	attester attest.Source // nil unless it is configured
	memory   uint64        // see hostMemory
	retained retention
	tasks    sync.WaitGroup
	// attached outlives Run's context until the node has drained. Streams and events use it.
	attached context.Context
	// saving ends when a stopping node has no more time to save the work of its runs.
	saving     context.Context
	stopSaving context.CancelFunc
	uploads    chan struct{} // counts the parts of saved work that are being sent

	mu          sync.Mutex
	changed     notifier
	state       *cretov1.NodeState // the newest; nil before the first
	policy      *egress.Policy
	policyEpoch uint64
	offered     *kind.OfferBody
	offeredAt   time.Time
	starting    map[uint64]time.Time // since when each sandbox has been starting; see untilOffer
	templates   map[nhi.Digest]*template
	outdated    []*instance // idle instances of removed templates
	sessions    map[uint64]*session
	claims      int // in progress
	lastClaim   time.Time
	pruning     bool
	stopping    bool
}

type imageStore interface {
	Prepare(ctx context.Context, t *kind.TemplateBody) (*image.Prepared, error)
	Prune(keep []nhi.Digest) error
}

// Open locks the node's directory, destroys what an earlier process left, and boots a sandbox with
// each backend. The caller must call Run, which releases the lock.
func Open(ctx context.Context, o Options) (*Node, error) {
	return open(ctx, o, func(b Backend) driver.Driver { return b.Driver(o.ID.String()) })
}

func open(ctx context.Context, o Options, driverOf func(Backend) driver.Driver) (_ *Node, err error) {
	n := &Node{
		Options: o, lock: flock.New(filepath.Join(o.Dir, lockFile)), memory: hostMemory(), offered: new(kind.OfferBody),
		templates: map[nhi.Digest]*template{}, sessions: map[uint64]*session{}, uploads: make(chan struct{}, maxUploads),
	}
	if n.signer, err = creto.NewAgent(creto.AgentConfig{Signer: o.Key, ID: o.ID, Tenant: o.Tenant, LedgerID: o.Ledger}); err != nil {
		return nil, err
	}
	if n.secrets, n.gateway, n.attester, err = o.Config.open(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, err
	}
	if locked, err := n.lock.TryLock(); err != nil {
		return nil, fmt.Errorf("lock %s: %w", o.Dir, err)
	} else if !locked {
		return nil, fmt.Errorf("another sandbox node is running in %s; stop it first", o.Dir)
	}
	if err := os.RemoveAll(filepath.Join(o.Dir, runsDir)); err != nil {
		return nil, errors.Join(err, n.lock.Close())
	}
	if n.backends, err = probeBackends(ctx, o.Config.Backends, driverOf, o.Log); err == nil {
		n.images, err = o.Config.openImages(filepath.Join(o.Dir, "images"))
	}
	if err == nil {
		err = n.currentOffer().Check()
	}
	if err != nil {
		return nil, errors.Join(err, n.lock.Close())
	}
	return n, nil
}

// Run serves until ctx ends. Then it saves the work of its runs, destroys all sandboxes, and commits
// their final samples if a server answers within 10 seconds. It returns an error only if the first registration is refused.
func (n *Node) Run(ctx context.Context) error {
	defer n.lock.Close()
	defer n.tasks.Wait()
	attached, detach := context.WithCancel(context.WithoutCancel(ctx))
	defer detach()
	n.attached = attached
	n.saving, n.stopSaving = context.WithCancel(attached)
	defer n.stopSaving()
	// The token must stay alive while the node waits for the cluster.
	n.tasks.Go(func() { n.secrets.RenewToken(attached, n.Log) })
	if err := n.register(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	n.Log.Info("sandbox node registered", "node", n.ID.String(), "tenant", n.Tenant.String())
	for address, server := range n.Servers {
		n.tasks.Go(func() { n.stayAttached(attached, address, server) })
	}
	n.tasks.Go(func() { n.keepOffering(attached) })
	n.tasks.Go(func() { n.keepPruning(ctx) })
	n.tasks.Go(func() { n.keepPools(ctx) })

	<-ctx.Done()
	n.drain(attached)
	return nil
}

// register commits the first offer. Servers accept nothing else from a node before that.
func (n *Node) register(ctx context.Context) error {
	for retry := serverBackoff(); ; {
		err := n.offer(ctx)
		switch {
		case err == nil, ctx.Err() != nil:
			return nil
		case !creto.Unavailable(err):
			return fmt.Errorf("register in tenant %s: %w", n.Tenant, err)
		}
		n.Log.Warn("cluster unavailable; retrying", "err", err)
		_ = ctxtime.Sleep(ctx, retry.next())
	}
}

// drain ends all sandboxes, and waits until the ledger knows that the node takes no more.
func (n *Node) drain(ctx context.Context) {
	n.mu.Lock()
	n.stopping = true
	n.changed.notify()
	n.mu.Unlock()

	// The offer goes first, or the ledger would give the freed places to waiting sandboxes.
	soon, cancelSoon := context.WithTimeout(ctx, drainTimeout/5)
	defer cancelSoon()
	_ = n.await(soon, func() bool { return n.offered.Capacity == 0 })
	n.mu.Lock()
	var runs []*runWork
	for _, s := range n.sessions {
		s.end(kind.EndNodeStopped, "the node is shutting down")
		if s.work != nil {
			runs = append(runs, s.work)
		}
	}
	n.mu.Unlock()
	defer time.AfterFunc(drainSaveTime, n.stopSaving).Stop()
	for _, w := range runs {
		select {
		case <-w.ended:
		case <-n.saving.Done():
		}
	}

	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	drained := func() bool {
		for _, s := range n.sessions {
			if !isClosed(s.reported) {
				return false
			}
		}
		return n.offered.Capacity == 0
	}
	if n.await(ctx, drained) != nil {
		n.Log.Warn("stopping before the last events were committed; the ledger will record gaps")
	}
}

// await waits until done, which is called with n.mu held, returns true.
func (n *Node) await(ctx context.Context, done func() bool) error {
	for {
		n.mu.Lock()
		ok, changed := done(), n.changed.next()
		n.mu.Unlock()
		if ok {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (n *Node) notify() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.changed.notify()
}
