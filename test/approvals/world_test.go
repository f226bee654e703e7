package approvals

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/webauthn/webauthntest"
	"github.com/creto-systems/creto/notify"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type person struct {
	*ledgertest.Identity
	passkey *webauthntest.Passkey
}

// world is a tenant with one agent, six approvers and the channels chat, mail and hook. It needs a
// synctest bubble. The outbox's worker runs only during deliver.
type world struct {
	*ledgertest.Fixture
	t      *testing.T
	outbox *outbox.Outbox
	kek    keyring.KEK
	anchor ledger.Anchor
	bot    *ledgertest.Identity
	link   *ledgertest.Link
	people []person

	// forge, if set, makes every event of the outbox end the first step of this request.
	forge uint64

	mu         sync.Mutex                   // guards the fixture and send during deliver
	send       func(*outbox.Delivery) error // the providers
	stopWorker func()
}

// forger is the outbox of a ledger that can end a step without a reason.
type forger struct {
	ledger.Handler
	w *world
	o *oversight.Oversight
}

func (f forger) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	if f.w.forge != 0 {
		return f.o.Undeliverable(v, at.Time, f.w.forge, 0, 0)
	}
	return f.Handler.Decide(v, ev, at)
}

func newWorld(t *testing.T, featureLevel uint32) *world {
	o := oversight.New(oversight.Config{Notifier: notify.Notifier{}})
	w := &world{t: t, outbox: notify.NewOutbox(o), send: func(*outbox.Delivery) error { return nil }}
	kinds := w.outbox.Wrap(o.Kinds())
	for _, k := range w.outbox.Kinds() {
		k.Handler = forger{k.Handler, w, o}
		kinds = append(kinds, k)
	}
	w.Fixture = ledgertest.NewWith(t, ledgertest.Options{Level: featureLevel, Kinds: kinds})
	var err error
	w.kek, err = keyring.NewFileKEK(make([]byte, 32), rand.Reader)
	w.check(err)
	w.bot = w.Register("bot", registry.Agent)
	w.link = w.Delegate(nil, w.Register("owner", registry.Human), w.bot, nil)
	for i := range 6 {
		name := fmt.Sprint("approver ", i)
		p := person{w.Register(name, registry.Human), webauthntest.New(name, "https://console.example.test")}
		w.Accepted(w.sign(w.Authority, &kind.InviteBody{Human: p.ID, Secret: sha256.Sum256([]byte(name)), Duration: int64(time.Hour)}))
		w.Accepted(w.sign(w.Node, &kind.EnrollBody{Human: p.ID, Invitation: []byte(name), Passkey: p.passkey.Credential}))
		if w.people = append(w.people, p); i == 1 || i == 2 {
			w.Accepted(w.sign(w.Authority, &kind.ApproverBody{Human: p.ID, Groups: []string{"finance"}}))
		}
	}
	for _, name := range []string{"chat", "mail", "hook"} {
		w.setChannel(name)
	}
	w.publish()
	w.startWorker()
	t.Cleanup(func() { w.stopWorker() })
	return w
}

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) ids(people ...int) (ids []nhi.ID) {
	for _, i := range people {
		ids = append(ids, w.people[i].ID)
	}
	return ids
}

var chainNames = []string{"chat", "lost", "mail", "mixed", "silent"}

