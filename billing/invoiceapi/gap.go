package invoiceapi

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
)

// gapPrefix begins the sentence with which an invoice's note states a gap.
const gapPrefix = "The ledger's archive has lost events "

// gap is the commit times between which the archive has lost usage. It is zero if there is none.
type gap struct{ first, last int64 }

func (g gap) exists() bool { return g != gap{} }

func (g *gap) add(other gap) {
	if !g.exists() {
		*g = other
	} else if other.exists() {
		*g = gap{min(g.first, other.first), max(g.last, other.last)}
	}
}

func (g gap) String() string {
	const layout = "2006-01-02 15:04:05 UTC"
	return fmt.Sprintf("between %s and %s", time.Unix(0, g.first).UTC().Format(layout), time.Unix(0, g.last).UTC().Format(layout))
}

// lostBetween returns the gap of a period that the session has read.
func (s *session) lostBetween(from, to int64) (g gap) {
	for part := range s.snap.LostParts() {
		if part.Class != ledger.RetainApprovals && part.First < to && from <= part.Last {
			g.add(gap{part.First, part.Last})
		}
	}
	return g
}

// mayLack reports whether a loss that was accepted after a leaf can concern the leaves before end.
func (s *session) mayLack(after, end uint64) bool {
	return slices.ContainsFunc(s.losses, func(loss segment.AcceptedLoss) bool {
		return after < loss.Leaf && slices.ContainsFunc(loss.Ranges, func(r segment.LossRange) bool { return r.From < end })
	})
}

// checkGap refuses a draft that could be issued with a gap, unless the caller has allowed that.
func (b *batch) checkGap(j *job, g gap) error {
	if !g.exists() || j.preview || b.options.GetLeaveLost() {
		return nil
	}
	return problem(invoicing.ArchiveLoss, "the archive has lost events %s that the invoice depends on; put the objects back, or bill without them: "+
		"pass --leave-lost to `creto invoice run` or `creto invoice make`, which can also --add what you know from other records", g)
}

// stateGap puts a gap into the invoice's note, which its hash covers, and warns of it.
func (j *job) stateGap(g gap) {
	if !g.exists() {
		return
	}
	text := gapPrefix + g.String() + ". Their usage is unknown, and this invoice does not count it."
	j.request.Details.Note = strings.TrimSpace(j.request.Details.Note + "\n" + text)
	j.warnings = append(j.warnings, (&invoicing.Error{Code: invoicing.ArchiveLoss, Err: errors.New(text)}).Problem())
}

// lostSinceIssue reports whether an issued invoice has counted events of a span that are lost now.
func (s *session) lostSinceIssue(inv *invoice.Invoice, p *span) bool {
	if !p.lost.exists() {
		return false
	}
	record, _, issued := billing.LookupInvoice(s.view, inv.Details.Number)
	return issued && s.mayLack(record.Issued, p.end)
}
