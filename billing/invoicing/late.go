package invoicing

import (
	"context"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger/verify"
)

// logOf returns the part of a log that an invoice was computed from. An export has the invoice's period,
// and goes on at least until its late usage has arrived.
func logOf(inv *invoice.Invoice, log Log) (Log, error) {
	period, _, err := Inputs(inv)
	if err != nil {
		return nil, err
	}
	h, until := log.Header(), inv.Terms.CommittedBy(period.To)
	if _, isEvidence := log.(*Evidence); isEvidence || until == period.To {
		return log, checkPeriod(inv, log)
	}
	if h.From != period.From || h.To < until {
		return nil, wrongPeriod("the log must cover the invoice's period and the usage that arrived after it", log, period.From, rfc3339(until))
	}
	header := *h
	header.To, header.B = period.To, period.B
	return &longerLog{log, &header}, nil
}

// longerLog is an export that goes on after a period. Of the later leaves, it has only the usage.
type longerLog struct {
	Log
	header *verify.CompletenessHeader
}

func (l *longerLog) Header() *verify.CompletenessHeader { return l.header }

func (l *longerLog) Verify(ctx context.Context, visit func(*verify.Leaf, []byte) error) (*verify.Report, error) {
	var later uint64
	report, err := l.Log.Verify(ctx, func(leaf *verify.Leaf, payload []byte) error {
		if leaf.Time >= l.header.To {
			if later++; !invoice.HasOwnTime(leaf) {
				return nil
			}
		}
		return visit(leaf, payload)
	})
	if err == nil {
		report.Period.Leaves -= later
	}
	return report, err
}
