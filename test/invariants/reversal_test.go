package invariants

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/test/lane"
)

func TestReversalsAreChecked(t *testing.T) {
	lane.Volume(t)
	for name, bug := range map[string]func(*ledger.Decision){
		"sound":            func(*ledger.Decision) {},
		"returns nothing":  func(d *ledger.Decision) { d.Writes = nil },
		"other quantities": func(d *ledger.Decision) { d.Quantities = []verify.Quantity{{Meter: "tok", N: 1}} },
	} {
		w := newWorldAt(t, ledger.SupportedLevel, func(_ ledger.View, ev *ledger.Event, d *ledger.Decision) {
			if ev.Kind == kind.Reverse {
				bug(d)
			}
		})
		lease := w.Accepted(w.submit(w.Under(w.link, w.agent, kind.Reserve, w.account, kind.ReserveBody{Meter: "tok", Want: 10}))).Index
		beyond := kind.UsageBody{Quantities: []verify.Quantity{{Meter: "tok", N: 5000}}, Happened: true}
		w.Accepted(w.use(7, 0, 0))
		wrong := []ledger.EventResult{w.use(40, 0, 0), w.use(25, lease, 0), w.submit(w.Under(w.link, w.agent, kind.Usage, w.account, beyond))}
		w.Accepted(w.submit(w.Event(w.Authority, kind.Set, kind.QuotaBody{Account: w.Tenant, Meter: "tok", Period: kind.Total, Limit: 200, Mode: kind.Overage})))
		for _, r := range wrong {
			s := w.Event(w.Authority, kind.Reverse, kind.ReverseBody{Index: r.Index, Reason: "wrong"})
			s.Event.Account = w.account
			w.Accepted(w.submit(s))
		}
		w.Seal()
		if _, err := w.check(); (err == nil) != (name == "sound") || err != nil && !strings.Contains(err.Error(), "I6") {
			t.Errorf("%s: got %v, want a violation of I6 from the bugs alone", name, err)
		}
	}
}
