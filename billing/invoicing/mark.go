package invoicing

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// recentCalls is how many reservations show which books the gateways use.
const recentCalls = 250

// Mark asks to mark a price book.
type Mark struct {
	ID    string
	Sales bool
	// GatewayBook is the ID of a book that gateways use even if no call shows that yet.
	GatewayBook string
}

func listBooks(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) ([]*cretov1.PriceBook, error) {
	req := &cretov1.ListBooksRequest{Tenant: tenant[:], PageSize: 1000}
	return paging.All(ctx, cretov1.NewBillingServiceClient(conn).ListBooks, req, (*cretov1.ListBooksResponse).GetBooks)
}

// MarkBook proposes or confirms a mark. It returns the book's newest version as it is afterward.
func MarkBook(ctx context.Context, conn grpc.ClientConnInterface, signer Submitter, m Mark) (*cretov1.PriceBook, error) {
	tenant := signer.Tenant()
	books, err := listBooks(ctx, conn, tenant)
	if err != nil {
		return nil, err
	}
	if books = slices.DeleteFunc(books, func(b *cretov1.PriceBook) bool { return b.GetId() != m.ID }); len(books) == 0 {
		return nil, newError(UnknownName, "no price book has the ID %q", m.ID)
	}
	if m.Sales {
		if err := checkNotForCalls(ctx, conn, tenant, m, books); err != nil {
			return nil, err
		}
	}
	newest := slices.MaxFunc(books, func(a, b *cretov1.PriceBook) int { return cmp.Compare(a.GetProposedIndex(), b.GetProposedIndex()) })
	body := kind.MarkBody{ID: m.ID, Sales: m.Sales}
	copy(body.SHA256[:], newest.GetSha256())
	raw, err := body.Encode()
	if err != nil {
		return nil, err
	}
	_, err = signer.Do(ctx, kind.BookMark, raw, creto.WithLink(nhi.LinkID{}), creto.WithAccount(tenant))
	if outcome, _ := creto.Outcome(err); err != nil && outcome != verify.OutcomeExists {
		return nil, err
	}
	r, err := cretov1.NewBillingServiceClient(conn).GetBook(ctx, &cretov1.GetBookRequest{Tenant: tenant[:], Sha256: newest.GetSha256()})
	return r.GetBook(), err
}

// checkNotForCalls refuses a book of the latest model calls. The ledger would refuse all later calls.
func checkNotForCalls(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, m Mark, versions []*cretov1.PriceBook) error {
	used := m.ID == m.GatewayBook
	page, err := cretov1.NewEventServiceClient(conn).ListEvents(ctx, &cretov1.ListEventsRequest{
		Tenant: tenant[:], Filter: &cretov1.EventFilter{Kind: kind.CallReserve}, NewestFirst: true, WithPayload: true, WithoutSignatures: true, PageSize: recentCalls,
	})
	if err != nil {
		return err
	}
	for _, e := range page.GetEvents() {
		if leaf, err := verify.DecodeLeaf(e.GetLeaf()); err != nil || !leaf.Outcome.Code.Accepted() {
			continue
		}
		ev, err := nhi.DecodeEvent(e.GetPayload())
		if err != nil {
			return err
		}
		call, err := kind.DecodeCallReserveBody(ev.Body)
		if err != nil {
			return err
		}
		used = used || slices.ContainsFunc(versions, func(b *cretov1.PriceBook) bool { return slices.Equal(b.GetSha256(), call.Book[:]) })
	}
	if used {
		return newError(Invalid, "price book %q prices model calls, which must draw on budgets; publish selling prices under another ID", m.ID)
	}
	return nil
}

// OtherCostBook returns the ID of another approved book that draws on budgets in a currency. It
// returns "" if there is none, or if the book with the given ID is marked as selling prices.
func OtherCostBook(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, id, currency string) (other string, err error) {
	books, err := listBooks(ctx, conn, tenant)
	for _, b := range books {
		switch {
		case b.GetId() == id && b.GetSales():
			return "", nil
		case b.GetId() != id && !b.GetSales() && b.ActivatedIndex != nil && b.UntilNs == nil && b.GetCurrency() == currency:
			other = b.GetId()
		}
	}
	return other, err
}
