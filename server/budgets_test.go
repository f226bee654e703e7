package server

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/test/lane"
)

// budgetTest has two agents with an account each, and a service that may set budgets.
type budgetTest struct {
	*cluster
	client            *http.Client
	url               string
	bot, other, admin budgetHolder
}

type budgetHolder struct {
	id, account nhi.ID
	key         *nhi.PrivateKey
	link        nhi.LinkID
	token       string
}

func newBudgetTest(t *testing.T) *budgetTest { return budgetTestOn(startDev(t, DevConfig{Nodes: 1})) }

func budgetTestOn(c *cluster) *budgetTest {
	b := &budgetTest{cluster: c}
	b.client = &http.Client{Transport: new(http.Transport)}
	b.t.Cleanup(b.client.CloseIdleConnections)
	b.url = b.Servers()[0].APIURL() + "/v1/tenants/-"
	spend := []string{meterkind.Close, meterkind.Reserve, meterkind.Set, meterkind.Usage}
	b.bot, b.other = b.holder(registry.Agent, nhi.ID{1}, spend), b.holder(registry.Agent, nhi.ID{2}, spend)
	b.admin = b.holder(registry.Service, nhi.ID{}, []string{meterkind.Set})
	return b
}

// holder registers an identity with a delegation and a token for the same actions.
func (b *budgetTest) holder(typ registry.Type, account nhi.ID, actions []string) budgetHolder {
	cc := b.dial(0, b.ReadToken, false)
	human, humanKey := b.register(cc, registry.Human)
	h := budgetHolder{account: account}
	h.id, h.key = b.register(cc, typ)
	link := &registry.Link{
		Issuer: human, Subject: h.id, SubjectKey: h.key.Public().ID(),
		Scopes:  []registry.Scope{{Actions: actions, Resource: "*"}},
		Budgets: []registry.Budget{{Meter: "cost_eur", Unit: "1", Limit: 2e9, Window: registry.Total}},
	}
	if !account.IsZero() {
		b.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: account, Type: "agent"})
		link.Scopes[0].Resource = registry.AccountResource(account)
	}
	h.link = b.registerLink(cc, humanKey, link)
	h.token = b.tokenOf(h, actions...)
	return h
}

func (b *budgetTest) tokenOf(h budgetHolder, actions ...string) string {
	return b.newToken(registry.TokenCreateBody{Agent: h.id, Link: h.link, Account: h.account, Actions: actions})
}

// call makes a request and returns the status and the body's values by path, such as budgets.0.limit.
func (b *budgetTest) call(token, route, body string) (int, map[string]string) {
	method, path, _ := strings.Cut(route, " ")
	req, err := http.NewRequestWithContext(b.t.Context(), method, b.url+path, strings.NewReader(body))
	if err != nil {
		b.t.Error(err)
		return 0, nil
	}
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := b.client.Do(req)
	if err != nil {
		b.t.Error(err)
		return 0, nil
	}
	defer resp.Body.Close()
	var doc any
	if err := json.NewDecoder(resp.Body).Decode(&doc); err != nil {
		b.t.Error(err)
	}
	values := map[string]string{}
	var walk func(path string, v any)
	walk = func(path string, v any) {
		switch v := v.(type) {
		case map[string]any:
			for name, x := range v {
				walk(path+"."+name, x)
			}
		case []any:
			values[path[1:]+".#"] = fmt.Sprint(len(v))
			for i, x := range v {
				walk(fmt.Sprint(path, ".", i), x)
			}
		default:
			values[path[1:]] = fmt.Sprint(v)
		}
	}
	walk("", doc)
	return resp.StatusCode, values
}

// want checks the status of a request, and PATH=VALUE pairs of its response.
func (b *budgetTest) want(token, route, body string, status int, pairs ...string) map[string]string {
	b.t.Helper()
	got, values := b.call(token, route, body)
	ok := got == status
	for _, pair := range pairs {
		path, value, _ := strings.Cut(pair, "=")
		ok = ok && values[path] == value
	}
	if !ok {
		b.t.Errorf("%s %s: got %d %v, want %d %v", route, body, got, values, status, pairs)
	}
	return values
}

