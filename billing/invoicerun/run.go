// Package invoicerun bills all customers for a period and writes their invoice files.
//
// A run keeps no state of its own. The ledger refuses a second invoice for a period and stores each
// document with its issue record, so running again finishes whatever a crash interrupted.
package invoicerun

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoice/pdf"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Config holds the dependencies and settings of a run.
type Config struct {
	Conn   grpc.ClientConnInterface
	Tenant nhi.ID
	Dir    string // receives the files; created if it does not exist
	PDF    *pdf.Renderer
	// Signer issues the invoices. If it is nil, the run writes drafts.
	Signer *creto.Agent
	// AtOnce is required with a Signer. See invoicing.CollectRequest.
	AtOnce func(submit func() error) error
	// Book is the price book if the cluster does not store it.
	Book    *price.Book
	TaxHook invoicing.TaxHook
	// KeepTaxes replaces TaxHook with the LastTaxes of Service.
	KeepTaxes bool
	// WithCosts replaces the evidence with files that keep the seller's costs in the billed events.
	WithCosts bool
	// Service reads the meters that errors name. It is required with a Signer.
	Service *invoicing.Service
	// Stage is called when a stage starts. It returns the receiver of that stage's progress.
	Stage func(name string) invoicing.Progress
	// Warn receives warnings that concern no single customer.
	Warn func(*invoicing.Error)
}

// States of an Outcome, besides invoicing.Draft, invoicing.Preview and invoicing.Issued.
const (
	AlreadyIssued = "already issued"
	NothingToBill = "nothing to bill"
	Failed        = "failed"
)

// Outcome is one invoice of a run, or the reason why a customer has none.
type Outcome struct {
	Customer nhi.ID
	Name     string
	State    string
	Number   string
	Total    string
	Currency string
	File     string // the JSON file; the PDF and the evidence are beside it
	Payment  string // status of the collection through Stripe, if any
	Warnings []*invoicing.Error
	// Err is why the invoice, one of its files or its payment is missing.
	Err error
	// Unpaid means that the invoice and its files are complete, and Err is about its collection.
	Unpaid bool

	invoice *invoice.Invoice
}

func (o *Outcome) fail(err error) {
	if o.Err, o.invoice = err, nil; o.Number == "" {
		o.State = Failed
	}
}

// groupSize is how many invoices are issued before their files are written.
const groupSize = 1000

type run struct {
	Config
	request *cretov1.DraftInvoicesRequest
	books   map[nhi.Digest]*price.Book
	stored  map[nhi.Digest]bool
}

func newRun(cfg Config, req *cretov1.DraftInvoicesRequest) (*run, error) {
	r := &run{Config: cfg, request: req, books: make(map[nhi.Digest]*price.Book), stored: make(map[nhi.Digest]bool)}
	return r, os.MkdirAll(cfg.Dir, 0o755)
}

// Run computes the requested invoices, issues them if it has a signer, and writes their files. A
// problem with one customer is reported in its outcome and does not stop the others. After an
// error, the outcomes describe the work that was done.
func Run(ctx context.Context, cfg Config, req *cretov1.DraftInvoicesRequest) (outcomes []*Outcome, err error) {
	r, err := newRun(cfg, req)
	if err != nil {
		return nil, err
	}
	req.Tenant, req.IncludeIssued = cfg.Tenant[:], true
	results, warnings, err := invoicing.FetchDrafts(ctx, cfg.Conn, req, cfg.Stage("computing invoices"))
	if err != nil {
		return nil, err
	}
	for _, w := range warnings {
		cfg.Warn(w)
	}
	if cfg.KeepTaxes {
		r.TaxHook = cfg.Service.LastTaxes(taxedCustomer(results))
	}
	for group := range slices.Chunk(results, groupSize) {
		var some []*Outcome
		for _, result := range group {
			some = append(some, r.outcome(ctx, result))
		}
		clear(group)
		if cfg.Signer != nil {
			err = r.issue(ctx, some)
		}
		if err == nil {
			err = r.write(ctx, some)
		}
		if outcomes = append(outcomes, some...); err != nil {
			return outcomes, err
		}
	}
	return outcomes, nil
}

// taxedCustomer returns the name of a customer whose invoice has tax, or "".
func taxedCustomer(results []*cretov1.InvoiceResult) string {
	for _, result := range results {
		var document struct{ Taxes []any }
		if json.Unmarshal([]byte(result.GetDocument()), &document) == nil && len(document.Taxes) > 0 {
			return cmp.Or(result.GetCustomerName(), nhi.ID(result.GetCustomer()).String())
		}
	}
	return ""
}

