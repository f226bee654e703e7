package archivedisk

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/ops/archive"
	approval "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/server/domains"
)

// An engineer makes 500 calls in eight hours. Each agent makes an hour's share a day, which keeps
// the ratio of calls to hourly totals.
const (
	agents      = 3
	callsPerDay = agents * 60

	sealInterval  = 250 * time.Millisecond
	argumentBytes = 200

	// hookedFindings is what the edge finds in a request that has a coding client's origin.
	hookedFindings = "\xa1\x04\xf5"
)

// load is how calls reach the ledger. Each has an opening and a closing event.
type load struct {
	name     string
	rate     int  // calls per second
	perBatch int  // calls whose openings share a signature with earlier calls' closings; 0 signs each event
	tools    bool // allowed tool calls instead of model calls
}

var loads = []load{
	{name: "quiet", rate: 3},
	{name: "commit", rate: 10, perBatch: 1},
	{name: "ahead", rate: 10, perBatch: 10},
	{name: "tools", rate: 10, tools: true},
}

type agent struct {
	*ledgertest.Identity
	link    *ledgertest.Link
	account nhi.ID
	token   nhi.Digest
	session string
}

// world is a ledger with the server's handlers and a gateway. One voter certifies its time.
type world struct {
	*ledgertest.Fixture
	load
	keepEntries bool // makeTurns leaves its commands in Entries

	bucket    bucket.Bucket
	bucketDir string
	kek       keyring.KEK
	random    *rand.Rand
	gateway   *ledgertest.Identity
	book      nhi.Digest
	agents    []*agent

	keepLocal  time.Duration
	days       int
	signatures int64
	nextTick   int64
}

func newWorld(b *testing.B, l load, agents int) *world {
	w := &world{load: l, bucketDir: b.TempDir(), random: rand.New(rand.NewPCG(1, 2))}
	w.bucket = must(bucket.Open("file://" + w.bucketDir))
	w.kek = must(keyring.NewFileKEK(ledgertest.Seed("kek")[:32], ledgertest.Random("kek")))
	w.Fixture = ledgertest.NewWith(b, ledgertest.Options{Level: ledger.SupportedLevel, Config: func(c *ledger.Config) {
		*c = ledger.Config{Dir: b.TempDir(), Kinds: domains.New().Kinds(), Tree: domains.Tree, Stopped: domains.Stopped, Archive: archive.NewReader(b.Context(), w.bucket)}
		c.LazySignatures = true
	}})
	admin := func(name string, body any) { w.Accepted(w.Submit(w.Event(w.Authority, name, body))...) }
	owner := w.Register("owner", registry.Human)
	w.gateway, w.book = w.Register("gateway", registry.Service), w.digest()
	admin(ledger.KindRoleSet, &ledger.RoleSetBody{ID: owner.ID, Roles: []roles.Role{roles.Billing}})
	admin(ledger.KindRoleSet, &ledger.RoleSetBody{ID: w.gateway.ID, Roles: []roles.Role{roles.Inference}})
	book := kind.BookBody{SHA256: w.book, ID: "models", Currency: "USD"}
	admin(kind.BookPropose, book)
	w.Accepted(w.Submit(w.Event(owner, kind.BookActivate, book))...)
	for i := range agents {
		a := &agent{Identity: w.Register(fmt.Sprint("agent", i), registry.Agent), account: ledgertest.ID(fmt.Sprint("account", i)), token: w.digest()}
		a.session = fmt.Sprintf("%.18x", w.digest())
		a.link = w.Delegate(nil, owner, a.Identity, nil)
		admin(kind.Account, kind.AccountBody{ID: a.account, Type: "agent"})
		admin(kind.Set, kind.QuotaBody{Account: a.account, Meter: kind.MoneyMeter("USD"), Period: kind.Day, Limit: 1 << 50, Mode: kind.Block})
		admin(registry.KindTokenCreate, &registry.TokenCreateBody{
			Token: a.token, Agent: a.ID, Link: a.link.ID, Account: a.account,
			Actions: []string{"approval.*", kind.DataInternal.Action(), "inference.*"}, Expires: w.Now + int64(months(10)+7)*int64(day),
		})
		w.agents = append(w.agents, a)
	}
	return w
}

