//go:build linux

package gateway

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	mathrand "math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/oversight/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/sdk/go/mailbox"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/fakes/slack"
)

// Small calls use little of loadBudget. About 25 large calls exhaust it.
const (
	loadBudget  = 20 * dollar
	largeOutput = 50_000
)

// Payments go to ada. The only channel of refunds is gone, so they escalate to grace at once.
const (
	loadRules = `@id("payments") @oversight("payments") forbid (principal, action == Action::"pay", resource);
@id("refunds") @oversight("refunds") forbid (principal, action == Action::"refund", resource);
`
	loadChains = `- name: payments
  channels: [chat, tickets]
  steps: &steps
    - {eligible: [ada], approve: 1, timeout: 1h}
    - {eligible: [grace], approve: 1, timeout: 1h}
- name: refunds
  channels: [retired]
  steps: *steps
`
)

// work is a kind of operation of the load.
type work string

const (
	modelCall work = "model call"
	payment   work = "payment"
	refund    work = "refund"
	sending   work = "sent message"
	receiving work = "received message"
)

// span is the start and end of a successful operation.
type span struct{ start, end time.Time }

// load makes model calls, runs approved actions and exchanges messages until it is stopped. It
// retries as an application would, and records what it was told for check.
type load struct {
	*scenario
	seed      uint64
	provider  *provider.Server
	receivers *receivers
	trust     *verify.Trust
	workers   []*worker
	last      func() // if set, runs after the checks and before the cluster stops
	flagged   int    // settlements after a revocation

	large    atomic.Bool // makes calls that exhaust the budget
	stopping atomic.Bool
	running  sync.WaitGroup

	mu       sync.Mutex
	problems []error
	actions  []*action
	executed map[string][]kind.FencingToken // by resource; the tool does not reject repeats
	sent     map[uint64]string              // content by message ID
	received map[uint64]string
	acked    map[uint64]bool
}

// action is an approval request of the load.
type action struct {
	id       uint64
	work     work
	resource string
	channel  string // that announced it
}

// worker is an agent with its own gateway and its own choice of nodes.
type worker struct {
	*agent
	l          *load
	gateway    *gateway
	executors  [2]*creto.Approvals // compete for each grant
	ada, grace *creto.Agent
	mailbox    *mailbox.Mailbox
	lastCall   atomic.Int64 // number of the newest model call

	// Guarded by l.mu.
	done      map[work][]span
	lastError map[work]error
	answered  []uint64       // IDs of model calls with a complete answer
	refusals  map[string]int // of model calls, by error code
}

// newLoad configures the tenant, and starts the provider at an address.
func (n *tenant) newLoad(t *testing.T, seed uint64, providerAddr string) *load {
	t.Helper()
	l := &load{
		scenario: n.newScenario(t), seed: seed, receivers: startReceivers(t),
		executed: map[string][]kind.FencingToken{}, sent: map[uint64]string{}, received: map[uint64]string{}, acked: map[uint64]bool{},
	}
	t.Cleanup(l.logNodesOnFailure)
	l.provider = l.startProvider(provider.Options{Addr: providerAddr, Key: providerKey})
	l.setBudget(l.team, loadBudget)
	for name, text := range map[string]string{
		"soft.cedar": loadRules, "chains.yaml": loadChains, "bot.secret": slack.BotToken, "signing.secret": slack.SigningSecret,
	} {
		writeFile(t, l.path(name), text)
	}
	for _, name := range []string{"ada", "grace"} {
		l.run(t, "identity", "create", "--type", "human", "--name", name, "--plain")
	}
	url := l.receivers.url
	l.run(t, "channel", "add", "slack", "chat", "--api-url", url+slackPath, "--conversation", slack.Conversation, "--team", slack.Team,
		"--app", slack.App, "--bot-token-file", "bot.secret", "--signing-secret-file", "signing.secret")
	l.run(t, "channel", "add", "webhook", "tickets", "--url", url+webhookPath)
	l.run(t, "channel", "add", "webhook", "retired", "--url", url+retiredPath)
	l.run(t, "policy", "publish", "--hard", "hard.cedar", "--soft", "soft.cedar", "--chains", "chains.yaml", "--as", "tenant/authority.key")
	l.run(t, "ledger", "trust", "--out", "trust.txt")
	var err error
	l.trust, err = verify.ParseTrust(readFiles(t, l.path("trust.txt")))
	must(t, err)
	return l
}

