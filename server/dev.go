package server

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/access/authn/tokentext"
	"github.com/creto-systems/creto/billing/pricebook/models"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/readyfile"
	"github.com/creto-systems/creto/server/timekeeper"
)

// DefaultDevPort is the first port of a development cluster: node i of 0, 1, 2 has its Raft, gRPC, read and metrics
// listeners on DefaultDevPort + 10·i + 0, 1, 2 and 3, and the one for HTTP with JSON on + 4.
const DefaultDevPort = 7400

// DevPrefix begins the names of directories that development clusters make in the system's temporary one, and delete at their end.
const DevPrefix = readyfile.DirPrefix

// Raft's timers of a development cluster: its nodes are one process, so one that is silent waits for a processor, and another leader would not help.
// The first election does not wait for them (campaign).
var devRaft = datadir.RaftConfig{Heartbeat: 3 * time.Second, Election: 3 * time.Second, LeaderLease: 3 * time.Second}

// devLogFileBytes is the size of the files of a development cluster's Raft logs. Each is reserved whole, and a temporary directory may lie in memory.
const devLogFileBytes = 8 << 20

// DevConfig says how to start a development cluster.
type DevConfig struct {
	Dir   string // kept; empty = a temporary one, deleted by Close
	Port  int    // first port; 0 = free ones (see DefaultDevPort)
	Nodes int    // default 3

	Logger  *slog.Logger          // default: nothing is logged
	Clock   *timekeeper.TestClock // shared by the nodes; default: a new one
	Version string
	Raft    datadir.RaftConfig // default: patient timers
	Witness datadir.WitnessConfig
	Stripe  *datadir.StripeConfig // of the development tenant; its Tenant is ignored

	// If Archive is set, these two replace the nodes' settings, also for later starts.
	Archive   string
	KeepLocal time.Duration

	clocks     []timekeeper.Clock                         // of each node, instead of Clock
	production bool                                       // the genesis does not say test
	edit       func(i int, c *datadir.Config, o *Options) // changes a node before it starts; for tests
	configure  func(node int, c *datadir.Config)          // what tests change
}

// Dev is a development cluster: nodes in one process on loopback, with a test genesis and a tenant. Whatever happens to one
// node, the others go on.
type Dev struct {
	Dir       string
	Clock     *timekeeper.TestClock
	LedgerID  nhi.Digest
	Admin     nhi.ID
	AdminKey  *nhi.PrivateKey
	AdminSVID spiffe.Files
	CADir     string

	Tenant       nhi.ID
	Authority    nhi.ID
	AuthorityKey *nhi.PrivateKey
	ReadToken    string
	TrustFile    string
	NewTenant    bool // nobody has used the tenant yet, and the caller should send its settings

	cfg       DevConfig
	temporary bool
	dirs      []string

	mu    sync.Mutex
	nodes []*devNode // guarded by mu

	inferenceURL  atomic.Value // string
	gatewayStatus atomic.Value // func() *models.Status
}

// SetGatewayStatus gives the console the deployments of the cluster's gateway.
func (d *Dev) SetGatewayStatus(status func() *models.Status) { d.gatewayStatus.Store(status) }

// SetInferenceURL names the gateway that the console puts in an agent's settings.
func (d *Dev) SetInferenceURL(url string) { d.inferenceURL.Store(url) }

// devNode is one node that runs, or has run.
type devNode struct {
	server *Server // guarded by Dev.mu
	stop   context.CancelFunc
	done   chan struct{} // closed when Run has returned and the node is closed
	err    error         // valid after done
}

