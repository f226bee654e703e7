package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/hook"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/delivery"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/daemon/secrets"
	"github.com/creto-systems/creto/sandbox/egress"
	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	// observeInterval is how often memory is measured.
	observeInterval = time.Second
	// reportWait is how long a call on an ended sandbox waits for the ledger to know of the end.
	reportWait = 2 * time.Second
)

// A session is one sandbox, from its allocation to its final sample.
type session struct {
	*kind.Assignment
	node     *Node
	log      *slog.Logger
	template *template // nil if the node does not have it
	placed   bool      // it counts toward the capacity; guarded by the node's mutex

	// alive is canceled with an *ending. unlist says that the ledger has closed the sandbox.
	alive  context.Context
	cancel context.CancelCauseFunc
	unlist context.CancelFunc
	settle func() // lets the pools refill

	ready     chan struct{} // closed when the sandbox serves calls
	destroyed chan struct{} // closed when it has no instance any more
	reported  chan struct{} // closed when the node has nothing more to commit
	flush     chan struct{} // asks for an early sample

	// Set before ready is closed.
	instance *instance
	env      []string
	lease    *time.Timer

	actionToken *secrets.Secret
	actions     *runActions             // nil unless the sandbox is a run
	delivery    *delivery.Run           // likewise
	work        *runWork                // likewise
	program     atomic.Pointer[process] // a run's last command before FinishRun
	transfers   transfers
	abandoned   sync.Once // ends a run whose person is about to lose their access

	variables variables
	processes processTable
	starting  sync.RWMutex // read-locked while a command starts, so that the final sample has it

	mu       sync.Mutex
	policy   *egress.Policy
	facts    *cretov1.SandboxAssignment
	egress   *egress.Session
	meter    *meter // nil until the receipt is committed
	commands []nhi.Digest
	failure  string      // why the run has failed, according to its command
	calls    int         // calls in progress, and running commands other than daemons
	idle     *time.Timer // nil without an idle timeout
}

// newSession returns a session, and the context for its events.
func (n *Node) newSession(ctx context.Context, a *kind.Assignment) (*session, context.Context) {
	s := &session{
		Assignment: a, node: n, log: n.Log.With("sandbox", a.Claim), ready: make(chan struct{}),
		destroyed: make(chan struct{}), reported: make(chan struct{}), flush: make(chan struct{}, 1),
	}
	s.alive, s.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	s.settle = sync.OnceFunc(n.claimSettled)
	s.actionToken = s.newActionToken()
	if kind.IsRun(a.Secrets) {
		s.actions = newRunActions(s)
		s.delivery = delivery.New(s.alive, delivery.Config{
			Claim: a.Claim, Template: a.Template, Agent: a.Agent, Sandbox: runSandbox{s}, Actions: s.actions.checker,
		})
		s.work = newRunWork(s)
	}
	ctx, s.unlist = context.WithCancel(ctx)
	return s, ctx
}

// end stops the sandbox, and cuts its network before it returns. The first reason counts.
func (s *session) end(reason kind.End, detail string) {
	s.cancel(&ending{reason, detail})
	s.mu.Lock()
	network := s.egress
	s.mu.Unlock()
	if network != nil {
		network.Close()
	}
}

// ending returns nil while the sandbox runs.
func (s *session) ending() *ending {
	e, _ := errors.AsType[*ending](context.Cause(s.alive))
	return e
}

