package egress

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/oversight/mcpgate"
	"github.com/creto-systems/creto/oversight/toolcheck"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/egress/target"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Limits of one sandbox.
const (
	MaxConnections = 256
	MaxRequests    = 256 // in progress on inspected connections
)

// Paths inside a sandbox.
const (
	CABundle   = "/run/creto/ca.pem"
	SecretsDir = "/run/creto/secrets"
)

// caVariables name the CA bundle for common clients.
var caVariables = []string{
	"AWS_CA_BUNDLE", "CARGO_HTTP_CAINFO", "CURL_CA_BUNDLE", "DENO_CERT", "GIT_SSL_CAINFO", "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH",
	"NODE_EXTRA_CA_CERTS", "NPM_CONFIG_CAFILE", "PIP_CERT", "REQUESTS_CA_BUNDLE", "SSL_CERT_FILE",
}

// Hooks connect a Session to the ledger. Each can be nil.
type Hooks struct {
	// Approve sets the request's tenant and calls ApproveEgress.
	Approve func(context.Context, *cretov1.ApproveEgressRequest) (*cretov1.ApproveEgressResponse, error)
	// Flush asks for a sample soon, because traffic would otherwise have to wait for one. It runs in
	// its own goroutine, at most once between two calls of Take, and must not block.
	Flush func()
	// IssueToken returns a new token for the model calls of the sandbox's agent.
	IssueToken func(context.Context) ([]byte, error)

	// Actions requests and reports the actions of a run, and ToolHook serves runspec.HookHost. Other
	// sandboxes have neither.
	Actions  *toolcheck.Checker
	ToolHook http.Handler
	// ActionToken returns the token of Actions, with which a run calls MCP servers.
	ActionToken func(context.Context) ([]byte, error)
	// Pushes follows a run's pushes.
	Pushes PushWatcher
	// LFS sends a run's objects in Git LFS. Without it, the run can upload none.
	LFS LFSSender
}

// A Session is the network of one sandbox. It is safe for concurrent use.
type Session struct {
	gateway    *Gateway
	assignment *kind.Assignment
	hooks      Hooks
	ctx        context.Context
	cancel     context.CancelFunc
	meter      *meter
	ca         func() (*authority, error)
	secrets    []*lease
	created    sync.Map // the branches below agent/ that a server has created for this run
	sources    sync.Map // each other *repository that the run has fetched with a secret
	denied     sync.Map // the error of each push that a person has denied, by the digest of its arguments

	repository atomic.Pointer[repository] // that the run has cloned
	finishing  atomic.Bool                // the run's program has ended

	servers   []mcpgate.Server // of the MCP gateway; set by Files
	connected sync.Map         // the client's names for those that it has called

	connections, requests atomic.Int32
	rules                 atomic.Pointer[rules]

	mu      sync.Mutex // also serializes changes of rules
	watches map[*watch]struct{}
	asking  map[endpoint]*pendingApproval
}

// Open starts the session of a sandbox, without any I/O. The session ends with ctx or Close. Open
// fails if the sandbox needs a secret or an inference gateway that it cannot have.
func (g *Gateway) Open(ctx context.Context, a *kind.Assignment, p *Policy, facts *cretov1.SandboxAssignment, hooks Hooks) (*Session, error) {
	if a.Network == kind.NetworkInference && g.inference == nil {
		return nil, errNoInference
	}
	s := &Session{
		gateway: g, assignment: a, hooks: hooks, meter: newMeter(facts.GetEgressWindow(), hooks.Flush), ca: sync.OnceValues(newAuthority),
		watches: map[*watch]struct{}{}, asking: map[endpoint]*pendingApproval{},
	}
	s.rules.Store(s.newRules(p, facts, nil))
	for _, name := range a.Secrets {
		if name == kind.RunSecret && s.isRun() {
			continue // its value stays in Hooks.Actions
		}
		if err := s.addSecret(ctx, name); err != nil {
			return nil, err
		}
	}
	s.ctx, s.cancel = context.WithCancel(ctx)
	if facts.GetStop() != "" {
		s.Close()
	}
	return s, nil
}

// Env returns the variables, as NAME=VALUE, that every command of the sandbox needs.
func (s *Session) Env() (env []string) {
	if s.assignment.Network == kind.NetworkPolicy {
		for _, name := range caVariables {
			env = append(env, name+"="+CABundle)
		}
	}
	if s.assignment.Network != kind.NetworkNone && s.gateway.inference != nil {
		env = append(env, "OPENAI_BASE_URL=http://"+InferenceHost+"/v1", "ANTHROPIC_BASE_URL=http://"+InferenceHost)
	}
	for _, l := range s.secrets {
		for _, name := range l.variables {
			env = append(env, name+"="+cmp.Or(l.placeholder, l.file()))
		}
	}
	return env
}

