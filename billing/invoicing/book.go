package invoicing

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ParseBook parses and validates a price book written in YAML or JSON. The effective time may be a
// date or have any offset; the book holds, and hashes, the same instant in UTC. Errors are of type
// *price.BookError and give the line.
func ParseBook(text []byte, options ...yamlfile.Option) (*price.Book, error) {
	book, err := parseBook(text, options)
	if err != nil {
		return nil, &price.BookError{Problem: err.Error()}
	}
	return book, nil
}

func parseBook(text []byte, options []yamlfile.Option) (*price.Book, error) {
	doc, err := yamlfile.Parse(text)
	if err != nil {
		return nil, err
	}
	options = append(options, yamlfile.Count("per", "up_to", "units", "divide", "multiply"), yamlfile.Name("where"), yamlfile.Text("id"))
	if doc.IsJSON() { // the form in which clusters and proofs store books
		options = append(options, yamlfile.Lenient())
	}
	if text, err = doc.Conform(new(price.Book), options...); err != nil {
		return nil, err
	}
	book, err := price.ParseBook(text)
	if invalid, ok := errors.AsType[*price.BookError](err); ok {
		if invalid.Where == "" {
			return nil, errors.New(invalid.Problem)
		}
		return nil, doc.ErrorAt(invalid.Where, invalid.Problem)
	}
	return book, err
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
	var problem string
	err = s.call(ctx, func(ctx context.Context, cl Client) (err error) {
		problem, err = bookProblem(ctx, cl, ref.tenant[:], ref.book, ref.from, ref.to)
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
func bookProblem(ctx context.Context, cl Client, tenant []byte, hash nhi.Digest, from, to int64) (string, error) {
	r, err := cretov1.NewBillingServiceClient(cl).GetBook(ctx, &cretov1.GetBookRequest{Tenant: tenant, Sha256: hash[:]})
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
	return (&billing.Book{Effective: b.GetEffectiveNs(), Activated: b.GetActivatedIndex()}).Problem(until, from, to), nil
}
