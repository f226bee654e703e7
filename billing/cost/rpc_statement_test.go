package cost

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// firm has two teams, and a person whose agent calls models through a gateway. It starts on 1 January 2026.
type firm struct {
	*ledgertest.Fixture
	ada, bot, gateway *ledgertest.Identity
	link              *ledgertest.Link
	data, eng, own    nhi.ID
	token, book       nhi.Digest
	rollups           *Rollups
}

func newFirm(t *testing.T) *firm { return newFirmAt(t, ledger.SupportedLevel) }

func newFirmAt(t *testing.T, active uint32) *firm {
	m := meter.New()
	f := &firm{data: ledgertest.ID("data"), eng: ledgertest.ID("eng"), own: ledgertest.ID("own"), rollups: newTestRollups(t)}
	f.Fixture = ledgertest.NewWith(t, ledgertest.Options{
		Level: active, Kinds: slices.Concat(m.Kinds(), catalog.New().Kinds(), customer.New(m).Kinds(), billing.New(m).Kinds(), calls.New(m).Kinds()),
		Config: func(c *ledger.Config) { c.Tree = func(v ledger.View) registry.Tree { return meter.Tree{View: v} } },
	})
	f.ada, f.bot, f.gateway = f.Register("ada", registry.Human), f.Register("bot", registry.Agent), f.Register("gateway", registry.Service)
	f.do(ledger.KindRoleSet, &ledger.RoleSetBody{ID: f.ada.ID, Roles: []roles.Role{roles.Billing}})
	f.do(ledger.KindRoleSet, &ledger.RoleSetBody{ID: f.gateway.ID, Roles: []roles.Role{roles.Inference}})
	f.do(kind.Account, kind.AccountBody{ID: f.data, Type: "team"})
	f.do(kind.Account, kind.AccountBody{ID: f.eng, Type: "team"})
	f.do(kind.Account, kind.AccountBody{ID: f.own, Parent: f.data, Type: "sign-in"})
	f.signIn()
	return f
}

func (f *firm) do(name string, body any) uint64 {
	f.T.Helper()
	s := f.Event(f.Authority, name, body)
	if name == kind.Reverse || name == kind.CallResolve {
		s.Event.Account = f.own
	}
	return f.Accepted(f.Submit(s)...).Index
}

// signIn gives the agent a new link and token.
func (f *firm) signIn() {
	f.token[0]++
	f.link = f.Delegate(nil, f.ada, f.bot, nil)
	f.do(registry.KindTokenCreate, &registry.TokenCreateBody{
		Token: f.token, Agent: f.bot.ID, Link: f.link.ID, Account: f.own,
		Actions: []string{kind.DataInternal.Action(), "inference.*"}, Expires: f.Now + int64(48*time.Hour),
	})
}

// goTo advances to noon of a day.
func (f *firm) goTo(month time.Month, day int) {
	f.Advance(time.Date(2026, month, day, 12, 0, 0, 0, time.UTC).Sub(time.Unix(0, f.Now)))
	f.signIn()
}

// publish approves a version of the book that holds from 1 January.
func (f *firm) publish(inputPrice string) {
	f.T.Helper()
	book, err := price.ParseBook(fmt.Appendf(nil, `{"id":"b","currency":"USD","effective":"2026-01-01T00:00:00Z","charges":[
		{"id":"in","meter":"llm_tokens_input","tiers":[{"price":%q}]},{"id":"out","meter":"llm_tokens_reasoning","tiers":[{"price":"0"}]},
		{"id":"read","meter":"llm_tokens_cache_read","tiers":[{"price":"0"}]},{"id":"mail","meter":"messages","tiers":[{"price":"2"}]}]}`, inputPrice))
	if err != nil {
		f.T.Fatal(err)
	}
	f.book = book.Hash()
	body := kind.BookBody{SHA256: f.book, ID: "b", Currency: "USD", Effective: ledgertest.Start.UnixNano()}
	f.do(kind.BookPropose, body)
	f.do(kind.BookStore, kind.BookTextBody{SHA256: f.book, Parts: 1, Text: book.Canonical()})
	f.Accepted(f.Submit(f.Event(f.ada, kind.BookActivate, body))...)
}

