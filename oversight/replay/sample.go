package replay

import (
	"cmp"

	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// sampleWindows is the number of places in the log from which a sample is taken.
const sampleWindows = 50

// A window is a range of log indexes, without its end.
type window struct{ from, to uint64 }

// chooseSample spreads windows evenly over the events of the period, so that busy hours get more of
// them. It returns nil if the whole period is to be read.
func (l *clusterLookup) chooseSample(d *decider) (windows []window, _ error) {
	if d.Sample == 0 {
		return nil, nil
	}
	var ends []uint64
	for _, newestFirst := range []bool{false, true} {
		page, err := l.events.ListEvents(l.ctx, &cretov1.ListEventsRequest{
			Tenant: l.tenant.GetTenant(), PageSize: 1, NewestFirst: newestFirst,
			Filter: &cretov1.EventFilter{FromTimeNs: d.From, ToTimeNs: d.To, ToIndex: l.tenant.GetRead().GetTreeSize()},
		})
		if err != nil || len(page.GetEvents()) == 0 {
			return nil, err
		}
		ends = append(ends, page.GetEvents()[0].GetIndex())
	}
	first, events := ends[0], ends[1]+1-ends[0]
	if events <= d.Sample {
		return nil, nil
	}
	count := min(d.Sample, sampleWindows)
	length := d.Sample / count
	for i := range count {
		end := first + events*(i+1)/count
		windows = append(windows, window{end - length, end})
	}
	d.report.SamplePercent = 100 * float64(count*length) / float64(events)
	return windows, nil
}

// replaySample decides the calls in the windows. history selects the events that change policies,
// teams and runs, which are also read between the windows.
func (l *clusterLookup) replaySample(d *decider, history []*cretov1.EventFilter, windows []window) error {
	calls := func(yield func(*entry, error) bool) {
		for _, w := range windows {
			var filters []*cretov1.EventFilter
			for _, name := range []string{kind.Request, meterkind.CallReserve, meterkind.CallSettle} {
				filters = append(filters, &cretov1.EventFilter{Kind: name, FromIndex: w.from, ToIndex: w.to})
			}
			for e, err := range merged(l.lists(filters)) {
				if !yield(e, err) {
					return
				}
			}
		}
	}
	for e, err := range merged(append(l.lists(history), calls)) {
		if err != nil {
			return err
		}
		// The running totals lack the calls between the windows.
		d.totals.missed, d.draftTotals.missed = e.Time, e.Time
		if err := cmp.Or(l.addEarlierSpare(d, e), d.add(e)); err != nil {
			return err
		}
	}
	return nil
}

// addEarlierSpare reads the reservation of a used spare that is settled in a window, but was
// granted before it. In a busy log, that is true of most model calls.
func (l *clusterLookup) addEarlierSpare(d *decider, e *entry) error {
	if e.Kind != meterkind.CallSettle || !e.Outcome.Code.Accepted() {
		return nil
	}
	b := decode[meterkind.CallSettleBody](e.body)
	if b.Sent == 0 || d.spares[b.Call] != nil { // only a used spare has the time of sending
		return nil
	}
	for spare, err := range l.list(&cretov1.EventFilter{Kind: meterkind.CallReserve, FromIndex: b.Call, ToIndex: b.Call + 1}, false) {
		if err != nil {
			return err
		}
		return d.add(spare)
	}
	return nil
}