func budgetsOf(account nhi.ID) string { return "/accounts/" + account.String() + "/budgets" }

func reservation(key, amount, currency string) string {
	return fmt.Sprintf(`{"idempotency_key": %q, "amount": %q, "currency": %q}`, key, amount, currency)
}

func TestBudgetAdministration(t *testing.T) {
	lane.Integration(t)
	b := newBudgetTest(t)
	path, five := budgetsOf(b.bot.account), `{"limit": "5", "currency": "usd", "period": "day", "thresholds": [100, 80]}`
	b.want(b.admin.token, "PUT "+path, five, 200, "budget.limit=5.00", "budget.currency=USD", "budget.mode=block", "budget.thresholds.0=80")
	b.want(b.admin.token, "PUT "+budgetsOf(b.Tenant), `{"limit": "0.125", "currency": "USD", "period": "7d", "mode": "notify"}`, 200, "budget.period=7d")
	b.want(b.admin.token, "PUT "+budgetsOf(nhi.ID{9}), five, 403)
	for _, bad := range []string{`"-1"`, `"1e3"`, `""`, `"0.0000000001"`, `5`} {
		b.want(b.admin.token, "PUT "+path, `{"currency": "USD", "period": "day", "limit": `+bad+`}`, 400)
	}

	// The bot's token and delegation both name quota.set.
	b.want(b.bot.token, "PUT "+path, five, 403, "detail=quota.set refused: an agent's token cannot change budgets or quotas")
	b.want(b.bot.token, "DELETE "+path+"?currency=USD&period=day", "", 403)
	b.want(b.tokenOf(b.admin, "*"), "PUT "+path, five, 403)
	b.want(b.agentToken(b.admin.id, meterkind.Set), "PUT "+path, five, 403) // no delegation

	for _, strict := range []bool{false, true} {
		b.byAuthority(ledger.KindTenantStrict, &ledger.TenantStrictBody{Strict: strict})
		b.want(b.bot.token, "GET /budgets", "", 200, "account="+b.bot.account.String(), "budgets.#=3", "budgets.0.limit=5.00",
			"budgets.1.account="+b.Tenant.String(), "budgets.1.limit=0.125", "budgets.2.link_id="+b.bot.link.String(), "budgets.2.limit=2.00")
		b.want(b.bot.token, "GET /accounts/"+b.bot.account.String()+"/quotas", "", 200)
		b.want(b.bot.token, "GET /usage?to_time_ns=1", "", 200)
		for _, route := range []string{
			path, "/budgets?link_id=" + b.bot.link.String(), "/usage?to_time_ns=1&agent=" + b.bot.id.String(), "/accounts",
		} {
			b.want(b.other.token, "GET "+route, "", 403)
		}
		b.want(b.other.token, "GET /meters/images", "", 200, "meter.name=images", "meter.description=", "meter.group_by.#=0")
	}

	held := b.want(b.bot.token, "POST /reservations", reservation("a", "5", "USD"), 200)
	b.want(b.admin.token, "DELETE "+path+"?currency=USD&period=day", "", 200)
	b.want(b.admin.token, "DELETE "+path+"?currency=USD&period=day", "", 404)
	b.want(b.bot.token, "POST /reservations", reservation("b", "50", "USD"), 200)
	b.want(b.bot.token, "POST /reservations/"+held["reservation_id"]+"/settle", `{"amount": "1"}`, 200, "released=4.00")

	// A tenant's own meter of the same name is never read as money.
	b.want(b.admin.token, "DELETE "+budgetsOf(b.Tenant)+"?currency=USD&period=7d", "", 200)
	b.byAuthority(meterkind.MeterDefine, &meterkind.MeterBody{Name: "cost_usd", Version: 1, Unit: "cent", Aggregation: meterkind.Sum})
	b.want(b.bot.token, "GET /budgets", "", 200, "budgets.#=1", "budgets.0.currency=EUR")
	b.want(b.admin.token, "PUT "+path, five, 409)
	b.want(b.bot.token, "POST /reservations", reservation("c", "1", "USD"), 409)
}

