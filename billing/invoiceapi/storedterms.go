package invoiceapi

import (
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
)

// storedTerms returns the terms of a stretch that has no invoice. It keeps the version with which a
// later invoice first billed it, as an invoice keeps its discounts.
func (r *restater) storedTerms(x *stretch) *invoice.StoredTerms {
	var terms *kind.TermsBody
	customer.Terms.Back(r.view, r.customer[:], versions.Latest, func(b *kind.TermsBody, _ uint64) bool {
		if !x.last.restated || b.Version == x.last.termsVersion {
			terms = b
		}
		return terms == nil
	})
	return invoice.ResolveTerms(terms, r.currency, x.period, x.from, x.to)
}