// StartDev starts a development cluster, makes it if the directory is empty, and returns when writes work. The nodes run
// until ctx ends or Close is called.
func StartDev(ctx context.Context, cfg DevConfig) (_ *Dev, err error) {
	if cfg.Nodes == 0 {
		cfg.Nodes = 3
	}
	if cfg.Clock == nil {
		cfg.Clock = new(timekeeper.TestClock)
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Raft == (datadir.RaftConfig{}) {
		cfg.Raft = devRaft
	}
	d := &Dev{cfg: cfg, Clock: cfg.Clock, Dir: cfg.Dir}
	defer func() {
		if err != nil {
			err = fmt.Errorf("start development cluster: %w", errors.Join(err, d.Close()))
		}
	}()
	if d.Dir == "" {
		if d.Dir, err = os.MkdirTemp("", DevPrefix); err != nil {
			return nil, err
		}
		d.temporary = true
	}
	if d.Dir, err = filepath.Abs(d.Dir); err != nil {
		return nil, err
	}
	if err := d.start(ctx); err != nil {
		return nil, err
	}
	return d, nil
}

func (d *Dev) start(ctx context.Context) error {
	listeners, err := d.listen()
	if err != nil {
		return err
	}
	if err := d.prepare(listeners); err != nil {
		return errors.Join(err, closeAll(listeners))
	}
	for i := range d.dirs {
		if err := d.startNode(ctx, i, listeners); err != nil {
			return errors.Join(err, closeAll(listeners[i:]))
		}
	}
	d.campaign()
	for _, n := range d.running() {
		select {
		case <-d.of(n).Ready():
		case <-n.done:
			if n.err == nil {
				return fmt.Errorf("node %s was stopped before it was ready", d.of(n).ID())
			}
			return fmt.Errorf("node %s: %w", d.of(n).ID(), n.err)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if err := d.saveArchive(); err != nil {
		return err
	}
	if err := d.finalize(ctx); err != nil {
		return err
	}
	if err := d.makeTenant(ctx); err != nil {
		return err
	}
	return d.writeTrust()
}

// saveArchive writes the archive settings to each node.yaml, so that a start without them still finds
// old history. The nodes must be running, which shows that no other cluster uses the directory.
func (d *Dev) saveArchive() error {
	if d.cfg.Archive == "" {
		return nil
	}
	for _, dir := range d.dirs {
		path := filepath.Join(dir, datadir.ConfigFile)
		cfg, err := datadir.LoadConfig(path)
		if err != nil {
			return err
		}
		if cfg.DataDir == dir { // LoadConfig's default
			cfg.DataDir = ""
		}
		cfg.Archive, cfg.KeepLocal = d.cfg.Archive, d.cfg.KeepLocal
		text, err := cfg.YAML()
		if err != nil {
			return err
		}
		if err := datadir.ReplaceFile(path, text, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// campaign has the node with the longest log ask for the first election. A node that is alone does so by itself.
func (d *Dev) campaign() {
	if servers := d.Servers(); len(servers) > 1 {
		slices.MaxFunc(servers, func(a, b *Server) int { return cmp.Compare(a.raft.State().LastIndex, b.raft.State().LastIndex) }).raft.Campaign()
	}
}

// listen opens the listeners of all nodes, before their addresses go into the genesis.
func (d *Dev) listen() ([]Listeners, error) {
	all := make([]Listeners, d.cfg.Nodes)
	for i := range all {
		for k, l := range []*net.Listener{&all[i].Peer, &all[i].GRPC, &all[i].Read, &all[i].Metrics, &all[i].API} {
			port := 0
			if d.cfg.Port != 0 {
				port = d.cfg.Port + 10*i + k
			}
			var err error
			if *l, err = net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port))); err != nil {
				return nil, errors.Join(&PortError{Port: port, Err: err}, closeAll(all))
			}
		}
	}
	return all, nil
}

// PortError says that a port of a development cluster cannot be had.
type PortError struct {
	Port int
	Err  error
}

func (e *PortError) Error() string { return fmt.Sprintf("port %d of 127.0.0.1: %v", e.Port, e.Err) }

// Unwrap returns the cause.
func (e *PortError) Unwrap() error { return e.Err }

// Hint says what to do about it.
func (e *PortError) Hint() string {
	return "another development cluster may be running: stop it, or choose other ports (--port 0 takes free ones)"
}

func closeAll(all []Listeners) error {
	var errs []error
	for _, l := range all {
		for _, x := range []net.Listener{l.Peer, l.GRPC, l.Read, l.Metrics, l.API} {
			if x != nil {
				if err := x.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
					errs = append(errs, err)
				}
			}
		}
	}
	return errors.Join(errs...)
}

// prepare makes the directories of a new cluster, or reads those of one that was stopped.
func (d *Dev) prepare(listeners []Listeners) error {
	entries, err := os.ReadDir(d.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(entries) == 0 {
		c := datadir.InitConfig{Dir: d.Dir, Cluster: "dev.creto", TrustDomain: "dev.creto.internal", Test: !d.cfg.production, Plain: true, CAOnNodes: true, Raft: d.cfg.Raft, Now: time.Now()}
		for _, l := range listeners {
			c.Nodes = append(c.Nodes, datadir.InitNode{
				Peer: l.Peer.Addr().String(), GRPC: l.GRPC.Addr().String(), Read: l.Read.Addr().String(), Metrics: l.Metrics.Addr().String(),
			})
		}
		if _, err := datadir.Init(c); err != nil {
			return err
		}
	}
	for i := range d.cfg.Nodes {
		d.dirs = append(d.dirs, filepath.Join(d.Dir, fmt.Sprintf("node%d", i+1)))
	}
	raw, err := os.ReadFile(filepath.Join(d.dirs[0], datadir.GenesisFile))
	if err != nil {
		return fmt.Errorf("%s is not the directory of a development cluster: %w", d.Dir, err)
	}
	g, err := ledger.DecodeGenesis(raw)
	if err != nil {
		return err
	}
	if g.Test == d.cfg.production || len(g.Nodes) != d.cfg.Nodes {
		return fmt.Errorf("%s is not the directory of a development cluster of %d nodes", d.Dir, d.cfg.Nodes)
	}
	d.LedgerID = ledger.LedgerID(raw)
	d.CADir = filepath.Join(d.Dir, datadir.CADir)
	d.AdminSVID = datadir.SVIDFiles(filepath.Join(d.Dir, "admin"))
	k, _, err := keyfile.Read(d.adminKeyFile(), nil)
	if err != nil {
		return err
	}
	d.Admin = k.ID
	if d.AdminKey, err = k.Private(); err != nil {
		return err
	}
	return d.tenantKeys()
}

func (d *Dev) adminKeyFile() string          { return filepath.Join(d.Dir, "admin", "admin.key") }
func (d *Dev) tenantFile(name string) string { return filepath.Join(d.Dir, "tenant", name) }

// portWait is how long a node that begins again waits for its ports.
const portWait = 10 * time.Second

// startNode starts node i. The nodes' addresses of this run override those in their files.
func (d *Dev) startNode(ctx context.Context, i int, listeners []Listeners) error {
	cfg, err := datadir.LoadConfig(filepath.Join(d.dirs[i], datadir.ConfigFile))
	if err != nil {
		return err
	}
	if listeners != nil {
		ids, err := d.nodeIDs()
		if err != nil {
			return err
		}
		cfg.Peers = nil
		for j, l := range listeners {
			if j != i {
				cfg.Peers = append(cfg.Peers, datadir.PeerConfig{ID: ids[j], Peer: l.Peer.Addr().String(), GRPC: l.GRPC.Addr().String()})
			}
		}
	} else {
		// One node begins again where it was.
		cfg.Peers = nil
		for j, n := range d.running() {
			if j == i {
				l := d.of(n).addresses
				cfg.Listen.Peer, cfg.Listen.GRPC, cfg.Listen.Read, cfg.Listen.Metrics, cfg.Listen.API = l.Peer, l.GRPC, l.Read, l.Metrics, l.API
			} else {
				cfg.Peers = append(cfg.Peers, datadir.PeerConfig{ID: d.of(n).ID(), Peer: d.of(n).addresses.Peer, GRPC: d.of(n).addresses.GRPC})
			}
		}
	}
	cfg.Raft, cfg.PlainAPI = d.cfg.Raft, true
	cfg.RaftLog.FileBytes = cmp.Or(cfg.RaftLog.FileBytes, devLogFileBytes)
	if d.cfg.Witness != (datadir.WitnessConfig{}) {
		cfg.Witness = d.cfg.Witness
	}
	if d.cfg.Archive != "" {
		cfg.Archive, cfg.KeepLocal = d.cfg.Archive, d.cfg.KeepLocal
	}
	if d.cfg.Stripe != nil {
		cfg.Stripe = []datadir.StripeConfig{*d.cfg.Stripe}
		cfg.Stripe[0].Tenant = d.Tenant
	}
	cfg.Certificates.ShareCA = false // a node that joins renews through the others
	if d.cfg.configure != nil {
		d.cfg.configure(i, cfg)
	}
	opt := Options{Clock: d.Clock, Logger: d.cfg.Logger, Version: d.cfg.Version, dev: d}
	if d.cfg.clocks != nil {
		opt.Clock = d.cfg.clocks[i]
	}
	if listeners != nil {
		opt.Listeners = listeners[i]
	}
	if d.cfg.edit != nil {
		d.cfg.edit(i, cfg, &opt)
	}
	s, err := New(*cfg, opt)
	// While a node was down, somebody's connection may have been given its port; that ends soon.
	for until := time.Now().Add(portWait); listeners == nil && errors.Is(err, syscall.EADDRINUSE) && time.Now().Before(until); s, err = New(*cfg, opt) {
		time.Sleep(100 * time.Millisecond)
	}
	if err != nil {
		return err
	}
	d.run(ctx, i, s)
	return nil
}

// run runs a server as node i until ctx ends or the node is stopped.
func (d *Dev) run(ctx context.Context, i int, s *Server) {
	ctx, stop := context.WithCancel(ctx)
	n := &devNode{server: s, stop: stop, done: make(chan struct{})}
	d.mu.Lock()
	if i < len(d.nodes) {
		d.nodes[i] = n
	} else {
		d.nodes = append(d.nodes, n)
	}
	d.mu.Unlock()
	// The goroutine ends with ctx; StopNode and Close wait for it.
	go func() {
		defer close(n.done)
		err := s.Run(ctx)
		for errors.Is(err, ErrRestart) {
			var again *Server
			if again, err = s.Restart(); err != nil {
				n.err = err
				return
			}
			s = again
			d.mu.Lock()
			n.server = s
			d.mu.Unlock()
			err = s.Run(ctx)
		}
		n.err = errors.Join(err, s.Close())
	}()
}

func (d *Dev) nodeIDs() ([]nhi.ID, error) {
	var ids []nhi.ID
	for _, dir := range d.dirs {
		k, _, err := keyfile.Read(filepath.Join(dir, datadir.NodeKeyFile), nil)
		if err != nil {
			return nil, err
		}
		ids = append(ids, k.ID)
	}
	return ids, nil
}

func (d *Dev) running() []*devNode {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.nodes)
}

// of returns the server of a node, which another takes the place of when the node takes over state.
func (d *Dev) of(n *devNode) *Server {
	d.mu.Lock()
	defer d.mu.Unlock()
	return n.server
}

// Servers are the nodes, running or stopped.
func (d *Dev) Servers() []*Server {
	var out []*Server
	for _, n := range d.running() {
		out = append(out, d.of(n))
	}
	return out
}

// Leader returns the position of the node that leads, -1 if none does.
func (d *Dev) Leader() int {
	for i, n := range d.running() {
		select {
		case <-n.done:
		default:
			if d.of(n).Leading() {
				return i
			}
		}
	}
	return -1
}

// StopNode stops one node in order and returns what its Run and Close returned.
func (d *Dev) StopNode(i int) error {
	n := d.running()[i]
	n.stop()
	<-n.done
	return n.err
}

// StartNode starts a stopped node again, on its addresses, and returns when it is ready.
func (d *Dev) StartNode(ctx context.Context, i int) error {
	if err := d.startNode(ctx, i, nil); err != nil {
		return err
	}
	n := d.running()[i]
	select {
	case <-d.of(n).Ready():
		return nil
	case <-n.done:
		return n.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Wait returns when some node has stopped, with its error.
func (d *Dev) Wait() error {
	done := make(chan error, len(d.running()))
	for _, n := range d.running() {
		go func() {
			<-n.done
			done <- n.err
		}()
	}
	return <-done
}

// Close stops all nodes at once and, where the directory is temporary, deletes it.
func (d *Dev) Close() error {
	var g errgroup.Group
	for _, n := range d.running() {
		n.stop()
		g.Go(func() error {
			<-n.done
			return n.err
		})
	}
	err := g.Wait()
	if d.temporary {
		err = errors.Join(err, os.RemoveAll(d.Dir))
	}
	return err
}

// unusedTenantSize is the longest log that a start leaves if it ends before the tenant's last setting.
const unusedTenantSize = 3

// makeTenant makes the tenant "demo": ids, authority key and read token are on disk before they are on the log, so that an
// interrupted start goes on where it was.
func (d *Dev) makeTenant(ctx context.Context) error {
	s := d.running()[0].server
	have, size, err := d.lookTenant(ctx, s)
	d.NewTenant = size <= unusedTenantSize
	if err != nil || size > 0 {
		return err
	}
	pk := d.AuthorityKey.Public()
	pop, err := registry.NewPossession(d.AuthorityKey, d.LedgerID, d.Tenant, d.Authority, registry.Authority)
	if err != nil {
		return err
	}
	create := &ledger.TenantCreateBody{
		Tenant: d.Tenant, Authority: d.Authority, Suite: pk.Suite(), Public: pk.Bytes(), Possession: pop, Zone: "UTC",
		ReadToken: sha256.Sum256([]byte(d.ReadToken)),
	}
	if !have {
		if err := d.submit(ctx, s, nhi.ID{}, d.AdminKey, d.Admin, ledger.KindTenantCreate, create); err != nil {
			return err
		}
	}
	reg, err := registry.NewRegistration(d.AuthorityKey, d.LedgerID, d.Tenant, d.Authority, registry.Authority)
	if err != nil {
		return err
	}
	return d.submit(ctx, s, d.Tenant, d.AuthorityKey, d.Authority, registry.KindRegister, reg)
}

// lookTenant says how far an earlier start has come: nothing is asked of the log twice.
func (d *Dev) lookTenant(ctx context.Context, s *Server) (have bool, size uint64, err error) {
	for {
		err = s.tenantRead(ctx, d.Tenant[:], cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(_ *ledger.Snapshot, _ ledger.Tenant, info *cretov1.ReadInfo) error {
			have, size = true, info.GetTreeSize()
			return nil
		})
		if err == nil {
			return have, size, nil
		}
		switch classify(err).Kind {
		case KindNotFound:
			return false, 0, nil
		case KindUnavailable:
			if err := ctxtime.Sleep(ctx, edge.RetryAfter); err != nil {
				return false, 0, err
			}
		default:
			return false, 0, err
		}
	}
}

func (d *Dev) tenantKeys() error {
	if err := os.MkdirAll(filepath.Join(d.Dir, "tenant"), 0o700); err != nil {
		return err
	}
	path := d.tenantFile("authority.key")
	k, _, err := keyfile.Read(path, nil)
	if errors.Is(err, fs.ErrNotExist) {
		token, _ := tokentext.NewRead()
		if err := datadir.ReplaceFile(d.tenantFile("read-token"), []byte(token+"\n"), 0o600); err != nil {
			return err
		}
		key, err := nhi.GenerateKey(rand.Reader)
		if err != nil {
			return err
		}
		k = keyfile.Key{Role: "authority", Suite: key.Public().Suite(), Seed: key.Seed()}
		if k.ID, err = nhi.NewID(rand.Reader); err != nil {
			return err
		}
		if k.Tenant, err = nhi.NewID(rand.Reader); err != nil {
			return err
		}
		if err := keyfile.WritePlain(path, k); err != nil {
			return err
		}
	} else if err != nil {
		return err
	}
	d.Tenant, d.Authority = k.Tenant, k.ID
	if d.AuthorityKey, err = k.Private(); err != nil {
		return err
	}
	token, err := os.ReadFile(d.tenantFile("read-token"))
	d.ReadToken = strings.TrimSpace(string(token))
	return err
}

// submit commits one event, again while leadership moves; what exists already is fine.
func (d *Dev) submit(ctx context.Context, s *Server, tenant nhi.ID, key nhi.Signer, agent nhi.ID, kind string, body interface{ Encode() ([]byte, error) }) error {
	raw, err := body.Encode()
	if err != nil {
		return err
	}
	e, err := newEvent(rand.Reader, d.LedgerID, tenant, kind, agent, d.Clock.Now().UnixNano(), raw)
	if err != nil {
		return err
	}
	for {
		rs, err := s.commit(ctx, tenant, key, e)
		switch {
		case errors.Is(err, edge.ErrUnavailable), errors.Is(err, edge.ErrPushback):
			if err := ctxtime.Sleep(ctx, edge.RetryAfter); err != nil {
				return err
			}
			continue
		case err != nil:
			return fmt.Errorf("%s: %w", kind, err)
		}
		r := rs[0]
		if (r.State == ledger.Sequenced || r.State == ledger.Duplicate) && (r.Outcome.Accepted() || r.Outcome == verify.OutcomeExists) {
			return nil
		}
		return fmt.Errorf("%s was refused: %s, %s (%s)", kind, r.State, r.Outcome, r.Reason)
	}
}

func (d *Dev) writeTrust() error {
	t, err := d.running()[0].server.Trust()
	if err != nil {
		return err
	}
	d.TrustFile = filepath.Join(d.Dir, "trust.txt")
	return datadir.ReplaceFile(d.TrustFile, t.Format(), 0o644)
}

// Ready describes the cluster.
func (d *Dev) Ready() (*ReadyFile, error) {
	nodes := d.running()
	id := nodes[0].server.identity
	spine, err := verify.ParseVKey(id.Genesis.LogKey)
	if err != nil {
		return nil, err
	}
	origin := verify.TenantOrigin(id.Genesis.Cluster, d.Tenant)
	vkey, err := verify.NewVKey(origin, verify.KeyEd25519, id.Keys.Log.Public().(ed25519.PublicKey))
	if err != nil {
		return nil, err
	}
	r := &ReadyFile{
		Tenant: d.Tenant.String(), ReadToken: d.ReadToken, AdminCert: d.AdminSVID.Cert, AdminKey: d.AdminSVID.Key, CA: d.AdminSVID.Bundle,
		Trust: d.TrustFile, Origin: origin, VKey: vkey.String(), SpineOrigin: spine.Name, SpineVKey: spine.String(), DataDir: d.Dir,
		PID: os.Getpid(), LedgerID: hex.EncodeToString(d.LedgerID[:]), Admin: d.Admin.String(), AdminSigner: d.adminKeyFile(),
		Authority: d.Authority.String(), AuthorityKey: d.tenantFile("authority.key"), Test: id.Genesis.Test,
	}
	for _, n := range nodes {
		r.GRPC = append(r.GRPC, d.of(n).GRPCAddr())
		r.APIURLs = append(r.APIURLs, d.of(n).APIURL())
		r.Nodes = append(r.Nodes, d.of(n).ID().String())
		r.Metrics = append(r.Metrics, "http://"+d.of(n).MetricsAddr())
		r.Sockets = append(r.Sockets, d.of(n).AdminSocket())
	}
	url := nodes[0].server.ReadURL()
	r.API, r.ConsoleURL = nodes[0].server.APIURL(), nodes[0].server.ConsoleURL()
	r.TenantURL, r.SpineURL = url+"/t/"+r.Tenant, url+"/spine"
	return r, nil
}
