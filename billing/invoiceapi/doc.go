// Package invoiceapi implements InvoiceService and AllowanceService on a node.
//
// It applies the rules of package invoicing to one snapshot of the ledger. An in-memory index
// finds each customer's leaves, so one invoice reads only that customer's events, and any number
// of invoices share one pass over the log. The package writes nothing itself: the node signs the
// invoices that token holders issue.
package invoiceapi
