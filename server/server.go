package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/names/nameapi"
	"github.com/creto-systems/creto/access/workloadapi"
	"github.com/creto-systems/creto/billing/cost"
	"github.com/creto-systems/creto/billing/invoiceapi"
	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/audit"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/ledger/transfer"
	"github.com/creto-systems/creto/ledger/witness"
	"github.com/creto-systems/creto/messaging/messageapi"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/notify"
	"github.com/creto-systems/creto/ops/alerts"
	"github.com/creto-systems/creto/ops/archive"
	"github.com/creto-systems/creto/ops/certs"
	"github.com/creto-systems/creto/ops/keks"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/sandbox/sandboxapi"
	"github.com/creto-systems/creto/sandbox/workstore"
	"github.com/creto-systems/creto/server/admission"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/domains"
	"github.com/creto-systems/creto/server/internal/logkeys"
	"github.com/creto-systems/creto/server/timekeeper"
)

// Times of a server's life.
const (
	dutyInterval  = 250 * time.Millisecond // how often the leader looks for due timers and membership changes
	drainTimeout  = 3 * time.Second        // calls under way have this long when the server stops
	handTimeout   = 2 * time.Second        // for handing over the leadership when the server stops
	exitGrace     = 5 * time.Second        // a node that must stop has this long before Options.Exit
	proposeWait   = 5 * time.Second        // for a command of the leader's own duties
	healthService = ""                     // the whole server, in gRPC health
)

// Options are what a server gets from its process.
type Options struct {
	Clock      timekeeper.Clock      // default SystemClock, or, where the genesis says test, a TestClock
	Logger     *slog.Logger          // default: what Config.Log says, to standard error
	Registerer prometheus.Registerer // default: a registry of the server's own
	Gatherer   prometheus.Gatherer   // serves /metrics; default: the registry of the server's own
	Version    string                // of the binary
	Level      uint32                // highest feature level that it knows; default: ledger.SupportedLevel
	// Exit ends the process with a code. It is called when the node must stop for good and Run has not returned within
	// exitGrace, because a disk hangs. nil: nothing is called.
	Exit func(code int)
	// Listeners that are open already, used instead of the configured addresses; they belong to the server.
	Listeners Listeners
	// Inference is the gateway that Config.Inference describes. The caller runs it.
	Inference InferenceGateway
	// Upstreams, if set, connects the gateways with the ledger's lists of providers and MCP servers.
	Upstreams *Upstreams
	// SetupDigestKey is set if `creto setup` has written the settings. The admins of the gateway's tenant
	// can then run setup with their logins, and get the key that it returns.
	SetupDigestKey func() ([]byte, error)
	// Reload makes the node read its gateways' files and its api_tls certificate again.
	Reload <-chan os.Signal

	// dev is the development cluster that the node belongs to, if any.
	dev *Dev
	// drains is kept across Restart, so that a drained node stays drained.
	drains *admission.Drain
	// started is set by each New.
	started time.Time
	// loaded is set by the first New.
	loaded *loadedConfig
	// transferStage is told as each stage of a transfer of state ends, and an error of it ends the process there, as far as a test can.
	transferStage func(stage string) error
	// editLedger changes how the ledger is opened, for tests in which its disk fails.
	editLedger func(*ledger.Config)
	// editAudit lets tests stall the signature audit.
	editAudit func(*audit.Config)
	// serveEveryLevel lets tests write the history of a cluster from an earlier release.
	serveEveryLevel bool
}

// Listeners are open listeners; nil ones are opened from the configuration.
type Listeners struct {
	Peer, GRPC, Read, API, Metrics net.Listener
}

// ExitError says that a node stopped for good: its process exits with Code (consensus.ExitStorage and its neighbours).
type ExitError struct {
	Code int
	Err  error
}

func (e *ExitError) Error() string { return fmt.Sprintf("node has stopped: %v", e.Err) }