// burst makes a day's calls at the load's rate.
func (w *world) burst() {
	for _, a := range w.agents {
		a.session = fmt.Sprintf("%.18x", w.digest())
	}
	w.nextTick = w.Now
	n := max(w.perBatch, 1)
	start, gap := w.Now, time.Duration(n)*time.Second/time.Duration(w.rate)
	var closings []ledgertest.Signed
	for call := 0; call < callsPerDay; call += n {
		at := start + int64(call/n)*int64(gap)
		w.wait(at)
		batch, waiting := closings, len(closings)
		var addenda []ledger.SealedAddenda
		for i := range n {
			if a := w.agents[(call+i)%agents]; w.tools {
				request, sealed := w.toolRequest(a, "Bash", func(*approval.RequestBody, *ledger.SealedAddenda) {})
				batch, addenda = append(batch, request), append(addenda, sealed)
			} else {
				batch = append(batch, w.reservation(a))
			}
		}
		closings = nil
		for i, r := range w.submit(batch, addenda)[waiting:] {
			closings = append(closings, w.closing(w.agents[(call+i)%agents], r))
		}
		if w.perBatch == 0 || call+n == callsPerDay {
			w.wait(at + int64(gap/2))
			w.submit(closings, nil)
			closings = nil
		}
	}
	w.wait(w.Now + int64(time.Second+sealInterval))
}

// wait moves the clock. Like a leader, it certifies the time every second, and seals new leaves four
// times a second.
func (w *world) wait(until int64) {
	for ; w.nextTick <= until; w.nextTick += int64(sealInterval) {
		w.Now = max(w.Now, w.nextTick)
		if w.nextTick%int64(time.Second) < int64(sealInterval) {
			w.Certify()
		}
		w.Seal() // does nothing without new leaves
	}
	w.Now = max(w.Now, until)
}

func (w *world) submit(batch []ledgertest.Signed, addenda []ledger.SealedAddenda) []ledger.EventResult {
	w.signatures++
	verdicts := w.Verdicts(w.Tenant, len(batch))
	for i := range verdicts {
		verdicts[i].Digest = w.digest()
		if len(batch[i].Event.Addenda) > 1 {
			verdicts[i].Findings = hookedFindings
			verdicts[i].Policies = []string{"agents-work"}
		}
	}
	results := w.SubmitCommand(&ledger.Command{Tenant: w.Tenant, Envelopes: [][]byte{w.envelope(batch)}, Verdicts: verdicts, Addenda: addenda})
	w.Accepted(results...)
	return results
}

// envelope has random bytes in place of a signature. They take the same space, Apply does not verify
// them, and signing would take most of the benchmark's time.
func (w *world) envelope(batch []ledgertest.Signed) []byte {
	key := batch[0].By.Key.Public()
	e := nhi.Envelope{KeyID: key.ID(), Batch: true, Signature: make([]byte, key.Suite().SignatureSize())}
	must(rand.NewChaCha8(w.digest()).Read(e.Signature))
	for _, s := range batch {
		e.Payloads = append(e.Payloads, w.Payload(s))
	}
	return must(e.Encode())
}

// event returns an event whose ID ascends with time, like those of a gateway.
func (w *world) event(a *agent, name string, body any) ledgertest.Signed {
	s := w.Under(a.link, a.Identity, name, a.account, body)
	binary.BigEndian.PutUint64(s.Event.ID[:], uint64(w.Now/int64(time.Millisecond))<<16|w.random.Uint64N(1<<16))
	if !w.tools {
		s.By, s.Event.Gateway = w.gateway, &nhi.Gateway{Token: a.token, Intent: w.digest()}
	}
	return s
}

