package approvalapi

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// world is the service on a ledger in which the operation pay needs one approval.
type world struct {
	*ledgertest.Fixture
	*Service
	t             *testing.T
	kek           keyring.KEK
	bot, approver *ledgertest.Identity
	link          *ledgertest.Link

	mu           sync.Mutex
	behind       *ledger.Snapshot // if set, it answers stale reads
	currentReads int
	logged       [][]byte // the bodies of all events
}

func newWorld(t *testing.T, active uint32) *world {
	w := &world{t: t, Fixture: ledgertest.NewWith(t, ledgertest.Options{Level: active, Kinds: oversight.New(oversight.Config{}).Kinds()})}
	w.kek = must(keyring.NewFileKEK(make([]byte, 32), rand.Reader))
	w.bot, w.approver = w.Register("bot", registry.Agent), w.Register("approver", registry.Human)
	w.link = w.Delegate(nil, w.Register("owner", registry.Human), w.bot, nil)
	chain := kind.Chain{Name: "finance", Steps: []kind.Step{{Eligible: []nhi.ID{w.approver.ID}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}}}
	w.Accepted(w.submit(w.Authority, kind.Publish, &kind.PublishBody{Chains: must(kind.EncodeChains([]kind.Chain{chain}))}))
	w.Service = New(Config{
		Reads: w,
		OpenAddendum: func(id nhi.Digest, tenant nhi.ID, sealed keyring.SealedAddendum) (nhi.Addendum, error) {
			return keyring.OpenAddendum(w.kek, id, tenant, sealed)
		},
		Token: func(context.Context, nhi.ID) (*registry.Token, error) {
			return &registry.Token{Agent: w.bot.ID, Actions: []string{"approval.*"}}, nil
		},
		SubmitForToken: func(_ context.Context, _ nhi.ID, _ *registry.Token, e Event) (*cretov1.Result, error) {
			r := w.submit(w.bot, e.Kind, e.Body, e.Addenda...)
			return &cretov1.Result{State: cretov1.Result_STATE_SEQUENCED, Index: r.Index, OutcomeCode: uint32(r.Outcome), Detail: r.Detail}, r.Err
		},
		Caller:     func(context.Context, nhi.ID) nhi.ID { return w.bot.ID },
		RequestURL: func(nhi.ID, uint64) string { return "" },
	})
	return w
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (w *world) Changed(context.Context, nhi.ID) <-chan struct{} { return nil }

func (w *world) Snapshot(_ context.Context, tenant nhi.ID, c cretov1.Consistency, fn func(*ledger.Snapshot, ledger.Tenant, *cretov1.ReadInfo) error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	snap := w.behind
	if c == cretov1.Consistency_CONSISTENCY_LINEARIZABLE {
		snap = nil
		w.currentReads++
	}
	if snap == nil {
		snap = w.Fixture.Read()
		defer snap.Close()
	}
	return fn(snap, must(snap.Tenant(tenant)), new(cretov1.ReadInfo))
}

func (w *world) submit(by *ledgertest.Identity, name string, body any, addenda ...nhi.Addendum) ledger.EventResult {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.Event(by, name, body)
	if by == w.bot {
		s.Event.Link = w.link.ID
	}
	w.logged = append(w.logged, s.Event.Body)
	w.Verdict = ledger.Verdict{Outcome: ledger.VerdictAllow}
	if b, err := kind.DecodeRequestBody(s.Event.Body); name == kind.Request && err == nil && b.Action.Operation == "pay" {
		w.Verdict = ledger.Verdict{Outcome: ledger.VerdictNeedsOversight, Chains: []string{"finance"}, Policies: []string{"pay"}}
	}
	var sealed []keyring.SealedAddendum
	for _, a := range addenda {
		sealed = append(sealed, must(keyring.SealAddendum(w.kek, rand.Reader, w.LedgerID, w.Tenant, a)))
		s.Event.Addenda = append(s.Event.Addenda, nhi.AddendumDigest(a))
	}
	c := &ledger.Command{Tenant: w.Tenant, Verdicts: w.Verdicts(w.Tenant, 1), Envelopes: [][]byte{w.Sign(s)}}
	if len(sealed) > 0 {
		c.Addenda = []ledger.SealedAddenda{{Sealed: sealed}}
	}
	return w.SubmitCommand(c)[0]
}

func erasable(operation, arguments string) *cretov1.ApprovalAction {
	return &cretov1.ApprovalAction{Operation: operation, Resource: "r", Parameters: arguments, Erasable: true}
}

// unmarked returns an action as a caller sends it that knows nothing of erasure.
func unmarked(operation, parameters string) *cretov1.ApprovalAction {
	return &cretov1.ApprovalAction{Operation: operation, Resource: "r", Parameters: parameters}
}

// request uses the same idempotency key every time.
func (w *world) request(action *cretov1.ApprovalAction, execution string, supersedes uint64) (*cretov1.RequestApprovalResponse, error) {
	return w.RequestApproval(w.t.Context(), &cretov1.RequestApprovalRequest{
		Tenant: w.Tenant[:], Action: action, IdempotencyKey: "k", ExecutionId: "execution number " + execution, Supersedes: supersedes,
		CallId: "call " + execution, Conversation: "chat",
	})
}

func (w *world) open(action *cretov1.ApprovalAction) uint64 {
	return must(w.request(action, "0", 0)).GetDetail().GetApproval().GetRequestId()
}

// openPlain opens a payment with its parameters in the log, as release 0.8 did.
func (w *world) openPlain(parameters string) uint64 {
	action := kind.Action{Operation: "pay", Resource: "r", Parameters: []byte(parameters), Agent: w.bot.ID}
	body := &kind.RequestBody{Action: action, Rendered: action.Digest(), Key: sha256.Sum256([]byte("k")), Conversation: kind.CallDigest("chat")}
	return must(kind.DecodeOpened(w.submit(w.bot, kind.Request, body).Detail)).Request
}

func (w *world) claim(id uint64, action *cretov1.ApprovalAction) (*cretov1.ClaimApprovalResponse, error) {
	return w.ClaimApproval(w.t.Context(), &cretov1.ClaimApprovalRequest{Tenant: w.Tenant[:], RequestId: id, Action: action, ExecutionId: rand.Text(), CallId: "call"})
}

func (w *world) describe(id uint64) *cretov1.ApprovalDetail {
	return must(w.DescribeApproval(w.t.Context(), &cretov1.DescribeApprovalRequest{Tenant: w.Tenant[:], RequestId: id})).GetDetail()
}

func (w *world) decide(id uint64, b *kind.DecideBody, addenda ...nhi.Addendum) {
	w.t.Helper()
	w.WithView(w.Tenant, func(v ledger.View) {
		a, _ := oversight.GetApproval(v, id)
		b.Ballots = []kind.Ballot{a.Ballot()}
	})
	w.Accepted(w.submit(w.approver, kind.Decide, b, addenda...))
}

func (w *world) wantNotLogged(marker string) {
	w.t.Helper()
	if bytes.Contains(bytes.Join(w.logged, nil), []byte(marker)) {
		w.t.Errorf("the log contains %s", marker)
	}
}

func reason[T any](_ T, err error) kind.Reason {
	if r, ok := errors.AsType[*Refusal](err); ok {
		return r.Reason
	}
	return kind.Reason(fmt.Sprint(err))
}

func TestAllowedCallNeedsOneCommit(t *testing.T) {
	w := newWorld(t, level.ToolControl)
	action, events := erasable("read", `{"path": "marker", "n": 1.50}`), len(w.logged)
	first := must(w.request(action, "1", 0))
	id := first.GetDetail().GetApproval().GetRequestId()
	report := &cretov1.ReportApprovalRequest{Tenant: w.Tenant[:], RequestId: id, FencingToken: first.GetClaim().GetFencingToken(), Result: "executed"}
	if got := must(w.ReportApproval(t.Context(), report)).GetState(); !first.GetAllowed() || got != "executed" {
		t.Fatalf("got %v and then the state %s, want an allowed action that ran", first, got)
	}
	if w.currentReads != 0 || len(w.logged) != events+2 {
		t.Errorf("got %d linearizable reads and %d events, want 0 and 2", w.currentReads, len(w.logged)-events)
	}

	if retry := must(w.request(action, "1", 0)); !retry.GetAllowed() || retry.GetClaim().GetFencingToken() != report.GetFencingToken() {
		t.Errorf("the same execution got %v, want the same claim", retry)
	}
	for _, repeat := range []*cretov1.ApprovalAction{erasable("read", `{"n":1.50,"path":"marker"}`), unmarked("read", `{"n":1.50,"path":"marker"}`)} {
		if r := must(w.request(repeat, "2", 0)); r.GetAllowed() || r.GetClaim() != nil || r.GetDetail().GetOutcome() != "executed" {
			t.Errorf("another execution got %v, want the outcome and no claim", r)
		}
	}
	must(w.ReportApproval(t.Context(), report))
	d := w.describe(id)
	salted := nhi.AddendumDigest(nhi.Addendum{Salt: [16]byte(d.GetArgumentsSalt()), Data: []byte(d.GetAction().GetParameters())})
	if !bytes.Equal(salted[:], d.GetApproval().GetArgumentsDigest()) || len(d.GetApproval().GetParameters()) != 0 || len(w.logged) != events+2 {
		t.Errorf("got %v after %d events, want arguments that match their digest, and 2 events", d, len(w.logged)-events)
	}
	w.wantNotLogged("marker")
}

func TestManyCallsShareOneKey(t *testing.T) {
	w := newWorld(t, level.ToolControl)
	const calls = 40
	events := len(w.logged)
	var tokens sync.Map
	var wg sync.WaitGroup
	for i := range 2 * calls {
		wg.Go(func() {
			if r := must(w.request(erasable("read", fmt.Sprintf(`{"n":%d}`, i/2)), fmt.Sprint(i), 0)); r.GetAllowed() {
				if _, used := tokens.LoadOrStore(r.GetClaim().GetFencingToken(), i); used {
					t.Errorf("call %d got another call's fencing token", i/2)
				}
			}
		})
	}
	wg.Wait()
	if got := len(w.logged) - events; got != calls {
		t.Errorf("got %d events, want %d", got, calls)
	}
}

func TestNodeThatIsBehindRunsNothingTwice(t *testing.T) {
	w := newWorld(t, level.ToolControl)
	w.behind = w.Fixture.Read()
	defer w.behind.Close()
	released := w.openPlain(`{"n":1}`)
	if got := w.open(erasable("pay", `{"n":1}`)); got != released {
		t.Errorf("got request %d, want %d", got, released)
	}
	for i, c := range []struct {
		arguments string
		allowed   bool
	}{{`{"n":1}`, true}, {`{"n":1}`, false}, {`{"n":2}`, true}, {`{"n":2}`, false}} {
		if r := must(w.request(erasable("read", c.arguments), fmt.Sprint(i), 0)); r.GetAllowed() != c.allowed {
			t.Errorf("call %d: got %v, want allowed %t", i, r, c.allowed)
		}
	}
}

func TestClaimComparesArguments(t *testing.T) {
	w := newWorld(t, level.ToolControl)
	for i, form := range []func(operation, arguments string) *cretov1.ApprovalAction{erasable, unmarked} {
		arguments := fmt.Sprintf(`{"n":%d,"to":"marker"}`, i)
		id := w.open(erasable("pay", arguments))
		w.decide(id, &kind.DecideBody{Choice: kind.Approve})
		for _, other := range []*cretov1.ApprovalAction{form("pay", `{"n":9,"to":"marker"}`), form("refund", arguments)} {
			if got := reason(w.claim(id, other)); got != kind.ReasonDigest {
				t.Errorf("claim of %v: got %s, want %s", other, got, kind.ReasonDigest)
			}
		}
		must(w.claim(id, form("pay", arguments)))
	}
	w.wantNotLogged("marker")
}

func TestSupersedeReusesSuggestion(t *testing.T) {
	w := newWorld(t, level.ToolControl)
	id := w.open(erasable("pay", `{"to":"marker"}`))
	suggestion, digest := NewAddendum([]byte(`{"n":0.50,"to":"marker"}`))
	w.decide(id, &kind.DecideBody{Choice: kind.Edit, Arguments: digest}, suggestion)
	if got := reason(w.request(erasable("pay", `{"n":2,"to":"marker"}`), "1", id)); got != kind.ReasonDigest {
		t.Errorf("got %s for other arguments, want %s", got, kind.ReasonDigest)
	}
	edited := erasable("pay", w.describe(id).GetSuggestedParameters())
	prepare := &cretov1.PrepareApprovalRequest{Tenant: w.Tenant[:], Agent: w.bot.ID[:], Action: edited, IdempotencyKey: "k", Supersedes: id}
	if p := must(w.PrepareApproval(t.Context(), prepare)); p.GetPlain() || !bytes.Equal(p.GetSalt(), suggestion.Salt[:]) || p.GetKey()[31] != 1 {
		t.Errorf("got %v, want the suggestion's salt and slot 1", p)
	}
	next := must(w.request(edited, "1", id)).GetDetail()
	if next.GetSupersedes() != id || !bytes.Equal(next.GetApproval().GetArgumentsDigest(), digest[:]) {
		t.Errorf("got %v, want the suggested arguments", next)
	}
	if got := must(w.PrepareApproval(t.Context(), prepare)).GetRequestId(); got != next.GetApproval().GetRequestId() {
		t.Errorf("the repeat found request %d, want %d", got, next.GetApproval().GetRequestId())
	}
	w.wantNotLogged("marker")
}

func TestErasureRefusesRepeats(t *testing.T) {
	w := newWorld(t, level.ToolControl)
	action := erasable("pay", `{"to":"marker"}`)
	id := w.open(action)
	w.decide(id, &kind.DecideBody{Choice: kind.Approve})
	must(w.claim(id, action))
	w.erase(id)
	if d := w.describe(id); !d.GetArgumentsErased() || d.GetAction().GetParameters() != "" || d.GetArgumentsSalt() != nil {
		t.Errorf("got %v, want no arguments", d)
	}
	// A right and a wrong guess get the same answer.
	for _, guess := range []*cretov1.ApprovalAction{action, erasable("pay", `{}`), unmarked("pay", `{"to":"marker"}`)} {
		prepare := &cretov1.PrepareApprovalRequest{Tenant: w.Tenant[:], Agent: w.bot.ID[:], Action: guess, IdempotencyKey: "k"}
		for _, got := range []kind.Reason{reason(w.request(guess, "1", 0)), reason(w.claim(id, guess)), reason(w.PrepareApproval(t.Context(), prepare))} {
			if got != kind.ReasonErased {
				t.Errorf("%v: got %s, want %s", guess, got, kind.ReasonErased)
			}
		}
	}
}

func (w *world) erase(id uint64) {
	w.Accepted(w.submit(w.Authority, registry.KindErase, &registry.EraseBody{Index: id}))
}

func TestErasedRequestThatNeverRanFreesItsKey(t *testing.T) {
	w := newWorld(t, level.ToolControl)
	action, last := erasable("pay", `{"n":1}`), uint64(0)
	for _, choice := range []kind.Choice{kind.Approve, kind.Deny, kind.Edit} {
		id := w.open(action)
		if id == last {
			t.Fatalf("got the erased request %d, want a new one", id)
		}
		if last = id; choice == kind.Edit {
			suggestion, digest := NewAddendum([]byte(`{"n":2}`))
			w.decide(id, &kind.DecideBody{Choice: choice, Arguments: digest}, suggestion)
		} else {
			w.decide(id, &kind.DecideBody{Choice: choice})
		}
		w.erase(id)
		if got := reason(w.claim(id, action)); got != kind.ReasonErased {
			t.Errorf("claim of an erased request: got %s, want %s", got, kind.ReasonErased)
		}
	}
	if got := reason(w.request(action, "1", 0)); got != kind.ReasonErased {
		t.Errorf("got %s after an edit that may have run, want %s", got, kind.ReasonErased)
	}
}

func TestRepeatableCall(t *testing.T) {
	w := newWorld(t, level.ToolControl)
	request := func(operation, execution string) (id uint64, allowed bool) {
		r := must(w.RequestApproval(t.Context(), &cretov1.RequestApprovalRequest{
			Tenant: w.Tenant[:], Action: erasable(operation, `{}`), IdempotencyKey: "k", ExecutionId: "execution number " + execution, Repeatable: true,
		}))
		return r.GetDetail().GetApproval().GetRequestId(), r.GetAllowed()
	}
	first, _ := request("read", "1")
	second, allowed := request("read", "2")
	if retry, _ := request("read", "1"); !allowed || second == first || retry != first {
		t.Errorf("got the requests %d, %d (allowed %t) and %d, want one for each execution", first, second, allowed, retry)
	}
	w.erase(first)
	if _, allowed := request("read", "3"); !allowed {
		t.Error("a call after an erasure is not allowed")
	}
	pending, _ := request("pay", "4")
	if repeat, _ := request("pay", "5"); repeat != pending {
		t.Errorf("got request %d, want the pending request %d", repeat, pending)
	}
}

func TestNewKeyStillFindsPlainRequests(t *testing.T) {
	w := newWorld(t, level.Supported)
	request := func(arguments, key string) uint64 {
		return must(w.RequestApproval(t.Context(), &cretov1.RequestApprovalRequest{
			Tenant: w.Tenant[:], Action: erasable("pay", arguments), IdempotencyKey: "k", NewIdempotencyKey: key,
		})).GetDetail().GetApproval().GetRequestId()
	}
	old := w.openPlain(`{"n":1}`)
	if got := request(`{"n":1}`, "b"); got != old {
		t.Errorf("got request %d, want the plain request %d", got, old)
	}
	if a, b, again := request(`{"n":2}`, "a"), request(`{"n":2}`, "b"), request(`{"n":2}`, "a"); a == b || again != a {
		t.Errorf("got the requests %d, %d and %d, want one for each new key", a, b, again)
	}
}

func TestParametersAreErasableWithoutAnOption(t *testing.T) {
	w := newWorld(t, level.Supported)
	action := unmarked("pay", `{"iban":"marker"}`)
	id := w.open(action)
	w.decide(id, &kind.DecideBody{Choice: kind.Approve})
	must(w.ClaimApproval(t.Context(), &cretov1.ClaimApprovalRequest{Tenant: w.Tenant[:], RequestId: id, Action: action, ExecutionId: rand.Text(), Conversation: "chat"}))
	w.wantNotLogged("marker")
}

// A caller repeats and claims a stored request with the text that it sent, also if a name looks escaped.
func TestStoredPlainRequestIsClaimed(t *testing.T) {
	w := newWorld(t, level.Supported)
	const parameters = `{"n":1,"purpose_":"rent"}`
	id := w.openPlain(parameters)
	w.decide(id, &kind.DecideBody{Choice: kind.Approve})
	if got := w.open(unmarked("pay", parameters)); got != id {
		t.Errorf("got request %d, want %d", got, id)
	}
	claim := func(parameters string) kind.Reason {
		return reason(w.ClaimApproval(t.Context(), &cretov1.ClaimApprovalRequest{
			Tenant: w.Tenant[:], RequestId: id, Action: unmarked("pay", parameters), ExecutionId: rand.Text(), Conversation: "chat",
		}))
	}
	if other, same := claim(`{"n":2,"purpose_":"rent"}`), claim(parameters); other != kind.ReasonDigest || same != "<nil>" {
		t.Errorf("got %s for other parameters and %s for the same, want a mismatch and a claim", other, same)
	}
}

// Earlier releases have stored actions in their plain form.
func TestErasableActionContinuesItsPlainForm(t *testing.T) {
	w := newWorld(t, level.Supported)
	large := erasable("pay", `{"text":"`+strings.Repeat("x", 5000)+`"}`)
	action := erasable("pay", `{"n":1.50,"note":null,"purpose":"rent"}`)
	id, edited := w.openPlain(`{"n":"1.5","purpose_":"rent"}`), w.openPlain(`{"n":2}`)
	w.decide(id, &kind.DecideBody{Choice: kind.Approve})
	w.decide(edited, &kind.DecideBody{Choice: kind.Edit, Parameters: []byte(`{"n":1}`)})

	if got := w.open(action); got != id {
		t.Errorf("got request %d, want %d", got, id)
	}
	must(w.ClaimApproval(t.Context(), &cretov1.ClaimApprovalRequest{Tenant: w.Tenant[:], RequestId: id, Action: action, ExecutionId: rand.Text(), Conversation: "chat"}))
	if got := must(w.request(erasable("pay", `{"n":1}`), "1", edited)).GetDetail().GetSupersedes(); got != edited {
		t.Errorf("the new request supersedes %d, want %d", got, edited)
	}
	if !w.describe(w.open(large)).GetAction().GetErasable() {
		t.Error("a new request is not erasable")
	}
}

func TestExclusiveKeyRefusesOtherArguments(t *testing.T) {
	w := newWorld(t, level.Supported)
	request := func(operation, arguments string) (*cretov1.RequestApprovalResponse, error) {
		return w.RequestApproval(t.Context(), &cretov1.RequestApprovalRequest{
			Tenant: w.Tenant[:], Action: erasable(operation, arguments), IdempotencyKey: "k", ExecutionId: rand.Text(), Exclusive: true,
		})
	}
	pending := must(request("pay", `{"amount":900}`)).GetDetail().GetApproval().GetRequestId()
	if _, err := request("pay", `{"amount":901}`); status.Code(err) != codes.AlreadyExists {
		t.Errorf("beside a pending request: got %v, want a conflict", err)
	}
	if got := must(request("pay", `{"amount":900}`)).GetDetail().GetApproval().GetRequestId(); got != pending {
		t.Errorf("a repeat: got request %d, want %d", got, pending)
	}
	must(w.CancelApproval(t.Context(), &cretov1.CancelApprovalRequest{Tenant: w.Tenant[:], RequestId: pending}))
	if _, err := request("pay", `{"amount":901}`); err != nil {
		t.Errorf("after a cancellation: %v", err)
	}
}