// update applies the ledger's latest state. Calls are serialized by the node's mutex.
func (s *session) update(policy *egress.Policy, facts *cretov1.SandboxAssignment) {
	if stop := kind.End(facts.GetStop()); stop == kind.EndIdle && facts.GetPrincipalType() != "" {
		// A stop that comes with the facts for policy lets the run push first, so its egress stays open.
		facts = proto.CloneOf(facts)
		facts.Stop = ""
		s.abandoned.Do(func() { go s.endIdle() })
	} else if stop != "" {
		if !stop.Valid() { // from a newer server
			stop = kind.EndKilled
		}
		s.end(stop, "")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.policy, s.facts = policy, facts
	if s.egress != nil {
		s.egress.Update(policy, facts)
	}
}

// run runs the sandbox, and commits its events until it has ended or ctx ends.
func (s *session) run(ctx context.Context) {
	defer close(s.reported)
	if err := s.start(ctx); err != nil {
		s.end(kind.EndStartFailed, err.Error())
	}
	time.AfterFunc(firstCommandWait, s.settle)
	go func() {
		s.supervise()
		if s.work != nil {
			s.work.saveAtEnd()
		}
		s.destroy()
	}()
	if s.meter != nil {
		err := s.commitSamples(ctx)
		if err == nil {
			return
		}
		s.end(kind.EndNodeLost, err.Error())
		if ctx.Err() == nil {
			s.log.Warn("sample refused", "err", err)
		}
	}
	<-s.destroyed
	s.commitUnmeasured(ctx)
}

// start takes an instance and binds it. Every step is on the path from a claim to its first byte.
func (s *session) start(ctx context.Context) (err error) {
	if err := context.Cause(s.alive); err != nil {
		return err
	}
	t := s.template
	if t == nil {
		return fmt.Errorf("template %q was replaced or removed; create the sandbox again", s.Template)
	}
	if err := s.openEgress(); err != nil {
		return err
	}
	var warm bool
	if s.instance, warm, err = s.node.acquire(s); err != nil {
		return err
	}
	// Secrets must wait for the receipt. Other files are written while it is being committed.
	deliver := sync.OnceValue(s.deliverFiles)
	if len(s.Secrets) == 0 {
		go deliver()
	}
	if err := s.bind(ctx, t, warm); err != nil {
		return err
	}
	if err := deliver(); err != nil {
		return err
	}
	s.env = slices.Concat(t.image.Rootfs.Env, []string{"HOME=" + guest.Home}, s.egress.Env())
	s.instance.guest.ServeNetwork(s.egress)
	if s.Idle > 0 {
		s.mu.Lock()
		s.idle = time.AfterFunc(time.Duration(s.Idle), s.endIdle)
		s.mu.Unlock()
	}
	close(s.ready)
	s.log.Info("sandbox started", "template", s.Template, "agent", s.Agent.String(), "warm", warm, "instance", s.instance.name)
	return nil
}

// openEgress fails before the binding if the sandbox may not have its secrets or its network.
func (s *session) openEgress() (err error) {
	n := s.node
	hooks := egress.Hooks{
		Flush: s.sampleSoon, Approve: s.approveEgress,
		IssueToken: func(ctx context.Context) ([]byte, error) { return s.issueToken(ctx, false) },
	}
	if s.actions != nil {
		hooks.Actions, hooks.ToolHook = s.actions.checker, hook.NewServer(s.actions.checker)
		hooks.Pushes, hooks.LFS = s.delivery, s.delivery
		hooks.ActionToken = s.actionToken.Value
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// Only end closes it, so that open connections are recorded as cut.
	s.egress, err = n.gateway.Open(context.WithoutCancel(s.alive), s.Assignment, s.policy, s.facts, hooks)
	return err
}

func (s *session) deliverFiles() error {
	files, err := s.egress.Files(s.alive)
	if err != nil {
		return err
	}
	for _, f := range files {
		if err := s.instance.guest.WriteFile(s.alive, f.Path, 0, f.Data, 0o600); err != nil {
			return err
		}
		if f.TTL > 0 {
			go s.expireFile(f.Path, f.TTL)
		}
	}
	return nil
}

// expireFile empties a secret's file. A failure is ignored, because code in the sandbox can always
// keep a copy.
func (s *session) expireFile(path string, ttl time.Duration) {
	if ctxtime.Sleep(s.alive, ttl) == nil {
		_ = s.instance.guest.WriteFile(s.alive, path, 0, nil, 0o600)
	}
}

// bind commits the receipt, and starts the lease and the meter.
func (s *session) bind(ctx context.Context, t *template, warm bool) error {
	n := s.node
	receipt := kind.NewReceipt(n.Ledger, n.Tenant, s.Assignment)
	receipt.Instance, receipt.Warm, receipt.Runtime = s.instance.nonce, warm, s.instance.Runtime()
	receipt.Provenance = t.image.Provenance
	source, err := n.evidenceFor(t.body)
	if err != nil {
		return err
	}
	if receipt.Evidence, err = source.Collect(s.alive, receipt); err != nil {
		return err
	}
	if err := receipt.Satisfies(t.body); err != nil {
		return fmt.Errorf("the node cannot meet the template's requirements: %w", err)
	}
	body, err := receipt.Sign(ctx, n.Key)
	if err != nil {
		return err
	}
	if err := context.Cause(s.alive); err != nil {
		return err
	}
	lease := n.Config.Lease
	lapsed := fmt.Sprintf("the node could not reach the ledger for %s", lease)
	s.lease = time.AfterFunc(lease, func() { s.end(kind.EndNodeLost, lapsed) })
	// A stop does not interrupt the commit: its result says whether there is usage to report.
	ctx, cancel := context.WithTimeout(ctx, lease)
	defer cancel()
	if err := n.commit(ctx, kind.Bind, s.Account, body); err != nil {
		return err
	}
	s.meter = newMeter(s.Resources, time.Now(), s.instance.Usage())
	return nil
}

// supervise measures the instance until the sandbox ends.
func (s *session) supervise() {
	if s.meter == nil {
		return
	}
	tick := time.NewTicker(observeInterval)
	defer tick.Stop()
	for s.alive.Err() == nil {
		select {
		case <-tick.C:
		case <-s.alive.Done():
		case <-s.instance.lost:
			s.end(s.instance.cause())
		}
		s.observe()
	}
}

func (s *session) observe() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.meter.observe(time.Now(), s.instance.Usage())
}

// destroy releases everything that an ended sandbox holds.
func (s *session) destroy() {
	end := s.ending()
	s.end(end.reason, end.detail) // another caller of end may still be cutting the network
	s.mu.Lock()
	for _, timer := range []*time.Timer{s.lease, s.idle} {
		if timer != nil {
			timer.Stop()
		}
	}
	s.mu.Unlock()
	s.starting.Lock()
	defer s.starting.Unlock()
	if s.instance != nil {
		s.node.destroy(s.alive, s.instance)
	}
	if s.actions != nil {
		s.actions.close(s.alive)
	}
	s.log.Info("sandbox ended", "reason", end.reason, "detail", end.detail)
	close(s.destroyed)
	s.node.notify()
}

// enter waits until the sandbox serves calls, and holds off its idle timeout until leave is called.
// It succeeds for an ended sandbox, whose output can still be read.
func (s *session) enter(ctx context.Context) (leave func(), err error) {
	select {
	case <-s.ready:
	case <-s.alive.Done():
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	s.countCalls(1)
	return func() { s.countCalls(-1) }, nil
}

func (s *session) countCalls(delta int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch s.calls += delta; {
	case s.idle == nil:
	case s.calls > 0:
		s.idle.Stop()
	case s.alive.Err() == nil:
		s.idle.Reset(time.Duration(s.Idle))
	}
}

// endError waits for the end of a sandbox whose channel has closed, and returns its reason.
func (s *session) endError(ctx context.Context) error {
	select {
	case <-s.alive.Done():
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case <-s.reported:
	case <-time.After(reportWait):
	case <-ctx.Done():
	}
	return s.ending().status(s.Claim)
}