func TestSetBudgetKeepsOmittedOptions(t *testing.T) {
	lane.Integration(t)
	b := newBudgetTest(t)
	put := "PUT " + budgetsOf(b.bot.account)
	b.byAuthority(meterkind.Set, &meterkind.QuotaBody{
		Account: b.bot.account, Meter: "cost_usd", Period: meterkind.Day, Limit: 9e9, Mode: meterkind.Notify, Thresholds: []uint16{80}, Each: new(uint64(1e9)),
	})
	b.want(b.admin.token, put, `{"limit": "5", "currency": "USD", "period": "week"}`, 200, "warnings.#=0")
	b.want(b.admin.token, put, `{"limit": "6", "currency": "USD", "period": "day"}`, 200, "budget.limit=6.00", "budget.mode=notify", "budget.thresholds.0=80")
	b.want(b.admin.token, put, `{"limit": "5", "currency": "USD", "period": "day", "mode": "block", "thresholds": [90]}`, 200,
		"budget.mode=block", "budget.thresholds.#=1", "budget.thresholds.0=90")

	b.byAuthority(meterkind.Raise, &meterkind.RaiseBody{
		Account: b.bot.account, Meter: "cost_usd", Period: meterkind.Day, By: 2e9, Until: time.Now().Add(time.Hour).UnixNano(), Reason: "launch",
	})
	b.want(b.admin.token, put, `{"limit": "7", "currency": "USD", "period": "day"}`, 200, "budget.limit=9.00", "warnings.#=0")
	b.want(b.admin.token, put, `{"limit": "0", "currency": "USD", "period": "day"}`, 200, "budget.limit=0.00", "warnings.#=1")
}

