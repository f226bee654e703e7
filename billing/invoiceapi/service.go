package invoiceapi

import (
	"context"
	"errors"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/scan"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Config holds the dependencies of the service. The node authorizes each call before it arrives.
type Config struct {
	Logs  catalog.Logs
	Meter *meter.Meter
	Scans *scan.Queue
	// Now returns the node's clock in Unix nanoseconds.
	Now func() int64
	// Seal returns once a checkpoint is published that is not older than a time in the past.
	Seal func(ctx context.Context, until int64) error
	// Publish returns once all leaves that a tenant has now are under a published checkpoint.
	Publish func(ctx context.Context, tenant nhi.ID) error
	// Anchor returns the latest published checkpoint. Every later linearizable snapshot covers it.
	Anchor       func() (ledger.Anchor, error)
	OpenAddendum func(ledgerID nhi.Digest, tenant nhi.ID, sealed keyring.SealedAddendum) (nhi.Addendum, error)
	// Issuer returns the signer for the caller's token, or an error if that cannot issue invoices.
	Issuer func(ctx context.Context, tenant nhi.ID) (Issuer, error)
}

// Issuer signs and commits an invoice.issue event with an optional addendum. A refusal is an error.
type Issuer func(ctx context.Context, body, addendum []byte) (*cretov1.Result, error)

type service struct {
	cretov1.UnsafeInvoiceServiceServer
	cretov1.UnsafeAllowanceServiceServer
	Config
	cache  blockCache
	parsed bookCache
}

// Server implements both services.
type Server interface {
	cretov1.InvoiceServiceServer
	cretov1.AllowanceServiceServer
	Screen(ctx context.Context, ev *nhi.Event, addenda []nhi.Addendum) error
	Hold(ctx context.Context, tenant nhi.ID, class ledger.RetentionClass, cutoff int64) (*ledger.BillingHold, error)
}

// New returns the service. Register the same one on every listener, so that they share its index.
func New(cfg Config) Server { return &service{Config: cfg} }

// draft runs a batch, first forcing a checkpoint if its period has none after it.
func (s *service) draft(ctx context.Context, req *cretov1.DraftInvoicesRequest, keepsTaxes bool, progress scan.Progress, emit func(*cretov1.InvoiceResult, *invoice.Invoice) error) (nobody int, err error) {
	o, err := parseOptions(req.GetPeriod(), req.GetOptions())
	if err != nil {
		return 0, err
	}
	for {
		err := s.withSession(ctx, req.GetTenant(), progress, func(x *session) (err error) {
			withRead := func(r *cretov1.InvoiceResult, inv *invoice.Invoice) error {
				r.Read = x.info
				return emit(r, inv)
			}
			nobody, err = (&batch{session: x, options: o, includeIssued: req.GetIncludeIssued(), keepsTaxes: keepsTaxes, emit: withRead}).run(ctx, req.GetCustomers())
			return err
		})
		unsealed, ok := errors.AsType[*unsealedError](err)
		if !ok {
			return nobody, err
		}
		if err := s.Seal(ctx, unsealed.until); err != nil {
			return 0, err
		}
	}
}

// setDocument puts an invoice, which may be nil, into its result.
func setDocument(r *cretov1.InvoiceResult, inv *invoice.Invoice) error {
	if record := r.GetIssued(); record != nil {
		r.Total, r.Currency = invoicing.Total(record), record.GetCurrency()
	}
	if inv == nil {
		return nil
	}
	text, err := invoicing.Marshal(inv)
	if len(text) > invoicing.MaxDocument {
		return problem(invoicing.Invalid, "the invoice has %d bytes and the API returns at most %d: make it from an exported log", len(text), invoicing.MaxDocument)
	}
	r.Document, r.Total = string(text), inv.Total
	return err
}

// DraftInvoices streams one or more results per customer.
func (s *service) DraftInvoices(req *cretov1.DraftInvoicesRequest, stream grpc.ServerStreamingServer[cretov1.DraftInvoicesResponse]) error {
	news := func(done, total uint64) *cretov1.DraftInvoicesResponse {
		return &cretov1.DraftInvoicesResponse{Progress: &cretov1.Progress{Done: done, Total: total}}
	}
	nobody, err := scan.Run(s.Scans, stream, req.GetTenant(), news, func(p scan.Progress) (int, error) {
		return s.draft(stream.Context(), req, false, p, func(r *cretov1.InvoiceResult, inv *invoice.Invoice) error {
			if err := setDocument(r, inv); err != nil {
				return err
			}
			return stream.Send(&cretov1.DraftInvoicesResponse{Result: r, Read: r.GetRead()})
		})
	})
	if err != nil || nobody == 0 {
		return toStatus(err)
	}
	return stream.Send(&cretov1.DraftInvoicesResponse{Warning: invoicing.NoPayerWarning(nobody).Problem()})
}

// draftOne returns the last result for one customer: its draft if it has one.
func (s *service) draftOne(ctx context.Context, req *cretov1.InvoiceRequest, includeIssued bool) (result *cretov1.InvoiceResult, inv *invoice.Invoice, err error) {
	progress, end := s.Scans.Begin(ctx, nhi.ID(req.GetTenant()), func(uint64, uint64) error { return nil })
	defer end()
	one := &cretov1.DraftInvoicesRequest{
		Tenant: req.GetTenant(), Customers: [][]byte{req.GetCustomer()}, Period: req.GetPeriod(), Options: req.GetOptions(), IncludeIssued: includeIssued,
	}
	_, err = s.draft(ctx, one, len(req.GetOptions().GetTaxes()) == 0, progress, func(r *cretov1.InvoiceResult, i *invoice.Invoice) error {
		result, inv = r, i
		return nil
	})
	switch {
	case err != nil:
		return nil, nil, err
	case result.GetProblem() != nil:
		return nil, nil, invoicing.ErrorOf(result.GetProblem())
	}
	return result, inv, setDocument(result, inv)
}

// PreviewInvoice computes a customer's invoice.
func (s *service) PreviewInvoice(ctx context.Context, req *cretov1.InvoiceRequest) (*cretov1.InvoiceResult, error) {
	r, _, err := s.draftOne(ctx, req, false)
	return r, toStatus(err)
}

// IssueInvoice computes a customer's invoice and issues it under the caller's token.
func (s *service) IssueInvoice(ctx context.Context, req *cretov1.InvoiceRequest) (*cretov1.InvoiceResult, error) {
	issue, err := s.Issuer(ctx, nhi.ID(req.GetTenant()))
	if err != nil {
		return nil, err
	}
	r, inv, err := s.draftOne(ctx, req, true)
	if err != nil || r.GetAlreadyIssued() || r.GetNothingToBill() {
		return r, toStatus(err)
	}
	issuing := invoicing.IssueRequest{Invoice: inv, Series: req.GetOptions().GetSeries(), LeaveUnpriced: req.GetOptions().GetLeaveUnpriced()}
	issuing.Quantities = func(meter, units string) string {
		_ = s.withSession(ctx, req.GetTenant(), nil, func(x *session) error { // a failure leaves the units as they are
			if _, hash, err := invoicing.Inputs(inv); err == nil {
				book, _ := x.book(hash)
				units = invoicing.Connected(x.client).Quantities(ctx, inv, book)(meter, units)
			}
			return nil
		})
		return units
	}
	body, err := issuing.Body()
	if err != nil {
		return nil, toStatus(err)
	}
	raw, err := body.Encode()
	if err != nil {
		return nil, err
	}
	done, err := issue(ctx, raw, invoicing.Pack(inv))
	if err != nil {
		return nil, err
	}
	err = s.withSession(ctx, req.GetTenant(), nil, func(x *session) (err error) {
		r.Issued, err = invoicing.FetchIssued(ctx, x.client, x.tenant.ID, done.GetDetail())
		return err
	})
	if err != nil {
		return nil, err
	}
	invoicing.SetIssued(inv, r.GetIssued())
	return r, toStatus(setDocument(r, inv))
}

func (s *session) record(ctx context.Context, number string) (*cretov1.Invoice, error) {
	r, err := cretov1.NewBillingServiceClient(s.client).GetInvoice(ctx, &cretov1.GetInvoiceRequest{
		Tenant: s.tenant.ID[:], Which: &cretov1.GetInvoiceRequest_Number{Number: number},
	})
	if status.Code(err) == codes.NotFound {
		return nil, problem(invoicing.UnknownName, "no invoice has the number %q", number)
	}
	return r.GetInvoice(), err
}

// GetInvoiceDocument returns the document that is stored with an issued invoice.
func (s *service) GetInvoiceDocument(ctx context.Context, req *cretov1.GetInvoiceDocumentRequest) (r *cretov1.InvoiceResult, err error) {
	progress, end := s.Scans.Begin(ctx, nhi.ID(req.GetTenant()), func(uint64, uint64) error { return nil })
	defer end()
	err = s.withSession(ctx, req.GetTenant(), progress, func(x *session) error {
		record, err := x.record(ctx, req.GetNumber())
		if err != nil {
			return err
		}
		inv, err := x.document(record)
		if err != nil {
			return err
		}
		if inv == nil {
			return x.missingDocument(record)
		}
		r = &cretov1.InvoiceResult{Customer: record.GetCustomer(), Issued: record, AlreadyIssued: true, Read: x.info, Warnings: x.review(ctx, record, inv)}
		return setDocument(r, inv)
	})
	return r, toStatus(err)
}

// StreamEvidence writes the evidence files of invoices.
func (s *service) StreamEvidence(req *cretov1.StreamEvidenceRequest, stream grpc.ServerStreamingServer[cretov1.EvidenceChunk]) (err error) {
	invoices := make([]*invoice.Invoice, len(req.GetDocuments()))
	for i, text := range req.GetDocuments() {
		if invoices[i], err = invoicing.Parse([]byte(text)); err != nil {
			return status.Errorf(codes.InvalidArgument, "document %d: %v", i, err)
		}
	}
	var book *price.Book
	if req.GetBook() != "" {
		if book, err = price.ParseBook([]byte(req.GetBook())); err != nil {
			return status.Error(codes.InvalidArgument, err.Error())
		}
	}
	ctx := stream.Context()
	if err := s.Publish(ctx, nhi.ID(req.GetTenant())); err != nil {
		return err
	}
	anchor, err := s.Anchor()
	if err != nil {
		return err
	}
	news := func(done, total uint64) *cretov1.EvidenceChunk {
		return &cretov1.EvidenceChunk{Progress: &cretov1.Progress{Done: done, Total: total}}
	}
	_, err = scan.Run(s.Scans, stream, req.GetTenant(), news, func(p scan.Progress) (any, error) {
		return nil, s.withSession(ctx, req.GetTenant(), p, func(x *session) error {
			return x.proveAll(ctx, anchor, invoices, book, req.GetWithCosts(), func(chunk *cretov1.EvidenceChunk) error {
				if chunk.GetLast() {
					chunk.Read = x.info
				}
				return stream.Send(chunk)
			})
		})
	})
	return toStatus(err)
}

// GetBookText returns the canonical text of a stored price book.
func (s *service) GetBookText(ctx context.Context, req *cretov1.GetBookTextRequest) (r *cretov1.GetBookTextResponse, err error) {
	err = s.withSession(ctx, req.GetTenant(), nil, func(x *session) error {
		text, ok := billing.BookText(x.view, nhi.Digest(req.GetSha256()))
		if !ok {
			return status.Error(codes.NotFound, "the cluster does not store this price book")
		}
		r = &cretov1.GetBookTextResponse{Text: string(text), Read: x.info}
		return nil
	})
	return r, err
}

// toStatus gives an invoicing error its gRPC code, and attaches its name as the metadata "code".
func toStatus(err error) error {
	if errors.Is(err, scan.ErrTooLong) {
		return status.Error(codes.OutOfRange, err.Error())
	}
	e, ok := errors.AsType[*invoicing.Error](err)
	if !ok {
		return err
	}
	code, reason := codes.FailedPrecondition, "conflict"
	switch e.Code {
	case invoicing.Invalid:
		code, reason = codes.InvalidArgument, "invalid"
	case invoicing.UnknownName, invoicing.NoDocument:
		code, reason = codes.NotFound, "not_found"
	}
	st := status.New(code, e.Error())
	if detailed, err := st.WithDetails(&errdetails.ErrorInfo{Reason: reason, Domain: "creto", Metadata: map[string]string{"code": e.Problem().GetCode()}}); err == nil {
		st = detailed
	}
	return st.Err()
}