// publish defines the chains of chainNames. Some later steps need fewer votes than the one before,
// so that an escalation can decide a request.
func (w *world) publish() {
	step := func(approve, deny uint32, timeout time.Duration, people ...int) kind.Step {
		return kind.Step{Eligible: w.ids(people...), Approve: approve, Deny: deny, Timeout: int64(timeout)}
	}
	finance := step(2, 2, 20*time.Minute, 0)
	finance.Groups, finance.Remind = []string{"finance"}, int64(8*time.Minute)
	chains := []kind.Chain{
		{Name: "chat", Channels: []string{"chat"}, Hold: int64(3 * time.Minute), Steps: []kind.Step{step(1, 1, 15*time.Minute, 0, 1), step(1, 1, time.Hour, 2)}},
		{Name: "lost", Channels: []string{"missing"}, Steps: []kind.Step{step(1, 1, time.Hour, 3), step(2, 1, time.Hour, 4), step(1, 1, time.Hour, 1)}},
		{Name: "mail", Channels: []string{"mail", "hook"}, Steps: []kind.Step{finance, step(1, 1, 20*time.Minute, 3), step(2, 1, time.Hour, 4)}},
		{Name: "mixed", Channels: []string{"mail", "chat"}, Steps: []kind.Step{step(2, 1, 10*time.Minute, 2, 3, 4), step(1, 1, time.Hour, 0)}},
		{Name: "silent", Steps: []kind.Step{step(1, 2, 5*time.Minute, 3, 4), step(1, 1, 5*time.Minute, 5), step(2, 1, 2*time.Hour, 0)}},
	}
	policy := &kind.PublishBody{Hard: `@id("all") permit (principal, action, resource);`}
	for i := range chains {
		c := &chains[i]
		c.MinAssurance, c.BreakGlass, c.MaxStanding = kind.AssuranceSession, w.ids(4, 5), int64(24*time.Hour)
		policy.Soft += fmt.Sprintf(`@id(%q) @oversight(%[1]q) forbid (principal, action == Action::"pay", resource);`, c.Name)
	}
	var err error
	policy.Chains, err = kind.EncodeChains(chains)
	w.check(err)
	w.Accepted(w.submit(w.Authority, kind.Publish, policy))
}

func (w *world) setChannel(name string) {
	config, digest := approvalapi.NewAddendum([]byte("{}"))
	w.Accepted(w.submit(w.Authority, outbox.KindSet, &outbox.SetBody{Name: name, Type: channel.Email, Config: digest}, config))
}

func (w *world) submit(by *ledgertest.Identity, kindName string, body any, texts ...nhi.Addendum) ledger.EventResult {
	s := w.Event(by, kindName, body)
	if by == w.bot {
		s.Event.Link = w.link.ID
	}
	c := &ledger.Command{Tenant: w.Tenant, Verdicts: w.Verdicts(w.Tenant, 1)}
	for _, text := range texts {
		sealed, err := keyring.SealAddendum(w.kek, rand.Reader, w.LedgerID, w.Tenant, text)
		w.check(err)
		s.Event.Addenda, c.Addenda = []nhi.Digest{sealed.Digest}, []ledger.SealedAddenda{{Sealed: []keyring.SealedAddendum{sealed}}}
	}
	c.Envelopes = [][]byte{w.Sign(s)}
	return w.SubmitCommand(c)[0]
}

func (w *world) sign(by *ledgertest.Identity, body kind.Body, texts ...nhi.Addendum) ledger.EventResult {
	raw, err := kind.EncodeBody(body)
	w.check(err)
	return w.submit(by, body.Kind(), raw, texts...)
}

// act submits an act under a person's own key, or has the node sign it for them.
func (w *world) act(p person, how kind.Assurance, act kind.Act, texts ...nhi.Addendum) ledger.EventResult {
	if how == kind.AssuranceKey {
		return w.sign(p.Identity, act, texts...)
	}
	by := act.Actor()
	if *by = (kind.Actor{Human: p.ID, Assurance: how}); how == kind.AssurancePasskey {
		w.WithView(w.Tenant, func(v ledger.View) { by.Previous = people.Get(v, p.ID).Previous })
		by.NotAfter = w.Now + int64(time.Minute)
		by.Assertion = p.passkey.Sign(kind.Challenge(w.LedgerID, w.Tenant, act))
	}
	return w.sign(w.Node, act, texts...)
}

