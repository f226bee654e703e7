package invoicing

import (
	"fmt"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Code classifies an Error, so that a caller can choose a status and suggest a fix.
type Code int

// Codes of errors. MultipleMonths and AlreadyBilled are also used for warnings.
const (
	Invalid           Code = iota + 1 // malformed or inconsistent input
	Offline                           // the operation needs a connection
	NoCustomer                        // the operation needs a single customer's invoice
	WrongPeriod                       // the log does not cover the required period
	MultipleMonths                    // several months would share tiers and minimums
	MissingAdjustment                 // an earlier month has changed, and cannot be computed again
	AlreadyBilled                     // a later invoice has billed the period
	WrongSource                       // an earlier invoice was computed from another log or book
	IsPreview                         // the period had not ended when the invoice was drafted
	NoSalt                            // the hash would reveal personal data
	Unpriced                          // the book has no price for some usage
	ExcessCredit                      // credit notes would exceed the total
	UnknownName                       // no price book, wallet or contract has this name
	AmbiguousName                     // several have this name
	AmountMismatch                    // recomputing the invoice gives another result
	MeterMismatch                     // the catalog has other meter definitions
	RecordMismatch                    // the ledger has another invoice under this number
	FundMismatch                      // the ledger has other wallets or contracts
	TermsMismatch                     // the log has other plans, subscriptions, meters or funds
	BadEvidence                       // an evidence file is damaged, or its events are not in the log
	NoBook                            // no single price book applies to the period
	Pruned                            // retention has removed events of the period
	NeedsHistory                      // a recurring meter needs events from before the log
	NoDocument                        // an issued invoice's document is not stored
	EstimatedPrice                    // some usage has only a family's fallback price
	ArchiveLoss                       // the archive has lost events that the invoice depends on
	Ceiling                           // some usage has only a generated ceiling as its price
	UnknownTax                        // the customer has no invoice whose rates can be read
	AlreadyCredited                   // a credit note may have paid a refund that is due
	NoRefundDue                       // a credit note for usage exceeds the refund that is due
)

// Codes used only for warnings.
const (
	Notice              Code = iota + 100 // no specific action is needed
	NoPayer                               // some usage belongs to no customer
	BookNotInForce                        // the book was not active for the whole period
	UncheckedAdjustment                   // the earlier invoice is needed to compute an adjustment
	MissingGlyph                          // no font has a character of the PDF
	WrongIncluded                         // the subscription's periods give other included units
	UncheckedIncluded                     // they may, depending on the usage before the invoice
	WrongAdjustment                       // an adjustment leaves out its effect on later invoices
)

// codeNames are the names of codes in the API.
var codeNames = map[Code]string{
	Invalid: "invalid", Offline: "offline", NoCustomer: "no_customer", WrongPeriod: "wrong_period", MultipleMonths: "multiple_months",
	MissingAdjustment: "missing_adjustment", AlreadyBilled: "already_billed",
	WrongSource: "wrong_source", IsPreview: "period_not_ended", NoSalt: "no_salt", Unpriced: "unpriced", ExcessCredit: "excess_credit",
	UnknownName: "unknown_name", AmbiguousName: "ambiguous_name", AmountMismatch: "amount_mismatch", MeterMismatch: "meter_mismatch",
	RecordMismatch: "record_mismatch", FundMismatch: "fund_mismatch", TermsMismatch: "terms_mismatch", BadEvidence: "bad_evidence",
	NoBook: "no_book", Pruned: "pruned", NeedsHistory: "needs_history", NoDocument: "no_document", EstimatedPrice: "estimated_price",
	Notice: "notice", NoPayer: "no_payer", BookNotInForce: "book_not_in_force", AlreadyCredited: "already_credited",
	NoRefundDue:         "no_refund_due",
	UncheckedAdjustment: "unchecked_adjustment", Ceiling: "ceiling",
	MissingGlyph: "missing_glyph", WrongIncluded: "wrong_included_units", UncheckedIncluded: "unchecked_included_units",
	ArchiveLoss: "archive_loss", WrongAdjustment: "wrong_adjustment", UnknownTax: "unknown_tax",
}

// Error is a violated invoicing rule or a warning. Failed calls and proofs keep their own types.
type Error struct {
	Code Code
	Err  error
	// From and To give the log to use instead, in RFC 3339, for WrongPeriod and MultipleMonths
	// errors. An empty From means the start of the log.
	From, To string
}

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

func newError(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Err: fmt.Errorf(format, args...)}
}

func (e *Error) withPeriod(from, to string) *Error {
	e.From, e.To = from, to
	return e
}

// Problem returns the error as the API reports it.
func (e *Error) Problem() *cretov1.InvoiceProblem {
	return &cretov1.InvoiceProblem{Code: codeNames[e.Code], Message: e.Error(), From: e.From, To: e.To}
}

// ErrorOf is the inverse of Error.Problem. An unknown code becomes Invalid.
func ErrorOf(p *cretov1.InvoiceProblem) *Error {
	e := newError(Invalid, "%s", p.GetMessage()).withPeriod(p.GetFrom(), p.GetTo())
	for code, name := range codeNames {
		if name == p.GetCode() {
			e.Code = code
		}
	}
	return e
}
