package invoiceapi

import (
	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// This file is about the invoices that a restore has recorded again. Their documents name indexes of the
// lost log. The facts that they were made of come before them in this log too, but at other indexes.

// recorded returns nil unless a restore has recorded an invoice again.
func (s *session) recorded(record *cretov1.Invoice) *billing.Recorded {
	if row, _, ok := billing.LookupInvoice(s.view, record.GetNumber()); ok {
		return row.Recorded
	}
	return nil
}

// rebase makes a document know only the part of the log that the restore has kept. The next invoice
// then computes its time again, and bills what the draft has missed.
func (s *session) rebase(record *cretov1.Invoice, doc *invoice.Invoice) {
	if again := s.recorded(record); again != nil && doc != nil {
		doc.Terms.Known = min(doc.Terms.Known, again.Restore)
	}
}

// isTakenAsBilled reports whether an invoice was recorded again, and cannot be computed from this log as
// it was from the lost one. It then counts as knowing all that precedes it.
func (r *restater) isTakenAsBilled(record *cretov1.Invoice, doc *invoice.Invoice) bool {
	again := r.recorded(record)
	return again != nil && (again.Partial || doc == nil || isOld(doc))
}

// checkComputable refuses to compute an invoice again whose usage may be missing. That would refund it.
func (r *restater) checkComputable(x *stretch) error {
	again := r.recorded(x.record)
	if again != nil && (again.Partial || x.isOld() && x.doc.Log.End > again.Restore) {
		return problem(invoicing.ArchiveLoss, "a restore has lost events that invoice %s may have billed; "+
			"pass --leave-reversed to leave it as it was billed, and settle the change with --add or `creto invoice credit`", x.record.GetNumber())
	}
	return nil
}
