// Package invoicecsv writes an invoice as CSV, in Creto's own columns or as a FOCUS dataset.
package invoicecsv

import (
	"encoding/csv"
	"fmt"
	"io"
	"strings"

	"github.com/creto-systems/creto/billing/invoice"
)

// WriteShares writes one row per fee, per share of an item, and per discount or fund line.
func WriteShares(w io.Writer, inv *invoice.Invoice) error {
	records := [][]string{{"charge", "meter", "account", "agent", "link", "units", "events", "amount", "currency"}}
	currency := text(inv.Currency)
	for _, f := range fees(inv) {
		records = append(records, []string{text(f.Name), "", "", "", "", "", "", number(f.Amount), currency})
	}
	for _, i := range inv.Items {
		for _, s := range i.Shares {
			records = append(records, []string{
				text(i.Charge), text(i.Meter), text(s.Account), text(s.Agent), text(s.Link),
				number(s.Units), fmt.Sprint(s.Events), number(s.Amount), currency,
			})
		}
	}
	for _, l := range inv.Lines {
		records = append(records, []string{text(l.Title()), "", "", "", "", "", "", number(l.Amount), currency})
	}
	return csv.NewWriter(w).WriteAll(records)
}

func fees(inv *invoice.Invoice) []invoice.Fee {
	if inv.Terms == nil {
		return nil
	}
	return inv.Terms.Fees
}

// text keeps a spreadsheet from reading a cell as a formula.
func text(s string) string {
	if s != "" && strings.ContainsRune("=+-@\t\r", rune(s[0])) {
		return "'" + s
	}
	return s
}

// number is text for a cell that may be a negative number.
func number(s string) string {
	if strings.Trim(strings.TrimPrefix(s, "-"), ".0123456789") == "" {
		return s
	}
	return text(s)
}
