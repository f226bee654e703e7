package report

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/billing/receivables"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	pageSize = 50
	// maxInvoices limits the records that are read to sort them by date.
	maxInvoices = 20_000
)

// Invoices is a page of invoices, newest first, or of the customers' balances.
type Invoices struct {
	Rows       []Invoice
	ByCustomer bool // it has Balances instead of Rows
	Balances   []Balance
	Count      int
	Prev, Next int  // page numbers; 0 if there is none
	Truncated  bool // the tenant has more than maxInvoices
}

// States returns the states by which invoices can be filtered.
func (*Invoices) States() []string { return []string{"issued", overdue, "paid", "disputed", "void"} }

// overdue selects the unpaid invoices that are past their due date or have none.
const overdue = "overdue"

// Invoice is the ledger's record of an invoice.
type Invoice struct {
	Number, Customer, Period, Currency, State, Reason string
	Total, Credited, CreditApplied                    Amount
	Issued                                            time.Time
	Index                                             uint64
	Interim                                           bool
	DueDate                                           string
	AmountDue                                         Amount
	DueStatus                                         receivables.Status
	CreditNotes                                       []CreditNote
	Payment                                           Payment

	// Only Reader.Invoice sets these, and only if the document is stored.
	Document    *invoice.Invoice
	Lines, Sums []invoice.Row
	Unbilled    []string // usage without a price
	Warnings    []string // from the cluster, such as about a wrong amount
}

// Path returns the path of the invoice's page below its tenant.
func (i Invoice) Path() string { return "/invoices/" + url.PathEscape(i.Number) }

// Payment is an invoice's collection through Stripe. It is zero if none was requested.
type Payment struct {
	Status, Intent, Reason string
	Amount, Refunded       Amount
}

// Label returns the status in words.
func (p Payment) Label() string { return strings.ReplaceAll(p.Status, "_", " ") }

// CreditNote reduces an invoice.
type CreditNote struct {
	Number, Reason string
	Amount         Amount
	Issued         time.Time
}

// Invoices reads a page. The query can have state, view and page.
func (r *Reader) Invoices(ctx context.Context, q url.Values) (*Invoices, error) {
	page := new(Invoices)
	state := q.Get("state")
	if state != "" && !slices.Contains(page.States(), state) {
		return page, inputErrorf("The state %q is unknown.", state)
	}
	number, err := strconv.Atoi(cmp.Or(q.Get("page"), "1"))
	if err != nil || number < 1 || number > maxInvoices/pageSize {
		return page, inputErrorf("There is no page %q.", q.Get("page"))
	}
	if page.ByCustomer = q.Get("view") == "balances"; page.ByCustomer {
		return page, r.readBalances(ctx, page, number, exporting(q))
	}
	var records []*cretov1.Invoice
	var now time.Time
	req := &cretov1.ListInvoicesRequest{Tenant: r.tenant[:], PageSize: 500}
	for more := true; more; more = page.Truncated && (len(records) < maxInvoices || state == overdue) {
		res, err := cretov1.NewBillingServiceClient(r.conn).ListInvoices(ctx, req)
		if err != nil {
			return nil, err
		}
		records, req.Cursor = append(records, res.GetInvoices()...), res.GetNextCursor()
		page.Truncated, now = req.Cursor != "", receivables.Now(res.GetRead())
	}
	records = slices.DeleteFunc(records, func(i *cretov1.Invoice) bool {
		if state == overdue {
			return !receivables.StatusOf(i, now).MayBeOverdue()
		}
		return state != "" && i.GetState() != state
	})
	slices.SortFunc(records, func(a, b *cretov1.Invoice) int { return cmp.Compare(b.GetIssuedIndex(), a.GetIssuedIndex()) })
	records = pageOf(page, records, number, exporting(q))
	var customers []nhi.ID
	for _, record := range records {
		customers = append(customers, names.ToID(record.GetCustomer()))
	}
	r.describeAll(ctx, names.Customer, customers)
	for _, record := range records {
		page.Rows = append(page.Rows, r.invoiceOf(ctx, record, now))
	}
	return page, nil
}

func (r *Reader) invoiceOf(ctx context.Context, i *cretov1.Invoice, now time.Time) Invoice {
	currency := i.GetCurrency()
	amount := func(n uint64) Amount { return NewAmount(price.Major(n, currency), currency) }
	rfc3339 := func(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339Nano) }
	out := Invoice{
		Number: i.GetNumber(), Customer: cmp.Or(r.customerName(ctx, names.ToID(i.GetCustomer())), "All usage"),
		Period: invoice.Dates(rfc3339(i.GetFromNs()), rfc3339(i.GetToNs())), Currency: currency,
		State: i.GetState(), Reason: i.GetReason(), Total: amount(i.GetTotal()), Credited: amount(i.GetCredited()),
		Issued: utc(i.GetIssuedNs()), Index: i.GetIssuedIndex(), Interim: i.GetInterim(), CreditApplied: amount(i.GetCreditApplied()),
		DueDate: i.GetDueDate(), AmountDue: amount(i.GetAmountDue()), DueStatus: receivables.StatusOf(i, now),
	}
	if p := i.GetPayment(); p != nil {
		out.Payment = Payment{p.GetStatus(), p.GetPaymentIntent(), p.GetReason(), amount(p.GetAmount()), amount(p.GetRefunded())}
	}
	if i.GetRefund() {
		out.Total = NewAmount(price.Major(i.GetTotal(), currency).Neg(), currency)
	}
	for _, n := range i.GetCreditNotes() {
		out.CreditNotes = append(out.CreditNotes, CreditNote{n.GetNumber(), n.GetReason(), amount(n.GetAmount()), utc(n.GetIssuedNs())})
	}
	return out
}