// ask requests a payment that needs the approval of some chains. It returns 0 if that is refused.
func (w *world) ask(amount int, supersedes uint64, ttl time.Duration, chains ...string) uint64 {
	action, err := kind.NewAction(w.bot.ID, "pay", "invoice:7", "", map[string]any{"amount": amount})
	w.check(err)
	reason, digest := approvalapi.NewAddendum([]byte("it is due"))
	chains = slices.Compact(slices.Sorted(slices.Values(chains)))
	allow := w.Verdict
	w.Verdict = ledger.Verdict{Outcome: ledger.VerdictNeedsOversight, Chains: chains, Policies: chains}
	body := &kind.RequestBody{Action: *action, Rendered: action.Digest(), Reasoning: digest, Supersedes: supersedes, TTL: int64(ttl)}
	r := w.submit(w.bot, kind.Request, body, reason)
	if w.Verdict = allow; !accepted(r) {
		return 0
	}
	return r.Index
}

func accepted(r ledger.EventResult) bool { return r.State == ledger.Sequenced && r.Outcome.Accepted() }

func (w *world) get(id uint64) (a *oversight.Approval) {
	w.WithView(w.Tenant, func(v ledger.View) { a, _ = oversight.GetApproval(v, id) })
	return a
}

// question runs the check with which `creto approval approve`, `deny` and `claim` begin.
func (w *world) question(id uint64, approverRole bool) (*creto.Question, error) {
	return creto.CheckApproval(w.t.Context(), api{w: w, approver: approverRole}, w.LedgerID, w.Tenant, id)
}

func ballotOf(q *creto.Question) kind.Ballot {
	return kind.Ballot{Request: q.Statement.Request, ActionDigest: q.ActionDigest, RequestDigest: q.RequestDigest, Revision: q.Revision}
}

// seal makes every leaf provable.
func (w *world) seal() {
	w.Seal()
	w.anchor = w.Anchor()
}

func (w *world) fetch(id uint64) ([]byte, error) {
	return approval.Fetch(w.t.Context(), api{w: w}, w.Tenant, id, approval.FetchOptions{})
}

func (w *world) verify(file []byte) (*approval.Summary, error) {
	_, summary, err := approval.Verify(bytes.NewReader(file), w.Trust(), verify.Options{Now: time.Unix(0, w.Now).Add(time.Minute)})
	return summary, err
}

// restore continues from a backup, without its keyring.
func (w *world) restore(state []byte, options ...func(*ledger.Continuation)) {
	w.stopWorker()
	w.Restore(state, options...)
	w.Genesis.LogKey = w.VKey(verify.SpineOrigin(ledgertest.Cluster)) // for the trust file
	w.startWorker()
}

// entry returns a system leaf as an evidence file has it.
func (w *world) entry(index uint64) approval.Entry {
	resp, err := cretov1.NewLedgerServiceClient(api{w: w}).GetProof(w.t.Context(), &cretov1.GetProofRequest{Index: index})
	w.check(err)
	return approval.Entry{Proof: resp.GetFile(), Body: w.Stored(index).Payload}
}

func (w *world) leafOf(entry approval.Entry) *verify.Leaf {
	proof, err := verify.DecodeEventProof(entry.Proof)
	w.check(err)
	return w.Stored(proof.Index).Leaf
}

func (w *world) startWorker() {
	worker := w.outbox.NewWorker(outbox.WorkerConfig{
		Log: w.Log, Leading: func() bool { return true }, Logger: slog.New(slog.DiscardHandler),
		Now: func() time.Time {
			w.mu.Lock()
			defer w.mu.Unlock()
			return time.Unix(0, w.Now)
		},
		Commit: func(_ context.Context, _ nhi.ID, b outbox.Body) (uint64, error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			defer w.outbox.Applied()
			return w.Accepted(w.submit(w.Node, b.Kind(), b)).Index, nil
		},
		Send: func(_ context.Context, d *outbox.Delivery) (outbox.Report, error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			return outbox.Report{}, w.send(d)
		},
	})
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = worker.Run(ctx) })
	w.stopWorker = func() { cancel(); running.Wait() }
	synctest.Wait()
}

// deliver lets the worker attempt every message that is due by the ledger's clock.
func (w *world) deliver() {
	w.outbox.Applied()
	time.Sleep(time.Second) // virtual; the worker polls several times
	synctest.Wait()
}
