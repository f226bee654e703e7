package remote

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// query returns what `creto meter query` gives for acme without imported usage, at the meter's scale.
func (w *world) query(name string) int64 {
	w.T.Helper()
	snap, err := w.Log.Read()
	if err != nil {
		w.T.Fatal(err)
	}
	defer snap.Close()
	tenant, err := snap.Tenant(w.Tenant)
	if err != nil {
		w.T.Fatal(err)
	}
	a, err := catalog.Measure(w.T.Context(), w.m, snap, tenant, catalog.Question{Meter: name, Accounts: []nhi.ID{w.acme}, ExcludeImported: true}, snap.Time())
	if err != nil {
		w.T.Fatal(err)
	}
	if len(a.Rows) == 0 {
		return 0
	}
	return a.Rows[0].Value().Num.Int64()
}

// usage returns a report for acme.
func (w *world) usage(by *ledgertest.Identity, quantities map[string]uint64, dims map[string]string) ledgertest.Signed {
	var b kind.UsageBody
	for name, n := range quantities {
		b.Quantities = append(b.Quantities, verify.Quantity{Meter: name, N: n})
	}
	for name, value := range dims {
		b.Dims = append(b.Dims, kind.Dim{Name: name, Value: value})
	}
	e := w.Event(by, kind.Usage, b)
	e.Event.Account = w.acme
	return e
}

func (w *world) reverse(index uint64) {
	w.T.Helper()
	e := w.Event(w.Authority, kind.Reverse, kind.ReverseBody{Index: index, Reason: "wrong"})
	e.Event.Account = w.acme
	w.Accepted(w.Submit(e)...)
}

// mapMeters maps meters to event names of the same name.
func (w *world) mapMeters(names ...string) ledger.EventResult {
	w.T.Helper()
	var b kind.StripeSetBody
	for _, name := range names {
		b.Meters = append(b.Meters, kind.StripeMeter{Meter: name, Event: name})
	}
	b.Sort()
	return w.do(kind.StripeSet, b)
}

