package signup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// world has the workload shop, the plans small and large, and a customer that is not the shop's.
// It stores no addenda; test/company checks those.
type world struct {
	*ledgertest.Fixture
	*Service
	ctx            context.Context
	by             Caller
	binding        workload.BindBody
	bound          uint64
	account, other nhi.ID
	beforeSubmit   func() // runs once
}

func newWorld(t *testing.T, active uint32) *world {
	m := meter.New()
	kinds := slices.Concat(m.Kinds(), Allow(slices.Concat(customer.New(m).Kinds(), billing.New(m).Kinds())), subaccount.Kinds(), workload.Kinds(), signin.Kinds(m))
	w := &world{ctx: t.Context(), account: ledgertest.ID("shop"), other: ledgertest.ID("other")}
	w.Fixture = ledgertest.NewWith(t, ledgertest.Options{Level: active, Kinds: kinds, Config: func(c *ledger.Config) {
		c.Tree = func(v ledger.View) registry.Tree { return meter.Tree{View: v} }
	}})
	w.Service = &Service{Meter: m, Read: w.read, Submit: w.submit}
	w.Now = time.Date(2031, 4, 10, 12, 0, 0, 0, time.UTC).UnixNano()
	w.admin(kind.Account, kind.AccountBody{ID: w.account, Type: "agent"})
	w.admin(kind.Account, kind.AccountBody{ID: w.other, Type: subaccount.AccountType})
	w.admin(kind.CustomerSet, kind.CustomerBody{ID: w.other, Account: w.other, Currency: "EUR"})
	for name, amount := range map[string]uint64{"small": 3000, "large": 6000} {
		w.admin(kind.PlanSet, kind.PlanBody{Name: name, Version: 1, Currency: "EUR", Months: 1, Fees: []kind.Fee{{Name: "base", Amount: amount}}})
	}
	actions := []string{registry.ActionSubaccounts, subaccount.ActionCreate, subaccount.ActionSignUp}
	shop := w.Register("shop", registry.Agent)
	link := w.Delegate(nil, w.Register("ada", registry.Human), shop, func(l *registry.Link) {
		l.Scopes[0].Actions, l.NotBefore, l.Expires = actions, w.Now/1e6-1000, time.Unix(0, w.Now).AddDate(0, 6, 0).UnixMilli()
	})
	w.binding = workload.BindBody{
		Name: "shop", Selector: workload.Selector{Issuer: "https://id.example.com", Audience: "a", Subject: "s"},
		Agent: shop.ID, Link: link.ID, Account: w.account, Actions: actions,
	}
	w.bound = w.admin(workload.KindBind, &w.binding).Index
	w.wait(0)
	return w
}

func (w *world) admin(name string, body any) ledger.EventResult {
	w.T.Helper()
	return w.Accepted(w.Fixture.Submit(w.Event(w.Authority, name, body))...)
}

// wait lets some days pass, and gets a new token.
func (w *world) wait(days int) {
	w.Advance(time.Duration(days)*24*time.Hour + time.Second)
	id := nhi.Digest(fmt.Appendf(nil, "%032d", w.Now))
	w.Accepted(w.Fixture.Submit(w.Event(w.Node, workload.KindExchange, &workload.ExchangeBody{Name: "shop", Index: w.bound, Token: id}))...)
	w.useToken(id)
}

func (w *world) useToken(id nhi.Digest) {
	w.WithView(w.Tenant, func(v ledger.View) {
		token, err := registry.ResolveToken(ledger.RegistryView(v), id, v.NextIndex())
		w.by = Caller{w.Tenant, must(token, err)(w)}
	})
}

func must[T any](result T, err error) func(*world) T {
	return func(w *world) T {
		if w.T.Helper(); err != nil {
			w.T.Fatal(err)
		}
		return result
	}
}

func (w *world) read(_ context.Context, tenant nhi.ID, fn func(ledger.View, int64) error) (err error) {
	w.Advance(time.Second)
	w.WithView(tenant, func(v ledger.View) { err = fn(v, w.Now) })
	return err
}

func (w *world) submit(_ context.Context, _ nhi.ID, token *registry.Token, e edge.TokenEvent) (ledger.EventResult, error) {
	if before := w.beforeSubmit; before != nil {
		w.beforeSubmit = nil
		before()
	}
	s := w.Event(w.Node, e.Kind, e.Body)
	s.Event.Agent, s.Event.Link, s.Event.Account, s.Event.Seq = token.Agent, token.Link, e.Account, nhi.Seq{}
	s.Event.Body, s.Event.Gateway = e.Body, &nhi.Gateway{Token: token.ID, Intent: e.Intent}
	return w.Fixture.Submit(s)[0], nil
}

