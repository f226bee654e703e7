package invoicing

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// Quantities formats an invoice's units of a meter for people, as in "7.5 GB". The document has the
// stored integer unless the book prices the meter in its unit. Nil leaves the units as they are.
type Quantities func(meter, units string) string

func (q Quantities) format(meter, units string) string {
	if q == nil {
		return units
	}
	return q(meter, units)
}

func (q Quantities) unpriced(u invoice.Unknown) string {
	u.Units = q.format(u.Meter, u.Units)
	return u.String()
}

// Quantities returns the format of an invoice's units. It reads the book, if that is nil, and the
// meters only when a message needs them. What it cannot read stays as it is.
func (s *Service) Quantities(ctx context.Context, inv *invoice.Invoice, book *price.Book) Quantities {
	return func(meter, units string) string {
		m, err := s.readMeter(ctx, inv, meter)
		if err != nil || m.Definition.GetScale() == 0 {
			return units
		}
		if ref, err := parseRef(inv); err == nil && book == nil {
			_ = s.call(ctx, func(ctx context.Context, cl Client) (err error) {
				book, err = pricebook.FetchBook(ctx, cl, ref.tenant, ref.book)
				return err
			})
		}
		if book == nil {
			return units
		}
		if i := slices.IndexFunc(book.Charges, func(c price.Charge) bool { return c.Meter == meter }); i >= 0 && book.Charges[i].Unit != "" {
			return units + " " + book.Charges[i].Unit
		}
		digits := strings.TrimPrefix(units, "-")
		n, err := strconv.ParseUint(digits, 10, 64)
		if err != nil {
			return units
		}
		return strings.TrimSuffix(units, digits) + m.Format(n)
	}
}

// readMeter returns the current definition of a meter of an invoice's tenant.
func (s *Service) readMeter(ctx context.Context, inv *invoice.Invoice, name string) (m limits.Meter, err error) {
	if s.offline() {
		return limits.StandardMeters(name)
	}
	tenant, err := nhi.ParseID(inv.Tenant)
	if err != nil {
		return m, err
	}
	err = s.call(ctx, func(ctx context.Context, cl Client) (err error) {
		m, err = limits.ReadMeter(ctx, cl, tenant, name)
		return err
	})
	return m, err
}

// OmitCosts takes the money that programs reported off a customer's invoice. A tenant's own meter with
// such a name and another scale stays, as usage without a price.
func (s *Service) OmitCosts(ctx context.Context, inv *invoice.Invoice) error {
	var costs []string
	for _, u := range inv.Unpriced {
		if _, ok := money.Currency(u.Meter); !ok || slices.Contains(costs, u.Meter) {
			continue
		}
		m, err := s.readMeter(ctx, inv, u.Meter)
		if err != nil {
			return err
		}
		if m.Definition == nil || m.Definition.GetScale() == kind.MoneyScale {
			costs = append(costs, u.Meter)
		}
	}
	return inv.OmitCosts(costs)
}
