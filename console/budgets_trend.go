package console

import (
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// spendTrend compares a budget's period with the one before. Like the figure beside it, it leaves out
// overage, so no amount exceeds what the budget shows as spent.
type spendTrend struct {
	PerDay uint64 // the average in this period; 0 if the period is an hour or a day
	// Before is PerDay of the previous period, or all that a previous hour or day spent. It is 0 if unknown.
	Before uint64
}

// Direction is "up from", "down from", or "about the same as" within 5%.
func (t spendTrend) Direction() string {
	switch margin := t.Before / 20; {
	case t.PerDay > t.Before+margin:
		return "up from"
	case t.PerDay < t.Before-margin:
		return "down from"
	}
	return "about the same as"
}

// readTrend returns the trend of an account's budget. A rolling budget has none. It averages over
// the whole period, as the forecast beside it does.
func readTrend(m *meter.Meter, v ledger.View, b budgetView, now int64) (t spendTrend) {
	period := b.Quota.Period
	if period.Rolling() || b.Quota.Mode == meterkind.Throttle {
		return t
	}
	if period == meterkind.Total {
		account, _ := meter.LookupAccount(v, b.Account)
		if created, ok := v.Leaf(account.Created); ok && account.Created != 0 {
			t.PerDay = perDay(b.Counted(), created.Time, now)
		}
		return t
	}
	counters, _ := m.QueryQuota(v, b.Account, b.Meter, nhi.LinkID{}, b.Start-1) // the row is useful without it
	var before meter.Counter
	if i := slices.IndexFunc(counters, func(c meter.Counter) bool { return c.Account == b.Account && c.Quota.Period == period }); i >= 0 {
		before = counters[i]
	}
	t.Before = before.Spent() - before.Over
	if period == meterkind.Week || period == meterkind.Month {
		t.PerDay = perDay(b.Counted(), b.Start, now)
		t.Before = perDay(t.Before, before.Start, b.Start)
	}
	return t
}

// perDay returns the daily average between two times in ns. A part of the first day counts as a whole.
func perDay(spent uint64, from, to int64) uint64 {
	days := float64(to-from) / float64(24*time.Hour)
	if days <= 1 {
		return spent
	}
	return uint64(float64(spent) / days)
}