// Download writes the files of one issued invoice or credit note. inv is an invoice's document, or nil to use the stored one.
func Download(ctx context.Context, cfg Config, number string, inv *invoice.Invoice) (*Outcome, error) {
	r, err := newRun(cfg, nil)
	if err != nil {
		return nil, err
	}
	record, err := invoicing.FindInvoice(ctx, cfg.Conn, cfg.Tenant, number)
	if err != nil {
		return nil, err
	}
	if inv == nil && record.GetNumber() != number {
		return r.downloadCreditNote(ctx, number)
	}
	var warnings []*invoicing.Error
	if inv == nil {
		if inv, warnings, err = invoicing.FetchDocument(ctx, cfg.Conn, cfg.Tenant, record.GetNumber()); err != nil {
			return nil, err
		}
	}
	if !invoicing.IsRecordOf(record, inv) {
		return nil, &invoicing.Error{Code: invoicing.RecordMismatch, Err: fmt.Errorf("the ledger has a different invoice %s", number)}
	}
	o := &Outcome{Customer: nhi.ID(record.GetCustomer()), State: record.GetState(), Number: record.GetNumber(), Total: inv.Total, Currency: inv.Currency, invoice: inv}
	o.Payment, o.Warnings = record.GetPayment().GetStatus(), warnings
	o.Name, _, _ = strings.Cut(inv.Details.Buyer, "\n")
	if err := r.write(ctx, []*Outcome{o}); err != nil {
		return nil, err
	}
	return o, o.Err
}

// outcome turns the server's result into an invoice that is ready to be issued or written.
func (r *run) outcome(ctx context.Context, result *cretov1.InvoiceResult) *Outcome {
	record := result.GetIssued()
	o := &Outcome{Name: result.GetCustomerName(), Number: record.GetNumber(), Total: result.GetTotal(), Currency: result.GetCurrency()}
	copy(o.Customer[:], result.GetCustomer())
	for _, w := range result.GetWarnings() {
		o.Warnings = append(o.Warnings, invoicing.ErrorOf(w))
	}
	var err error
	switch {
	case result.GetProblem() != nil:
		err = invoicing.ErrorOf(result.GetProblem())
	case result.GetNothingToBill():
		o.State = NothingToBill
	case record != nil:
		o.State, o.Payment = AlreadyIssued, record.GetPayment().GetStatus()
		if o.invoice = r.issuedDocument(o, result); o.invoice == nil {
			o.Warnings = append(o.Warnings, invoicing.MissingDocument(record))
		}
	default:
		if o.invoice, err = invoicing.Parse([]byte(result.GetDocument())); err == nil {
			o.State, err = invoicing.DraftState(o.invoice), r.applyTaxHook(ctx, o.invoice)
			o.Total = o.invoice.Total
		}
	}
	if err != nil {
		o.fail(err)
	}
	return o
}

// issuedDocument returns an issued invoice from the server, or else from an earlier run's files.
func (r *run) issuedDocument(o *Outcome, result *cretov1.InvoiceResult) *invoice.Invoice {
	if inv, err := invoicing.Parse([]byte(result.GetDocument())); err == nil {
		return inv
	}
	for _, base := range []string{r.base(o), r.draftBase(o)} {
		if inv := readInvoice(base + ".json"); inv != nil && invoicing.IsRecordOf(result.GetIssued(), inv) {
			invoicing.SetIssued(inv, result.GetIssued())
			return inv
		}
	}
	return nil
}

func (r *run) applyTaxHook(ctx context.Context, inv *invoice.Invoice) error {
	if r.TaxHook == nil || inv.StoredTerms().HasTaxes() {
		return nil
	}
	_, hash, err := invoicing.Inputs(inv)
	if err != nil {
		return err
	}
	book := r.Book
	if book == nil {
		if r.books[hash] == nil {
			r.books[hash], err = pricebook.FetchBook(ctx, r.Conn, r.Tenant, hash)
			if errors.As(err, new(*pricebook.NotStoredError)) {
				return invoicing.NotStored(hash)
			}
			if err != nil {
				return err
			}
		}
		book = r.books[hash]
	}
	return r.TaxHook.Apply(ctx, inv, book)
}