// Unwrap returns the cause.
func (e *ExitError) Unwrap() error { return e.Err }

// Server is one node. Run serves; Close releases everything. Its other methods are safe for concurrent use.
type Server struct {
	cfg          datadir.Config
	opt          Options
	log          *slog.Logger
	clock        timekeeper.Clock
	identity     *datadir.Identity
	source       *spiffe.Source
	workload     *spiffe.Workload // nil: the SVID is in files
	certs        *certs.Keeper    // nil with a Workload API
	apiCert      *certs.KeyPair   // nil without api_tls
	sandboxTrust certs.Reports
	book         *book
	conns        *conns
	standing     *standing

	ledger    *ledger.Log
	levelGate *levelGate
	keys      *keks.Ring
	views     *views
	machine   *stateMachine
	raft      *consensus.Node
	published *publishLedger
	publisher *publish.Publisher
	policy    *witness.Policy    // nil without witnesses
	witness   *witness.Submitter // nil without witnesses
	audit     *audit.Auditor
	pool      *nhi.VerifyPool
	edge      *edge.Edge
	domains   *domains.Domains
	metrics   *metrics
	time      *timekeeper.Keeper
	anchors   *timekeeper.Anchors
	stripe    map[nhi.ID]billed // by tenant
	channels  *notify.Service
	workloads *workloadapi.Service
	sandboxes *sandboxapi.Service
	runWork   *workstore.Store
	messages  *messageapi.Service
	invoices  invoiceapi.Server
	names     *nameapi.Service

	usageBatches *usageBatches
	outbox       *outbox.Worker
	disk         dataDisk
	archiver     *archive.Archiver // nil without an archive
	alerts       *alerts.Watcher   // nil without mail

	remoteBackups *remoteBackups
	history       keyHistory
	logKeys       *logkeys.Ring

	gate         *authn.Gate
	tokens       *authn.Tokens
	adminsIntact func() bool // no command lost in a crash could have restricted an admin

	listeners Listeners
	addresses datadir.ListenConfig // where it listens, ports filled in
	admin     net.Listener         // nil if switched off
	grpc      *grpc.Server
	local     *grpc.Server // on the admin socket
	health    *health.Server
	limiter   *admission.Limiter
	logged    loggedLimits
	surveyed  survey
	sink      *consensus.LogQueue
	tail      *logTail // the newest records of the log
	read      *http.Server
	metricsS  *http.Server
	api       *api // nil without its listener

	probes struct { // empty without listen.health
		listener net.Listener
		server   *http.Server
	}

	ready    chan struct{}
	stopping chan struct{} // closed when the server begins to end
	wake     chan struct{} // capacity 1: the leader's duties are due now
	fatal    chan *ExitError
	cause    atomic.Pointer[ExitError] // the first of fatal
	serving  atomic.Bool               // knows a leader that takes writes
	mixed    atomic.Bool               // is told otherwise of leap seconds than the voters
	stopOnce sync.Once
	closed   sync.Once
	closeErr error

	equivocations atomic.Int64 // voters against which there is evidence
	auditBehind   atomic.Bool  // the state of auditLimit: the signature audit lags by more than limits.audit_lag

	clockChange  sync.Mutex // one SetClock call at a time
	memberChange sync.Mutex // on the leader: one change of membership or of the active level at a time

	pins     *transfer.Pins
	fetcher  *transfer.Fetcher
	restart  chan struct{} // capacity 1: received state or a rotated key awaits the next start
	tookOver time.Time     // when this process took over state; zero if it did not
	unproven atomic.Bool   // this node's state was taken over and is not confirmed yet
	giver    nhi.ID        // of that state; zero if it is not known
	drains   *admission.Drain
	damage   sync.Once
	opened   atomic.Pointer[ledger.Log] // ledger, for whoever may be called while it is opened
	stable   stability
}