// addWorker adds a worker whose SDK clients try the given nodes in order.
func (l *load) addWorker(g *gateway, addrs []string) {
	t := l.t
	t.Helper()
	w := &worker{
		l: l, gateway: g, done: map[work][]span{}, lastError: map[work]error{}, refusals: map[string]int{},
		agent: l.newAgent(0, "--scope", "inference.*", "--scope", "pay", "--scope", "refund", "--scope", "message.send"),
	}
	client := l.dial(w.token, addrs)
	for i, c := range []*creto.Client{client, l.dial(w.token, rotate(addrs, 1))} {
		var err error
		w.executors[i], err = c.Approvals()
		must(t, err)
	}
	reader := l.dial(strings.TrimSpace(string(readFiles(t, l.path("tenant/read-token")))), addrs)
	w.ada, w.grace = l.signer("ada", creto.AgentConfig{Client: reader}), l.signer("grace", creto.AgentConfig{Client: reader})

	config := mailbox.Config{
		Agent:  l.signer(w.name, creto.AgentConfig{Client: client, Link: w.link, Account: w.account}),
		Client: client, Trust: l.trust, Dir: t.TempDir(), Key: make([]byte, mailbox.KeySize),
	}
	rand.Read(config.Key)
	var err error
	w.mailbox, err = mailbox.Open(config)
	must(t, err)
	_, err = w.mailbox.Init(t.Context(), mailbox.InitOptions{})
	must(t, err)
	l.workers = append(l.workers, w)
}

func rotate(list []string, n int) []string { return slices.Concat(list[n:], list[:n]) }

// dial returns a client that repeats a call until a node answers it.
func (l *load) dial(token string, addrs []string) *creto.Client {
	l.t.Helper()
	client, err := creto.Dial(l.t.Context(), creto.Options{Addrs: addrs, CA: l.cluster.Init.AdminSVID.Bundle, Token: token, Attempts: math.MaxInt})
	must(l.t, err)
	l.t.Cleanup(func() { _ = client.Close() })
	return client
}

// signer completes a configuration with a key that the CLI has stored.
func (l *load) signer(name string, c creto.AgentConfig) *creto.Agent {
	l.t.Helper()
	key, _, err := keyfile.Read(l.path(fmt.Sprintf("keys/%s/%s.key", l.tenant.id, name)), nil)
	must(l.t, err)
	c.ID, c.Tenant, c.LedgerID = key.ID, l.tenant.id, l.cluster.Init.LedgerID
	c.Signer, err = key.Private()
	must(l.t, err)
	a, err := creto.NewAgent(c)
	must(l.t, err)
	return a
}

// start runs each worker's loops. Random pauses between operations limit the evidence to check.
func (l *load) start() {
	ctx := l.t.Context()
	l.t.Cleanup(l.running.Wait)
	for i, w := range l.workers {
		for j, loop := range []struct {
			step     func(context.Context, int, *mathrand.Rand)
			maxPause time.Duration
		}{
			{w.callModel, 500 * time.Millisecond}, {w.runAction, 100 * time.Millisecond},
			{w.sendMessage, 400 * time.Millisecond}, {w.receiveMessages, 400 * time.Millisecond},
		} {
			random := mathrand.New(mathrand.NewPCG(l.seed, uint64(i<<8|j)))
			l.running.Go(func() {
				for n := 1; !l.stopping.Load() && ctx.Err() == nil; n++ {
					loop.step(ctx, n, random)
					time.Sleep(time.Duration(random.Int64N(int64(loop.maxPause))))
				}
			})
		}
	}
}

func (l *load) locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// problem records a broken guarantee.
func (l *load) problem(format string, args ...any) {
	l.locked(func() { l.problems = append(l.problems, fmt.Errorf(format, args...)) })
}

func (w *worker) finished(k work, start time.Time) {
	w.l.locked(func() { w.done[k], w.lastError[k] = append(w.done[k], span{start, time.Now()}), nil })
}

// retry repeats a step until it succeeds. It returns false if it has given up.
func (w *worker) retry(ctx context.Context, k work, step func(context.Context) error) bool {
	err := cluster.Eventually(ctx, 2*patience, string(k), func(ctx context.Context) error {
		err := step(ctx)
		w.l.locked(func() { w.lastError[k] = err })
		return err
	})
	if err != nil {
		w.l.problem("%s: %w", w.name, err)
	}
	return err == nil
}