// A File is written into the sandbox's memory before its first command.
type File struct {
	Path string
	Data []byte
	TTL  time.Duration // after which it is emptied; 0 means never
}

// Files returns the CA bundle, a run's MCP servers and the values of the secrets that are delivered
// in memory. Call it after the sandbox's receipt is in the log, and before its first connection.
func (s *Session) Files(ctx context.Context) (files []File, err error) {
	if s.assignment.Network == kind.NetworkPolicy {
		ca, err := s.ca()
		if err != nil {
			return nil, fmt.Errorf("create the sandbox's certificate authority: %w", err)
		}
		files = append(files, File{Path: CABundle, Data: slices.Concat(ca.pem, s.gateway.roots)})
	}
	for _, l := range s.secrets {
		if l.issued { // a refusal fails the start, where its reason is reported
			if _, err := l.Value(ctx); err != nil {
				return nil, err
			}
		}
		if l.placeholder != "" {
			continue
		}
		l.start = time.Now() // a boot that outlasts the TTL must not fail the sandbox
		if _, no := l.check(s.rules.Load()); no != nil {
			return nil, no
		}
		value, err := l.Value(ctx)
		if err != nil {
			return nil, err
		}
		files = append(files, File{l.file(), value, l.TTL})
	}
	return append(files, s.findServers(ctx)...), nil
}

// Resolve decides whether a name exists for the sandbox. It asks no DNS server, so a name cannot
// carry data out.
func (s *Session) Resolve(ctx context.Context, name string) (ports []uint16, ok bool) {
	r, q := s.rules.Load(), question{action: kind.ActionResolve}
	var err error
	if q.host, err = target.Host(name); err != nil {
		s.refuse(r, q, deny(ruleHostName, "%v", err))
		return nil, false
	}
	if s.isToolHook(endpoint{q.host, 80}) {
		return []uint16{80}, s.ctx.Err() == nil
	}
	policies, no := r.decide(q, nil)
	switch {
	case no != nil:
		s.refuse(r, q, no)
		return nil, false
	case s.ctx.Err() != nil || s.meter.allow(ctx, r.flow(q, kind.FlowAllowed, policies)) != nil:
		return nil, false
	case q.host == InferenceHost:
		return []uint16{80}, true
	}
	return r.engine.EgressPorts(r.request(q)), true
}

// refuse counts a refusal, unless it is only a failure.
func (s *Session) refuse(r *rules, q question, no *refusal) {
	if no.outcome != "" {
		s.meter.refuse(r.flow(q, no.outcome, no.rules))
	}
}

// A watch is an open connection or request that must stay allowed.
type watch struct {
	question
	check func(*rules) *refusal
	cut   func()
}

// watch cuts w as soon as rules after decided refuse it. The result stops watching.
func (s *Session) watch(decided *rules, w *watch) (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watches[w] = struct{}{}
	if now := s.rules.Load(); now != decided {
		s.cutIf(now, w, w.check(now))
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.watches, w)
	}
}

func (s *Session) cutIf(r *rules, w *watch, no *refusal) {
	if no != nil {
		s.meter.refuse(r.flow(w.question, kind.FlowCut, no.rules))
		delete(s.watches, w)
		w.cut()
	}
}

// Update applies the node's newest state. When it returns, connections that are no longer allowed
// carry no more bytes. If facts has a reason to stop, Update closes the session.
func (s *Session) Update(p *Policy, facts *cretov1.SandboxAssignment) {
	if facts.GetStop() != "" {
		s.Close()
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.rules.Load()
	if r := s.newRules(p, facts, old); !r.equal(old) {
		s.rules.Store(r)
		for w := range s.watches {
			s.cutIf(r, w, w.check(r))
		}
	}
	s.meter.change(func() { s.meter.window = facts.GetEgressWindow() })
}

// Close cuts every connection and refuses everything from then on. It can be called repeatedly.
func (s *Session) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for w := range s.watches {
		if w.action == kind.ActionConnect {
			s.cutIf(s.rules.Load(), w, deny(ruleStopped, "the sandbox has ended"))
		}
	}
	s.meter.change(func() { s.meter.closed = true })
	s.cancel()
}