// refused checks an outcome and the cause that it names.
func (w *world) refused(r ledger.EventResult, outcome verify.OutcomeCode, cause string) {
	w.T.Helper()
	w.Want(outcome, r)
	if why, err := kind.DecodeRefusal(r.Detail); err != nil || !strings.Contains(why.Hint, cause) {
		w.T.Errorf("got refusal %+v, %v, want it to name %q", why, err, cause)
	}
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// randomMeter returns a valid definition. options allows those of level.MeterOptions.
func randomMeter(r *rand.Rand, name string, of kind.Aggregation, options bool) kind.MeterBody {
	for {
		b := kind.MeterBody{
			Name: name, Version: 1, Unit: "unit", Aggregation: of, Scale: pick[uint8](r, 0, 0, 2),
			Kind: pick(r, "", "", kind.Usage, kind.ExternalUsage, "api.call"), Property: pick(r, "", "tokens", "user"),
		}
		if r.IntN(2) == 0 {
			b.Filters = append(b.Filters, kind.Filter{Dimension: "model", Values: pick(r, []string{"big"}, []string{"big", "small"})})
		}
		if r.IntN(4) == 0 {
			b.Filters = append(b.Filters, kind.Filter{Dimension: "region", Values: []string{"eu"}})
		}
		if options {
			b.Recurring, b.Negative, b.EventTime = r.IntN(5) == 0, r.IntN(5) == 0, r.IntN(5) == 0
			b.Rounding = pick(r, kind.RoundNone, kind.RoundNone, pick(r, kind.Roundings()...))
			if b.Kind == "api.call" && r.IntN(2) == 0 {
				b.Property = "usage.totalTokens"
			}
		}
		if b.Check() == nil {
			return b
		}
	}
}

func additive(b *kind.MeterBody) bool {
	return (b.Aggregation == kind.Sum || b.Aggregation == kind.Count) && !b.Recurring && !b.Negative
}

// For random meters, usage, corrections, redefinitions and leaders, Stripe receives the value of a
// meter query, or the mapping is refused. Level 2 refuses nothing, so it must list a problem.
func TestStripeReceivesTheMeterValue(t *testing.T) {
	var compared, refused, listed int
	for seed := range uint64(16) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r, strict := rand.New(rand.NewPCG(seed, 1)), seed%4 != 0
			w := newWorldAt(t, map[bool]uint32{true: level.StripeMappings, false: level.Stripe}[strict])
			external := kind.External(w.Tenant, kind.ExternalCustomer, "acme")
			w.ok(kind.CustomerSet, kind.CustomerBody{ID: w.acme, Account: w.acme, Currency: "EUR", Externals: []nhi.Digest{external}})

			meters := make(map[string]kind.MeterBody) // those that are mapped
			for i, of := range append(kind.Aggregations(), kind.Sum, kind.Sum, kind.Sum, kind.Count, kind.Count) {
				b := randomMeter(r, fmt.Sprintf("m%02d", i), of, strict)
				w.ok(kind.MeterDefine, b)
				if strict && !additive(&b) {
					w.refused(w.mapMeters(b.Name), verify.OutcomeInvalid, "meter "+b.Name)
					refused++
					continue
				}
				meters[b.Name] = b
			}
			names := slices.Sorted(maps.Keys(meters))
			w.Accepted(w.mapMeters(names...))

			report := func(by *ledgertest.Identity) ledgertest.Signed {
				quantities := map[string]uint64{pick(r, "tokens", "tokens", "other"): r.Uint64N(100)}
				for range 4 {
					quantities[pick(r, names...)] = pick(r, 0, 1, r.Uint64N(1000))
				}
				dims := map[string]string{"user": pick(r, "ada", "bob")}
				for range r.IntN(4) {
					d := pick(r, kind.Dim{Name: "model", Value: pick(r, "big", "big", "small", "tiny")}, kind.Dim{Name: "region", Value: "eu"},
						pick(r, kind.Dim{Name: "operation_type", Value: "remove"}, kind.NegativeDim(pick(r, names...), 5)))
					dims[d.Name] = d.Value
				}
				if by != w.Authority || r.IntN(2) == 0 {
					return w.usage(by, quantities, dims)
				}
				e := w.Event(by, kind.ExternalUsage, kind.ExternalUsageBody{External: external, Quantities: quantities, Dims: dims})
				e.Event.Account = w.Tenant
				return e
			}
			c := w.courier()
			var standing, forged []uint64
			for step := range 60 {
				w.Advance(time.Duration(r.IntN(40)) * time.Second)
				switch n := r.IntN(20); {
				case n == 0:
					c = w.courier()
				case n < 3:
					w.settle(c)
				case n < 5 && len(standing) > 0:
					i := r.IntN(len(standing))
					w.reverse(standing[i])
					standing = slices.Delete(standing, i, i+1)
				case n == 5:
					service := w.Register(fmt.Sprint("service", step), registry.Service) // a void event suspends its signer
					forged = append(forged, w.forged(report(service)))
				case n == 6 && len(forged) > 0:
					w.void(forged[0])
					forged = forged[1:]
				case n == 7 && (strict || seed%8 == 0):
					old := meters[pick(r, names...)]
					b := old
					if b.Description = "new text"; r.IntN(3) > 0 {
						if b = randomMeter(r, old.Name, pick(r, old.Aggregation, pick(r, kind.Aggregations()...)), strict); !strict {
							b.Scale = 0
						}
					}
					b.Version = old.Version + 1
					if !strict && b.Scale != old.Scale { // a query cannot span this
						continue
					}
					if result := w.do(kind.MeterDefine, b); result.Outcome.Accepted() || b.Description != "" {
						w.Accepted(result)
						meters[b.Name] = b
					} else {
						w.refused(result, verify.OutcomeConflict, "meter "+b.Name)
					}
				case n == 8 && strict:
					e := w.Event(w.Authority, kind.ImportUsage, kind.ImportBody{
						Key: nhi.Digest{1, byte(step)}, Time: w.Now - int64(time.Second), Dims: map[string]string{"model": "big", "region": "eu"},
						Quantities: map[string]uint64{"tokens": 1000, pick(r, names...): 1000},
					})
					e.Event.Account = w.acme
					w.Accepted(w.Submit(e)...)
				default:
					standing = append(standing, w.Accepted(w.Submit(report(w.Authority))...).Index)
				}
			}
			w.settle(c)

			_, problems := w.state()
			if strict && len(problems) > 0 {
				t.Errorf("got problems %+v, want none", problems)
			}
			for _, name := range names {
				b := meters[name]
				got, want := w.stripe.Total(cus, name), w.query(name)
				named := slices.ContainsFunc(problems, func(p stripe.Problem) bool { return strings.Contains(p.Reason, "meter "+name) })
				switch {
				case got == want && want != 0:
					compared++
				case got == want:
				case named && (b.Version > 1 || !additive(&b) && got == 0):
					listed++
				default:
					t.Errorf("%+v: Stripe got %d, want %d; problems: %+v", b, got, want, problems)
				}
			}
		})
	}
	t.Logf("%d nonzero values compared, %d mappings refused, %d listed as problems", compared, refused, listed)
	if compared < 50 || refused < 50 || listed < 5 {
		t.Error("the generator covers too little")
	}
}

