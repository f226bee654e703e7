package invoicing

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ParseBook parses and validates a price book written in YAML or JSON. The effective time may be a
// date or have any offset; the book holds, and hashes, the same instant in UTC. Errors are of type
// *price.BookError and give the line.
//
// It reads every book that a cluster has accepted. One that is new must also pass CheckNewBook.
func ParseBook(text []byte) (*price.Book, error) {
	book, _, err := parseBook(text, yamlfile.Lenient())
	return book, asBookError(err)
}

// CheckNewBook refuses a book with a value that has two readings, a key without a value, or a price
// in another unit than its meter's, or without one for a meter with a scale. Only an error of meters is no *price.BookError.
func CheckNewBook(text []byte, meters limits.Catalog) error {
	book, doc, err := parseBook(text, yamlfile.Decimals(), yamlfile.Count("per", "up_to", "units", "divide", "multiply"), yamlfile.Name("where"), yamlfile.Text("id"))
	if err != nil {
		return asBookError(err)
	}
	for _, key := range doc.EmptyPaths() {
		if !doc.IsJSON() && strings.HasPrefix(key, "charges[") { // programs write null on purpose
			return asBookError(doc.ErrorAt(key, "give this key a value, or remove it"))
		}
	}
	checked := map[[2]string]bool{}
	for i, c := range book.Charges {
		if checked[[2]string{c.Meter, c.Unit}] || kind.CheckMeter(c.Meter) != nil {
			continue
		}
		checked[[2]string{c.Meter, c.Unit}] = true
		m, err := meters(c.Meter)
		if err != nil {
			return err
		}
		unit, scale := m.Definition.GetUnit(), int(m.Definition.GetScale())
		isTenants := m.Definition.GetName() != "" // a tenant can redefine one of limits.StandardMeters
		switch {
		case c.Unit != "" && c.Unit != unit && isTenants:
			return asBookError(doc.ErrorAt(fmt.Sprintf("charges[%d].unit", i), fmt.Sprintf(
				"meter %s counts in %q; write that unit, and use `per` or `convert` for a price per %s", c.Meter, unit, c.Unit)))
		case c.Unit != "" || scale == 0:
		case c.FromTable:
			return asBookError(doc.ErrorAt("model_table", fmt.Sprintf("meter %s has a scale; price it in a charge with `unit: %s`", c.Meter, unit)))
		default:
			return asBookError(doc.ErrorAt(fmt.Sprintf("charges[%d].meter", i), fmt.Sprintf(
				"the price can be per 1 %s or per %s; add `unit: %[1]s`, and for the latter also `convert: {multiply: 1%[3]s}`",
				unit, m.InUnit(1), strings.Repeat("0", scale))))
		}
	}
	return nil
}

func asBookError(err error) error {
	if err == nil {
		return nil
	}
	return &price.BookError{Problem: err.Error()}
}

func parseBook(text []byte, options ...yamlfile.Option) (*price.Book, *yamlfile.Document, error) {
	doc, err := yamlfile.Parse(text)
	if err != nil {
		return nil, nil, err
	}
	if text, err = doc.Conform(new(price.Book), options...); err != nil {
		return nil, nil, err
	}
	book, err := price.ParseBook(text)
	if invalid, ok := errors.AsType[*price.BookError](err); ok {
		if invalid.Where == "" {
			return nil, nil, errors.New(invalid.Problem)
		}
		return nil, nil, doc.ErrorAt(invalid.Where, invalid.Problem)
	}
	return book, doc, err
}

// CheckUnlessApproved is CheckNewBook with a tenant's meters. It accepts a book that the tenant has
// approved, which can no longer change.
func CheckUnlessApproved(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, book *price.Book, text []byte) error {
	hash := book.Hash()
	known, _ := cretov1.NewBillingServiceClient(conn).GetBook(ctx, &cretov1.GetBookRequest{Tenant: tenant[:], Sha256: hash[:]})
	if known.GetBook().GetActivatedIndex() != 0 {
		return nil
	}
	return CheckNewBook(text, func(name string) (limits.Meter, error) {
		m, err := limits.ReadMeter(ctx, conn, tenant, name)
		if limits.Denied(err) { // a key without a read token can publish
			return limits.StandardMeters(name)
		}
		return m, err
	})
}

// BookBody returns the event body that the proposer and the approver of a price book sign.
func BookBody(b *price.Book) (*kind.BookBody, error) {
	body := &kind.BookBody{SHA256: b.Hash(), ID: b.ID, Currency: b.Currency, Effective: b.Effective.UnixNano()}
	if !time.Unix(0, body.Effective).Equal(b.Effective) {
		return nil, fmt.Errorf("effective time %s is out of range", b.Effective.Format(time.RFC3339))
	}
	if err := body.Check(); err != nil {
		return nil, err
	}
	return body, nil
}

// BookStatus reports whether an invoice's price book was active for its whole period: InForce,
// NotInForce or NotChecked.
func (s *Service) BookStatus(ctx context.Context, inv *invoice.Invoice) (string, error) {
	if s.offline() {
		return NotChecked, nil
	}
	ref, err := parseRef(inv)
	if err != nil {
		return "", err
	}
	prices, err := bookSpans(inv.Terms)
	if err != nil {
		return "", err
	}
	var problem string
	err = s.call(ctx, func(ctx context.Context, cl Client) (err error) {
		for _, use := range billing.BookUses(&kind.InvoiceBody{Book: ref.book, From: ref.from, To: ref.to, Prices: prices}) {
			if problem, err = bookProblem(ctx, cl, invoiceRef{ref.tenant, use.Book, use.From, use.To}, inv.Terms); problem != "" || err != nil {
				break
			}
		}
		return err
	})
	switch {
	case err != nil:
		s.warn(Notice, "price book status not checked: %w", explainHidden(err))
		return NotChecked, nil
	case problem != "":
		s.warn(BookNotInForce, "%s", problem)
		return NotInForce, nil
	}
	return InForce, nil
}

// bookProblem asks the ledger why a price book cannot price a period; "" if it can.
func bookProblem(ctx context.Context, cl Client, ref invoiceRef, terms *invoice.Terms) (string, error) {
	r, err := cretov1.NewBillingServiceClient(cl).GetBook(ctx, &cretov1.GetBookRequest{Tenant: ref.tenant[:], Sha256: ref.book[:]})
	if isAbsent(err) {
		return "the price book has not been proposed", nil
	}
	if err != nil {
		return "", err
	}
	b, until := r.GetBook(), int64(billing.Forever)
	if b.UntilNs != nil {
		until = b.GetUntilNs()
	}
	book := billing.Book{Effective: b.GetEffectiveNs(), Activated: b.GetActivatedIndex()}
	problem := book.Problem(until, ref.from, ref.to)
	if problem == "" || terms == nil {
		return problem, nil
	}
	who, err := nhi.ParseID(terms.Customer)
	if err != nil {
		return "", err
	}
	loc, err := CustomerZone(ctx, cl, ref.tenant, who)
	if err != nil {
		return "", err
	}
	return book.ProblemIn(loc, until, ref.from, ref.to), nil
}