// New opens a node: it reads its directory, opens its stores, listens and joins the network. It serves nobody before Run.
// Close must be called in the end, also after an error of Run.
func New(cfg datadir.Config, opt Options) (_ *Server, err error) {
	cfg.EnsureDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if opt.Level == 0 {
		opt.Level = ledger.SupportedLevel
	}
	opt.started = time.Now()
	s := &Server{
		cfg: cfg, opt: opt, log: opt.Logger, clock: opt.Clock, listeners: opt.Listeners,
		ready: make(chan struct{}), stopping: make(chan struct{}), wake: make(chan struct{}, 1), fatal: make(chan *ExitError, 1),
		restart: make(chan struct{}, 1), drains: cmp.Or(opt.drains, admission.NewDrain()),
	}
	if s.clock == nil {
		s.clock = timekeeper.SystemClock{MaxError: cfg.Time.MaxError}
	}
	if s.log == nil {
		s.log = cfg.NewLogger(os.Stderr)
	}
	// Whoever reads the records may hang: that must hold up no answer, and not the end of a node that must stop.
	handler, tail := keepTail(s.log.Handler())
	s.tail = tail
	s.sink = consensus.NewLogQueue(handler)
	s.log = slog.New(s.sink)
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("start node: %w", err), s.Close())
		}
	}()
	if err := s.open(); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *Server) open() error {
	var err error
	if s.identity, err = s.cfg.LoadIdentity(); err != nil {
		return err
	}
	s.log = s.log.With("node", s.identity.ID.String())
	if s.opt.Clock == nil && s.identity.Genesis.Test {
		s.clock = new(timekeeper.TestClock) // what creto init --test promises
	}
	// This precedes the certificates, which a restore with a wrong clock has also dated in the future.
	if err := s.cfg.ConfirmRestoreTime(s.opt.started); err != nil {
		return err
	}
	// Certificates live by the machine's time, also where the ledger's clock is moved by hand.
	if err := s.openSource(); err != nil {
		return err
	}
	if err := s.openAPICertificate(); err != nil {
		return err
	}
	if err := os.MkdirAll(s.cfg.Path(datadir.LocalDir), 0o700); err != nil {
		return fmt.Errorf("create directory: %w", err)
	}
	if s.book, err = openBook(s.cfg.Path(datadir.BookFile), s.cfg.Peers); err != nil {
		return err
	}
	if err := s.takeOver(); err != nil {
		return err
	}
	if err := s.loadProof(); err != nil {
		return err
	}
	if err := s.listen(); err != nil {
		return err
	}
	s.conns = &conns{
		source: s.source, trustDomain: s.identity.Genesis.TrustDomain, own: s.GRPCAddr(), book: s.book, byID: make(map[nhi.ID]conn),
	}
	s.domains = domains.New()
	s.domains.Rollups = cost.NewRollups(s.cfg.Path(datadir.RollupsDir), s.log)
	skips, err := datadir.Skips(s.cfg.DataDir)
	if err != nil {
		return err
	}
	cfg := ledger.Config{
		Dir: s.cfg.Path(datadir.StateDir), Kinds: s.domains.Kinds(), Logger: s.log, Tree: domains.Tree, Stopped: domains.Stopped, Level: s.opt.Level,
		Damaged: s.stateDamaged, Failed: s.stateFailed, Skips: skips, LazySignatures: true,
		Copies: func(ctx context.Context) error { return s.pins.Outdate(ctx) }, // nothing is purged before the pins are open
	}
	var objects bucket.Bucket
	var reader *archive.Reader
	if s.cfg.Archive != "" {
		if objects, err = bucket.Open(s.cfg.Archive); err != nil {
			return err
		}
		reader = archive.NewReader(context.Background(), objects)
		cfg.Archive = reader
	}
	if s.opt.editLedger != nil {
		s.opt.editLedger(&cfg)
	}
	s.ledger, err = ledger.Open(cfg)
	if err != nil {
		return err
	}
	s.opened.Store(s.ledger)
	s.levelGate = &levelGate{log: s.ledger, barrier: s.barrier}
	s.levelGate.open.Store(s.opt.serveEveryLevel)
	if objects != nil {
		s.archiver = archive.New(archive.Config{
			Log: s.ledger, Cluster: archiveCluster{s}, Bucket: objects, Reader: reader, Logger: s.log,
			KeepLocal: s.cfg.KeepLocal, KeepSignatures: s.cfg.KeepSignatures,
		})
	}
	if g, raw, err := s.ledger.Genesis(); err == nil && string(raw) != string(s.identity.Raw) {
		return fmt.Errorf("the state store belongs to ledger %x (cluster %q), but the directory's genesis belongs to %x", ledger.LedgerID(raw), g.Cluster, s.identity.LedgerID)
	}
	if err := s.openLogKeys(); err != nil {
		return err
	}
	s.keys = new(keks.Ring)
	if s.keys.Ring, err = keyring.New(s.ledger.CurrentKEK, s.identity.KEKs...); err != nil {
		return err
	}
	s.views = &views{log: s.ledger}
	s.names = newNameService(s)
	s.time, err = timekeeper.New(timekeeper.Config{
		Node: s.identity.ID, Key: s.identity.Key, LedgerID: s.identity.LedgerID, Test: s.identity.Genesis.Test, LeapSteps: s.cfg.Time.Leap == datadir.LeapStep,
		Clock: s.clock, Ledger: s.ledger, Random: rand.Reader, Logger: s.log, Ask: s.askClock,
		Propose: func(data []byte) timekeeper.Wait { return proposer{s.raft}.Propose(data) },
		Dissent: func(ctx context.Context, b *ledger.DissentBody) error { return s.act(ctx, ledger.KindDissent, b) },
	})
	if err != nil {
		return err
	}
	if s.anchors, err = s.openAnchors(); err != nil {
		return err
	}
	s.metrics = newMetrics(s)
	s.machine = &stateMachine{log: s.ledger, views: s.views, certified: s.time.Applied, outbox: s.domains.Outbox}
	s.published = &publishLedger{log: s.ledger, machine: s.machine, cluster: s.identity.Genesis.Cluster}
	if err := s.published.restore(); err != nil {
		return err
	}
	if err := s.openConsensus(); err != nil {
		return err
	}
	s.openCredentials()
	if err := s.openWitness(); err != nil {
		return err
	}
	s.publisher, err = publish.New(publish.Config{
		Cluster: s.identity.Genesis.Cluster, Node: s.identity.ID, Keys: s.identity.Keys, Dir: s.cfg.Path(datadir.LocalDir + "/publish"),
		Ledger: s.published, Sealer: sealer{s}, Peers: s.peers, Now: s.clock.Now, Logger: s.log,
		Hold:     s.holdUp,
		Unproven: s.unproven.Load,
		LogKeys:  s.logKeys.Signing,
	})
	if err != nil {
		return diverged(err)
	}
	if err := s.openTransfer(); err != nil {
		return err
	}
	if err := s.openAudit(); err != nil {
		return err
	}
	s.pool = nhi.NewVerifyPool(0)
	s.invoices = s.newInvoiceService()
	s.edge = edge.New(edge.Config{
		State: edgeState{s.ledger, s.views}, Proposer: timedProposer{proposer{s.raft}, s.time}, Forwarder: s, KEK: s.keys,
		Authorizer: s.domains.AuthorizerWith(func() bool { return s.remoteBackups.superseded() }),
		Pricer:     s.domains.Pricer(func(name string) bool { _, ok := s.ledger.Kind(name); return ok }),
		Random:     rand.Reader, Workers: s.pool, Now: s.now, Node: s.identity.ID, NodeKey: s.identity.Key,
		LedgerID: func() nhi.Digest { return s.identity.LedgerID }, Logger: s.log, Screen: s.invoices.Screen,
		Prepare: func(ctx context.Context, ev *nhi.Event) {
			if ev.Kind == oversightkind.Publish {
				newVoidLeader(s).BeforePublish(ctx, ev.Tenant)
			}
		},
		Waited: func(d time.Duration) { s.metrics.waited.Observe(d.Seconds()) },
	})
	s.openStripe()
	upstreamHost{s}.open()
	if err := s.openChannels(); err != nil {
		return err
	}
	s.openWorkloads()
	if err := s.openBackups(); err != nil {
		return err
	}
	if err := s.register(); err != nil {
		return err
	}
	return s.metrics.register()
}

