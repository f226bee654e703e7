package invoicing

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// gap is the time that a restore has lost, with what has been recorded again of it.
type gap struct {
	*ledger.Restore
	coverage *lost.Coverage // the last one; nil if there is none
	recorded int64          // commit time of the last coverage that added usage, or 0
}

// noteRestores adds to an invoice's note what restores mean for its period, and warns of the same.
// The invoice's hash covers its note.
func (s *Service) noteRestores(ctx context.Context, period *verify.CompletenessHeader, inv *invoice.Invoice) error {
	var gaps []gap
	err := s.call(ctx, func(ctx context.Context, cl Client) (err error) {
		gaps, err = fetchGaps(ctx, cl, period.Tenant)
		return err
	})
	for _, g := range gaps {
		for _, note := range g.notes(period.From, period.To, inv.Terms.EventTime != nil) {
			inv.Details.Note = strings.TrimSpace(inv.Details.Note + "\n" + note)
			s.warn(Notice, "%s", note)
		}
	}
	return err
}

// notes returns the sentences for an invoice of [from, to).
func (g *gap) notes(from, to int64, byEventTime bool) (notes []string) {
	text := func(ns int64) string { return time.Unix(0, ns).UTC().Format("2006-01-02 15:04:05 UTC") }
	unknown, c := g.Cutoff, g.coverage
	if c != nil && c.Complete {
		unknown = c.Through
	}
	if unknown < to && from < g.Resumed {
		notes = append(notes, fmt.Sprintf("Some usage from %s to %s is unknown after a failure of the ledger, and may be missing from this invoice.", text(unknown), text(g.Resumed)))
	}
	if g.recorded == 0 || byEventTime {
		return notes
	}
	again := fmt.Sprintf("Usage from %s to %s was lost, and recorded again by %s.", text(g.Cutoff), text(c.Through), text(g.recorded))
	const effect = "so the total can differ from what it would have been."
	if g.Cutoff < to && from <= c.Through && to <= g.recorded {
		notes = append(notes, again+" A later invoice bills what was recorded after this period, with its own prices, tiers and included units, "+effect)
	}
	if g.Cutoff < from && from <= g.recorded && g.Resumed < to {
		notes = append(notes, again+" This invoice bills what was recorded in this period, with this period's prices, tiers and included units, "+effect)
	}
	return notes
}

// explainLostLog replaces an error of Check if the invoice may have been computed from a log that a
// restore has lost. A difference from the export then shows no fault.
func (s *Service) explainLostLog(ctx context.Context, src Source, mismatch error) error {
	inv := src.Invoice
	ref, err := parseRef(inv)
	if err != nil || inv.Details.Number == "" {
		return mismatch
	}
	again, err := s.isRecordedAgain(ctx, ref.tenant, inv)
	switch {
	case again:
		return newError(ArchiveLoss, "invoice %s is the one on the ledger, but a restore has recorded it again, and the log that it was computed from is lost; %s",
			inv.Details.Number, verifyEarlier)
	case err != nil && isMismatch(mismatch) && mayPredateRestore(src):
		return newError(ArchiveLoss, "cannot check the usage, amounts and terms of invoice %s: a restore has lost a part of its period's log, "+
			"and the invoice's date is not after that restore; %s", inv.Details.Number, verifyEarlier)
	}
	return mismatch
}

const verifyEarlier = "verify it with its earlier evidence and the trust file from before the restore"

// isMismatch reports whether an error says that an invoice differs from a valid log.
func isMismatch(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && (e.Code == AmountMismatch || e.Code == MeterMismatch || e.Code == TermsMismatch)
}

// mayPredateRestore reports whether a restore lies between the two heads of a verified export, and the
// invoice is dated no later than the second. Only the ledger can say whether it was issued before the restore.
func mayPredateRestore(src Source) bool {
	h, start := src.Log.Header(), new(verify.SpineLeaf)
	end, err := verify.DecodeSpineLeaf(h.End.Spine)
	if err == nil && h.Start != nil {
		start, err = verify.DecodeSpineLeaf(h.Start.Spine)
	}
	if err != nil || src.Trust == nil || src.Invoice.Details.Issued > issueDate(end.Time) {
		return false
	}
	return slices.ContainsFunc(src.Trust.Until, func(u verify.TrustUntil) bool { return start.Epoch <= u.Size && u.Size < end.Epoch })
}

// isRecordedAgain reports whether a restore has recorded exactly this invoice again. It fails if the
// ledger cannot be asked.
func (s *Service) isRecordedAgain(ctx context.Context, tenant nhi.ID, inv *invoice.Invoice) (again bool, _ error) {
	err := s.call(ctx, func(ctx context.Context, cl Client) error {
		of := &cretov1.GetInvoiceRequest_Number{Number: inv.Details.Number}
		r, err := cretov1.NewBillingServiceClient(cl).GetInvoice(ctx, &cretov1.GetInvoiceRequest{Tenant: tenant[:], Which: of})
		if err != nil || !IsRecordOf(r.GetInvoice(), inv) {
			return err
		}
		gaps, err := fetchGaps(ctx, cl, tenant)
		again = slices.ContainsFunc(gaps, func(g gap) bool {
			return g.Index < r.GetInvoice().GetIssuedIndex() && r.GetInvoice().GetIssuedNs() < g.Resumed
		})
		return err
	})
	return again, err
}

func fetchGaps(ctx context.Context, cl Client, tenant nhi.ID) (gaps []gap, _ error) {
	each := func(kind string, fn func(*verify.Leaf, []byte) error) error {
		return cl.EachAccepted(ctx, tenant, kind, 0, 0, func(leaf *verify.Leaf, payload []byte) error {
			if payload == nil { // a node's own client passes none
				r, err := cretov1.NewEventServiceClient(cl).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant[:], Index: leaf.Index, WithoutSignature: true})
				if err != nil {
					return err
				}
				payload = r.GetEvent().GetPayload()
			}
			return fn(leaf, payload)
		})
	}
	err := each(ledger.KindTenantRestored, func(_ *verify.Leaf, payload []byte) error {
		r, err := ledger.DecodeRestore(payload)
		gaps = append(gaps, gap{Restore: r})
		return err
	})
	if err == nil && len(gaps) > 0 {
		err = each(lost.KindCoverage, func(leaf *verify.Leaf, payload []byte) error {
			ev, err := nhi.DecodeEvent(payload)
			if err != nil {
				return err
			}
			c, err := lost.DecodeCoverage(ev.Body)
			for i := range gaps {
				if g := &gaps[i]; err == nil && c.From <= g.Cutoff && g.Cutoff <= c.Through && g.Index < leaf.Index {
					if c.Events > 0 && (g.coverage == nil || c.Events != g.coverage.Events) {
						g.recorded = leaf.Time
					}
					g.coverage = c
				}
			}
			return err
		})
	}
	if err != nil {
		return nil, fmt.Errorf("read the ledger's restores: %w", err)
	}
	return gaps, nil
}