func TestTokenReservations(t *testing.T) {
	lane.Integration(t)
	b := newBudgetTest(t)
	bot, reserve := b.bot.token, "POST /reservations"
	settle := func(r map[string]string) string { return reserve + "/" + r["reservation_id"] + "/settle" }
	b.want(b.admin.token, "PUT "+budgetsOf(b.bot.account), `{"limit": "1", "currency": "USD", "period": "total"}`, 200)

	first := b.want(bot, reserve, reservation("a", "0.75", "USD"), 200, "amount=0.75", "state=open", "duplicate=false")
	b.want(bot, reserve, reservation("a", "0.750", "usd"), 200, "reservation_id="+first["reservation_id"], "duplicate=true")
	b.want(bot, reserve, reservation("a", "0.5", "USD"), 409)
	b.want(bot, reserve, reservation("b", "0.5", "USD"), 403, "kind=quota_exhausted", "refusal.account="+b.bot.account.String(),
		"refusal.limit=1.00", "refusal.held=0.75", "refusal.remaining=0.25", "refusal.requested=0.50", "refusal.resets_at_ns=0")
	b.want(bot, reserve, reservation("c", "3", "EUR"), 403, "refusal.link_id="+b.bot.link.String())
	b.want(b.other.token, settle(first), `{"amount": "0"}`, 404)
	b.want(bot, settle(first), `{}`, 400)
	b.want(bot, settle(first), `{"amount": "0.2"}`, 200, "spent=0.20", "released=0.55", "duplicate=false")
	b.want(bot, settle(first), `{"amount": "0.2"}`, 200, "released=0.55", "duplicate=true")
	b.want(bot, settle(first), `{"amount": "0.1"}`, 409)
	b.want(bot, reserve, reservation("a", "0.75", "USD"), 200, "state=closed")

	// Eight of twenty concurrent reservations fit, and each is charged once although it is settled twice.
	var group sync.WaitGroup
	for i := range 20 {
		group.Go(func() {
			if status, r := b.call(bot, reserve, reservation(fmt.Sprint("job-", i), "0.1", "USD")); status == 200 {
				group.Go(func() { b.want(bot, settle(r), `{"amount": "0.1"}`, 200) })
				b.want(bot, settle(r), `{"amount": "0.1"}`, 200)
			}
		})
	}
	group.Wait()
	b.want(bot, "GET /budgets", "", 200, "budgets.0.spent=1.00", "budgets.0.held=0.00", "budgets.0.remaining=0.00")

	tokens := b.want(bot, reserve, `{"idempotency_key": "d", "meter": "llm_tokens_input", "amount": "10"}`, 200, "currency=")
	b.want(bot, settle(tokens), `{"amount": "1.5"}`, 400)
	b.want(bot, settle(tokens), `{"amount": "25"}`, 200, "over=15", "released=0")
	b.want(bot, settle(tokens), `{"amount": "25"}`, 200, "duplicate=true")
	for _, bad := range []string{
		`"amount": "1"`, `"amount": "1", "meter": "tokens", "currency": "USD"`, `"amount": "1", "meter": "cost_usd"`, `"amount": "0", "currency": "USD"`,
		`"amount": "1", "currency": "USD", "ttl_seconds": 90000`, `"amount": "1", "currency": "USD", "account": "` + b.other.account.String() + `"`,
	} {
		b.want(bot, reserve, `{"idempotency_key": "e", `+bad+`}`, 400)
	}
	b.want(b.tokenOf(b.bot, meterkind.Reserve), reserve, reservation("f", "1", "EUR"), 403) // it could never settle

	// A token cannot release the lease of an enforcer that has the agent's key.
	e := b.event(b.Tenant, b.bot.id, meterkind.Reserve, meterkind.ReserveBody{Meter: "tokens", Want: 5})
	e.Link, e.Account = b.bot.link, b.bot.account
	lease := b.submit(b.dial(0, b.ReadToken, false), b.bot.key, e).GetIndex()
	b.want(bot, fmt.Sprintf("%s/%d/settle", reserve, lease), `{"amount": "0"}`, 404)

	// A settlement that a suspension refused succeeds afterwards.
	last := b.want(bot, reserve, reservation("g", "1", "EUR"), 200)
	b.byAuthority(registry.KindSuspend, &registry.StatusBody{ID: b.bot.id, Reason: "test"})
	b.want(bot, settle(last), `{"amount": "1"}`, 403)
	b.byAuthority(registry.KindResume, &registry.StatusBody{ID: b.bot.id, Reason: "test"})
	b.want(bot, settle(last), `{"amount": "1"}`, 200)

	// A settlement far above its reservation reduces the remainder in full.
	b.want(bot, settle(b.want(bot, reserve, reservation("h", "0.01", "EUR"), 200)), `{"amount": "0.95"}`, 200)
	b.want(bot, reserve, reservation("i", "0.06", "EUR"), 403, "refusal.remaining=0.05")
}