// openConsensus opens the Raft node. A node without a Raft log starts only where its directory says that it never had one.
func (s *Server) openConsensus() error {
	has, err := consensus.HasState(s.cfg.DataDir)
	if consensus.Unreadable(err) {
		return explainLostLog(s.ledger, s.identity.ID, s.cfg.DataDir, err)
	} else if err != nil {
		return err
	}
	marker := s.cfg.Path(datadir.FirstStartFile)
	start, merr := os.ReadFile(marker)
	if merr != nil && !errors.Is(merr, os.ErrNotExist) {
		return fmt.Errorf("read first-start marker: %w", merr)
	}
	var bootstrap []consensus.Server
	join := false
	switch {
	case has:
	case merr != nil:
		return explainLostLog(s.ledger, s.identity.ID, s.cfg.DataDir, errors.New("this node's Raft log is gone"))
	case string(start) == datadir.FirstBootstrap && s.identity.Founder:
		for _, n := range s.identity.Genesis.Nodes {
			bootstrap = append(bootstrap, consensus.Server{ID: n.ID.String(), Addr: n.Address, Voter: true})
		}
	case string(start) == datadir.FirstJoin:
		join = true
	case string(start) == datadir.FirstRestore:
		return datadir.ErrUnfinished
	default:
		return fmt.Errorf("first-start marker %q does not match this node", start)
	}
	peerTLS := spiffe.AllowRoles(s.identity.Genesis.TrustDomain, spiffe.RoleNode)
	s.standing = &standing{source: s.source, conns: make(map[net.Conn]*standingConn)}
	lis := s.standing.listen(s.listeners.Peer)
	s.listeners.Peer = nil // belongs to consensus from here on
	s.raft, err = consensus.Open(consensus.Config{
		NodeID: s.identity.ID.String(), DataDir: s.cfg.DataDir, Listener: lis, AdvertiseAddr: s.cfg.Advertise.Peer, Resolve: s.book.resolve,
		ServerTLS: s.standing.config(spiffe.ServerTLS(s.source, peerTLS, true)), ClientTLS: spiffe.ClientTLS(s.source, peerTLS), PeerID: peerID,
		StateMachine: s.machine, Logger: s.log, Registerer: s.metrics.registerer, Bootstrap: bootstrap, Join: join,
		Heartbeat: s.cfg.Raft.Heartbeat, Election: s.cfg.Raft.Election, LeaderLease: s.cfg.Raft.LeaderLease, Fatal: s.onFatal,
		MinFreePercent: s.cfg.Disk.MinFreePercent, Ballast: s.cfg.Disk.BallastBytes,
		KeepLogBytes: s.cfg.RaftLog.KeepBytes, MaxLogBytes: s.cfg.RaftLog.MaxBytes, KeepLogTime: s.cfg.RaftLog.KeepFor,
		TruncateInterval: s.cfg.RaftLog.Interval, SegmentBytes: s.cfg.RaftLog.FileBytes, LogAge: s.logAge,
		Giving: func() bool { return s.pins.Giving() }, GrowLog: s.cfg.RaftLog.MayGrow(), // the pins are open before consensus runs
	})
	if consensus.Damaged(err) {
		return explainLostLog(s.ledger, s.identity.ID, s.cfg.DataDir, err)
	} else if err != nil {
		return err
	}
	// If we crash before this line, the marker is found beside a log and removed at the next start.
	if merr == nil {
		if err := os.Remove(marker); err != nil {
			return fmt.Errorf("remove first-start marker: %w", err)
		}
	}
	return nil
}

