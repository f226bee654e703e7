package meter

import (
	"bytes"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

func TestRemoveQuota(t *testing.T) {
	w := newWorld(t)
	day := kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Day, Limit: 10, Mode: kind.Block}
	w.quota(day)
	w.quota(kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Total, Limit: 100, Mode: kind.Block})
	remove := kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Day, Mode: kind.Remove}

	// Level 2 refuses it exactly as it refuses any other unknown mode.
	unknown := remove
	unknown.Mode = 99
	want := w.do(event(kind.Set, nhi.ID{}, canon.MustMarshal(unknown), byAuthority))
	if got := w.want(w.submit(kind.Set, remove), verify.OutcomeInvalid); !bytes.Equal(got.Detail, want.Detail) {
		t.Errorf("got detail %q, want %q", got.Detail, want.Detail)
	}

	w.v.active = level.Budgets
	lease := w.grant(acctTeam, 10)
	w.want(w.submit(kind.Set, remove, by(agentA)), verify.OutcomeUnauthorized)
	w.ok(w.submit(kind.Set, remove))
	w.want(w.submit(kind.Set, remove), verify.OutcomeNotFound)
	w.ok(w.use(acctTeam, 50))
	w.want(w.use(acctTeam, 50), verify.OutcomeQuotaExhausted) // the total quota remains

	// Removing a quota and setting it again does not reset its counter.
	w.ok(w.close(kind.Close, lease.Lease, 4))
	w.quota(day)
	w.wantCounter(acctTeam, 4, 0, 0)
}

func TestTokenClosesOnlyLeasesOfTokens(t *testing.T) {
	w := newWorld(t)
	w.v.active = level.Budgets
	w.quota(kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Total, Limit: 100, Mode: kind.Block})
	token := func(ev *ledger.Event) { ev.Gateway = &nhi.Gateway{Token: nhi.Digest{1}} }
	withKey, withToken := w.grant(acctTeam, 10), w.grant(acctTeam, 20, token)
	w.advance(withToken.Expires) // rewrites both rows
	w.want(w.close(kind.Close, withKey.Lease, 0, token), verify.OutcomeUnauthorized)
	w.want(w.close(kind.Close, withToken.Lease, 0, token, by(agentB)), verify.OutcomeUnauthorized)
	w.ok(w.close(kind.Close, withToken.Lease, 5, token))
	w.wantCounter(acctTeam, 5, 10, 0)
}
