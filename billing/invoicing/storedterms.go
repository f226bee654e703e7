package invoicing

import (
	"fmt"
	"slices"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/kind"
)

// applyStored combines a request with the customer's stored terms, which can be nil. Every draft gets
// its discounts, tax rates and due date here.
func (s *Service) applyStored(req *DraftRequest, t *invoice.Terms) {
	stored := t.Stored
	if t.Discounts = req.Discounts; stored == nil {
		return
	}
	kept := slices.DeleteFunc(slices.Clone(stored.Discounts), func(x invoice.Discount) bool {
		return slices.ContainsFunc(req.Discounts, func(y invoice.Discount) bool { return x.Name == y.Name })
	})
	t.Discounts = append(kept, req.Discounts...)

	if asked := req.NoTax || len(req.Taxes) > 0; stored.HasTaxes() && !(asked && req.OverrideTerms) {
		if asked && !stored.HasRates(req.Taxes) {
			s.warn(Notice, "the invoice has the customer's stored tax rates, and not the requested ones")
		}
		req.Taxes, req.TaxHook = stored.Taxes, nil
	}
	if asked := req.Details.Due != ""; stored.DaysToPay != nil && !(asked && req.OverrideTerms) {
		if asked {
			s.warn(Notice, "the invoice is due %d days after issue, by the customer's stored terms, and not on the requested date", *stored.DaysToPay)
		}
		req.Details.Due, req.Details.DaysToPay = "", stored.DaysToPay
	}
}

// checkStored fails if the stored terms that an invoice states, also for the months that it bills in
// place of an invoice, differ from the history's records.
func (h *history) checkStored(inv *invoice.Invoice, done *checked) (err error) {
	versions := make(map[uint32]*kind.TermsBody)
	stated := inv.Terms.StoredVersion()
	for _, r := range h.records {
		if r.kind != kind.CustomerTerms {
			continue
		}
		b, err := kind.DecodeTermsBody(r.body)
		if err != nil {
			return badEvidence(err)
		}
		if b.Customer.String() != inv.Terms.Customer {
			continue
		}
		if b.Version > stated && r.index < inv.Terms.Known {
			return contradiction("it leaves out version %d of the customer's terms", b.Version)
		}
		versions[b.Version], done.laterTerms = b, b.Version > stated && h.final
	}
	if done.stored, err = h.compareStored(inv, versions); err != nil {
		return err
	}
	for _, r := range inv.Terms.Restated {
		if r.Terms == nil {
			continue
		}
		earlier := r.Inputs(inv.Tenant)
		earlier.Currency = inv.Currency
		if _, err := h.compareStored(earlier, versions); err != nil {
			return fmt.Errorf("%q: %w", r.Name, err)
		}
		if slices.Contains(earlier.Departures(), invoice.PartDiscounts) {
			return contradiction("%q does not have the customer's stored discounts", r.Name)
		}
	}
	return nil
}

// compareStored reports whether one of some versions confirms the stored terms that an invoice states.
func (h *history) compareStored(inv *invoice.Invoice, versions map[uint32]*kind.TermsBody) (confirmed bool, _ error) {
	stated := inv.Terms.Stored
	if stated == nil {
		return false, nil
	}
	record := versions[stated.Version]
	if record == nil && h.final {
		return false, contradiction("the customer's terms have no version %d", stated.Version)
	} else if record == nil {
		return false, nil
	}
	own, err := parseRef(inv)
	if err != nil {
		return false, err
	}
	period, err := parseLogRef(inv)
	if err != nil {
		return false, err
	}
	want := invoice.ResolveTerms(record, inv.Currency, period.from, own.from, own.to)
	if d := diffTerms(invoice.Terms{Stored: stated}, invoice.Terms{Stored: want}); d != "" {
		return false, contradiction("%s", d)
	}
	return true, nil
}

// confirms reports whether a part of an invoice follows stored terms that a record has confirmed.
func (c *checked) confirms(inv *invoice.Invoice, part string) bool {
	return c.stored && !slices.Contains(inv.Departures(), part)
}

// unverifiedTerms lists the tax rates and the stored terms that no record confirms, and the departures from those.
func (c *checked) unverifiedTerms(inv *invoice.Invoice) (list []string) {
	stored := inv.StoredTerms()
	for _, tax := range inv.Taxes {
		if !c.confirms(inv, invoice.PartTaxes) || !stored.HasTaxes() || tax.Invoice != "" {
			list = append(list, fmt.Sprintf("tax rate %q (%s%%)", tax.Name, tax.Percent))
		}
	}
	for _, part := range inv.Departures() {
		list = append(list, "why the invoice departs from the customer's stored terms in its "+part)
	}
	if stored != nil && !c.stored {
		list = append(list, "the customer's stored terms (terms.stored)")
	}
	if c.laterTerms {
		list = append(list, "that the invoice was drafted before the last change of the customer's terms")
	}
	return list
}
