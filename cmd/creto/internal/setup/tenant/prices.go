package tenant

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/cmd/creto/internal/setup/spec"
	"github.com/creto-systems/creto/internal/billing/invoicing"
	"github.com/creto-systems/creto/internal/billing/modelprice"
	"github.com/creto-systems/creto/internal/pricebook"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const priceItem = "price book"

// bookVersions returns the newest approved version, and a proposal that is newer. Either can be nil.
func (t *run) bookVersions(ctx context.Context) (approved, pending *cretov1.PriceBook, _ error) {
	versions, err := invoicing.ListBookVersions(ctx, t.conn, t.id, spec.PriceBookID)
	if err != nil {
		return nil, nil, err
	}
	approved = versions.At(1<<63 - 1)
	return approved, versions.PendingAfter(&cretov1.PriceBook{ProposedIndex: approved.GetActivatedIndex()}), nil
}

// fetchBook returns nil if the cluster lacks the version's text.
func (t *run) fetchBook(ctx context.Context, version *cretov1.PriceBook) (*price.Book, error) {
	if !version.GetStored() {
		return nil, nil
	}
	return pricebook.FetchBook(ctx, t.conn, t.id, nhi.Digest(version.GetSha256()))
}

func (t *run) planPrices(ctx context.Context) ([]*planItem, error) {
	if t.File.Prices == "" {
		return nil, nil
	}
	alone := len(t.File.Admins) == 1
	item := &planItem{name: priceItem, key: t.File.PricesKey(), file: fmt.Sprintf("sha256 %.6x, one admin: %t", sha256.Sum256(t.Prices), alone)}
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
	summary := "publish the prices"
	if current != nil {
		changes := modelprice.Diff(current, book)
		if unedited && len(changes) == 0 { // an admin has only added prices
			return nil, nil
		}
		// If the file went back, a new proposal must replace the one that still waits.
		if len(changes) == 0 && (pending == nil || !slices.Equal(pending.GetSha256(), lastHash)) {
			return []*planItem{item}, nil
		}
		changed := modelprice.Models(changes, modelprice.Changed)
		summary = fmt.Sprintf("update the prices: %d models added, %d changed", len(modelprice.Models(changes, modelprice.Added)), len(changed))
		if len(changes) == 1 && changes[0].Item == "approval" && !alone {
			summary = "require a second person for later changes of prices; an admin must approve this once, and no price changes"
		}
		// Somebody else's version is a conflict only if this one would undo a price of theirs.
		if applied != nil && (approved.GetProposedIndex() <= lastVersion.GetBook().GetProposedIndex() ||
			!slices.ContainsFunc(modelprice.Diff(applied, current), func(c modelprice.Change) bool { return slices.Contains(changed, c.Model) })) {
			item.cluster = last.Cluster
		}
	}
	if proposed != nil && len(modelprice.Diff(proposed, book)) == 0 {
		book = proposed // from an interrupted run
	}
	if approved == nil {
		delete(t.state.Applied, item.name) // there is nothing to overwrite
	}
	if alone {
		summary += ", with one-person pricing"
	}
	item.add(func(ctx context.Context) error {
		body, err := invoicing.BookBody(book)
		if err != nil {
			return err
		}
		item.cluster = hex.EncodeToString(body.SHA256[:])
		if _, err = invoicing.SignBook(ctx, t.authority, kind.BookPropose, body); err == nil {
			err = invoicing.StoreBook(ctx, t.authority, book)
		}
		if err == nil && alone {
			_, err = invoicing.SignBook(ctx, t.authority, kind.BookActivate, body)
		}
		return err
	}, "%s", summary)
	return []*planItem{item}, nil
}

func (t *run) reportWaitingPrices(ctx context.Context) error {
	approved, pending, err := t.bookVersions(ctx)
	if pending == nil {
		return err
	}
	effect := "The earlier prices apply until then."
	if approved == nil {
		effect = "Model calls fail until then."
	}
	report := t.Print
	if hex.EncodeToString(pending.GetSha256()) == t.state.Applied[priceItem].Cluster { // they are the file's
		report = t.Incomplete
	}
	report(fmt.Sprintf("The prices are waiting for an admin to approve them at %s/console/t/%s/prices. %s", t.File.URL, t.id, effect))
	return nil
}
