package invoicing

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"math"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Evidence is the evidence file of one invoice: the issue record, and the customer's events and
// billing records with a proof that the log contains them. It implements Log.
type Evidence struct {
	Book   *price.Book    // from the invoice's charges, or from the file if the invoice has none
	Report *verify.Report // of the proof that anchors the file

	file     io.ReaderAt
	header   *EvidenceHeader
	proof    *verify.EventProof
	head     *verify.HeadLeaf
	period   *verify.CompletenessHeader
	until    int64 // the commit time before which the period has all its usage
	leaves   uint64
	books    []*price.Book // from the invoice's charges
	history  *history      // set by Verify
	redacted int           // entries; set by Verify
}

// OpenEvidence reads the header of an invoice's evidence file and verifies its signatures.
func OpenEvidence(file io.ReaderAt, inv *invoice.Invoice, trust *verify.Trust) (*Evidence, error) {
	period, _, err := Inputs(inv)
	if err != nil {
		return nil, err
	}
	e := &Evidence{file: file, period: period, until: inv.Terms.CommittedBy(period.To), leaves: inv.Log.Leaves}
	if e.header, _, err = e.open(); err != nil {
		return nil, err
	}
	if len(e.header.Invoice) > 0 {
		return nil, newError(RecordMismatch, "the evidence is for a credit note, and not for an invoice")
	}
	if e.Report, err = verify.VerifyEventProof(e.header.Proof, trust, verify.Options{Now: time.Now(), Expect: verify.Expect{Tenant: &period.Tenant}}); err != nil {
		return nil, err
	}
	if e.proof, err = verify.DecodeEventProof(e.header.Proof); err != nil {
		return nil, badEvidence(err)
	}
	if e.head, err = verify.DecodeHeadLeaf(e.proof.Head); err != nil {
		return nil, badEvidence(err)
	}
	// This check comes before the amounts, so that a mix-up of files is named as such.
	if _, err := e.checkIssue(inv); err != nil {
		return nil, err
	}
	if inv.Terms.HasCharges() {
		if e.Book, e.books, err = statedBooks(inv); err != nil {
			return nil, err
		}
	} else if e.Book, err = pricebook.UnpackBook(e.header.Book); err != nil {
		return nil, newError(BadEvidence, "invalid evidence: its price book is damaged: %w", err)
	}
	return e, nil
}

func badEvidence(err error) error { return newError(BadEvidence, "invalid evidence: %w", err) }

func (e *Evidence) open() (*EvidenceHeader, *bufio.Reader, error) {
	r := bufio.NewReaderSize(io.NewSectionReader(e.file, 0, math.MaxInt64), 64<<10)
	h, err := readEvidenceHeader(r)
	if err != nil {
		return nil, nil, badEvidence(err)
	}
	return h, r, nil
}

// Header returns the period that the invoice states.
func (e *Evidence) Header() *verify.CompletenessHeader { return e.period }

// Verify passes the period's leaves to visit and fails unless the log contains all of them.
func (e *Evidence) Verify(ctx context.Context, visit func(*verify.Leaf, []byte) error) (*verify.Report, error) {
	_, r, err := e.open()
	if err != nil {
		return nil, err
	}
	e.history = &history{complete: true, final: true, zone: e.header.Zone, rules: e.header.Rules, reversed: make(map[uint64]bool)}
	var stopped error
	e.redacted = 0
	err = readEvidenceEntries(r, e.head, func(leaf *verify.Leaf, payload []byte, redacted bool) error {
		if e.header.Issued && leaf.Index >= e.proof.Index || (payload == nil || redacted) && IsRecord(leaf.Kind) {
			return newError(BadEvidence, "record %d is incomplete or later than the invoice", leaf.Index)
		}
		if redacted && e.books == nil {
			return newError(BadEvidence, "event %d is redacted, which an invoice of release 0.8 or earlier does not allow", leaf.Index)
		} else if redacted {
			e.redacted++
		}
		e.history.add(leaf, payload)
		e.history.leaves = append(e.history.leaves, leaf.Index)
		if stopped = ctx.Err(); stopped == nil && e.period.From <= leaf.Time && leaf.Time < e.until {
			stopped = visit(leaf, payload)
		}
		return stopped
	})
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case err != nil:
		return nil, badEvidence(err)
	}
	return &verify.Report{OK: true, Period: &verify.Period{Leaves: e.leaves}}, nil
}

// checkIssue compares an invoice with the issue record. It returns false for a draft's evidence.
func (e *Evidence) checkIssue(inv *invoice.Invoice) (issued bool, err error) {
	if !e.header.Issued {
		if inv.Details.Number != "" {
			return false, newError(RecordMismatch, "the invoice has number %s, but the evidence is for a draft", inv.Details.Number)
		}
		return false, nil
	}
	leaf, err := verify.DecodeLeaf(e.proof.Leaf)
	if err != nil {
		return false, badEvidence(err)
	}
	event, err := nhi.DecodeEvent(e.proof.Payload)
	if err != nil || leaf.Kind != kind.InvoiceIssue || !leaf.Outcome.Code.Accepted() {
		return false, newError(BadEvidence, "invalid evidence: it has no accepted issue record")
	}
	record, err := kind.DecodeInvoiceBody(event.Body)
	if err != nil {
		return false, badEvidence(err)
	}
	stated, err := issueBody(inv)
	if err != nil {
		return false, newError(RecordMismatch, "the invoice differs from the one that was issued: %w", err)
	}
	stated.Series = record.Series
	switch {
	case stated.Customer != record.Customer:
		return false, newError(RecordMismatch, "the invoice is for customer %s, but the evidence is for customer %s", stated.Customer, record.Customer)
	case leaf.Outcome.Detail != numberDigest(inv.Details.Number):
		return false, newError(RecordMismatch, "the evidence is for an invoice with a different number than %q", inv.Details.Number)
	case stated.Total != record.Total:
		return false, newError(RecordMismatch, "the invoice was issued with a total of %s %s, but the document says %s",
			FormatMoney(record.Total, record.Currency), record.Currency, inv.Total)
	case inv.Details.Issued != issueDate(leaf.Time):
		return false, newError(RecordMismatch, "the invoice was issued on %s, but the document says %q", issueDate(leaf.Time), inv.Details.Issued)
	case !bytes.Equal(canon.MustMarshal(stated), event.Body):
		return false, newError(RecordMismatch, "the invoice was changed after it was issued: the log records the hash %x", record.SHA256)
	}
	return true, nil
}

// numberDigest returns what the leaf of an issue event records of the invoice's number.
func numberDigest(number string) nhi.Digest {
	detail, _ := canon.Marshal(kind.Numbered{Number: number}) // invalid text then matches no leaf
	return ledger.DetailDigest(detail)
}
