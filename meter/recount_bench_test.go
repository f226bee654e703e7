package meter_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// BenchmarkRecount sets a limit above accounts that have each had usage in each hour of a month.
func BenchmarkRecount(b *testing.B) {
	const hours = 700
	for _, n := range []int{10, 250} {
		b.Run(fmt.Sprint(n, " accounts"), func(b *testing.B) {
			h := newHouseAt(b, level.WholePeriods)
			accounts := make([]nhi.ID, n)
			for i := range accounts {
				accounts[i] = ledgertest.ID(fmt.Sprint("account ", i))
				h.admit(kind.Account, kind.AccountBody{ID: accounts[i], Parent: h.team, Type: "person"})
			}
			for range hours {
				h.Now += int64(time.Hour)
				events := make([]ledgertest.Signed, n)
				for i, account := range accounts {
					events[i] = h.Event(h.human, kind.Usage, tok(1))
					events[i].Event.Account = account
				}
				h.Accepted(h.SubmitCommand(&ledger.Command{
					Type: ledger.CommandEvents, Time: h.Now, Tenant: h.Tenant, Envelopes: [][]byte{h.SignBatch(events...)}, Verdicts: h.Verdicts(h.Tenant, n),
				})...)
			}
			for b.Loop() {
				h.admit(kind.Set, kind.QuotaBody{Account: h.org, Meter: "tok", Period: kind.Total, Limit: kind.MaxAmount, Mode: kind.Block})
				h.admit(kind.Set, kind.QuotaBody{Account: h.org, Meter: "tok", Period: kind.Total, Mode: kind.Remove})
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n*hours), "ns/cell")
		})
	}
}
