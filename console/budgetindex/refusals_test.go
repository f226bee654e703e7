package budgetindex

import (
	"crypto/sha256"
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/gateway/retryid"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

func TestRefusalsCountCallsNotAttempts(t *testing.T) {
	m := meter.New()
	f := ledgertest.NewWith(t, ledgertest.Options{
		Level: ledger.SupportedLevel, Kinds: slices.Concat(m.Kinds(), billing.New(m).Kinds(), calls.New(m).Kinds()),
		Config: func(c *ledger.Config) { c.Tree = func(v ledger.View) registry.Tree { return meter.Tree{View: v} } },
	})
	administer := func(name string, body any) { f.Accepted(f.Submit(f.Event(f.Authority, name, body))...) }
	ada := f.Register("ada", registry.Human)
	bot := f.Register("bot", registry.Agent)
	gateway := f.Register("gateway", registry.Service)
	account := ledgertest.ID("account")
	token := nhi.Digest{1}
	book := kind.BookBody{SHA256: nhi.Digest{2}, ID: "b", Currency: "USD", Effective: ledgertest.Start.UnixNano()}
	administer(ledger.KindRoleSet, &ledger.RoleSetBody{ID: ada.ID, Roles: []roles.Role{roles.Billing}})
	administer(ledger.KindRoleSet, &ledger.RoleSetBody{ID: gateway.ID, Roles: []roles.Role{roles.Inference}})
	administer(kind.Account, kind.AccountBody{ID: account, Type: "team"})
	administer(kind.Set, kind.QuotaBody{Account: account, Meter: "cost_usd", Period: kind.Total, Limit: 100, Mode: kind.Block})
	administer(kind.BookPropose, book)
	f.Accepted(f.Submit(f.Event(ada, kind.BookActivate, book))...)
	link := f.Delegate(nil, ada, bot, nil)
	administer(registry.KindTokenCreate, &registry.TokenCreateBody{
		Token: token, Agent: bot.ID, Link: link.ID, Account: account,
		Actions: []string{kind.DataInternal.Action(), "inference.*"}, Expires: f.Now + int64(time.Hour),
	})
	// reserve returns the ID of a retry.
	reserve := func(id [16]byte, cost uint64, want verify.OutcomeCode) [16]byte {
		t.Helper()
		s := f.Under(link, gateway, kind.CallReserve, account, kind.CallReserveBody{
			Deployment: "main", Model: "m", DataClass: kind.DataInternal, Book: book.SHA256, Currency: "USD", MaxCost: cost, Timeout: int64(time.Minute),
		})
		s.Event.ID = id
		s.Event.Agent = bot.ID
		s.Event.Gateway = &nhi.Gateway{Token: token, Intent: sha256.Sum256(id[:])}
		f.Want(want, f.Submit(s)...)
		return retryid.Next(id)
	}
	var running refusals
	wantCalls := func(want int) {
		t.Helper()
		s := f.Read()
		defer s.Close()
		f.WithView(f.Tenant, func(v ledger.View) {
			for name, r := range map[string]*refusals{"running": &running, "new": {}} {
				if err := r.update(t.Context(), State{v, s, f.Now}, time.UTC); err != nil {
					t.Fatal(err)
				}
				if got := r.byAccount[account]; got != want {
					t.Errorf("the %s count is %d, want %d", name, got, want)
				}
			}
		})
	}

	const refused = verify.OutcomeQuotaExhausted
	first := reserve([16]byte{1}, 200, refused)
	wantCalls(1)
	first = reserve(first, 200, refused)
	reserve(first, 200, refused)
	wantCalls(1)
	second := reserve([16]byte{2}, 200, refused)
	wantCalls(2)
	reserve(second, 50, verify.OutcomeAccepted)
	wantCalls(1)

	// An agent cannot hide a refusal by taking the retry's ID.
	own := f.Under(link, bot, kind.Usage, account, kind.UsageBody{Quantities: []verify.Quantity{{Meter: "pages", N: 1}}})
	own.Event.ID = reserve([16]byte{3}, 200, refused)
	f.Accepted(f.Submit(own)...)
	wantCalls(2)
}
