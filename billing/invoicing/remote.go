package invoicing

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// This file is the client of InvoiceService.

// Progress receives how much of a long operation is done. A total of 0 is unknown.
type Progress func(done, total uint64)

// ParseMonth parses a billing period such as 2027-01.
func ParseMonth(text string) (time.Time, error) {
	month, err := time.Parse("2006-01", text)
	if err != nil || month.Year() < 1971 || month.Year() > 2261 {
		return month, newError(Invalid, "period %q is not a month such as 2027-01", text)
	}
	return month, nil
}

// Total formats the total of an issued invoice. It is negative if it is owed to the customer.
func Total(record *cretov1.Invoice) string {
	total := FormatMoney(record.GetTotal(), record.GetCurrency())
	if record.GetRefund() {
		return "-" + total
	}
	return total
}

// MissingDocument reports that the cluster has only the hash and total of an issued invoice.
func MissingDocument(record *cretov1.Invoice) *Error {
	return newError(NoDocument, "the cluster does not store the document of invoice %s: it was erased, is too large, or was issued without a stored price book", record.GetNumber())
}

// SetOptions copies the inputs of a draft into the options of an API request.
func (req *DraftRequest) SetOptions(o *cretov1.InvoiceOptions) {
	o.Seller, o.Buyer, o.Due, o.Note = req.Details.Seller, req.Details.Buyer, req.Details.Due, req.Details.Note
	o.Interim, o.OnePeriod, o.LeaveReversed, o.LeaveLost = req.Interim, req.OnePeriod, req.LeaveReversed, req.LeaveLost
	if req.Book != nil {
		o.Book = string(req.Book.Canonical())
	}
	if o.OverrideTerms = req.OverrideTerms; req.NoTax && len(req.Taxes) == 0 {
		o.Taxes = []*cretov1.InvoiceRate{{Name: "none"}}
	}
	for _, t := range req.Taxes {
		o.Taxes = append(o.Taxes, &cretov1.InvoiceRate{Name: t.Name, Percent: t.Percent.String()})
	}
	for _, d := range req.Discounts {
		rate := &cretov1.InvoiceRate{Name: d.Name, Amount: d.Amount.String()}
		if !d.Percent.IsZero() {
			rate.Amount, rate.Percent = "", d.Percent.String()
		}
		o.Discounts = append(o.Discounts, rate)
	}
	for _, f := range req.ExtraFees {
		o.ExtraLines = append(o.ExtraLines, &cretov1.InvoiceRate{Name: f.Name, Amount: f.Price})
	}
}

// FetchDrafts has the cluster compute invoices. The warnings concern no single customer.
func FetchDrafts(ctx context.Context, conn grpc.ClientConnInterface, req *cretov1.DraftInvoicesRequest, progress Progress) (results []*cretov1.InvoiceResult, warnings []*Error, err error) {
	req.Options = cmp.Or(req.Options, new(cretov1.InvoiceOptions))
	req.Options.StateAllowances = true // a node of release 0.8 needs it
	stream, err := cretov1.NewInvoiceServiceClient(conn).DraftInvoices(ctx, req)
	if err != nil {
		return nil, nil, err
	}
	for {
		m, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return results, warnings, nil
		case err != nil:
			return nil, nil, err
		case m.GetResult() != nil:
			results = append(results, m.GetResult())
		case m.GetWarning() != nil:
			warnings = append(warnings, ErrorOf(m.GetWarning()))
		case m.GetProgress() != nil:
			progress(m.GetProgress().GetDone(), m.GetProgress().GetTotal())
		}
	}
}

// EvidenceRequest asks for the evidence files of invoices.
type EvidenceRequest struct {
	Tenant   nhi.ID
	Invoices []*invoice.Invoice
	Book     *price.Book // if the cluster does not store it
	// WithCosts keeps the seller's costs in the billed events, so that the files prove those events.
	WithCosts bool
	Progress  Progress
	// Write receives the next bytes of the file of Invoices[i].
	Write func(i int, data []byte) error
}

// Limits of one StreamEvidence call.
const (
	maxEvidenceDocuments = 1000
	maxEvidenceRequest   = 3 << 20
)

// FetchEvidence downloads evidence files. It returns one entry per invoice, which is nil if that
// file is complete.
func FetchEvidence(ctx context.Context, conn grpc.ClientConnInterface, req EvidenceRequest) ([]error, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	problems := make([]error, len(req.Invoices))
	call := &cretov1.StreamEvidenceRequest{Tenant: req.Tenant[:], WithCosts: req.WithCosts}
	if req.Book != nil {
		call.Book = string(req.Book.Canonical())
	}
	for first := 0; first < len(req.Invoices); first += len(call.Documents) {
		call.Documents = nil
		for size := len(call.Book); first+len(call.Documents) < len(req.Invoices) && len(call.Documents) < maxEvidenceDocuments; {
			inputs := *req.Invoices[first+len(call.Documents)]
			inputs.Items, inputs.Details = nil, invoice.Details{Number: inputs.Details.Number}
			text, err := json.Marshal(inputs)
			if err != nil {
				return nil, err
			}
			if size += len(text); size > maxEvidenceRequest && len(call.Documents) > 0 {
				break
			}
			call.Documents = append(call.Documents, string(text))
		}
		if err := receiveEvidence(ctx, conn, call, req, first, problems[first:first+len(call.Documents)]); err != nil {
			return nil, err
		}
	}
	return problems, nil
}

func receiveEvidence(ctx context.Context, conn grpc.ClientConnInterface, call *cretov1.StreamEvidenceRequest, req EvidenceRequest, first int, problems []error) error {
	for i := range problems {
		problems[i] = errors.New("the server sent incomplete evidence")
	}
	stream, err := cretov1.NewInvoiceServiceClient(conn).StreamEvidence(ctx, call)
	if err != nil {
		return err
	}
	for {
		m, err := stream.Recv()
		i := int(m.GetDocument())
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case m.GetProgress() != nil:
			req.Progress(m.GetProgress().GetDone(), m.GetProgress().GetTotal())
		case i >= len(problems):
			return errors.New("the server sent evidence that was not requested")
		case m.GetProblem() != nil:
			problems[i] = ErrorOf(m.GetProblem())
		default:
			if err := req.Write(first+i, m.GetData()); err != nil {
				return err
			}
			if m.GetLast() {
				problems[i] = nil
			}
		}
	}
}