func TestFilteredSumAndCount(t *testing.T) {
	w := newWorld(t)
	big := []kind.Filter{{Dimension: "model", Values: []string{"big"}}}
	w.ok(kind.MeterDefine, kind.MeterBody{Name: "big", Version: 1, Unit: "token", Aggregation: kind.Sum, Property: "tokens", Filters: big})
	w.ok(kind.MeterDefine, kind.MeterBody{Name: "calls", Version: 1, Unit: "call", Aggregation: kind.Count, Property: "tokens"})
	w.Accepted(w.mapMeters("big", "calls"))
	want := func(customer string, tokens, calls int64) {
		t.Helper()
		w.settle(w.courier())
		if gotTokens, gotCalls := w.stripe.Total(customer, "big"), w.stripe.Total(customer, "calls"); gotTokens != tokens || gotCalls != calls {
			t.Errorf("%s: got %d tokens and %d calls, want %d and %d", customer, gotTokens, gotCalls, tokens, calls)
		}
	}

	// The definition also applies to usage that is assigned later, and then reassigned.
	id := kind.External(w.Tenant, kind.ExternalCustomer, "x")
	for model, n := range map[string]uint64{"big": 50, "small": 7} {
		e := w.Event(w.Authority, kind.ExternalUsage, kind.ExternalUsageBody{External: id, Quantities: map[string]uint64{"tokens": n}, Dims: map[string]string{"model": model}})
		e.Event.Account = w.Tenant
		w.Accepted(w.Submit(e)...)
	}
	want(cus, 0, 0)
	bolt := ledgertest.ID("bolt")
	w.ok(kind.Account, kind.AccountBody{ID: bolt, Type: "org"})
	w.ok(kind.CustomerSet, kind.CustomerBody{ID: bolt, Account: bolt, Currency: "EUR"})
	w.ok(kind.StripeCustomer, kind.StripeCustomerBody{Customer: bolt, Stripe: "cus_bolt"})
	w.ok(kind.PlanSet, kind.PlanBody{Name: "pro", Version: 1, Currency: "EUR", Months: 1})
	for _, customer := range []nhi.ID{w.acme, bolt} {
		w.ok(kind.SubscriptionSet, kind.SubscriptionBody{ID: customer, Customer: customer, Plan: "pro", Change: kind.ChangeNow})
	}
	w.ok(kind.CustomerAssign, kind.AssignBody{External: id, Subscription: w.acme})
	want(cus, 50, 2)
	w.ok(kind.CustomerAssign, kind.AssignBody{External: id, Subscription: bolt, Instead: w.acme})
	want(cus, 0, 0)
	want("cus_bolt", 50, 2)
}