func (f *firm) relay(name string, body any) uint64 {
	f.T.Helper()
	s := f.Under(f.link, f.gateway, name, f.own, body)
	s.Event.Agent, s.Event.Gateway = f.bot.ID, &nhi.Gateway{Token: f.token, Intent: sha256.Sum256(s.Event.ID[:])}
	return f.Accepted(f.Submit(s)...).Index
}

func (f *firm) reserve() uint64 {
	return f.relay(kind.CallReserve, kind.CallReserveBody{
		Deployment: "main", Model: "m", DataClass: kind.DataInternal, Book: f.book, Currency: "USD", MaxCost: 1e12, Timeout: int64(time.Minute),
		Bounds: map[string]uint64{kind.TokensInput: 1000},
	})
}

func settlement(call, input uint64) kind.CallSettleBody {
	return kind.CallSettleBody{
		Call: call, Cost: 1, Dims: map[string]string{kind.DimModel: "m"},
		Quantities: map[string]uint64{kind.TokensInput: input, kind.TokensReasoning: 2, kind.TokensCacheRead: 3},
	}
}

func (f *firm) call(input uint64) { f.relay(kind.CallSettle, settlement(f.reserve(), input)) }

func (f *firm) report(meter string, n uint64) uint64 {
	return f.Accepted(f.Submit(f.Under(f.link, f.bot, kind.Usage, f.own, kind.UsageBody{Quantities: []verify.Quantity{{Meter: meter, N: n}}}))...).Index
}

func (f *firm) move(account, parent nhi.ID) {
	f.do(kind.MoveAccount, kind.MoveAccountBody{Account: account, Parent: parent})
}

func (f *firm) name(id []byte) string {
	return map[string]string{string(f.data[:]): "data", string(f.eng[:]): "eng", string(f.own[:]): "own", string(f.ada.ID[:]): "ada", string(f.bot.ID[:]): "bot"}[string(id)]
}

func monthOf(m time.Month) Question {
	from := time.Date(2026, m, 1, 0, 0, 0, 0, time.UTC)
	return Question{From: from.UnixNano(), To: from.AddDate(0, 1, 0).UnixNano()}
}

func (f *firm) read(fn func(s *ledger.Snapshot, t ledger.Tenant)) {
	f.T.Helper()
	s := f.Read()
	defer s.Close()
	t, err := s.Tenant(f.Tenant)
	if err != nil {
		f.T.Fatal(err)
	}
	fn(s, t)
}

func (f *firm) statement(q Question) (rows []string, err error) {
	res := &cretov1.QueryCostResponse{Read: &cretov1.ReadInfo{TimeNs: f.Now}}
	f.read(func(s *ledger.Snapshot, t ledger.Tenant) { err = fillStatement(f.T.Context(), s, t, q, res) })
	for _, r := range res.GetStatement().GetRows() {
		var teams []string
		for _, id := range r.Teams {
			teams = append(teams, f.name(id))
		}
		rows = append(rows, strings.Join(strings.Fields(fmt.Sprintln(r.Day, strings.Join(teams, "/"), f.name(r.Person), f.name(r.Agent), r.Provider, r.Model,
			r.InputTokens, r.OutputTokens, r.CachedTokens, r.Amount, r.Currency, r.Correction, r.CorrectedDay, map[bool]string{true: "unpriced"}[r.Unpriced])), " "))
	}
	return rows, err
}

// wantStatement checks a statement from a scan, from new rollups and from saved ones.
func (f *firm) wantStatement(q Question, want ...string) {
	f.T.Helper()
	for _, q.Rollups = range []*Rollups{nil, f.rollups, f.rollups} {
		got, err := f.statement(q)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			f.T.Fatalf("rollups %t: error %v, rows (-want +got):\n%s", q.Rollups != nil, err, diff)
		}
	}
}

