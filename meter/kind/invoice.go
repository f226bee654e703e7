package kind

import (
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// The kinds of events about invoices.
const (
	InvoiceIssue   = "invoice.issue"
	InvoicePay     = "invoice.pay"
	InvoiceDispute = "invoice.dispute"
	InvoiceVoid    = "invoice.void"
	InvoiceCredit  = "invoice.credit"
)

// The series of numbers where a body names none, and the bounds of what it says.
const (
	InvoiceSeries = "INV"
	CreditSeries  = "CN"

	MaxSeries        = 16
	MaxInvoiceNumber = MaxSeries + 1 + 20
	MaxInvoiceReason = 128
)

// InvoiceBody is the body of `invoice.issue`. The invoice itself is a file, named by the hash of what was computed; what Apply has to know
// of it stands beside the hash. Signed by the tenant's authority, a human who bills, or under a link that names `invoice.issue`.
type InvoiceBody struct {
	SHA256   nhi.Digest `cbor:"1,keyasint"` // of the computed content
	Customer nhi.ID     `cbor:"2,keyasint"`
	From     int64      `cbor:"3,keyasint"` // ns, commit times
	To       int64      `cbor:"4,keyasint"` // ns, exclusive
	First    uint64     `cbor:"5,keyasint"` // leaves that it was made of
	End      uint64     `cbor:"6,keyasint"` // one past the last
	Book     nhi.Digest `cbor:"7,keyasint"` // price book
	Currency string     `cbor:"8,keyasint"` // ISO 4217
	Total    uint64     `cbor:"9,keyasint"` // in the currency's smallest unit
	Series   string     `cbor:"10,keyasint,omitempty"`
	Funds    []Drawdown `cbor:"11,keyasint,omitempty"`                   // one for each that the customer has open, ascending
	Interim  bool       `cbor:"12,keyasint,omitempty"`                   // the next invoice goes on with the same billing period
	Refund   bool       `cbor:"13,keyasint,omitempty"`                   // the total is owed to the customer
	Prices   []BookSpan `cbor:"14,keyasint,omitempty" json:",omitempty"` // in time order, if several books apply; the last has Book

	// From level.CustomerTerms, one of these can say when the invoice is due.
	Due       string  `cbor:"15,keyasint,omitempty" json:",omitempty"` // a date such as 2027-01-31
	DaysToPay *uint16 `cbor:"16,keyasint,omitempty" json:",omitempty"` // from the date of issue in UTC
}

// BookSpan is a time in which a price book applies. It ends where a later one begins. Plans that run
// at the same time have spans with the same start.
type BookSpan struct {
	From int64      `cbor:"1,keyasint"` // ns
	Book nhi.Digest `cbor:"2,keyasint"`
}

// MaxBookSpans is how many of them an invoice can have.
const MaxBookSpans = 256

// checkPrices refuses spans that do not cover the period in order.
func (b *InvoiceBody) checkPrices() error {
	n := len(b.Prices)
	if n == 0 {
		return nil
	}
	if n > MaxBookSpans || b.Prices[0].From > b.From || b.Prices[n-1].From >= b.To || b.Prices[n-1].Book != b.Book {
		return invalid("prices", "are too many, do not cover the period, or do not end with its book")
	}
	for i, s := range b.Prices[1:] {
		if s.From < b.Prices[i].From {
			return invalid("prices", "are not in time order")
		}
	}
	return nil
}

// Encode returns the canonical body.
func (b InvoiceBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeInvoiceBody parses and checks the body of `invoice.issue`.
func DecodeInvoiceBody(body []byte) (*InvoiceBody, error) {
	var b InvoiceBody
	return &b, decode(body, &b, b.Check, "invoice")
}

// Level8InvoiceBody is InvoiceBody without the fields of level.UsagePrices. Below that level, Apply
// decodes a body into it first, so that it returns the same errors as a binary of level 8.
type Level8InvoiceBody struct {
	SHA256   nhi.Digest `cbor:"1,keyasint"`
	Customer nhi.ID     `cbor:"2,keyasint"`
	From     int64      `cbor:"3,keyasint"`
	To       int64      `cbor:"4,keyasint"`
	First    uint64     `cbor:"5,keyasint"`
	End      uint64     `cbor:"6,keyasint"`
	Book     nhi.Digest `cbor:"7,keyasint"`
	Currency string     `cbor:"8,keyasint"`
	Total    uint64     `cbor:"9,keyasint"`
	Series   string     `cbor:"10,keyasint,omitempty"`
	Funds    []Drawdown `cbor:"11,keyasint,omitempty"`
	Interim  bool       `cbor:"12,keyasint,omitempty"`
	Refund   bool       `cbor:"13,keyasint,omitempty"`
}

// Check refuses what is out of bounds.
func (b *InvoiceBody) Check() error {
	switch {
	case b.SHA256 == (nhi.Digest{}):
		return invalid("sha256", "is zero")
	case b.Customer.IsZero():
		return invalid("customer", "is zero")
	case b.From < 0 || b.To <= b.From:
		return invalid("period", "ends before it begins, or begins before 1970")
	case b.End < b.First || b.End > MaxAmount:
		return invalid("leaves", "end before they begin, or are out of range")
	case b.Book == (nhi.Digest{}):
		return invalid("book", "is zero")
	case !currency(b.Currency):
		return invalid("currency", "is not three capital letters")
	case b.Total > MaxAmount:
		return invalid("total", "is out of range")
	case !number(b.Series, MaxSeries):
		return invalid("series", "is not of the form [A-Z0-9-]{0,16}")
	}
	if err := b.checkPrices(); err != nil {
		return err
	}
	if err := b.checkDue(); err != nil {
		return err
	}
	return checkDrawdowns(b.Funds)
}

// number says whether a text can be a number, or the series of one.
func number(s string, most int) bool {
	for i := range len(s) {
		if c := s[i]; (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '-' {
			return false
		}
	}
	return len(s) <= most
}

// MoveBody is the body of `invoice.pay`, `invoice.dispute` and `invoice.void`: something happened to an invoice. Signed like
// `invoice.issue`, by the name of its own kind.
type MoveBody struct {
	Number string `cbor:"1,keyasint"`
	Reason string `cbor:"2,keyasint,omitempty"` // no names of people; a void invoice needs one
}

// Encode returns the canonical body.
func (b MoveBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeMoveBody parses and checks the body of an event about something that happened to an invoice.
func DecodeMoveBody(body []byte) (*MoveBody, error) {
	var b MoveBody
	return &b, decode(body, &b, b.Check, "invoice")
}

// Check refuses what is out of bounds.
func (b *MoveBody) Check() error {
	if b.Number == "" || !number(b.Number, MaxInvoiceNumber) {
		return invalid("number", "is not one of an invoice")
	}
	if !text(b.Reason, MaxInvoiceReason) {
		return invalid("reason", "is not one line of at most 128 bytes")
	}
	return nil
}

// CreditNoteBody is the body of `invoice.credit`: a credit note about an invoice. Signed like `invoice.issue`, by the name of its own kind.
type CreditNoteBody struct {
	Invoice string `cbor:"1,keyasint"` // its number
	Amount  uint64 `cbor:"2,keyasint"` // in the currency's smallest unit
	Reason  string `cbor:"3,keyasint"`
	Series  string `cbor:"4,keyasint,omitempty"`
}

// Encode returns the canonical body.
func (b CreditNoteBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeCreditNoteBody parses and checks the body of `invoice.credit`.
func DecodeCreditNoteBody(body []byte) (*CreditNoteBody, error) {
	var b CreditNoteBody
	return &b, decode(body, &b, b.Check, "credit note")
}

// Check refuses what is out of bounds.
func (b *CreditNoteBody) Check() error {
	switch {
	case b.Invoice == "" || !number(b.Invoice, MaxInvoiceNumber):
		return invalid("number", "is not one of an invoice")
	case b.Amount == 0 || b.Amount > MaxAmount:
		return invalid("amount", "is zero or out of range")
	case b.Reason == "" || !text(b.Reason, MaxInvoiceReason):
		return invalid("reason", "is not one line of 1 to 128 bytes")
	case !number(b.Series, MaxSeries):
		return invalid("series", "is not of the form [A-Z0-9-]{0,16}")
	}
	return nil
}

// Numbered is the detail of an accepted `invoice.issue` or `invoice.credit`, canonical CBOR: the number that it got.
type Numbered struct {
	Number string `cbor:"1,keyasint"`
}

// DecodeNumbered parses the detail of an accepted `invoice.issue` or `invoice.credit`.
func DecodeNumbered(detail []byte) (*Numbered, error) {
	var n Numbered
	if err := canon.UnmarshalMax(detail, &n, maxDetail); err != nil {
		return nil, err
	}
	return &n, nil
}
