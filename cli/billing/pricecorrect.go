package billing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/billing/modelprice"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// correctPrices proposes a replacement for each version that is in force at from or later. The base
// is the version in force now.
func correctPrices(ctx context.Context, env *cmdenv.Env, w *signing.Actor, o *addModelOptions, base *cretov1.PriceBook, from, now time.Time) error {
	versions, err := invoicing.ListBookVersions(ctx, w.Client, w.Tenant(), base.GetId())
	if err != nil {
		return err
	}
	books, err := fetchVersionsFrom(ctx, w, versions, max(from.UnixNano(), modelprice.MonthStart(now).UnixNano()))
	if err != nil {
		return err
	}
	replacements, err := modelprice.Replacements(books, from, now, o.editAll)
	switch {
	case errors.Is(err, modelprice.ErrMonthEnded):
		return exit.UsageError(fmt.Errorf("cannot correct prices from --effective %s: %w", o.effective, err),
			"to correct this month, pass --effective "+modelprice.MonthStart(now).Format(time.DateOnly),
			"for an earlier month, pass each of its versions from `creto price books` with --base, and that version's time with --effective")
	case err != nil:
		return modelPriceError(err)
	case len(replacements) == 0:
		env.Infof("nothing was changed: price book %q has had these prices since %s", base.GetId(), cmdenv.Instant(from))
		return env.PrintObject(bookRowOf(base))
	}
	if pending := versions.PendingAfter(base); pending != nil && o.base == "" {
		return exit.LocalError(fmt.Errorf("version %x of price book %q awaits approval, and the correction would not include its changes", pending.GetSha256(), base.GetId()),
			fmt.Sprintf("to keep them, have it approved first; `creto price show %x --diff` lists them", pending.GetSha256()),
			fmt.Sprintf("to leave them out, pass --base %x", base.GetSha256()))
	}
	listed, err := listBooks(ctx, w)
	if err != nil {
		return err
	}
	if err := checkNotInvoiced(ctx, env, w.Client, w.Tenant(), listed, base.GetId(), replacements[0].Effective); err != nil {
		return err
	}
	for i := range replacements {
		if replacements[i], err = modelprice.Unused(replacements[i], listed); err != nil {
			return err
		}
	}
	rows, err := o.publish(ctx, env, w, replacements)
	if err != nil {
		return err
	}
	return cmdenv.PrintList(env, rows)
}

// fetchVersionsFrom returns the versions that are in force at a time or later, in that order.
func fetchVersionsFrom(ctx context.Context, w *signing.Actor, versions *invoicing.BookVersions, from int64) (books []*price.Book, _ error) {
	v := versions.At(from)
	if v == nil {
		v = versions.After(from)
	}
	for ; v != nil; v = versions.After(v.GetEffectiveNs()) {
		book, err := fetchVersion(ctx, w.Client, w.Tenant(), v)
		if err != nil {
			return nil, err
		}
		books = append(books, book)
	}
	return books, nil
}

// listBooks returns every version of every price book.
func listBooks(ctx context.Context, w *signing.Actor) ([]*cretov1.PriceBook, error) {
	tenant := w.Tenant()
	req := &cretov1.ListBooksRequest{Tenant: tenant[:], PageSize: 1000}
	return paging.All(ctx, cretov1.NewBillingServiceClient(w.Client).ListBooks, req, (*cretov1.ListBooksResponse).GetBooks)
}

// checkNotInvoiced refuses to reprice usage that an invoice has billed with a book. An issued invoice
// never changes, so reports would disagree with it.
func checkNotInvoiced(ctx context.Context, env *cmdenv.Env, conn grpc.ClientConnInterface, tenant nhi.ID, listed []*cretov1.PriceBook, id string, from time.Time) error {
	req := &cretov1.ListInvoicesRequest{Tenant: tenant[:], PageSize: 1000}
	var number string
	until := from.UnixNano()
	for inv, err := range paging.Items(ctx, cretov1.NewBillingServiceClient(conn).ListInvoices, req, (*cretov1.ListInvoicesResponse).GetInvoices) {
		if status.Code(err) == codes.PermissionDenied {
			env.Infof("warning: your roles do not permit reading invoices; any that was issued for this time keeps its prices")
			return nil
		} else if err != nil {
			return err
		}
		if len(inv.GetBooks()) == 0 {
			return exit.LocalError(fmt.Errorf("cannot check whether invoice %s has billed this usage, because the node does not list its price books", inv.GetNumber()),
				"upgrade the cluster's nodes to this release")
		}
		for _, use := range inv.GetBooks() {
			if inv.GetState() != "void" && use.GetToNs() > until &&
				slices.ContainsFunc(listed, func(v *cretov1.PriceBook) bool { return v.GetId() == id && bytes.Equal(v.GetSha256(), use.GetBook()) }) {
				number, until = inv.GetNumber(), use.GetToNs()
			}
		}
	}
	if number == "" {
		return nil
	}
	end := time.Unix(0, until).UTC().Format(time.RFC3339Nano)
	return exit.LocalError(fmt.Errorf("invoice %s has billed usage until %s with price book %q, and an issued invoice never changes", number, end, id),
		"to correct only later usage, pass --effective "+end, "to correct the invoiced usage too, void its invoices first")
}