// outputLimit is different for each call of a worker, so that audit can tell the calls apart.
func (l *load) outputLimit(n int) int {
	if l.admission == "ahead" { // a spare has no room for a higher limit than the last call's
		return 3000 - n
	}
	return 100 + n
}

func (w *worker) callModel(ctx context.Context, n int, random *mathrand.Rand) {
	r, output := request{api: textAPIs[random.IntN(len(textAPIs))], stream: random.IntN(2) == 0, limit: w.l.outputLimit(n)}, 1+random.IntN(40)
	if w.l.large.Load() {
		r.limit, output = r.limit+largeOutput, largeOutput
	}
	r.script = fmt.Sprintf("tag=%s input=20 output=%d chunks=2", tag(w.agent, r.limit), output)
	w.lastCall.Store(int64(n))
	start := time.Now()
	reply, err := w.gateway.try(ctx, w.agent, r)
	if err == nil && reply.StatusCode == http.StatusOK && reply.complete() {
		w.l.locked(func() { w.answered = append(w.answered, reply.callID()) })
		w.finished(modelCall, start)
		return
	}
	w.l.locked(func() {
		if err == nil {
			w.refusals[reply.errorCode()]++
			err = errors.New(reply.String())
		}
		w.lastError[modelCall] = err
	})
}

// runAction takes one action from its request to its report.
func (w *worker) runAction(ctx context.Context, n int, random *mathrand.Rand) {
	a := &action{work: payment, resource: fmt.Sprintf("invoice:%s-%d", w.name, n)}
	r := creto.Request{Operation: "pay", Resource: a.resource, Key: a.resource, Parameters: object{"amount": 1 + random.IntN(100_000)}}
	approver := w.ada
	if n%8 == 1 {
		a.work, r.Operation, approver = refund, "refund", w.grace
	}
	start := time.Now()
	request := func(ctx context.Context) error {
		p, err := w.executors[0].Request(ctx, r)
		if err == nil {
			a.id = p.ID
		}
		return err
	}
	awaitNotice := func(ctx context.Context) error {
		if a.work == payment {
			if a.channel = w.l.receivers.announcedBy(a.resource, fmt.Sprint(a.id)); a.channel == "" {
				return fmt.Errorf("no channel has announced request %d", a.id)
			}
			return nil
		}
		p, err := w.executors[0].Get(ctx, a.id)
		if err == nil && !slices.ContainsFunc(p.Detail.GetApproval().GetEligible(), func(id []byte) bool { return [16]byte(id) == approver.ID() }) {
			err = fmt.Errorf("request %d has not escalated", a.id)
		}
		return err
	}
	vote := func(ctx context.Context) error {
		q, err := approver.CheckApproval(ctx, a.id)
		if err == nil && q.Approval.GetState() == string(creto.ApprovalPending) {
			_, err = approver.Vote(ctx, q.Vote(kind.Approve), "")
		}
		return err
	}
	if !w.retry(ctx, a.work, request) || !w.retry(ctx, a.work, awaitNotice) || !w.retry(ctx, a.work, vote) {
		return
	}
	w.l.locked(func() { w.l.actions = append(w.l.actions, a) })
	var race sync.WaitGroup
	for _, executor := range w.executors {
		race.Go(func() {
			if w.execute(ctx, executor, a, r) {
				w.finished(a.work, start)
			}
		})
	}
	race.Wait()
}

// execute claims a grant, runs the tool and reports. It returns false if another executor was first.
func (w *worker) execute(ctx context.Context, executor *creto.Approvals, a *action, r creto.Request) bool {
	var claim *kind.Claimed
	w.retry(ctx, a.work, func(ctx context.Context) (err error) {
		if claim, err = executor.Claim(ctx, a.id, r); err != nil {
			if p, getErr := executor.Get(ctx, a.id); getErr == nil && p.Outcome != creto.ApprovalApproved {
				return nil
			}
		}
		return err
	})
	if claim == nil {
		return false
	}
	w.l.locked(func() { w.l.executed[a.resource] = append(w.l.executed[a.resource], claim.Token) })
	return w.retry(ctx, a.work, func(ctx context.Context) error {
		_, err := executor.Report(ctx, a.id, claim.Token, true)
		return err
	})
}