func (f *firm) wantAccounts(q Question, want string) {
	f.T.Helper()
	f.read(func(s *ledger.Snapshot, t ledger.Tenant) {
		q.Rollups = f.rollups
		a, err := Query(f.T.Context(), s, t, q, f.Now)
		if err != nil {
			f.T.Fatal(err)
		}
		var got string
		for _, x := range a.Accounts {
			got += fmt.Sprintf("%s=%s/%d ", f.name(x.ID[:]), x.Total, x.Usage.Calls)
		}
		if got += fmt.Sprintf("restated=%t", a.Restated); got != want {
			f.T.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestStatementNeverChanges(t *testing.T) {
	f := newFirm(t)
	f.publish("0.01")
	f.goTo(time.January, 5)
	f.call(10)
	f.signIn() // another link is the same person
	f.call(20)
	wrong, broken, lost := f.report("messages", 4), f.reserve(), f.reserve()
	f.move(f.own, f.eng)
	f.call(40)
	f.goTo(time.January, 31)
	f.do(kind.CallResolve, settlement(broken, 7))
	f.do(kind.Reverse, kind.ReverseBody{Index: f.report("messages", 9), Reason: "wrong"})
	overnight := f.reserve()
	f.Advance(12 * time.Hour)
	january := []string{
		"2026-01-05 data ada bot main m 30 4 6 0.3 USD",
		"2026-01-05 data ada bot 0 0 0 8 USD",
		"2026-01-05 eng ada bot main m 40 2 3 0.4 USD",
		"2026-01-31 data ada bot main m 7 2 3 0.07 USD late_call 2026-01-05",
	}
	if slices.Compare(f.data[:], f.eng[:]) > 0 {
		january = []string{january[2], january[0], january[1], january[3]}
	}
	f.wantStatement(monthOf(time.January), january...)
	atUse := monthOf(time.January)
	f.wantAccounts(atUse, "=8.77/4 data=8.37/3 own=8.37/3 eng=0.4/1 own=0.4/1 restated=false")

	f.move(f.eng, f.data)
	f.relay(kind.CallSettle, settlement(overnight, 1))
	f.goTo(time.February, 2)
	f.do(kind.CallResolve, settlement(lost, 5))
	f.goTo(time.February, 3)
	f.do(kind.Reverse, kind.ReverseBody{Index: wrong, Reason: "wrong"})
	f.goTo(time.February, 4)
	f.call(100)
	f.goTo(time.March, 9)
	f.publish("0.02")
	f.goTo(time.April, 1)
	f.wantStatement(monthOf(time.January), january...)
	f.wantStatement(monthOf(time.February),
		"2026-02-01 eng ada bot main m 1 2 3 0.01 USD late_call 2026-01-31",
		"2026-02-02 data ada bot main m 5 2 3 0.05 USD late_call 2026-01-05",
		"2026-02-03 data ada bot 0 0 0 -8 USD adjustment 2026-01-05",
		"2026-02-04 data/eng ada bot main m 100 2 3 1 USD")
	march := monthOf(time.March)
	march.Account = f.eng
	f.wantStatement(march,
		"2026-03-09 eng ada bot main m 0 0 0 0.4 USD adjustment 2026-01-05",
		"2026-03-09 eng ada bot main m 0 0 0 0.01 USD adjustment 2026-02-01",
		"2026-03-09 data/eng ada bot main m 0 0 0 1 USD adjustment 2026-02-04")
	f.wantAccounts(atUse, "=1.54/4 eng=0.8/1 own=0.8/1 data=0.74/3 own=0.74/3 restated=true")
}

func TestCostStaysWhereItsAccountWas(t *testing.T) {
	f := newFirm(t)
	f.publish("1")
	f.move(f.own, f.eng) // before any usage
	f.call(1)
	f.wantAccounts(Question{}, "=1/1 eng=1/1 own=1/1 restated=false")
	f.move(f.own, nhi.ID{})
	f.move(f.own, f.data)
	f.wantAccounts(Question{Account: f.own}, "own=1/1 restated=false")
	f.wantAccounts(Question{Account: f.data}, "restated=false")
	f.wantAccounts(Question{Account: f.eng, Agent: f.ada.ID}, "restated=false")
	f.wantAccounts(Question{Account: f.eng}, "eng=1/1 own=1/1 restated=false")

	// A proof has the same total, or is refused.
	prove := func(account nhi.ID) (amount string, err error) {
		book := f.parse("b", `{"id":"in","meter":"llm_tokens_input","tiers":[{"price":"1"}]}`)
		f.read(func(s *ledger.Snapshot, tenant ledger.Tenant) {
			var figure *invoice.Figure
			if figure, err = Figure(t.Context(), s, tenant, Question{Account: account, Book: book}, "", f.Now); err == nil {
				amount = figure.Amount
			}
		})
		return amount, err
	}
	for account, want := range map[nhi.ID]string{f.eng: "1", f.data: "0"} {
		if got, err := prove(account); got != want {
			t.Errorf("proof for %s: got %q and %v, want %s", f.name(account[:]), got, err, want)
		}
	}
	f.call(1)
	if got, err := prove(f.data); !errors.Is(err, errMoved) {
		t.Errorf("proof across a move: got %q and %v, want %v", got, err, errMoved)
	}
}

func TestStatementBeforeTheFirstBook(t *testing.T) {
	f := newFirm(t)
	f.report(kind.TokensInput, 5)
	f.goTo(time.February, 2)
	f.publish("1")
	f.wantStatement(monthOf(time.January), "2026-01-01 data ada bot 5 0 0 0 unpriced")
	f.wantStatement(monthOf(time.February),
		"2026-02-02 data ada bot -5 0 0 0 adjustment 2026-01-01", "2026-02-02 data ada bot 5 0 0 5 USD adjustment 2026-01-01")
}

func TestStatementRefusals(t *testing.T) {
	f := newFirm(t)
	f.do(ledger.KindRetentionSet, &ledger.RetentionBody{Classes: []ledger.ClassDays{{Class: ledger.RetainUsage, Days: 90}}})
	f.report("messages", 1)
	f.goTo(time.March, 1)
	f.goTo(time.May, 1)
	for want, q := range map[string]Question{
		"midnight": {From: 1}, "future": monthOf(time.June), "group_by": {GroupBy: []string{"user"}}, "no approved price book": {BookID: "other"},
	} {
		if _, err := f.statement(q); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
	f.Certify()
	f.Apply(&ledger.Command{Type: ledger.CommandPrune, Tenant: f.Tenant, Class: ledger.RetainUsage})
	if _, err := f.statement(monthOf(time.January)); !errors.Is(err, errPrunedPeriod) {
		t.Errorf("got %v, want %v", err, errPrunedPeriod)
	}
	f.wantStatement(monthOf(time.April))
}

type sentPages struct {
	grpc.ServerStreamingServer[cretov1.QueryCostResponse]
	pages []string
}

func (s *sentPages) Send(res *cretov1.QueryCostResponse) error {
	s.pages = append(s.pages, fmt.Sprint(len(res.GetStatement().GetRows()), res.GetRead() != nil))
	return nil
}

func TestStatementIsSentInPages(t *testing.T) {
	var sent sentPages
	rows := make([]*cretov1.StatementRow, 2*statementPageRows+1)
	err := pagedStatement{&sent}.Send(&cretov1.QueryCostResponse{Read: new(cretov1.ReadInfo), Statement: &cretov1.StatementPage{Rows: rows}})
	if want := []string{"2000 false", "2000 false", "1 true"}; err != nil || !slices.Equal(sent.pages, want) {
		t.Errorf("got %q, %v, want %q", sent.pages, err, want)
	}
}
