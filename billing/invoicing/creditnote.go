package invoicing

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/internal/gzipbytes"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// IsCreditNote reports whether a JSON document claims to be a credit note.
func IsCreditNote(text []byte) bool {
	var probe struct {
		Number *string `json:"credit_note"`
	}
	return bytes.Contains(text, []byte(`"credit_note"`)) && json.Unmarshal(text, &probe) == nil && probe.Number != nil
}

// ParseCreditNote decodes a credit note as strictly as Parse decodes an invoice.
func ParseCreditNote(text []byte) (*invoice.CreditNote, error) {
	return parseDocument(text, func(n *invoice.CreditNote) int { return n.Version })
}

// FetchCreditNote downloads a credit note's document and, if asked, its evidence file.
func FetchCreditNote(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, number string, withEvidence bool) (_ *invoice.CreditNote, evidence []byte, _ error) {
	r, err := cretov1.NewInvoiceServiceClient(conn).GetCreditNote(ctx, &cretov1.GetCreditNoteRequest{Tenant: tenant[:], Number: number, WithEvidence: withEvidence})
	if err != nil {
		return nil, nil, err
	}
	note, err := ParseCreditNote([]byte(r.GetDocument()))
	return note, r.GetEvidence(), err
}

// CheckCreditNote derives a credit note from its evidence file, offline, and fails unless the result
// is the given one. It returns what the file cannot prove.
//
// The file proves the note's event. It has the corrected invoice's document, and as entries that
// invoice's issue record and earlier credit notes.
func CheckCreditNote(note *invoice.CreditNote, file io.Reader, trust *verify.Trust) (unchecked []string, _ error) {
	tenant, err := nhi.ParseID(note.Tenant)
	if err != nil {
		return nil, newError(Invalid, "read credit note: tenant: %w", err)
	}
	r := bufio.NewReader(file)
	header, err := readEvidenceHeader(r)
	if err != nil {
		return nil, badEvidence(err)
	}
	if len(header.Invoice) == 0 {
		return nil, newError(RecordMismatch, "the evidence is for an invoice, and not for credit note %s", note.Number)
	}
	if _, err := verify.VerifyEventProof(header.Proof, trust, verify.Options{Now: time.Now(), Expect: verify.Expect{Tenant: &tenant}}); err != nil {
		return nil, err
	}
	proof, err := verify.DecodeEventProof(header.Proof)
	if err != nil {
		return nil, badEvidence(err)
	}
	records, err := readCreditRecords(r, proof)
	if err != nil {
		return nil, badEvidence(err)
	}
	inv, err := provenInvoice(header.Invoice, records[0])
	if err != nil {
		return nil, err
	}
	credit, err := provenCredit(note.Number, inv, records[1:])
	if err != nil {
		return nil, err
	}
	want, err := inv.CreditNote(credit)
	if err != nil {
		return nil, badEvidence(err)
	}
	if d := invoice.DiffCreditNotes(note, want); d != "" {
		return nil, newError(AmountMismatch, "the credit note is wrong: %s", d)
	}
	unchecked = []string{"the amounts of invoice " + inv.Details.Number + "; its own evidence proves them"}
	if want.Corrects.Total != want.Total {
		unchecked = append(unchecked, "that no earlier credit note was left out, which could change the rounding of net and tax")
	}
	return unchecked, nil
}

// readCreditRecords returns the records of a credit note's evidence in log order. There are at least
// two, and the last is the one that the proof is about.
func readCreditRecords(r *bufio.Reader, proof *verify.EventProof) (records []record, _ error) {
	head, err := verify.DecodeHeadLeaf(proof.Head)
	if err != nil {
		return nil, err
	}
	add := func(leaf *verify.Leaf, payload []byte, redacted bool) error {
		rec, err := recordOf(leaf, payload)
		if err != nil || redacted || !leaf.Outcome.Code.Accepted() || len(records) > 0 && leaf.Index <= records[len(records)-1].index {
			return newError(BadEvidence, "record %d is incomplete, refused or out of order", leaf.Index)
		}
		records = append(records, rec)
		return nil
	}
	if err := readEvidenceEntries(r, head, add); err != nil {
		return nil, err
	}
	if len(records) == 0 {
		return nil, newError(BadEvidence, "it has no issue record")
	}
	leaf, err := verify.DecodeLeaf(proof.Leaf)
	if err == nil {
		err = add(leaf, proof.Payload, false)
	}
	return records, err
}

// provenInvoice returns a packed invoice if it is the one that a record has issued.
func provenInvoice(packed []byte, issue record) (*invoice.Invoice, error) {
	text, err := gzipbytes.Decompress(packed, MaxDocument)
	if err != nil {
		return nil, newError(BadEvidence, "invalid evidence: its invoice is damaged: %w", err)
	}
	inv, err := Parse(text)
	if err != nil {
		return nil, badEvidence(err)
	}
	body, err := kind.DecodeInvoiceBody(issue.body)
	if err != nil || issue.kind != kind.InvoiceIssue {
		return nil, newError(BadEvidence, "invalid evidence: it has no issue record")
	}
	if !IsRecordOf(UnnumberedRecord(body), inv) || numberDigest(inv.Details.Number) != issue.detail || inv.Details.Issued != issueDate(issue.time) {
		return nil, newError(BadEvidence, "invalid evidence: its invoice differs from the one that was issued")
	}
	return inv, nil
}

// provenCredit returns the last of an invoice's credit notes, which must have a number.
func provenCredit(number string, inv *invoice.Invoice, notes []record) (c invoice.Credit, _ error) {
	for _, r := range notes {
		b, err := kind.DecodeCreditNoteBody(r.body)
		if err != nil || r.kind != kind.InvoiceCredit || b.Invoice != inv.Details.Number {
			return c, newError(BadEvidence, "invalid evidence: record %d is not a credit note for invoice %s", r.index, inv.Details.Number)
		}
		c = invoice.Credit{Number: number, Issued: issueDate(r.time), Reason: b.Reason, Amount: b.Amount, Before: c.Before + c.Amount}
	}
	if notes[len(notes)-1].detail != numberDigest(number) {
		return c, newError(RecordMismatch, "the evidence is for a credit note with a different number than %q", number)
	}
	return c, nil
}