// Invoice reads an invoice, with its document if that is stored.
func (r *Reader) Invoice(ctx context.Context, number string) (*Invoice, error) {
	req := &cretov1.GetInvoiceRequest{Tenant: r.tenant[:], Which: &cretov1.GetInvoiceRequest_Number{Number: number}}
	res, err := cretov1.NewBillingServiceClient(r.conn).GetInvoice(ctx, req)
	if err != nil {
		return nil, err
	}
	out := r.invoiceOf(ctx, res.GetInvoice(), receivables.Now(res.GetRead()))
	doc, warnings, err := r.InvoiceDocument(ctx, number)
	if status.Code(err) == codes.NotFound {
		return &out, nil
	}
	if err != nil {
		return nil, err
	}
	if out.Lines, err = invoiceLines(*doc); err != nil {
		return nil, err
	}
	out.Warnings = warnings
	out.Document, out.Sums = doc, []invoice.Row{{Name: "Net", Amount: invoice.Grouped(doc.Net)}}
	for _, u := range doc.Unpriced {
		text := u.String()
		currency, isMoney := money.Currency(u.Meter)
		if n, err := strconv.ParseUint(u.Units, 10, 64); isMoney && err == nil {
			text = money.Format(n, currency) + " reported directly"
		}
		out.Unbilled = append(out.Unbilled, text)
	}
	for _, tax := range doc.Taxes {
		out.Sums = append(out.Sums, invoice.Row{Name: tax.Name + " " + tax.Percent + "%" + tax.Note(), Amount: invoice.Grouped(tax.Amount)})
	}
	out.Sums = append(out.Sums, invoice.Row{Name: "Total", Amount: invoice.Grouped(doc.Total)})
	return &out, nil
}

// invoiceLines returns an invoice's rows with token prices per million, and without parts that only
// repeat their row.
func invoiceLines(doc invoice.Invoice) ([]invoice.Row, error) {
	million := price.Int(1_000_000)
	doc.Items = slices.Clone(doc.Items)
	for i := range doc.Items {
		item := &doc.Items[i]
		if !strings.HasPrefix(item.Meter, "llm_tokens_") {
			continue
		}
		item.Steps = slices.Clone(item.Steps)
		for k := range item.Steps {
			// The size of a package is part of its price.
			if rate := &item.Steps[k].Rate; rate.Packages == "" && rate.Percent.IsZero() {
				perMillion := rate.Price.Mul(million)
				if !rate.Per.IsZero() {
					perMillion = perMillion.QuoRound(rate.Per, 12, price.HalfUp)
				}
				rate.Price, rate.Per = perMillion, million
			}
		}
	}
	rows, err := doc.Rows()
	for i := range rows {
		row := &rows[i]
		quantity, _, _ := strings.Cut(row.Quantity, " ")
		if len(row.Parts) == 1 && row.Parts[0].Price != "" && row.Parts[0].Quantity == quantity && row.Parts[0].Amount == row.Amount {
			if name := row.Parts[0].Name; name != "charged" {
				row.About = strings.TrimPrefix(row.About+" · "+name, " · ")
			}
			row.Price, row.Parts = row.Parts[0].Price, nil
		}
		row.Price = shortMillion(row.Price)
		for k := range row.Parts {
			row.Parts[k].Price = shortMillion(row.Parts[k].Price)
		}
	}
	return rows, err
}

func shortMillion(rate string) string {
	if amount, ok := strings.CutSuffix(rate, " per 1,000,000"); ok {
		return amount + " per 1M"
	}
	return rate
}

// InvoiceDocument reads the document of an issued invoice, and the warnings about it.
func (r *Reader) InvoiceDocument(ctx context.Context, number string) (_ *invoice.Invoice, warnings []string, _ error) {
	req := &cretov1.GetInvoiceDocumentRequest{Tenant: r.tenant[:], Number: number}
	res, err := cretov1.NewInvoiceServiceClient(r.conn).GetInvoiceDocument(ctx, req)
	if err != nil {
		return nil, nil, err
	}
	if res.GetDocument() == "" {
		return nil, nil, status.Error(codes.NotFound, "the invoice's document was erased or never stored")
	}
	for _, w := range res.GetWarnings() {
		warnings = append(warnings, w.GetMessage())
	}
	doc, err := invoicing.Parse([]byte(res.GetDocument()))
	return doc, warnings, err
}
