package billing

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
)

// lostReason is the reason of an invoice or credit note that a restore has lost.
const lostReason = "lost in a restore"

// maxLostNumbers limits the numbers that one event voids. It also stops a mistyped number.
const maxLostNumbers = 1000

// Lost is an invoice or a credit note that a restore has lost. Only its number may be known.
type Lost struct {
	Number  string               `cbor:"1,keyasint" json:"number"`
	Issued  int64                `cbor:"2,keyasint,omitzero" json:"issued_ns,omitzero,string"`
	Invoice *kind.InvoiceBody    `cbor:"3,keyasint,omitempty" json:"invoice,omitempty"`
	Credit  *kind.CreditNoteBody `cbor:"4,keyasint,omitempty" json:"credit_note,omitempty"`
}

// SplitNumber returns the series of an invoice's or credit note's number, and its place there.
func SplitNumber(number string) (series string, n uint64, ok bool) {
	i := strings.LastIndexByte(number, '-')
	if i <= 0 || i > kind.MaxSeries || (&kind.MoveBody{Number: number}).Check() != nil {
		return "", 0, false
	}
	n, err := strconv.ParseUint(number[i+1:], 10, 64)
	return number[:i], n, err == nil && n > 0 && formatNumber(number[:i], n) == number
}

// VoidLost is for feature level 8. It voids a valid lost number and all unused numbers before it, so that its series has no gap.
// It writes TableSeries, TableInvoice and TableCredit. The caller must have authorized it.
func VoidLost(v ledger.View, lost *Lost, at ledger.Stamp) ledger.Decision {
	series, n, _ := SplitNumber(lost.Number)
	last, index := lastNumber(v, series), v.NextIndex()
	switch {
	case n <= last:
		return meter.Refuse(verify.OutcomeExists, "number "+lost.Number+" is already used or void")
	case n-last > maxLostNumbers:
		return meter.Refuse(verify.OutcomeLimit, fmt.Sprintf("number %s is too far ahead; void %s first", lost.Number, formatNumber(series, last+maxLostNumbers)))
	}
	writes := []ledger.Write{rows.Put(TableSeries, []byte(series), &seriesRow{n})}
	issued := at.Time
	if lost.Issued != 0 {
		issued = lost.Issued
	}
	if c := lost.Credit; c != nil {
		if _, _, ok := invoices.At(v, []byte(c.Invoice), versions.Latest); ok {
			writes = append(writes, credits.Put([]byte(c.Invoice), index, &Credit{Number: lost.Number, Reason: lostReason, Time: issued}))
		}
	}
	if lost.Credit != nil || lost.Invoice == nil && series == kind.CreditSeries {
		return ledger.Decision{Writes: writes}
	}
	for i := last + 1; i <= n; i++ {
		row := Invoice{State: Void, Issued: index, Time: issued, Reason: lostReason}
		if i == n && lost.Invoice != nil {
			row.Body = *lost.Invoice
			row.Body.Funds = nil // the restore has undone what it drew
		}
		writes = append(writes, invoices.Put([]byte(formatNumber(series, i)), index, &row))
	}
	return ledger.Decision{Writes: writes}
}
