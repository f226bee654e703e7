package invoiceapi

import (
	"context"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// GetCreditNote derives a credit note's document from its record and its invoice. The cluster stores no
// such document, so the notes of every release have one.
func (s *service) GetCreditNote(ctx context.Context, req *cretov1.GetCreditNoteRequest) (*cretov1.GetCreditNoteResponse, error) {
	var anchor ledger.Anchor
	var err error
	if req.GetWithEvidence() {
		if err := s.Publish(ctx, nhi.ID(req.GetTenant())); err != nil {
			return nil, err
		}
		if anchor, err = s.Anchor(); err != nil {
			return nil, err
		}
	}
	res := new(cretov1.GetCreditNoteResponse)
	err = s.withSession(ctx, req.GetTenant(), nil, func(x *session) error {
		note, inv, leaves, err := x.creditNote(ctx, req.GetNumber())
		if err != nil {
			return err
		}
		text, err := invoicing.Marshal(note)
		if res.Document, res.Read = string(text), x.info; err == nil && req.GetWithEvidence() {
			res.Evidence, err = x.proveCreditNote(anchor, inv, leaves)
		}
		return err
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return res, nil
}

// creditNote returns a credit note and the invoice that it corrects. leaves are the events of that
// invoice, of its earlier notes and of this one.
func (s *session) creditNote(ctx context.Context, number string) (_ *invoice.CreditNote, _ *invoice.Invoice, leaves []uint64, _ error) {
	corrected, notes := billing.FindCredit(s.view, number)
	if len(notes) == 0 {
		return nil, nil, nil, problem(invoicing.UnknownName, "no credit note has the number %q", number)
	}
	record, err := s.record(ctx, corrected)
	if err != nil {
		return nil, nil, nil, err
	}
	inv, err := s.document(record)
	if err != nil {
		return nil, nil, nil, err
	} else if inv == nil {
		return nil, nil, nil, problem(invoicing.NoDocument, "credit note %s has no document: %w", number, s.missingDocument(record))
	}
	var c invoice.Credit
	leaves = []uint64{record.GetIssuedIndex()}
	for _, n := range notes {
		issued := time.Unix(0, n.Time).UTC().Format(time.DateOnly)
		c = invoice.Credit{Number: n.Number, Issued: issued, Reason: n.Reason, Amount: n.Amount, Before: c.Before + c.Amount}
		leaves = append(leaves, n.Index)
	}
	note, err := inv.CreditNote(c)
	return note, inv, leaves, err
}

// proveCreditNote returns the file that invoicing.CheckCreditNote reads. Retention prunes none of its leaves.
func (s *session) proveCreditNote(anchor ledger.Anchor, inv *invoice.Invoice, leaves []uint64) ([]byte, error) {
	own := leaves[len(leaves)-1]
	proof, err := s.snap.EventProofUpTo(s.tenant, own, own, anchor)
	if err != nil {
		return nil, err
	}
	head, err := verify.DecodeHeadLeaf(proof.Head)
	if err != nil {
		return nil, err
	}
	header := &invoicing.EvidenceHeader{Invoice: invoicing.Compress(inv)}
	if header.Proof, err = proof.Encode(); err != nil {
		return nil, err
	}
	file, err := invoicing.AppendEvidenceHeader(nil, header)
	if err != nil {
		return nil, err
	}
	hashes, err := s.snap.RangeHashes(s.tenant.Slot)
	if err != nil {
		return nil, err
	}
	var next uint64
	for _, index := range leaves[:len(leaves)-1] {
		e, err := s.snap.Event(s.tenant.Slot, index)
		if err != nil {
			return nil, err
		}
		gap, err := hashes(nil, next, index)
		if err != nil {
			return nil, err
		}
		next, file = index+1, invoicing.AppendEvidenceEntry(file, e.Raw, e.Payload, gap)
	}
	gap, err := hashes(nil, next, head.Size)
	return invoicing.AppendEvidenceEntry(file, nil, nil, gap), err
}
