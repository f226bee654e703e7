package invoicing

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// FindBook returns the hash of the price book with an ID: the version in force at ledger time, or
// the only version if none is in force.
func FindBook(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, id string) (hash nhi.Digest, err error) {
	var candidates []string
	req := &cretov1.ListBooksRequest{Tenant: tenant[:], PageSize: 1000}
	for r, err := range paging.Pages(ctx, cretov1.NewBillingServiceClient(conn).ListBooks, req) {
		if err != nil {
			return nhi.Digest{}, err
		}
		now := r.GetRead().GetTimeNs()
		for _, b := range r.GetBooks() {
			if b.GetId() != id || b.RejectedIndex != nil {
				continue
			}
			copy(hash[:], b.GetSha256())
			if inForce(b, now) {
				return hash, nil
			}
			candidates = append(candidates, fmt.Sprintf("%x (effective %s)", b.GetSha256(), rfc3339(b.GetEffectiveNs())))
		}
	}
	return hash, checkUnique("price book", id, candidates)
}

func inForce(b *cretov1.PriceBook, nowNs int64) bool {
	return b.ActivatedIndex != nil && b.GetEffectiveNs() <= nowNs && (b.UntilNs == nil || nowNs < b.GetUntilNs())
}

// OnlyActiveBook returns the hash of the price book that is in force, if there is exactly one.
// It ignores selling prices.
func OnlyActiveBook(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (hash nhi.Digest, err error) {
	var ids []string
	req := &cretov1.ListBooksRequest{Tenant: tenant[:], PageSize: 1000}
	for r, err := range paging.Pages(ctx, cretov1.NewBillingServiceClient(conn).ListBooks, req) {
		if err != nil {
			return hash, err
		}
		for _, b := range r.GetBooks() {
			if inForce(b, r.GetRead().GetTimeNs()) && !b.GetSales() {
				copy(hash[:], b.GetSha256())
				ids = append(ids, b.GetId())
			}
		}
	}
	switch len(ids) {
	case 0:
		return hash, newError(UnknownName, "no price book is in force")
	case 1:
		return hash, nil
	}
	return hash, newError(AmbiguousName, "several price books are in force: %s", summarize(ids))
}

// FindFund returns the ID of the only fund with a name. The category is "wallet" or "contract".
func FindFund(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, category, name string) (id nhi.ID, err error) {
	var candidates []string
	req := &cretov1.ListFundsRequest{Tenant: tenant[:], PageSize: 500}
	for f, err := range paging.Items(ctx, cretov1.NewBillingServiceClient(conn).ListFunds, req, (*cretov1.ListFundsResponse).GetFunds) {
		if err != nil {
			return nhi.ID{}, err
		}
		if f.GetName() == name && (f.GetType() == kind.Wallet.String()) == (category == "wallet") {
			copy(id[:], f.GetId())
			candidates = append(candidates, fmt.Sprintf("%s (customer %s, %s)", id, idString(f.GetCustomer()), f.GetState()))
		}
	}
	return id, checkUnique(category, name, candidates)
}

func checkUnique(what, name string, candidates []string) error {
	switch len(candidates) {
	case 0:
		return newError(UnknownName, "no %s is named %q", what, name)
	case 1:
		return nil
	}
	return newError(AmbiguousName, "%s %q is ambiguous; use one of: %s", what, name, summarize(candidates))
}

// FindInvoice returns the ledger's record of an invoice, given its number or the number of one of
// its credit notes. If the caller cannot read the note's document, it scans the credited invoices.
func FindInvoice(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, number string) (*cretov1.Invoice, error) {
	record, lookupErr := getInvoice(ctx, conn, tenant, number)
	if !creto.NotFound(lookupErr) {
		return record, lookupErr
	}
	if note, _, err := FetchCreditNote(ctx, conn, tenant, number, false); err == nil {
		return getInvoice(ctx, conn, tenant, note.Corrects.Number)
	}
	req := &cretov1.ListInvoicesRequest{Tenant: tenant[:], PageSize: 500}
	for i, err := range paging.Items(ctx, cretov1.NewBillingServiceClient(conn).ListInvoices, req, (*cretov1.ListInvoicesResponse).GetInvoices) {
		if err != nil {
			return nil, err
		}
		if i.GetCredited() == 0 {
			continue
		}
		record, err := getInvoice(ctx, conn, tenant, i.GetNumber())
		if err != nil || slices.ContainsFunc(record.GetCreditNotes(), func(n *cretov1.CreditNote) bool { return n.GetNumber() == number }) {
			return record, err
		}
	}
	return nil, lookupErr
}

func getInvoice(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, number string) (*cretov1.Invoice, error) {
	r, err := cretov1.NewBillingServiceClient(conn).GetInvoice(ctx, &cretov1.GetInvoiceRequest{
		Tenant: tenant[:], Which: &cretov1.GetInvoiceRequest_Number{Number: number},
	})
	return r.GetInvoice(), err
}
