package billing

import (
	"context"
	"encoding/hex"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/rpcarg"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ErrNotFound is returned by queries about what nobody has proposed or issued.
var ErrNotFound = errors.New("billing record not found")

// RegisterService registers BillingService, which answers from reads. It offers no writes: those are signed events.
func (Billing) RegisterService(r grpc.ServiceRegistrar, m *meter.Meter, reads meter.Reads) {
	cretov1.RegisterBillingServiceServer(r, &service{meter: m, reads: reads})
}

type service struct {
	cretov1.UnsafeBillingServiceServer
	meter *meter.Meter // knows time zones
	reads meter.Reads
}

var _ cretov1.BillingServiceServer = (*service)(nil)

// view reads a tenant's state.
func (s *service) view(ctx context.Context, tenant []byte, fn func(v ledger.View, info *cretov1.ReadInfo) error) error {
	id, err := rpcarg.ID("tenant", tenant)
	if err != nil {
		return err
	}
	err = s.reads.View(ctx, id, cretov1.Consistency_CONSISTENCY_UNSPECIFIED, fn)
	if errors.Is(err, ErrNotFound) {
		return status.Error(codes.NotFound, ErrNotFound.Error())
	}
	return err
}

// indexOf is the index that a request is about, now if it names none.
func indexOf(i *uint64) uint64 {
	if i == nil {
		return versions.Latest
	}
	return min(*i, verify.MaxTreeSize)
}

// ListBooks pages through the price books. The cursor is the hash of the last one of the page before.
func (s *service) ListBooks(ctx context.Context, req *cretov1.ListBooksRequest) (*cretov1.ListBooksResponse, error) {
	limit := rpcarg.PageSize(req.GetPageSize())
	var after []byte
	if req.GetCursor() != "" {
		var err error
		if after, err = hex.DecodeString(req.GetCursor()); err != nil || len(after) != len(nhi.Digest{}) {
			return nil, rpcarg.ErrCursor
		}
	}
	res := &cretov1.ListBooksResponse{}
	err := s.view(ctx, req.GetTenant(), func(v ledger.View, info *cretov1.ReadInfo) error {
		res.Read = info
		books.List(v, nil, after, func(hash []byte, _ uint64, _ *Book) bool {
			if len(res.Books) == limit {
				res.NextCursor = hex.EncodeToString(res.Books[limit-1].Sha256)
				return false
			}
			b, until, _ := LookupBook(v, nhi.Digest(hash), versions.Latest)
			res.Books = append(res.Books, bookProto(v, nhi.Digest(hash), b, until))
			return true
		})
		return nil
	})
	if err != nil {
		return nil, err
	}
	return res, nil
}

// GetBook returns a price book.
func (s *service) GetBook(ctx context.Context, req *cretov1.GetBookRequest) (*cretov1.GetBookResponse, error) {
	if len(req.GetSha256()) != len(nhi.Digest{}) {
		return nil, status.Error(codes.InvalidArgument, "sha256 must be 32 bytes")
	}
	hash := nhi.Digest(req.GetSha256())
	res := &cretov1.GetBookResponse{}
	err := s.view(ctx, req.GetTenant(), func(v ledger.View, info *cretov1.ReadInfo) error {
		b, until, ok := LookupBook(v, hash, indexOf(req.Index))
		if !ok {
			return ErrNotFound
		}
		res.Read, res.Book = info, bookProto(v, hash, b, until)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return res, nil
}

func bookProto(v ledger.View, hash nhi.Digest, b *Book, until int64) *cretov1.PriceBook {
	out := &cretov1.PriceBook{
		Sha256: hash[:], Id: b.ID, Currency: b.Currency, EffectiveNs: b.Effective, ProposedBy: b.ProposedBy[:], ProposedIndex: b.Proposed,
		Stored: bookStored(v, hash), Sales: IsSalesBook(v, b.ID),
	}
	if b.Activated != 0 {
		out.ActivatedIndex, out.ActivatedBy = &b.Activated, b.ActivatedBy[:]
	}
	if b.Rejected != 0 {
		out.RejectedIndex, out.RejectedBy = &b.Rejected, b.RejectedBy[:]
	}
	if until != Forever {
		out.UntilNs = &until
	}
	return out
}

// maxLooks bounds how many invoices one page looks at, maxNotes how many credit notes are shown of one.
const (
	maxLooks = 10_000
	maxNotes = 100
)

// ListInvoices pages through the invoices. The cursor is the number of the last one that the page before looked at.
func (s *service) ListInvoices(ctx context.Context, req *cretov1.ListInvoicesRequest) (*cretov1.ListInvoicesResponse, error) {
	limit := rpcarg.PageSize(req.GetPageSize())
	if n := len(req.GetCustomer()); n != 0 && n != len(nhi.ID{}) {
		return nil, status.Error(codes.InvalidArgument, "customer must be 16 bytes")
	}
	if len(req.GetCursor()) > kind.MaxInvoiceNumber {
		return nil, rpcarg.ErrCursor
	}
	var after []byte
	if req.GetCursor() != "" {
		after = []byte(req.GetCursor())
	}
	res := &cretov1.ListInvoicesResponse{}
	err := s.view(ctx, req.GetTenant(), func(v ledger.View, info *cretov1.ReadInfo) error {
		res.Read = info
		looks, last := 0, ""
		invoices.List(v, nil, after, func(number []byte, since uint64, row *Invoice) bool {
			if len(res.Invoices) == limit || looks == maxLooks {
				res.NextCursor = last
				return false
			}
			looks, last = looks+1, string(number)
			if len(req.GetCustomer()) == 0 || row.Body.Customer == nhi.ID(req.GetCustomer()) {
				res.Invoices = append(res.Invoices, invoiceProto(v, last, since, row))
			}
			return true
		})
		return nil
	})
	if err != nil {
		return nil, err
	}
	return res, nil
}

// GetInvoice returns an invoice with its credit notes.
func (s *service) GetInvoice(ctx context.Context, req *cretov1.GetInvoiceRequest) (*cretov1.GetInvoiceResponse, error) {
	res := &cretov1.GetInvoiceResponse{}
	err := s.view(ctx, req.GetTenant(), func(v ledger.View, info *cretov1.ReadInfo) error {
		number, index := req.GetNumber(), indexOf(req.Index)
		if b := req.GetBilled(); b != nil {
			if len(b.GetCustomer()) != len(nhi.ID{}) || b.GetTimeNs() < 0 || b.GetTimeNs() == Forever || req.Index != nil {
				return status.Error(codes.InvalidArgument, "billed requires a customer and a valid time, and cannot be combined with index")
			}
			number, _ = BilledFor(v, nhi.ID(b.GetCustomer()), b.GetTimeNs(), b.GetTimeNs()+1)
		}
		row, since, ok := invoices.At(v, []byte(number), index)
		if !ok {
			return ErrNotFound
		}
		res.Read, res.Invoice = info, invoiceProto(v, number, since, row)
		credits.Back(v, []byte(number), index, func(c *Credit, i uint64) bool {
			res.Invoice.CreditNotes = append(res.Invoice.CreditNotes, &cretov1.CreditNote{Number: c.Number, Amount: c.Amount, Reason: c.Reason, IssuedNs: c.Time, Index: i})
			return len(res.Invoice.CreditNotes) < maxNotes
		})
		return nil
	})
	if err != nil {
		return nil, err
	}
	return res, nil
}

func invoiceProto(v ledger.View, number string, since uint64, i *Invoice) *cretov1.Invoice {
	b := &i.Body
	var uses []*cretov1.BookUse
	for _, use := range BookUses(b) {
		uses = append(uses, &cretov1.BookUse{Book: use.Book[:], FromNs: use.From, ToNs: use.To})
	}
	owed, overpaid := receivable(v, number, i)
	return &cretov1.Invoice{
		Number: number, Sha256: b.SHA256[:], Customer: b.Customer[:], FromNs: b.From, ToNs: b.To, FirstIndex: b.First, EndIndex: b.End, Book: b.Book[:],
		Currency: b.Currency, Total: b.Total, Credited: i.Credited, State: i.State.String(), Reason: i.Reason, IssuedIndex: i.Issued, IssuedNs: i.Time,
		SinceIndex: since, Interim: b.Interim, Refund: b.Refund, Payment: paymentProto(i.Payment), CreditApplied: i.CreditApplied, Books: uses,
		DueDate: i.dueDate(), AmountDue: owed, CreditChange: i.creditChange(), Overpaid: overpaid,
	}
}

func paymentProto(p *Payment) *cretov1.InvoicePayment {
	if p == nil {
		return nil
	}
	s := &p.State
	return &cretov1.InvoicePayment{
		Status: string(s.Status), PaymentIntent: s.Intent, Amount: s.Amount, Refunded: s.Refunded, Reason: s.Reason, StripeId: p.Customer, UpdatedNs: p.Updated,
	}
}
