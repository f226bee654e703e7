package billing

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
)

// From level.CustomerCredit, a negative total is the customer's credit, and later invoices use it. The
// balance has no row: it follows from the invoices that are not void, so voiding one needs no write.

// creditUsed returns how much credit an invoice holds. Credit notes return what exceeds their rest.
func (i *Invoice) creditUsed() uint64 { return min(i.CreditApplied, i.Body.Total-i.Credited) }

// creditBesides returns what the customer's other invoices in the same currency have granted and used.
func creditBesides(v ledger.View, of *Invoice) (granted, used uint64) {
	eachBilled(v, of.Body.Customer, func(_ string, row *Invoice) {
		if row.Issued == of.Issued || row.Body.Currency != of.Body.Currency {
			return
		}
		if used += row.creditUsed(); row.GrantsCredit {
			granted += row.Body.Total
		}
	})
	return granted, used
}

// applyCredit lets a new invoice grant credit, or use what its customer has.
func applyCredit(v ledger.View, row *Invoice) {
	if row.GrantsCredit = row.Body.Refund; !row.GrantsCredit {
		granted, used := creditBesides(v, row)
		row.CreditApplied = min(row.Body.Total, granted-min(granted, used))
	}
}

// withdrawCredit takes back an invoice's credit, because the seller has paid it out or the invoice is
// void. Only what is left can be paid out.
func withdrawCredit(v ledger.View, row *Invoice) ledger.Decision {
	if !row.GrantsCredit || row.Paid != 0 {
		return ledger.Decision{}
	}
	granted, used := creditBesides(v, row)
	spent := min(row.Body.Total, used-min(used, granted))
	switch {
	case row.State == Void && spent > 0:
		return meter.Refuse(verify.OutcomeConflict, "later invoices have used this one's credit: void them first")
	case row.State == Paid && spent == row.Body.Total:
		return meter.Refuse(verify.OutcomeClosed, "later invoices have used all of this one's credit, so nothing is left to pay out")
	case row.State == Paid:
		row.CreditApplied = row.Body.Total - spent
	}
	return ledger.Decision{}
}
