package invoicing

import (
	"fmt"
)

// Code classifies an Error, so that a caller can choose a status and suggest a fix.
type Code int

// Codes of errors. MultipleMonths and MissingAdjustment are also used for warnings.
const (
	Invalid            Code = iota + 1 // malformed or inconsistent input
	Offline                            // the operation needs a connection
	NoCustomer                         // the operation needs a single customer's invoice
	WrongPeriod                        // the log does not cover the required period
	MultipleMonths                     // several months would share tiers and minimums
	MissingAdjustment                  // reversed usage from an earlier period would not be refunded
	NeedlessAdjustment                 // an earlier invoice overlaps the log
	UnknownInvoice                     // an earlier invoice is not among the customer's issued invoices
	WrongSource                        // an earlier invoice was computed from another log or book
	IsPreview                          // the period had not ended when the invoice was drafted
	NoSalt                             // the hash would reveal personal data
	Unpriced                           // the book has no price for some usage
	ExcessCredit                       // credit notes would exceed the total
	UnknownName                        // no price book, wallet or contract has this name
	AmbiguousName                      // several have this name
	AmountMismatch                     // recomputing the invoice gives another result
	MeterMismatch                      // the catalog has other meter definitions
	RecordMismatch                     // the ledger has another invoice under this number
	FundMismatch                       // the ledger has other wallets or contracts
)

// Codes used only for warnings.
const (
	Notice              Code = iota + 100 // no specific action is needed
	NoPayer                               // some usage belongs to no customer
	BookNotInForce                        // the book was not active for the whole period
	AlreadyCredited                       // an adjusted invoice also has credit notes
	UncheckedAdjustment                   // the earlier invoice is needed to compute an adjustment
	ExcessAdjustment                      // an adjustment is larger than the invoice
	SettledFund                           // an adjustment affects a term that is already settled
)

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
