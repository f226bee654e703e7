package invoicing

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"slices"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/internal/gzipbytes"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// MaxStoredBook is the size limit of a stored price book's canonical text, in bytes.
const MaxStoredBook = kind.MaxBookParts * kind.BookPartSize

// StoreBook uploads the text of a proposed price book. It does nothing if the text is stored.
func StoreBook(ctx context.Context, signer Submitter, book *price.Book) error {
	text := book.Canonical()
	if len(text) > MaxStoredBook {
		return newError(Invalid, "the price book has %d bytes; the cluster stores at most %d", len(text), MaxStoredBook)
	}
	parts, hash := slices.Collect(slices.Chunk(text, kind.BookPartSize)), sha256.Sum256(text)
	for i, part := range parts {
		body, err := kind.BookTextBody{SHA256: hash, Part: uint8(i), Parts: uint8(len(parts)), Text: part}.Encode()
		if err != nil {
			return err
		}
		r, err := signer.Do(ctx, kind.BookStore, body, creto.WithLink(nhi.LinkID{}), creto.WithAccount(signer.Tenant()))
		if r != nil && r.Outcome == verify.OutcomeExists {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// SignBook proposes or activates a price book. It uses no delegation, because the ledger requires
// people to sign for prices themselves.
func SignBook(ctx context.Context, signer Submitter, name string, body *kind.BookBody) (*creto.Result, error) {
	raw, err := body.Encode()
	if err != nil {
		return nil, err
	}
	return signer.Do(ctx, name, raw, creto.WithLink(nhi.LinkID{}), creto.WithAccount(signer.Tenant()))
}

// FetchDocument downloads the stored document of an issued invoice, with the cluster's warnings about it.
func FetchDocument(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, number string) (*invoice.Invoice, []*Error, error) {
	r, err := cretov1.NewInvoiceServiceClient(conn).GetInvoiceDocument(ctx, &cretov1.GetInvoiceDocumentRequest{Tenant: tenant[:], Number: number})
	if err != nil {
		return nil, nil, err
	}
	inv, err := Parse([]byte(r.GetDocument()))
	return inv, mapSlice(r.GetWarnings(), ErrorOf), err
}

// NotStored reports that the cluster does not have the text of a price book.
func NotStored(hash nhi.Digest) *Error {
	return &Error{Code: NoBook, Err: &pricebook.NotStoredError{Hash: hash}}
}

// BookStored reports whether the cluster has a book's text. If so, erasing a customer also
// erases the documents that are stored with its invoices.
func BookStored(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, hash nhi.Digest) (bool, error) {
	r, err := cretov1.NewBillingServiceClient(conn).GetBook(ctx, &cretov1.GetBookRequest{Tenant: tenant[:], Sha256: hash[:]})
	if creto.NotFound(err) {
		return false, nil
	}
	return r.GetBook().GetStored(), err
}

// Pack encodes an invoice as the addendum of its issue event. It returns nil if that is too large.
func Pack(inv *invoice.Invoice) []byte {
	if packed := Compress(inv); len(packed) <= nhi.MaxLargeAddendumBytes {
		return packed
	}
	return nil
}

// Compress returns an invoice as compressed JSON, or nil if it exceeds MaxDocument.
func Compress(inv *invoice.Invoice) []byte {
	text, err := json.Marshal(inv)
	if err != nil || len(text) > MaxDocument {
		return nil
	}
	return gzipbytes.Compress(text)
}

// Unpack decodes the addendum of an issue event. It returns nil unless that is the issued invoice.
func Unpack(addendum []byte, record *cretov1.Invoice) *invoice.Invoice {
	text, err := gzipbytes.Decompress(addendum, MaxDocument)
	if err != nil {
		return nil
	}
	inv, err := Parse(text)
	if err != nil || !IsRecordOf(record, inv) {
		return nil
	}
	SetIssued(inv, record)
	return inv
}

// IsRecordOf reports whether record is the ledger's record of exactly this invoice.
func IsRecordOf(record *cretov1.Invoice, inv *invoice.Invoice) bool {
	hash := inv.Hash()
	return bytes.Equal(hash[:], record.GetSha256()) && matchesRecord(inv, record)
}

// MaxDocument is the size limit of an invoice in the API, in bytes.
const MaxDocument = 7 << 20