// onFatal is told that this node must stop for good. The first word holds: what stops because of it has codes of its own.
func (s *Server) onFatal(code int, err error) {
	s.log.Error("node must stop", "code", code, "err", err)
	e := &ExitError{Code: code, Err: err}
	if !s.cause.CompareAndSwap(nil, e) {
		return // it stops already
	}
	s.fatal <- e
	if s.opt.Exit != nil {
		time.AfterFunc(exitGrace, func() { s.opt.Exit(code) })
	}
}

// logAge is after how long the admins have promised that the Raft log is gone; 0 while there is no ledger.
func (s *Server) logAge() time.Duration {
	snap, err := s.ledger.Read()
	if err != nil {
		return 0
	}
	terms, err := snap.Terms()
	if err := errors.Join(err, snap.Close()); err != nil {
		s.log.Warn("how long the Raft log may be kept cannot be read", "err", err)
		return 0
	}
	return time.Duration(terms.LogDays) * 24 * time.Hour
}

func (s *Server) now() int64 { return s.clock.Now().UnixNano() }

// Logger returns a logger that never blocks and writes to the one of Options, while Run runs and when Close is called.
func (s *Server) Logger() *slog.Logger { return s.log }

// Ready is closed once this node knows a leader that takes writes and has applied the genesis itself.
func (s *Server) Ready() <-chan struct{} { return s.ready }