// sign commits any event for the token, as only a faulty node would.
func (w *world) sign(name string, body interface{ Encode() ([]byte, error) }) ledger.EventResult {
	var ev *edge.TokenEvent
	w.WithView(w.Tenant, func(v ledger.View) {
		ev = must((&state{scope{v, w.account}, w.Service, w.Now}).eventOf(&step{kind: name, body: body}))(w)
	})
	return must(w.submit(w.ctx, w.Tenant, w.by.Token, *ev))(w)
}

func (w *world) subscribe(plan string) *Subscription {
	w.T.Helper()
	return must(w.Subscribe(w.ctx, w.by, SubscribeRequest{ExternalID: "s", ExternalCustomerID: "c", Plan: plan}))(w)
}

// fees returns what each month from April on costs, in cents.
func (w *world) fees(id nhi.ID, months int) (totals []int) {
	w.WithView(w.Tenant, func(v ledger.View) {
		for m := range months {
			from := time.Date(2031, time.April+time.Month(m), 1, 0, 0, 0, 0, time.UTC)
			total := 0
			for _, f := range billing.DuesOf(v, time.UTC, id, from.UnixNano(), from.AddDate(0, 1, 0).UnixNano()).Fees {
				if f.Refund {
					f.Days = -f.Days
				}
				total += int(f.Fee.Amount) * f.Days / f.Of
			}
			totals = append(totals, total)
		}
	})
	return totals
}

func (w *world) wantRefusal(field string, err error) {
	w.T.Helper()
	if e, ok := errors.AsType[*FieldError](err); !ok || e.Field != field {
		w.T.Errorf("got %v, want a refusal of %s", err, field)
	}
}

func TestPlanChangesOverFiveMonths(t *testing.T) {
	w := newWorld(t, level.SignUps)
	id := w.subscribe("small").ID // on 10 April
	w.wait(10)
	w.subscribe("large")
	w.subscribe("small")
	must(w.Terminate(w.ctx, w.by, "s", Termination{OnlyPending: true}))(w)
	w.wait(20) // 10 May
	if s := w.subscribe("small"); s.Plan != "large" || s.NextPlanAt.Format(time.DateOnly) != "2031-06-01" {
		t.Errorf("got %+v, want large until June", s)
	}
	w.wait(30) // 9 June
	s := w.subscribe("small")
	if s.Plan != "small" || s.PreviousPlan != "large" || s.NextPlan != "" {
		t.Errorf("got %+v, want small after large", s)
	}
	w.wait(30) // 9 July
	end := time.Date(2031, 7, 31, 0, 0, 0, 0, time.UTC)
	must(w.UpdateSubscription(w.ctx, w.by, "s", SubscriptionUpdate{EndsAt: &end}))(w)
	w.wait(30)
	if s := must(w.Subscription(w.ctx, w.by, "s"))(w); s.Status != Terminated {
		t.Errorf("got the status %s in August, want terminated", s.Status)
	}
	if diff := cmp.Diff([]int{11*100 + 10*200, 6000, 3000, 3000, 0}, w.fees(id, 5)); diff != "" {
		t.Errorf("the fees (-want +got):\n%s", diff)
	}
}

func TestBackdatedSubscriptionStartsWhereTheLastEnded(t *testing.T) {
	w := newWorld(t, level.SignUps)
	first := w.subscribe("small")
	w.wait(5)
	ended := must(w.Terminate(w.ctx, w.by, "s", Termination{}))(w).Ended
	second := must(w.Subscribe(w.ctx, w.by, SubscribeRequest{ExternalID: "s", ExternalCustomerID: "c", Plan: "small", Start: first.Start.Add(time.Hour)}))(w)
	if second.ID == first.ID || !second.Start.Equal(ended) {
		t.Errorf("got %+v, want a new subscription from %s", second, ended)
	}
}

func TestLateRepeatUndoesNothing(t *testing.T) {
	for _, change := range []func(*world){
		func(w *world) { must(w.Terminate(w.ctx, w.by, "s", Termination{}))(w) },
		func(w *world) { w.subscribe("large") },
	} {
		w := newWorld(t, level.SignUps)
		request := SubscribeRequest{ExternalID: "s", ExternalCustomerID: "c", Plan: "small", Start: timeAt(w.Now)}
		for range 2 {
			must(w.Subscribe(w.ctx, w.by, request))(w)
		}
		w.wait(5)
		change(w)
		_, err := w.Subscribe(w.ctx, w.by, request)
		w.wantRefusal("subscription_at", err)
	}
}

