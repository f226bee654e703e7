package calls

import (
	"crypto/sha256"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

const usd = "cost_usd"

// world is a tenant with a price book, a gateway and an agent with a token.
type world struct {
	*ledgertest.Fixture
	meter          *meter.Meter
	gateway, agent *ledgertest.Identity
	link           *ledgertest.Link
	account        nhi.ID
	token, book    nhi.Digest
}

func newWorld(t *testing.T) *world { return newWorldAt(t, level.Inference) }

func newWorldAt(t *testing.T, active uint32) *world {
	m := meter.New()
	w := &world{meter: m, account: ledgertest.ID("account"), token: nhi.Digest{1}, book: nhi.Digest{2}}
	w.Fixture = ledgertest.NewWith(t, ledgertest.Options{
		Level: active, Kinds: slices.Concat(m.Kinds(), catalog.New().Kinds(), billing.New(m).Kinds(), New(m).Kinds()),
		Config: func(c *ledger.Config) { c.Tree = func(v ledger.View) registry.Tree { return meter.Tree{View: v} } },
	})
	owner := w.withRole("owner", registry.Human, roles.Billing)
	w.gateway, w.agent = w.withRole("gateway", registry.Service, roles.Inference), w.Register("agent", registry.Agent)
	w.link = w.Delegate(nil, owner, w.agent, nil)
	book := kind.BookBody{SHA256: w.book, ID: "models", Currency: "USD"}
	w.do(kind.BookPropose, book)
	w.Accepted(w.Submit(w.Event(owner, kind.BookActivate, book))...)
	w.do(kind.Account, kind.AccountBody{ID: w.account, Type: "agent"})
	w.do(registry.KindTokenCreate, &registry.TokenCreateBody{
		Token: w.token, Agent: w.agent.ID, Link: w.link.ID, Account: w.account,
		Actions: []string{kind.DataInternal.Action(), "inference.*", kind.Usage}, Expires: w.Now + int64(48*time.Hour),
	})
	return w
}

func (w *world) do(name string, body any) {
	w.T.Helper()
	w.Accepted(w.Submit(w.Event(w.Authority, name, body))...)
}

func (w *world) withRole(name string, typ registry.Type, role roles.Role) *ledgertest.Identity {
	who := w.Register(name, typ)
	w.do(ledger.KindRoleSet, &ledger.RoleSetBody{ID: who.ID, Roles: []roles.Role{role}})
	return who
}

func (w *world) limit(account nhi.ID, name string, limit uint64, mode kind.Mode) {
	w.T.Helper()
	w.do(kind.Set, kind.QuotaBody{Account: account, Meter: name, Period: kind.Hour, Limit: limit, Mode: mode})
}

// relay submits an event that by signs for the agent's token.
func (w *world) relay(by *ledgertest.Identity, name string, body any) ledger.EventResult {
	s := w.Under(w.link, by, name, w.account, body)
	s.Event.Agent, s.Event.Gateway = w.agent.ID, &nhi.Gateway{Token: w.token, Intent: sha256.Sum256(s.Event.ID[:])}
	return w.Submit(s)[0]
}

func (w *world) reservation(maxCost uint64) kind.CallReserveBody {
	return kind.CallReserveBody{
		Deployment: "main", Model: "m", DataClass: kind.DataInternal, Book: w.book, Currency: "USD", MaxCost: maxCost,
		Bounds: map[string]uint64{kind.TokensInput: 1000}, Timeout: int64(time.Minute),
	}
}

func (w *world) reserve(maxCost uint64) ledger.EventResult {
	return w.relay(w.gateway, kind.CallReserve, w.reservation(maxCost))
}

func used(call, tokens, cost uint64) kind.CallSettleBody {
	return kind.CallSettleBody{Call: call, Quantities: map[string]uint64{kind.TokensInput: tokens}, Cost: cost}
}

// wantCounter checks the nearest counter of a meter as charged, open and excess.
func (w *world) wantCounter(name string, want [3]uint64) {
	w.T.Helper()
	w.WithView(w.Tenant, func(v ledger.View) {
		cs, err := w.meter.QueryQuota(v, w.account, name, nhi.LinkID{}, w.Now)
		if err != nil {
			w.T.Fatal(err)
		}
		if got := [3]uint64{cs[0].Charged, cs[0].Open, cs[0].Excess}; got != want {
			w.T.Fatalf("%s: got charged, open and excess %v, want %v", name, got, want)
		}
	})
}

func TestCountersFollowAModel(t *testing.T) {
	const limit = 2000
	w, random := newWorld(t), rand.New(rand.NewPCG(1, 2))
	w.limit(w.Tenant, usd, limit, kind.Block)
	w.limit(w.account, kind.TokensInput, 1<<30, kind.Block)
	var open [][2]uint64 // ID and hold
	var charged, held, tokens uint64
	for range 150 {
		if len(open) == 0 || random.IntN(2) == 0 {
			hold := random.Uint64N(400)
			if r := w.reserve(hold); charged+held+hold > limit {
				w.Want(verify.OutcomeQuotaExhausted, r)
			} else {
				open, held = append(open, [2]uint64{w.Accepted(r).Index, hold}), held+hold
			}
		} else {
			i := random.IntN(len(open))
			b := used(open[i][0], random.Uint64N(1000), random.Uint64N(open[i][1]/4+1))
			w.Accepted(w.relay(w.gateway, kind.CallSettle, b))
			w.Want(verify.OutcomeNotFound, w.relay(w.gateway, kind.CallSettle, b))
			charged, held, tokens = charged+b.Cost, held-open[i][1], tokens+b.Quantities[kind.TokensInput]
			open = slices.Delete(open, i, i+1)
		}
		w.wantCounter(usd, [3]uint64{charged, held, 0})
		w.wantCounter(kind.TokensInput, [3]uint64{tokens, 1000 * uint64(len(open)), 0})
	}
}

func TestOnlyTheGatewayControlsAHold(t *testing.T) {
	w := newWorld(t)
	w.limit(w.account, usd, 100, kind.Block)
	call := w.Accepted(w.reserve(100)).Index
	release := kind.CallSettleBody{Call: call}

	w.Want(verify.OutcomeUnauthorized, w.Submit(w.Under(w.link, w.agent, kind.CallReserve, w.account, w.reservation(0)))...)
	for _, name := range []string{kind.CallSettle, kind.CallResolve} {
		w.Want(verify.OutcomeUnauthorized, w.Submit(w.Under(w.link, w.agent, name, w.account, release))...)
	}
	w.Want(verify.OutcomeUnauthorized, w.relay(w.withRole("other", registry.Service, roles.Inference), kind.CallSettle, release))
	for name, r := range map[string]ledger.EventResult{
		"service without the role": w.relay(w.Register("plain", registry.Service), kind.CallSettle, release),
		"agent with the role":      w.relay(w.withRole("bot", registry.Agent, roles.Inference), kind.CallSettle, release),
		"another kind":             w.relay(w.gateway, kind.Usage, kind.UsageBody{Quantities: []verify.Quantity{{Meter: "x", N: 1}}}),
		"resolution":               w.relay(w.gateway, kind.CallResolve, release),
	} {
		if r.State != ledger.Invalid {
			t.Errorf("%s: got %s, want no leaf", name, r.State)
		}
	}
	w.do(ledger.KindRoleSet, &ledger.RoleSetBody{ID: w.gateway.ID, Roles: []roles.Role{}})
	if r := w.relay(w.gateway, kind.CallSettle, release); r.State != ledger.Invalid {
		t.Errorf("after losing the role: got %s, want no leaf", r.State)
	}
	w.wantCounter(usd, [3]uint64{0, 100, 0})

	r := w.Accepted(w.Submit(w.Event(w.Authority, kind.CallResolve, used(call, 5, 7)))...)
	if l := w.Stored(r.Index + 1).Leaf; l.Kind != kind.CallResolved || l.Agent != w.agent.ID || l.Link != w.link.ID || len(l.Quantities) != 2 {
		t.Errorf("got %+v, want the usage under the agent's name", l)
	}
	w.wantCounter(usd, [3]uint64{7, 0, 0})
}

func TestReservationChecks(t *testing.T) {
	w := newWorld(t)
	try := func(want verify.OutcomeCode, change func(*kind.CallReserveBody)) {
		t.Helper()
		b := w.reservation(1)
		change(&b)
		w.Want(want, w.relay(w.gateway, kind.CallReserve, b))
	}
	try(verify.OutcomeAccepted, func(b *kind.CallReserveBody) { b.DataClass = kind.DataRestricted })
	try(verify.OutcomeUnauthorized, func(b *kind.CallReserveBody) { b.DataClass = kind.DataPublic })
	try(verify.OutcomeConflict, func(b *kind.CallReserveBody) { b.Book[0]++ })
	try(verify.OutcomeConflict, func(b *kind.CallReserveBody) { b.Currency = "EUR" })

	w.limit(w.account, "cost_eur", 5, kind.Block)
	w.limit(w.Tenant, usd, 5, kind.Block)
	w.Want(verify.OutcomeInvalid, w.reserve(1)) // the account's budget would limit nothing
	w.limit(w.account, usd, 5, kind.Block)
	w.Accepted(w.reserve(1))

	w.do(kind.MeterDefine, kind.MeterBody{Name: usd, Version: 1, Unit: "cent", Aggregation: kind.Sum})
	w.Want(verify.OutcomeInvalid, w.reserve(1))
}

func TestOverrunIsChargedInFull(t *testing.T) {
	w := newWorld(t)
	w.limit(w.account, usd, 1000, kind.Block)
	estimated := w.reservation(10)
	estimated.Estimated = true
	w.Accepted(w.relay(w.gateway, kind.CallSettle, used(w.Accepted(w.relay(w.gateway, kind.CallReserve, estimated)).Index, 1, 50)))
	w.Accepted(w.relay(w.gateway, kind.CallSettle, used(w.Accepted(w.relay(w.gateway, kind.CallReserve, estimated)).Index, 1, 0)))
	w.Accepted(w.relay(w.gateway, kind.CallSettle, used(w.Accepted(w.reserve(10)).Index, 1, 500)))
	w.wantCounter(usd, [3]uint64{20, 0, 530})

	w.Want(verify.OutcomeClosed, w.reserve(10))
	corrected := w.reservation(10)
	corrected.Revision[0]++
	w.Accepted(w.relay(w.gateway, kind.CallReserve, corrected))
}

func TestThrottleGoesIntoDebt(t *testing.T) {
	w := newWorld(t)
	w.limit(w.account, kind.TokensInput, 100, kind.Throttle)
	w.Accepted(w.relay(w.gateway, kind.CallSettle, used(w.Accepted(w.reserve(0)).Index, 300, 0)))
	w.Advance(119 * time.Minute) // 300 tokens at 100 an hour leave room after two hours
	w.Want(verify.OutcomeQuotaExhausted, w.reserve(0))
	w.Advance(2 * time.Minute)
	w.Accepted(w.reserve(0))
}
