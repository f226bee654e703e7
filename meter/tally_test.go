package meter_test

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// withoutTallies hides a handler's tallies.
type withoutTallies struct{ ledger.Handler }

// countedTallies counts the events that a handler's tallies accept.
type countedTallies struct {
	ledger.Handler
	events *int
}

func (h countedTallies) Tally(v ledger.View, name string) ledger.Tally {
	if t := ledger.TallyOf(h.Handler, v, name); t != nil {
		return countedTally{t, h.events}
	}
	return nil
}

type countedTally struct {
	ledger.Tally
	events *int
}

func (t countedTally) Count() {
	*t.events++
	t.Tally.Count()
}

// tallyWorld runs a seeded history of quotas and batches of usage.
type tallyWorld struct {
	*ledgertest.Fixture
	random   *rand.Rand
	accounts []nhi.ID // the organization, and its two teams
	bot      *ledgertest.Identity
	link     *ledgertest.Link
	results  []ledger.EventResult
	observed []string // the rows that an observer has read between events
}

var tallyMeters = []string{"cost_usd", "in", "out"}

func meterRows(v ledger.View) string {
	rows := sha256.New()
	for _, table := range meter.Tables() {
		v.Scan(table, nil, nil, false, func(key, value []byte) bool {
			fmt.Fprintf(rows, "%x %x %x\n", table, key, value)
			return true
		})
	}
	return fmt.Sprintf("%x", rows.Sum(nil))
}

func newTallyWorld(t *testing.T, seed uint64, wrap func(ledger.Handler) ledger.Handler) *tallyWorld {
	w := &tallyWorld{random: rand.New(rand.NewPCG(seed, 103))}
	kinds := meter.New().Kinds()
	for i := range kinds {
		kinds[i].Handler = wrap(kinds[i].Handler)
	}
	kinds[0].Observe = func(v ledger.View, leaf *verify.Leaf, _ nhi.Digest, _ []byte) ledger.Decision {
		if leaf.Index%37 == 0 {
			w.observed = append(w.observed, meterRows(v))
		}
		return ledger.Decision{}
	}
	w.Fixture = ledgertest.NewWith(t, ledgertest.Options{Level: level.Tallies, Kinds: kinds, Config: func(c *ledger.Config) {
		c.Tree = func(v ledger.View) registry.Tree { return meter.Tree{View: v} }
	}})
	w.accounts = []nhi.ID{ledgertest.ID("org"), ledgertest.ID("red"), ledgertest.ID("blue")}
	w.Accepted(w.Submit(w.Event(w.Authority, kind.Account, kind.AccountBody{ID: w.accounts[0], Type: "org"}))...)
	for _, team := range w.accounts[1:] {
		w.Accepted(w.Submit(w.Event(w.Authority, kind.Account, kind.AccountBody{ID: team, Parent: w.accounts[0], Type: "team"}))...)
	}
	w.bot = w.Register("bot", registry.Agent)
	w.link = w.Delegate(nil, w.Register("human", registry.Human), w.bot, func(l *registry.Link) {
		l.Scopes = []registry.Scope{{Actions: []string{"quota.*", "usage"}, Resource: registry.AccountResource(w.accounts[0]), Caps: map[string]uint64{"out": 19}}}
		l.Budgets = []registry.Budget{{Meter: "in", Unit: "1", Limit: 500 + w.random.Uint64N(4000), Window: registry.Total}}
	})
	return w
}

func oneOf[T any](w *tallyWorld, values ...T) T { return values[w.random.IntN(len(values))] }