func (w *world) reservation(a *agent) ledgertest.Signed {
	input := 200_000 + w.random.Uint64N(200_000)
	return w.event(a, kind.CallReserve, kind.CallReserveBody{
		Deployment: "anthropic", Revision: [8]byte(w.book[8:]), Provider: "anthropic", Model: "claude-sonnet-4-5", DataClass: kind.DataInternal,
		Book: w.book, Currency: "USD", MaxCost: input*3750 + 32_000*15_000, Timeout: int64(kind.CallLease), Replica: [8]byte(w.book[:]), Session: a.session,
		Bounds: map[string]uint64{kind.TokensInput: input, kind.TokensCacheRead: input, kind.TokensCacheWrite: input, kind.TokensOutput: 32_000},
	})
}

// closing returns the settlement of a model call, or the report of a tool call.
func (w *world) closing(a *agent, opened ledger.EventResult) ledgertest.Signed {
	if w.tools {
		return w.report(a, opened)
	}
	return w.event(a, kind.CallSettle, w.settlement(a, opened))
}

func (w *world) report(a *agent, opened ledger.EventResult) ledgertest.Signed {
	claim := must(approval.DecodeOpened(opened.Detail)).Claimed
	return w.event(a, approval.Report, &approval.ReportBody{Request: opened.Index, Token: claim.Token, Result: approval.ResultExecuted})
}

func (w *world) settlement(a *agent, opened ledger.EventResult) kind.CallSettleBody {
	input, read, written, output := 1+w.random.Uint64N(50), 20_000+w.random.Uint64N(80_000), 1+w.random.Uint64N(4000), 1+w.random.Uint64N(800)
	countKey := w.digest()
	return kind.CallSettleBody{
		Call: opened.Index, Reserved: opened.Time, Cost: input*3000 + read*300 + written*3750 + output*15_000,
		Quantities: map[string]uint64{kind.TokensInput: input, kind.TokensCacheRead: read, kind.TokensCacheWrite: written, kind.TokensOutput: output},
		Dims:       map[string]string{kind.DimProvider: "anthropic", kind.DimModel: "claude-sonnet-4-5", kind.DimSession: a.session},
		RequestID:  fmt.Sprintf("req_%.12x", w.digest()), Prompt: w.digest(), Response: w.digest(),
		Counts: []kind.TokenCount{{Key: [16]byte(countKey[:]), Tokens: input + read + written}},
	}
}

// toolRequest returns a request that policy allows, with its arguments as an addendum.
func (w *world) toolRequest(a *agent, operation string, edit func(*approval.RequestBody, *ledger.SealedAddenda)) (ledgertest.Signed, ledger.SealedAddenda) {
	arguments, sealed := w.seal(fmt.Appendf(nil, `{"command":"%0*d"}`, argumentBytes-len(`{"command":""}`), 0))
	action := must(approval.NewAction(a.ID, operation, "account:"+a.account.String(), "", nil))
	action.Arguments = arguments
	body := &approval.RequestBody{
		Action: *action, Rendered: action.Digest(), Key: approval.SlotKey(w.digest(), 0), Execution: w.digest(), Call: w.digest(),
		Conversation: approval.CallDigest(a.session),
	}
	addenda := ledger.SealedAddenda{Sealed: []keyring.SealedAddendum{sealed}}
	edit(body, &addenda)
	s := w.event(a, approval.Request, body)
	for _, one := range addenda.Sealed {
		s.Event.Addenda = append(s.Event.Addenda, one.Digest)
	}
	return s, addenda
}

func (w *world) seal(data []byte) (nhi.Digest, keyring.SealedAddendum) {
	salt := w.digest()
	sealed := must(keyring.SealAddendum(w.kek, ledgertest.Random(string(salt[:])), w.LedgerID, w.Tenant, nhi.Addendum{Salt: [16]byte(salt[:]), Data: data}))
	return sealed.Digest, sealed
}

// digest returns 32 bytes that do not compress.
func (w *world) digest() nhi.Digest {
	return sha256.Sum256(binary.BigEndian.AppendUint64(nil, w.random.Uint64()))
}