// sendMessage writes to the other workers in turn.
func (w *worker) sendMessage(ctx context.Context, n int, _ *mathrand.Rand) {
	peers := slices.DeleteFunc(slices.Clone(w.l.workers), func(other *worker) bool { return other == w })
	to, start := peers[n%len(peers)], time.Now()
	content := fmt.Sprintf("%s %d from %s to %s", promptMarker, n, w.id, to.id)
	w.retry(ctx, sending, func(ctx context.Context) error {
		sent, err := w.mailbox.Send(ctx, to.id, []byte(content), mailbox.SendOptions{IdempotencyKey: fmt.Sprint(n)})
		if err == nil {
			w.l.locked(func() { w.l.sent[sent.ID] = content })
			w.finished(sending, start)
		}
		return err
	})
}

func (w *worker) receiveMessages(ctx context.Context, _ int, _ *mathrand.Rand) {
	w.retry(ctx, receiving, func(ctx context.Context) error {
		list, err := w.mailbox.Receive(ctx, mailbox.ReceiveOptions{Wait: 500 * time.Millisecond})
		if err != nil || len(list) == 0 {
			return err
		}
		var ids []uint64
		for _, m := range list {
			var acked bool
			w.l.locked(func() { acked, w.l.received[m.ID] = w.l.acked[m.ID], string(m.Content) })
			if acked || m.Err != nil || !strings.HasSuffix(string(m.Content), fmt.Sprintf(" from %s to %s", m.From, w.id)) {
				w.l.problem("%s received message %d %q with error %v; acknowledged before: %t", w.name, m.ID, m.Content, m.Err, acked)
			}
			ids = append(ids, m.ID)
		}
		start := time.Now()
		if err := w.mailbox.Ack(ctx, ids...); err != nil {
			return err
		}
		w.l.locked(func() {
			for _, id := range ids {
				w.l.acked[id] = true
			}
		})
		w.finished(receiving, start)
		return nil
	})
}

// since returns the successful operations that started after a time.
func (w *worker) since(k work, t time.Time) (spans []span) {
	w.l.locked(func() {
		spans = slices.DeleteFunc(slices.Clone(w.done[k]), func(s span) bool { return s.start.Before(t) })
	})
	return spans
}

func (w *worker) refused(code string) (n int) {
	w.l.locked(func() { n = w.refusals[code] })
	return n
}

// await waits until each worker has started and completed an operation of each kind.
func (l *load) await(workers []*worker, kinds ...work) {
	l.t.Helper()
	start := time.Now()
	must(l.t, cluster.Eventually(l.t.Context(), patience, "progress", func(context.Context) (err error) {
		for _, w := range workers {
			for _, k := range kinds {
				if len(w.since(k, start)) == 0 {
					l.locked(func() {
						err = errors.Join(err, fmt.Errorf("%s has no new %s; last errors: %v", w.name, k, w.lastError))
					})
				}
			}
		}
		return err
	}))
}

// progress waits until the given workers, or else all, have done every kind of work.
func (l *load) progress(workers ...*worker) {
	l.t.Helper()
	if workers == nil {
		workers = l.workers
	}
	l.await(workers, modelCall, payment, sending, receiving)
}

// firstWrite returns the earliest end of a write that started after a time. Call it after progress.
func (l *load) firstWrite(after time.Time) time.Time {
	var ends []time.Time
	for _, w := range l.workers {
		for _, s := range slices.Concat(w.since(modelCall, after), w.since(sending, after), w.since(receiving, after)) {
			ends = append(ends, s.end)
		}
	}
	return slices.MinFunc(ends, time.Time.Compare)
}

// leader waits for a leader that is not one of the given nodes.
func (l *load) leader(except ...int) (leader int) {
	l.t.Helper()
	must(l.t, cluster.Eventually(l.t.Context(), patience, "a leader", func(ctx context.Context) (err error) {
		if leader, err = l.cluster.Leader(ctx); err == nil && slices.Contains(except, leader) {
			err = fmt.Errorf("node %d still leads", leader)
		}
		return err
	}))
	return leader
}

func (l *load) logNodesOnFailure() {
	for i, node := range l.cluster.Nodes {
		if log, _ := os.ReadFile(node.Log); l.t.Failed() {
			l.t.Logf("log of node %d:\n%s", i, log[max(0, len(log)-4000):])
		}
	}
}