// The other request commits between this one's read and its event.
func TestConcurrentTopUpsWithOneKeyCountOnce(t *testing.T) {
	w := newWorld(t, level.SignUps)
	w.subscribe("small")
	credits := Credits{Paid: price.Int(5)}
	wallet := must(w.CreateWallet(w.ctx, w.by, WalletRequest{ExternalCustomerID: "c", Code: "a", Rate: price.Int(1), Credits: credits}))(w)
	keyed, plain := TopUp{Wallet: wallet.ID, Credits: credits, Key: "k"}, TopUp{Wallet: wallet.ID, Credits: credits}
	w.beforeSubmit = func() { must(w.TopUp(w.ctx, w.by, keyed))(w) }
	must(w.TopUp(w.ctx, w.by, keyed))(w)

	w.beforeSubmit = func() { must(w.TopUp(w.ctx, w.by, plain))(w) }
	_, err := w.TopUp(w.ctx, w.by, plain)
	w.wantRefusal("wallet_transaction", err)
	w.wait(1)
	must(w.TopUp(w.ctx, w.by, keyed))(w)
	must(w.TopUp(w.ctx, w.by, plain))(w)
	if got := must(w.storedWallet(w.ctx, w.by, wallet.ID))(w).Balance; got != 2000 {
		t.Errorf("got a balance of %d, want 2000", got)
	}
}

func TestApplyLimitsATokenToItsOwnCustomers(t *testing.T) {
	w := newWorld(t, level.SignUps)
	own, foreign := w.subscribe("small"), ledgertest.ID("foreign")
	w.admin(kind.SubscriptionSet, kind.SubscriptionBody{ID: foreign, Customer: w.other, Plan: "small", Change: kind.ChangeNow})
	w.admin(kind.FundOpen, kind.FundBody{ID: foreign, Customer: w.other, Type: kind.Wallet, Name: "w", Amount: 1})
	w.admin(kind.SubscriptionPause, kind.StandingBody{Subscription: own.ID, Change: kind.ChangeProrated})
	w.Advance(time.Second)
	for name, s := range map[string]step{
		"another's customer":     {kind: kind.CustomerSet, body: kind.CustomerBody{ID: w.other, Account: w.other, Currency: "EUR"}},
		"its own account":        {kind: kind.CustomerSet, body: kind.CustomerBody{ID: foreign, Account: w.account, Currency: "EUR"}},
		"a dropped external ID":  {kind: kind.CustomerSet, body: kind.CustomerBody{ID: own.Customer, Account: subaccount.ID(w.account, "c"), Currency: "EUR"}},
		"another's subscription": {kind: kind.SubscriptionSet, body: kind.SubscriptionBody{ID: foreign, Plan: "large", Change: kind.ChangeNow}},
		"another's cancellation": {kind: kind.SubscriptionCancel, body: kind.StandingBody{Subscription: foreign, Change: kind.ChangeNow}},
		"a trial":                {kind: kind.SubscriptionSet, body: kind.SubscriptionBody{ID: own.ID, Customer: own.Customer, Plan: "small", TrialEnd: 1 << 62, Change: kind.ChangeNow}},
		"the end of a pause":     {kind: kind.SubscriptionResume, body: kind.StandingBody{Subscription: own.ID, Change: kind.ChangeProrated}},
		"another's new wallet":   {kind: kind.FundOpen, body: kind.FundBody{ID: own.ID, Customer: w.other, Type: kind.Wallet, Name: "w", Amount: 1}},
		"a contract":             {kind: kind.FundOpen, body: kind.FundBody{ID: own.ID, Customer: own.Customer, Type: kind.Postpaid, Name: "w", Amount: 1, Start: 1, End: 2}},
		"another's top-up":       {kind: kind.FundTopUp, body: kind.TopUpBody{Fund: foreign, Amount: 1}},
		"a plan":                 {kind: kind.PlanSet, body: kind.PlanBody{Name: "free", Version: 1, Currency: "EUR", Months: 1}},
	} {
		if r := w.sign(s.kind, s.body); r.Outcome != verify.OutcomeUnauthorized {
			t.Errorf("%s: got %s, want unauthorized", name, r.Outcome)
		}
	}
}

func TestOnlyABindingOfLevel9GivesTheRight(t *testing.T) {
	wantNoRight := func(w *world) {
		t.Helper()
		if _, err := w.SetCustomer(w.ctx, w.by, CustomerChange{ExternalID: "c"}); !errors.Is(err, errNoRight) {
			t.Errorf("got %v, want %v", err, errNoRight)
		}
		account := ledgertest.ID("new")
		w.admin(kind.Account, kind.AccountBody{ID: account, Parent: w.account, Type: subaccount.AccountType})
		w.Want(verify.OutcomeUnauthorized, w.sign(kind.CustomerSet, kind.CustomerBody{ID: account, Account: account, Currency: "EUR"}))
	}
	wantNoRight(newWorld(t, level.SignUps-1))

	w, static := newWorld(t, level.SignUps), nhi.Digest{7}
	b := w.binding
	w.admin(registry.KindTokenCreate, &registry.TokenCreateBody{Token: static, Agent: b.Agent, Link: b.Link, Account: b.Account, Actions: b.Actions, Expires: w.Now + int64(time.Hour)})
	w.useToken(static)
	wantNoRight(w)
}