func TestScaledAmountsNeedTheirUnit(t *testing.T) {
	lane.Integration(t)
	b := newBudgetTest(t)
	b.byAuthority(meterkind.Set, &meterkind.QuotaBody{Account: b.bot.account, Meter: "gpu_seconds", Period: meterkind.Total, Limit: 100_000, Mode: meterkind.Block})
	record := func(id, quantity string, status int) string {
		t.Helper()
		return b.want(b.bot.token, "POST /usage", `{"usage": [{"id": "`+id+`", "quantities": [{`+quantity+`}]}]}`, status)["detail"]
	}
	reserve := func(amount string, status int, pairs ...string) map[string]string {
		t.Helper()
		return b.want(b.bot.token, "POST /reservations", `{"idempotency_key": "`+amount+`", "meter": "gpu_seconds", "amount": "`+amount+`"}`, status, pairs...)
	}
	wantText := func(got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	wantText(record("a", `"meter": "gpu_seconds", "n": 10`, 400), "write 10s, or 0.01s")
	wantText(record("a", `"meter": "cost_eur", "n": 5`, 400), "write 5EUR")
	wantText(record("a", `"meter": "gpu_seconds", "amount": "10"`, 400), "write 10s")
	wantText(record("a", `"meter": "gpu_seconds", "amount": "10GB"`, 400), `the unit of meter gpu_seconds is "s"`)
	wantText(record("a", `"meter": "gpu_seconds", "amount": "10s", "n": 1`, 400), "set only one")
	record("a", `"meter": "gpu_seconds", "amount": "10s"`, 200)
	record("a", `"meter": "gpu_seconds", "amount": "10.0"`, 200) // a repetition
	record("b", `"meter": "cost_eur", "amount": "0.5EUR"`, 200)
	wantText(record("c", `"meter": "gpu_seconds", "amount": "91s"`, 403), "cannot record 91 s of gpu_seconds")

	wantText(reserve("20", 400)["detail"], "write 20s")
	settle := "POST /reservations/" + reserve("20s", 200, "amount=20s")["reservation_id"] + "/settle"
	wantText(reserve("71s", 403)["detail"], "has 70 s left of 100 s of gpu_seconds")
	b.want(b.bot.token, settle, `{"amount": "5"}`, 400)
	b.want(b.bot.token, settle, `{"amount": "2.5"}`, 200, "spent=2.5s", "released=17.5s")
	wantText(b.want(b.bot.token, settle, `{"amount": "3s"}`, 409)["detail"], "settled with 2.5s")
}

// The SDKs of 0.8 send the integers that the ledger stores: milliseconds of gpu_seconds, and billionths of a euro.
func TestBareIntegersCountUntilFinalized(t *testing.T) {
	lane.Integration(t)
	old := &oldRelease{level.AmountUnits - 1}
	b := budgetTestOn(startDev(t, old.config()))
	old.upgrade(b.cluster)
	b.url = b.Servers()[0].APIURL() + "/v1/tenants/-"
	b.byAuthority(meterkind.Set, &meterkind.QuotaBody{Account: b.bot.account, Meter: "gpu_seconds", Period: meterkind.Total, Limit: 100_000, Mode: meterkind.Block})
	record := func(id, meter, n string, status int) string {
		t.Helper()
		return b.want(b.bot.token, "POST /usage", `{"usage": [{"id": "`+id+`", "quantities": [{"meter": "`+meter+`", "n": "`+n+`"}]}]}`, status)["detail"]
	}
	reserve := func(amount string, status int, pairs ...string) map[string]string {
		t.Helper()
		return b.want(b.bot.token, "POST /reservations", `{"idempotency_key": "`+amount+`", "meter": "gpu_seconds", "amount": "`+amount+`"}`, status, pairs...)
	}
	settle := func(reservation map[string]string, amount string, status int, pairs ...string) string {
		t.Helper()
		return b.want(b.bot.token, "POST /reservations/"+reservation["reservation_id"]+"/settle", `{"amount": "`+amount+`"}`, status, pairs...)["detail"]
	}

	record("a", "gpu_seconds", "10000", 200)
	record("b", "cost_eur", "1500000000", 200)
	b.want(b.bot.token, "POST /reservations", `{"idempotency_key": "euro", "currency": "EUR", "amount": "1"}`, 403, "refusal.remaining=0.50")
	settle(reserve("20000", 200, "amount=20000"), "2500", 200, "spent=2500", "released=17500")
	reserve("90000", 403, "refusal.remaining=87500")
	open := reserve("7500", 200)

	if err := b.raiseLevel(t.Context(), level.AmountUnits); err != nil {
		t.Fatal(err)
	}
	for want, got := range map[string]string{
		"write 3000s, or 3s":            record("c", "gpu_seconds", "3000", 400),
		"write 5EUR, or 0.000000005EUR": record("d", "cost_eur", "5", 400),
		"write 4000s, or 4s":            reserve("4000", 400)["detail"],
		"write 5000s, or 5s":            settle(open, "5000", 400),
	} {
		if !strings.Contains(got, "needs a unit") || !strings.Contains(got, want) {
			t.Errorf("got %q, want a request for the unit with %q", got, want)
		}
	}
	settle(open, "5s", 200, "spent=5s", "released=2.5s")
	reserve("90s", 403, "refusal.remaining=82500")
}
