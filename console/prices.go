package console

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"maps"
	"net/http"
	"slices"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/billing/modelprice"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// listBooks returns every version of every price book.
func listBooks(c *Console, r *request) ([]*cretov1.PriceBook, error) {
	req := &cretov1.ListBooksRequest{Tenant: r.Tenant[:], PageSize: 1000}
	return paging.All(r.Context(), cretov1.NewBillingServiceClient(c.cfg.Conn).ListBooks, req, (*cretov1.ListBooksResponse).GetBooks)
}

// pendingBooks returns the newest proposal of each book, by ID. A correction has several versions.
func (c *Console) pendingBooks(r *request) (map[string][]*cretov1.PriceBook, error) {
	all, err := listBooks(c, r)
	pending := map[string][]*cretov1.PriceBook{}
	for _, b := range all {
		if _, seen := pending[b.GetId()]; !seen {
			pending[b.GetId()] = modelprice.Pending(all, b.GetId())
		}
	}
	maps.DeleteFunc(pending, func(_ string, versions []*cretov1.PriceBook) bool { return len(versions) == 0 })
	return pending, err
}

// booksInForce returns the version in force of each price book, by ID.
func (c *Console) booksInForce(r *request) ([]*cretov1.PriceBook, error) {
	all, err := listBooks(c, r)
	slices.SortFunc(all, func(a, b *cretov1.PriceBook) int { return cmp.Compare(a.GetId(), b.GetId()) })
	return slices.DeleteFunc(all, func(b *cretov1.PriceBook) bool {
		return b.ActivatedIndex == nil || r.Now < b.GetEffectiveNs() || b.UntilNs != nil && r.Now >= b.GetUntilNs()
	}), err
}

// pendingPrices is what the Prices page shows.
type pendingPrices struct {
	Books []priceProposal
	Marks []markProposal
}

// priceProposal is the versions of a book that are approved together.
type priceProposal struct {
	Versions []proposedBook
	Own      bool          // the person proposed them, and cannot approve them
	Mark     *markProposal // the book's proposed kind, which is approved with them; or nil
}

// proposedBook is a proposed version, and its difference from the one that it would replace.
type proposedBook struct {
	*cretov1.PriceBook
	Changes []priceChange
	Total   int // of changes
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
	marks, err := pendingMarks(c, r)
	if err != nil {
		return err
	}
	var proposals []priceProposal
	for _, id := range slices.Sorted(maps.Keys(pending)) {
		p := priceProposal{Mark: takeMark(&marks, id)}
		p.Own = p.Mark != nil && p.Mark.Own
		for _, b := range pending[id] {
			proposed, err := c.fetchBook(r, nhi.Digest(b.GetSha256()))
			if err != nil {
				return err
			}
			replaced, err := replacedBook(c, r, id, b.GetEffectiveNs())
			if err != nil {
				return err
			}
			alone := r.Roles.Has(roles.TenantAdmin) && replaced.Approval == price.OnePerson && proposed.Approval == price.OnePerson
			changes := modelprice.Diff(replaced, proposed)
			p.Versions = append(p.Versions, proposedBook{b, describePriceChanges(changes), len(changes)})
			p.Own = p.Own || !alone && bytes.Equal(b.GetProposedBy(), r.Human[:])
		}
		proposals = append(proposals, p)
	}
	return c.render(r, "prices", page{Title: "Prices", Section: "prices", Data: pendingPrices{Books: proposals, Marks: marks}})
}

// approvePrices approves exactly the versions that the page showed: the one in the path, and the later
// ones of a correction and the proposed kind in the form.
func (c *Console) approvePrices(r *request) error {
	_, err := c.confirm(r, func(p *proposal) error {
		pending, err := c.pendingBooks(r)
		if err != nil {
			return err
		}
		shown := append([]string{r.PathValue("hash")}, r.PostForm["later"]...)
		marks, err := pendingMarks(c, r)
		if err != nil {
			return err
		}
		for id, versions := range pending {
			mark := takeMark(&marks, id)
			if mark.FormValue() != r.PostForm.Get("sales") ||
				!slices.EqualFunc(versions, shown, func(b *cretov1.PriceBook, hash string) bool { return hex.EncodeToString(b.GetSha256()) == hash }) {
				continue
			}
			if mark != nil { // first, so that selling prices never draw on a budget
				if err := c.sendMark(r, p, mark); err != nil {
					return err
				}
			}
			for _, b := range versions {
				body := kind.BookBody{SHA256: nhi.Digest(b.GetSha256()), ID: b.GetId(), Currency: b.GetCurrency(), Effective: b.GetEffectiveNs()}
				if err := change.Submit(r.Context(), p, kind.BookActivate, r.Tenant, body); err != nil {
					return err
				}
			}
			return nil
		}
		return failure(http.StatusConflict, "This proposal was approved or replaced in the meantime. Reload the page.")
	})
	if err != nil {
		return err
	}
	return c.done(r, r.Path("/prices"), "Prices approved.")
}