// A count of a ledger kind includes events without quantities, and excludes void ones.
func TestCountOfEventsWithoutQuantities(t *testing.T) {
	w := newWorld(t)
	w.ok(kind.MeterDefine, kind.MeterBody{Name: "plans", Version: 1, Unit: "plan", Aggregation: kind.Count, Kind: kind.PlanSet})
	w.Accepted(w.mapMeters("plans"))
	for _, name := range []string{"a", "b"} {
		e := w.Event(w.Authority, kind.PlanSet, kind.PlanBody{Name: name, Version: 1, Currency: "EUR", Months: 1})
		e.Event.Account = w.acme
		w.Accepted(w.Submit(e)...)
	}
	w.settle(w.courier())
	if got, want := w.stripe.Total(cus, "plans"), w.query("plans"); got != want || want != 2 {
		t.Errorf("got %d at Stripe and %d in Creto, want 2", got, want)
	}
}

func TestMappedMeterKeepsItsValue(t *testing.T) {
	w := newWorld(t)
	own := kind.MeterBody{Name: "audio_seconds", Version: 1, Unit: "s", Aggregation: kind.Sum} // the standard one has scale 3
	w.ok(kind.MeterDefine, own)
	w.Accepted(w.mapMeters("audio_seconds", "undefined"))
	w.refused(w.do(kind.MeterRetire, kind.RetireBody{Name: own.Name, Version: 1}), verify.OutcomeConflict, "mapped to Stripe")
	own.Version, own.Scale = 2, 1
	w.refused(w.do(kind.MeterDefine, own), verify.OutcomeConflict, "mapped to Stripe")
	first := kind.MeterBody{Name: "undefined", Version: 1, Unit: "call", Aggregation: kind.Max}
	w.refused(w.do(kind.MeterDefine, first), verify.OutcomeConflict, "mapped to Stripe")
	first.Aggregation, first.GroupBy = kind.Sum, []string{"model"}
	w.ok(kind.MeterDefine, first)
	w.Accepted(w.mapMeters("undefined"))
	w.ok(kind.MeterDefine, own)

	w.ok(kind.MeterDefine, kind.MeterBody{Name: "imports", Version: 1, Unit: "event", Aggregation: kind.Count, Kind: kind.ImportUsage})
	w.refused(w.mapMeters("imports"), verify.OutcomeInvalid, "imported usage")
	shared := kind.StripeSetBody{Meters: []kind.StripeMeter{{Meter: "audio_seconds", Event: "e"}, {Meter: "undefined", Event: "e"}}}
	w.refused(w.do(kind.StripeSet, shared), verify.OutcomeInvalid, "different scales")
}

// Level 2 accepts mappings that cannot be right. Their usage is withheld and listed each day.
func TestStoredMappingBecomesAProblem(t *testing.T) {
	for reason, b := range map[string]kind.MeterBody{
		"aggregates by unique_count": {Aggregation: kind.UniqueCount, Property: "user"},
		"aggregates by max":          {Aggregation: kind.Max},
		"has changed its scale":      {Aggregation: kind.Sum, Scale: 2},
	} {
		t.Run(reason, func(t *testing.T) {
			w := newWorldAt(t, level.Stripe)
			w.Accepted(w.mapMeters("m", "good"))
			b.Name, b.Version, b.Unit = "m", 1, "unit"
			w.ok(kind.MeterDefine, b)
			for day := range 2 {
				for range 3 {
					w.Accepted(w.Submit(w.usage(w.Authority, map[string]uint64{"m": 10, "good": 1}, map[string]string{"user": "ada"}))...)
					w.settle(w.courier())
				}
				w.wantProblems(slices.Repeat([]string{"usage not sent: meter m " + reason}, day+1)...)
				w.Advance(24 * time.Hour)
			}
			if bad, good := w.stripe.Total(cus, "m"), w.stripe.Total(cus, "good"); bad != 0 || good != 6 {
				t.Errorf("got %d of the faulty meter and %d of the other, want 0 and 6", bad, good)
			}
		})
	}
}