// Alive returns once the state and consensus have answered: a process that hangs does not return.
func (s *Server) Alive() {
	_, _ = s.ledger.LedgerID() // whether there is one yet does not matter
	s.raft.State()
}

// ID is the node's id.
func (s *Server) ID() nhi.ID { return s.identity.ID }

// LedgerID names the ledger the node belongs to.
func (s *Server) LedgerID() nhi.Digest { return s.identity.LedgerID }

// Leading says whether this node leads and takes writes.
func (s *Server) Leading() bool { return s.raft.Leading() }

// PeerAddr is the address of the Raft listener.
func (s *Server) PeerAddr() string { return s.raft.Addr() }

// GRPCAddr is the address at which others reach the gRPC listener.
func (s *Server) GRPCAddr() string {
	if s.cfg.Advertise.GRPC != "" {
		return s.cfg.Advertise.GRPC
	}
	return s.addresses.GRPC
}

// MetricsAddr is the address of the metrics listener, empty without one.
func (s *Server) MetricsAddr() string {
	return s.addresses.Metrics
}

// AdminSocket is the path of the admin socket, empty without one.
func (s *Server) AdminSocket() string {
	if s.admin == nil {
		return ""
	}
	return s.admin.Addr().String()
}

// APIURL is the URL prefix of the api listener, empty without one.
func (s *Server) APIURL() string {
	switch {
	case s.addresses.API == "":
		return ""
	case s.cfg.PlainAPI:
		return "http://" + s.addresses.API
	}
	return "https://" + s.addresses.API
}

// ReadURL is the URL prefix of the read listener, empty without one.
func (s *Server) ReadURL() string {
	switch {
	case s.cfg.Advertise.Read != "":
		return s.cfg.Advertise.Read
	case s.addresses.Read == "":
		return ""
	case s.cfg.PlainRead:
		return "http://" + s.addresses.Read
	}
	return "https://" + s.addresses.Read
}

// peerID is the identity of a peer's certificate in consensus: the text of its node id.
func peerID(cs tlsState) (string, error) {
	p, err := spiffe.PeerPrincipal(cs)
	if err != nil {
		return "", err
	}
	if !p.System || p.Role != spiffe.RoleNode {
		return "", fmt.Errorf("%w: %s is not a node", spiffe.ErrNotAuthorized, p)
	}
	return p.ID.String(), nil
}
