package invoicing

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/price"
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

// BookKind is what the ledger knows of the kind of a price book. It records the kind as a mark, which
// two people send: one with the proposal, and one with the approval.
type BookKind struct {
	Sales    bool // in force
	Proposed bool // the opposite waits for a second person

	versions []*cretov1.PriceBook
	other    string // the ID of another book, if the tenant has one
	marked   bool   // somebody has stated a kind
}

// Name returns the kind that the book has once all proposals are approved.
func (k *BookKind) Name() string {
	if k.Sales != k.Proposed {
		return price.Sales
	}
	return price.Costs
}

// ReadBookKind returns the kind of the book with an ID. A book that does not exist has costs.
func ReadBookKind(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, id string) (*BookKind, error) {
	books, err := listBooks(ctx, conn, tenant)
	if err != nil {
		return nil, err
	}
	k := new(BookKind)
	for _, b := range books {
		if b.GetId() == id {
			k.versions, k.Sales = append(k.versions, b), b.GetSales()
		} else {
			k.other = b.GetId()
		}
	}
	if len(k.versions) == 0 {
		return k, nil
	}
	req := &cretov1.ListEventsRequest{
		Tenant: tenant[:], Filter: &cretov1.EventFilter{Kind: kind.BookMark, Outcome: verify.OutcomeAccepted.String()},
		NewestFirst: true, WithPayload: true, WithoutSignatures: true,
	}
	for e, err := range paging.Items(ctx, cretov1.NewEventServiceClient(conn).ListEvents, req, (*cretov1.ListEventsResponse).GetEvents) {
		if err != nil {
			return nil, fmt.Errorf("read the kind of price book %q: %w", id, err)
		}
		ev, err := nhi.DecodeEvent(e.GetPayload())
		if err != nil {
			return nil, err
		}
		mark, err := kind.DecodeMarkBody(ev.Body)
		if err != nil {
			return nil, err
		}
		if mark.ID == id {
			k.marked, k.Proposed = true, mark.Sales != k.Sales
			break
		}
	}
	return k, nil
}

// PlanMark returns the mark to send with the proposal of a book, or nil if it needs none. It refuses a
// tenant's second book if that does not state its kind. A later version keeps the kind unless it states one.
func PlanMark(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, book *price.Book, gatewayBook string) (*Mark, error) {
	mark := &Mark{ID: book.ID, Sales: book.Kind == price.Sales, GatewayBook: gatewayBook}
	k, err := ReadBookKind(ctx, conn, tenant, book.ID)
	switch {
	case limits.Denied(err) && book.Kind == "":
		return nil, NoKind(book.ID, "your credentials cannot read the tenant's other books")
	case limits.Denied(err): // a key without a read token can publish
		return mark, nil
	case err != nil:
		return nil, err
	}
	inUse := slices.ContainsFunc(k.versions, func(b *cretov1.PriceBook) bool { return b.ActivatedIndex != nil })
	switch {
	case book.Kind == "" && !inUse && k.other != "":
		return nil, NoKind(book.ID, fmt.Sprintf("the tenant also has the book %q", k.other))
	case book.Kind == price.Costs && !k.marked && k.other != "":
		return mark.ifRecorded(ctx, conn, tenant)
	case book.Kind == "" || book.Kind == k.Name():
		return nil, nil
	}
	return mark, mark.check(ctx, conn, tenant, k.versions)
}

// ifRecorded returns a mark of costs, or nil if the cluster's level has no record of that kind.
func (m *Mark) ifRecorded(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (*Mark, error) {
	t, err := cretov1.NewIdentityServiceClient(conn).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant[:]})
	if err != nil || t.GetActiveLevel() < level.BookKinds {
		return nil, err
	}
	return m, nil
}

// PlanCosts is PlanMark for a book that Creto supplies, whose prices are costs. It returns nil for a
// book that has a kind.
func PlanCosts(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, id string) (*Mark, error) {
	k, err := ReadBookKind(ctx, conn, tenant, id)
	if err != nil || k.marked || k.other == "" {
		return nil, err
	}
	return (&Mark{ID: id}).ifRecorded(ctx, conn, tenant)
}

// NoKind reports that a price book must state its kind, and why.
func NoKind(id, why string) error {
	return newError(Invalid, "price book %q has no kind, and %s; add `kind: costs` if budgets and cost reports must count it, or `kind: sales` for selling prices", id, why)
}

// ProposedMark returns the mark that approves the proposed kind of a book, or nil if none is proposed.
func (k *BookKind) ProposedMark(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, gatewayBook string) (*Mark, error) {
	if !k.Proposed {
		return nil, nil
	}
	mark := &Mark{ID: k.versions[0].GetId(), Sales: !k.Sales, GatewayBook: gatewayBook}
	return mark, mark.check(ctx, conn, tenant, k.versions)
}

// Send proposes or confirms the mark. version is the hash of any proposed version of the book.
func (m *Mark) Send(ctx context.Context, signer Submitter, version nhi.Digest) error {
	raw, err := kind.MarkBody{SHA256: version, ID: m.ID, Sales: m.Sales}.Encode()
	if err != nil {
		return err
	}
	_, err = signer.Do(ctx, kind.BookMark, raw, creto.WithLink(nhi.LinkID{}), creto.WithAccount(signer.Tenant()))
	if outcome, _ := creto.Outcome(err); err != nil && outcome == verify.OutcomeExists {
		return nil
	}
	return err
}

// MarkBook proposes or confirms a mark of a book that the ledger has.
func MarkBook(ctx context.Context, conn grpc.ClientConnInterface, signer Submitter, m Mark) error {
	k, err := ReadBookKind(ctx, conn, signer.Tenant(), m.ID)
	if err != nil {
		return err
	}
	if len(k.versions) == 0 {
		return newError(UnknownName, "no price book has the ID %q", m.ID)
	}
	if err := m.check(ctx, conn, signer.Tenant(), k.versions); err != nil {
		return err
	}
	return m.Send(ctx, signer, nhi.Digest(k.versions[0].GetSha256()))
}

// check refuses to sell by a book of the latest model calls. The ledger would refuse all later calls.
func (m *Mark) check(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, versions []*cretov1.PriceBook) error {
	if !m.Sales {
		return nil
	}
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