// change returns an event of the authority, which the meter may refuse. Some end within the batch at a time.
func (w *tallyWorld) change(batch int64) ledgertest.Signed {
	account, name, period := oneOf(w, w.accounts...), oneOf(w, tallyMeters...), oneOf(w, kind.Hour, kind.Day, kind.Total)
	soon, amount := batch+w.random.Int64N(30), w.random.Uint64N(600)
	switch w.random.IntN(12) {
	case 0, 1, 2:
		return w.Event(w.Authority, kind.Raise, kind.RaiseBody{Account: account, Meter: name, Period: period, By: 1 + amount, Until: soon, Reason: "r"})
	case 3:
		return w.Event(w.Authority, kind.Credit, kind.CreditBody{Account: account, Meter: name, Period: period, Amount: 1 + amount, Reason: "r"})
	case 4:
		return w.Event(w.Authority, kind.Share, kind.ShareBody{Account: w.accounts[0], Meter: name, Period: period, For: w.accounts[1], Amount: amount / 4})
	}
	b := kind.QuotaBody{Account: account, Meter: name, Period: period, Limit: amount, Mode: oneOf(w, kind.Block, kind.Block, kind.Overage, kind.Notify)}
	switch w.random.IntN(10) {
	case 0, 1:
		b.Mode, b.Until = kind.Observe, soon
	case 2, 3:
		b.Thresholds = []uint16{25, 50, 100}
	case 4:
		b.Each = new(amount / 2)
	case 5:
		b.Period, b.Mode, b.Carry = kind.Hour, kind.Block, &kind.Carry{Max: 100}
	case 6:
		b.Period, b.Mode, b.Limit = kind.Hour, kind.Throttle, 1+amount
	}
	return w.Event(w.Authority, kind.Set, b)
}

// batch applies one command of mostly like events, often across the end of an hour.
func (w *tallyWorld) batch() {
	at := w.Now + int64(time.Second)
	if w.random.IntN(2) == 0 {
		at = time.Unix(0, at).Truncate(time.Hour).Add(time.Hour).UnixNano() - 1 - w.random.Int64N(30)
	}
	w.results = append(w.results, w.Submit(w.change(at), w.change(at), w.change(at))...)
	account, happened := oneOf(w, w.accounts...), w.random.IntN(4) == 0
	var events []ledgertest.Signed
	for range 40 {
		usage := kind.UsageBody{Happened: happened != (w.random.IntN(30) == 0)}
		for _, name := range oneOf(w, tallyMeters[1:2], tallyMeters[1:], tallyMeters[1:], tallyMeters) {
			usage.Quantities = append(usage.Quantities, verify.Quantity{Meter: name, N: w.random.Uint64N(21)})
		}
		switch n := w.random.IntN(40); {
		case n == 0 && len(events) > 0:
			events = append(events, oneOf(w, events...))
		case n == 1:
			events = append(events, w.Under(w.link, w.bot, kind.Reserve, account, kind.ReserveBody{Meter: "in", Want: 10}))
		case n == 2:
			account = oneOf(w, w.accounts...)
		default:
			events = append(events, w.Under(w.link, w.bot, kind.Usage, account, usage))
		}
	}
	verdicts := w.Verdicts(w.Tenant, len(events))
	for i := range verdicts {
		if w.random.IntN(3) == 0 {
			verdicts[i].Quotes = kind.EncodeQuotes([]kind.Quote{{Meter: "cost_usd", Cost: w.random.Uint64N(30)}})
		}
	}
	w.Now = at
	c := &ledger.Command{Tenant: w.Tenant, Envelopes: [][]byte{w.SignBatch(events...)}, Verdicts: verdicts}
	w.results = append(w.results, w.SubmitCommand(c)...)
	w.WithView(w.Tenant, func(v ledger.View) { w.observed = append(w.observed, meterRows(v)) })
}

func TestTalliesEqualSingleDecisions(t *testing.T) {
	var tallied, all int
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			want := newTallyWorld(t, seed, func(h ledger.Handler) ledger.Handler { return withoutTallies{h} })
			got := newTallyWorld(t, seed, func(h ledger.Handler) ledger.Handler { return countedTallies{h, &tallied} })
			for range 8 {
				want.batch()
				got.batch()
			}
			all += len(want.results)
			if diff := cmp.Diff(want.results, got.results); diff != "" {
				t.Fatalf("results (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(want.observed, got.observed); diff != "" {
				t.Errorf("rows (-want +got):\n%s", diff)
			}
		})
	}
	if tallied < all/10 {
		t.Errorf("tallies decided %d of %d events, want at least a tenth", tallied, all)
	}
	t.Logf("tallies decided %d of %d events", tallied, all)
}
