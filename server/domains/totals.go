package domains

import (
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	meterkind "github.com/creto-systems/creto/meter/kind"
	approval "github.com/creto-systems/creto/oversight/kind"
)

// periodEnd gives running totals the calendar of quotas, or that of UTC if the system log has no
// rules for the tenant's time zone.
func periodEnd(m *meter.Meter) func(ledger.View, approval.Period, int64) int64 {
	periods := map[approval.Period]meterkind.Period{
		approval.PeriodHour: meterkind.Hour, approval.PeriodDay: meterkind.Day, approval.PeriodWeek: meterkind.Week, approval.PeriodMonth: meterkind.Month,
	}
	return func(v ledger.View, period approval.Period, at int64) int64 {
		zone, ok := m.Location(v, v.Tenant().Zone)
		if !ok {
			zone = time.UTC
		}
		return meter.InstanceAt(periods[period], 1, zone, at).End
	}
}
