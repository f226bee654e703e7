package invoicing

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// MaxSize is the size limit of an invoice document, in bytes.
const MaxSize = 256 << 20

// Parse decodes an invoice document. It rejects unknown fields and versions.
func Parse(text []byte) (*invoice.Invoice, error) {
	return parseDocument(text, func(inv *invoice.Invoice) int { return inv.Version })
}

func parseDocument[T any](text []byte, versionOf func(*T) int) (*T, error) {
	// Other programs must see the values that are verified. So a repeated key, a key in another
	// case and text after the document are errors, although encoding/json accepts them.
	document := new(T)
	options := jsonv2.JoinOptions(json.DefaultOptionsV1(), jsontext.AllowDuplicateNames(false), jsonv2.MatchCaseInsensitiveNames(false))
	if err := jsonv2.Unmarshal(text, document, options, jsonv2.RejectUnknownMembers(true)); err != nil {
		if jsonv2.Unmarshal(text, new(T), options) == nil {
			return nil, newError(Invalid, "%w; the field is misspelled or %w", err, verify.ErrNewerVersion)
		}
		if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			return nil, newError(Invalid, "%s: unexpected %s", cmp.Or(e.Field, "top level"), e.Value)
		}
		return nil, newError(Invalid, "%w", err)
	}
	switch version := versionOf(document); {
	case version > invoice.Version:
		return nil, newError(Invalid, "unsupported version %d: it %w", version, verify.ErrNewerVersion)
	case version != invoice.Version:
		return nil, newError(Invalid, "unsupported version %d", version)
	}
	return document, nil
}

// Marshal encodes an invoice or a credit note.
func Marshal[T invoice.Invoice | invoice.CreditNote](document *T) ([]byte, error) {
	b, err := json.MarshalIndent(document, "", "  ")
	if err != nil {
		return nil, err
	}
	return append(b, '\n'), nil
}

// Fees returns an invoice's plan fees, extra lines and adjustments.
func Fees(inv *invoice.Invoice) []invoice.Fee {
	if inv.Terms == nil {
		return nil
	}
	return inv.Terms.Fees
}

// taxesOf are the taxes that an invoice was made with.
func taxesOf(inv *invoice.Invoice) ([]price.Tax, error) {
	rates, err := inv.Rates()
	if err != nil {
		return nil, newError(Invalid, "read invoice: %w", err)
	}
	return rates, nil
}

// invoiceRef is what an invoice refers to, as the ledger has it.
type invoiceRef struct {
	tenant   nhi.ID
	book     nhi.Digest
	from, to int64
}

func parseRef(inv *invoice.Invoice) (r invoiceRef, err error) {
	var from, to time.Time
	if r.tenant, err = nhi.ParseID(inv.Tenant); err == nil {
		from, err = time.Parse(time.RFC3339Nano, inv.From)
	}
	if err == nil {
		to, err = time.Parse(time.RFC3339Nano, inv.To)
	}
	if err == nil && len(inv.Book.SHA256) != hex.EncodedLen(len(r.book)) {
		err = fmt.Errorf("book hash %q is not 64 hexadecimal digits", inv.Book.SHA256)
	}
	if err == nil {
		_, err = hex.Decode(r.book[:], []byte(inv.Book.SHA256))
	}
	if err != nil {
		return r, newError(Invalid, "read invoice: %w", err)
	}
	r.from, r.to = from.UnixNano(), to.UnixNano()
	return r, nil
}

// parseLogRef is parseRef for the period of an invoice's log, which starts where the month's first
// invoice starts.
func parseLogRef(inv *invoice.Invoice) (invoiceRef, error) {
	of := *inv
	if of.Terms != nil && of.Terms.Billed != nil {
		of.From = of.Terms.Billed.From
	}
	return parseRef(&of)
}

// Inputs returns the period of the log that an invoice was computed from, and its book's hash.
func Inputs(inv *invoice.Invoice) (*verify.CompletenessHeader, nhi.Digest, error) {
	ref, err := parseLogRef(inv)
	return &verify.CompletenessHeader{Tenant: ref.tenant, From: ref.from, To: ref.to, A: inv.Log.First, B: inv.Log.End}, ref.book, err
}
