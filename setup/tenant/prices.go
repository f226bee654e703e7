package tenant

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/billing/modelprice"
	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/setup/spec"
)

const priceItem = "price book"

// pricePlanner plans the price book.
type pricePlanner struct {
	*session
	*merger
}

// bookVersions returns the newest approved version, and a proposal that is newer. Either can be nil.
func (t *pricePlanner) bookVersions(ctx context.Context) (approved, pending *cretov1.PriceBook, _ error) {
	versions, err := invoicing.ListBookVersions(ctx, t.conn, t.id, spec.PriceBookID)
	if err != nil {
		return nil, nil, err
	}
	approved = versions.At(1<<63 - 1)
	return approved, versions.PendingAfter(&cretov1.PriceBook{ProposedIndex: approved.GetActivatedIndex()}), nil
}

// fetchBook returns nil if the cluster lacks the version's text.
func (t *pricePlanner) fetchBook(ctx context.Context, version *cretov1.PriceBook) (*price.Book, error) {
	if !version.GetStored() {
		return nil, nil
	}
	return pricebook.FetchBook(ctx, t.conn, t.id, nhi.Digest(version.GetSha256()))
}

func (t *pricePlanner) planPrices(ctx context.Context) ([]*planItem, error) {
	if t.File.Prices == "" {
		return nil, nil
	}
	alone := len(t.File.Admins) == 1
	item := &planItem{name: priceItem, key: t.File.PricesKey(), file: fmt.Sprintf("sha256 %.6x, one admin: %t", sha256.Sum256(t.Prices), alone)}
	item.exempt = adminkinds.Always
	item.file += t.File.ProviderPrices()
	approved, pending, err := t.bookVersions(ctx)
	last := t.state.Applied[item.name]
	if err != nil {
		return nil, err
	}
	lastHash, _ := hex.DecodeString(last.Cluster)
	lastVersion, _ := cretov1.NewBillingServiceClient(t.conn).GetBook(ctx, &cretov1.GetBookRequest{Tenant: t.id[:], Sha256: lastHash})
	unedited := lastVersion != nil && item.file == last.File && !last.Started
	if unedited && approved.GetProposedIndex() <= lastVersion.GetBook().GetProposedIndex() {
		return nil, nil
	}
	var current, proposed, applied *price.Book
	for book, version := range map[**price.Book]*cretov1.PriceBook{&current: approved, &proposed: pending, &applied: lastVersion.GetBook()} {
		if *book, err = t.fetchBook(ctx, version); err != nil {
			return nil, err
		}
	}
	book, err := t.File.ReadBook(t.Prices, t.now(), current)
	if err != nil {
		return nil, err
	}
	item.cluster = hex.EncodeToString(approved.GetSha256())
	summary, undisputed, offer := "publish the prices", book, ""
	if current != nil {
		changes := modelprice.Diff(current, book)
		if unedited && len(changes) == 0 { // an admin has only added prices
			return nil, nil
		}
		if len(changes) == 0 {
			if pending != nil && slices.Equal(pending.GetSha256(), lastHash) { // the file went back
				item.cluster = last.Cluster
				item.add(func(ctx context.Context) error {
					item.cluster = hex.EncodeToString(approved.GetSha256())
					return t.withdrawPrices(ctx, book)
				}, "withdraw the proposed prices, which the file no longer has")
			}
			return []*planItem{item}, nil
		}
		item.cluster = last.Cluster // a price that an admin set changes only with an approval
		if disputed := t.disputedModels(changes, applied, current, lastVersion.GetBook(), approved); len(disputed) > 0 {
			offer = describeOffer(changes, disputed)
			if alone {
				if undisputed, err = modelprice.KeepModels(book, current, disputed); err != nil {
					return nil, err
				}
				changes = modelprice.Diff(current, undisputed)
			}
		}
		summary = fmt.Sprintf("update the prices: %d models added, %d changed",
			len(modelprice.Models(changes, modelprice.Added)), len(modelprice.Models(changes, modelprice.Changed)))
		if len(changes) == 1 && changes[0].Item == "approval" && !alone {
			summary = "require a second person for later changes of prices; an admin must approve this once, and no price changes"
		}
		if offer != "" && len(changes) == 0 {
			undisputed = nil
		}
	}
	if !unedited {
		if err := t.File.CheckNewBook(t.Prices, limits.TenantMeters(ctx, t.conn, t.id)); err != nil {
			return nil, err
		}
	}
	if proposed != nil && undisputed == book && len(modelprice.Diff(proposed, book)) == 0 {
		undisputed = proposed // from an interrupted run
	}
	if approved == nil {
		delete(t.state.Applied, item.name) // there is nothing to overwrite
	}
	switch {
	case !alone && offer != "":
		summary += "; " + offer
	case alone:
		summary += ", with one-person pricing"
	}
	if undisputed != nil {
		item.add(func(ctx context.Context) error { return t.publishPrices(ctx, item, undisputed, alone) }, "%s", summary)
	}
	if alone && offer != "" { // it comes last, because the console hides a proposal that precedes an approval
		item.add(func(ctx context.Context) error { return t.publishPrices(ctx, item, book, false) }, "%s", offer)
	}
	return []*planItem{item}, nil
}

// publishPrices proposes a version, and approves it on request.
func (t *pricePlanner) publishPrices(ctx context.Context, item *planItem, book *price.Book, approve bool) error {
	body, err := invoicing.BookBody(book)
	if err != nil {
		return err
	}
	item.cluster = hex.EncodeToString(body.SHA256[:])
	mark, err := invoicing.PlanCosts(ctx, t.conn, t.id, book.ID)
	if err != nil {
		return err
	}
	// The ledger refuses a text that it has, which would end a change request.
	known, _ := cretov1.NewBillingServiceClient(t.conn).GetBook(ctx, &cretov1.GetBookRequest{Tenant: t.id[:], Sha256: body.SHA256[:]})
	if _, err = invoicing.SignBook(ctx, t.authority, kind.BookPropose, body); err == nil && !known.GetBook().GetStored() {
		err = invoicing.StoreBook(ctx, t.authority, book)
	}
	if err == nil && mark != nil {
		err = mark.Send(ctx, t.authority, body.SHA256)
	}
	if err == nil && approve {
		_, err = invoicing.SignBook(ctx, t.authority, kind.BookActivate, body)
	}
	return err
}

// withdrawPrices replaces the proposal that waits with one that has no text, which nobody is asked to approve.
func (t *pricePlanner) withdrawPrices(ctx context.Context, unchanged *price.Book) error {
	marker := *unchanged
	marker.Effective = marker.Effective.Add(time.Second) // the version in force can be from this second
	body, err := invoicing.BookBody(&marker)
	if err == nil {
		_, err = invoicing.SignBook(ctx, t.authority, kind.BookPropose, body)
	}
	return err
}

func (t *pricePlanner) reportWaitingPrices(ctx context.Context) error {
	approved, pending, err := t.bookVersions(ctx)
	if pending == nil {
		return err
	}
	effect := "The earlier prices apply until then."
	if approved == nil {
		effect = "Model calls fail until then."
	}
	report := t.Print
	// The file's prices are missing until then. A single admin is only offered those that replace their own.
	if len(t.File.Admins) > 1 && hex.EncodeToString(pending.GetSha256()) == t.state.Applied[priceItem].Cluster {
		report = t.Incomplete
	}
	report(fmt.Sprintf("The prices are waiting for an admin to approve them at %s/console/t/%s/prices. %s", t.File.URL, t.id, effect))
	return nil
}
