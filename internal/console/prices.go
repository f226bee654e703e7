package console

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"net/http"
	"slices"

	"github.com/creto-systems/creto/internal/billing/invoicing"
	"github.com/creto-systems/creto/internal/billing/modelprice"
	"github.com/creto-systems/creto/internal/change"
	"github.com/creto-systems/creto/internal/lib/paging"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const maxPriceChanges = 500

// pendingBooks returns the newest proposal of each book. It omits one that is older than an approval
// of that book, because it could undo what was approved.
func (c *Console) pendingBooks(r *request) ([]*cretov1.PriceBook, error) {
	req := &cretov1.ListBooksRequest{Tenant: r.Tenant[:], PageSize: 1000}
	all, err := paging.All(r.Context(), cretov1.NewBillingServiceClient(c.cfg.Conn).ListBooks, req, (*cretov1.ListBooksResponse).GetBooks)
	return slices.DeleteFunc(slices.Clone(all), func(b *cretov1.PriceBook) bool {
		return b.ActivatedIndex != nil || !b.GetStored() || slices.ContainsFunc(all, func(other *cretov1.PriceBook) bool {
			return other.GetId() == b.GetId() && max(other.GetProposedIndex(), other.GetActivatedIndex()) > b.GetProposedIndex()
		})
	}), err
}

// booksInForce returns the version in force of each price book, by ID.
func (c *Console) booksInForce(r *request) ([]*cretov1.PriceBook, error) {
	req := &cretov1.ListBooksRequest{Tenant: r.Tenant[:], PageSize: 1000}
	all, err := paging.All(r.Context(), cretov1.NewBillingServiceClient(c.cfg.Conn).ListBooks, req, (*cretov1.ListBooksResponse).GetBooks)
	slices.SortFunc(all, func(a, b *cretov1.PriceBook) int { return cmp.Compare(a.GetId(), b.GetId()) })
	return slices.DeleteFunc(all, func(b *cretov1.PriceBook) bool {
		return b.ActivatedIndex == nil || r.Now < b.GetEffectiveNs() || b.UntilNs != nil && r.Now >= b.GetUntilNs()
	}), err
}

// proposedBook is a proposal, and its difference from the version that it would replace.
type proposedBook struct {
	*cretov1.PriceBook
	Changes []modelprice.Change
	Total   int  // of changes
	Own     bool // the person proposed it, and cannot approve it
}

// replacedBook returns the version of a book that is in force at a time. It is empty if none is stored.
func replacedBook(c *Console, r *request, id string, at int64) (*price.Book, error) {
	versions, err := invoicing.ListBookVersions(r.Context(), c.cfg.Conn, r.Tenant, id)
	if err != nil || !versions.At(at).GetStored() {
		return new(price.Book), err
	}
	return c.fetchBook(r, nhi.Digest(versions.At(at).GetSha256()))
}

func (c *Console) pricesPage(r *request) error {
	pending, err := c.pendingBooks(r)
	if err != nil {
		return err
	}
	var books []proposedBook
	for _, b := range pending {
		proposed, err := c.fetchBook(r, nhi.Digest(b.GetSha256()))
		if err != nil {
			return err
		}
		replaced, err := replacedBook(c, r, b.GetId(), b.GetEffectiveNs())
		if err != nil {
			return err
		}
		alone := r.Roles.Has(roles.TenantAdmin) && replaced.Approval == price.OnePerson && proposed.Approval == price.OnePerson
		changes := modelprice.Diff(replaced, proposed)
		books = append(books, proposedBook{b, changes[:min(len(changes), maxPriceChanges)], len(changes), !alone && bytes.Equal(b.GetProposedBy(), r.Human[:])})
	}
	return c.render(r, "prices", page{Title: "Prices", Section: "models", Data: books})
}

func (c *Console) approvePrices(r *request) error {
	_, err := c.confirm(r, func(p *proposal) error {
		pending, err := c.pendingBooks(r)
		if err != nil {
			return err
		}
		for _, b := range pending {
			if hex.EncodeToString(b.GetSha256()) == r.PathValue("hash") {
				body := kind.BookBody{SHA256: nhi.Digest(b.GetSha256()), ID: b.GetId(), Currency: b.GetCurrency(), Effective: b.GetEffectiveNs()}
				return change.Submit(r.Context(), p, kind.BookActivate, r.Tenant, body)
			}
		}
		return failure(http.StatusConflict, "This proposal was approved or replaced in the meantime. Reload the page.")
	})
	if err != nil {
		return err
	}
	return c.done(r, r.Path("/prices"), "Prices approved.")
}
