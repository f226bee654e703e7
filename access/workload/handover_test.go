package workload

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

func TestAnAdminHandsOverTheAuthoritysBinding(t *testing.T) {
	for _, active := range []uint32{level.HandOvers - 1, level.HandOvers, level.LoginSetup} {
		w := newWorld(t, active)
		registrar := w.grant(w.Register("hr", registry.Service), roles.Registrar)
		admin := w.grant(w.Register("root", registry.Human), roles.TenantAdmin)
		w.Accepted(w.do(w.Authority, ledger.KindTenantDelegate, &ledger.TenantDelegateBody{Delegated: true}))
		account := ledgertest.ID("jobs")
		w.Accepted(w.do(w.Authority, meter.Account, meter.AccountBody{ID: account, Type: "agent"}))
		rebind := func(by *ledgertest.Identity, subject string) ledger.EventResult {
			body := w.binding("job", subject)
			body.Account = account
			e := w.Event(by, KindBind, body)
			e.Event.Account = account
			return w.Submit(e)[0]
		}
		bound := w.Accepted(rebind(w.Authority, "s"))
		running, _ := w.wantIssued(bound, w.link)

		bob := w.Register("bob", registry.Human)
		w.link = w.delegate(bob, 24*time.Hour, "usage")
		w.wantRefused(refusedRank, rebind(registrar, "s"))
		if active >= level.LoginSetup {
			w.Accepted(rebind(admin, "other jobs"))
			w.wantRefused(refusedRank, rebind(registrar, "s"))
			w.link = w.delegate(bob, 24*time.Hour, "policy.publish")
			w.wantRefused(refusedPrivileged, rebind(admin, "more jobs"))
			continue
		}
		w.wantRefused(refusedRank, rebind(admin, "other jobs"))
		if active < level.HandOvers {
			w.wantRefused(refusedRank, rebind(admin, "s"))
			continue
		}
		w.Accepted(rebind(admin, "s"))
		w.wantIssued(bound, w.link)
		if !w.live(running) {
			t.Error("the hand-over ended a running job's token")
		}
		w.wantRefused(refusedRank, rebind(admin, "other jobs")) // the binding is still the authority's

		w.link = w.delegate(bob, 24*time.Hour, "policy.publish")
		w.wantRefused(refusedPrivileged, rebind(admin, "s"))
	}
}
