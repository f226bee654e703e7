package usageimport

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/billing/priced"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/ingest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const pageSize = 1000

// ErrLevel means that the cluster would count an event twice if it also arrived live.
var ErrLevel = fmt.Errorf("importing usage needs feature level %d to count an event once if it also arrives live", level.ImportedRepeats)

// Cluster is the tenant that an import goes to.
type Cluster struct {
	Conn    grpc.ClientConnInterface
	Tenant  nhi.ID
	Timeout time.Duration // of each call
}

// withTimeout limits each call of an RPC to the cluster's timeout.
func withTimeout[Req, Resp any](c *Cluster, rpc func(context.Context, Req, ...grpc.CallOption) (Resp, error)) func(context.Context, Req, ...grpc.CallOption) (Resp, error) {
	return func(ctx context.Context, req Req, opts ...grpc.CallOption) (Resp, error) {
		ctx, cancel := context.WithTimeout(ctx, c.Timeout)
		defer cancel()
		return rpc(ctx, req, opts...)
	}
}

// mapping returns how the tenant's events become usage, and the cluster's time.
func (c *Cluster) mapping(ctx context.Context) (cfg ingest.Config, now int64, err error) {
	tenant, err := withTimeout(c, cretov1.NewIdentityServiceClient(c.Conn).GetTenant)(ctx, &cretov1.GetTenantRequest{Tenant: c.Tenant[:]})
	if err != nil {
		return cfg, 0, err
	}
	if active := tenant.GetActiveLevel(); active < level.ImportedRepeats {
		return cfg, 0, fmt.Errorf("%w, and the cluster is at level %d", ErrLevel, active)
	}
	rpc := cretov1.NewCatalogServiceClient(c.Conn)
	var defined []catalog.Definition
	var meters []string
	req := &cretov1.ListMetersRequest{Tenant: c.Tenant[:], PageSize: pageSize}
	for m, err := range paging.Items(ctx, withTimeout(c, rpc.ListMeters), req, (*cretov1.ListMetersResponse).GetMeters) {
		if err != nil {
			return cfg, 0, err
		}
		if !m.GetStandard() && !m.GetRetired() {
			defined = append(defined, catalog.Definition{MeterBody: catalog.MeterFrom(m)})
			meters = append(meters, m.GetName())
		}
	}
	external := make(map[string]bool)
	for some := range slices.Chunk(meters, catalog.MaxNames) {
		r, err := withTimeout(c, rpc.ListDefinitions)(ctx, &cretov1.ListDefinitionsRequest{Tenant: c.Tenant[:], Names: some, FromTimeNs: math.MaxInt64, ToTimeNs: math.MaxInt64})
		if err != nil {
			return cfg, 0, err
		}
		for _, d := range r.GetDefinitions() {
			external[d.GetName()] = d.GetExternal()
		}
	}
	cfg.Sources = catalog.SourcesOf(defined, func(d *catalog.Definition) bool { return external[d.Name] })
	if cfg.Priced, err = c.priced(ctx); err != nil {
		return cfg, 0, err
	}
	cfg.Policy, err = c.ofEveryEvent(ctx)
	return cfg, tenant.GetRead().GetTimeNs(), err
}

// ofEveryEvent returns the dimensions that are declared for all usage, as those of policies are.
func (c *Cluster) ofEveryEvent(ctx context.Context) ([]string, error) {
	r, err := withTimeout(c, cretov1.NewGatewayServiceClient(c.Conn).GetDimensions)(ctx, &cretov1.GetDimensionsRequest{Tenant: c.Tenant[:]})
	for _, d := range r.GetDeclared() {
		if d.GetMeter() == dimension.EveryEvent {
			return d.GetNames(), nil
		}
	}
	return nil, err
}

// priced returns the dimensions of every approved, stored price book, as live ingestion does. Every
// role that can run eachImport can also read the books.
func (c *Cluster) priced(ctx context.Context) (map[string][]string, error) {
	all := make(map[string][]string)
	req := &cretov1.ListBooksRequest{Tenant: c.Tenant[:], PageSize: pageSize}
	for b, err := range paging.Items(ctx, withTimeout(c, cretov1.NewBillingServiceClient(c.Conn).ListBooks), req, (*cretov1.ListBooksResponse).GetBooks) {
		if err != nil {
			return nil, err
		}
		if b.ActivatedIndex == nil || !b.GetStored() {
			continue
		}
		var hash nhi.Digest
		copy(hash[:], b.GetSha256())
		bookCtx, cancel := context.WithTimeout(ctx, c.Timeout)
		book, err := pricebook.FetchBook(bookCtx, c.Conn, c.Tenant, hash)
		cancel()
		if err != nil {
			return nil, fmt.Errorf("read price book %s: %w", b.GetId(), err)
		}
		for meter, dimensions := range priced.Dimensions(book) {
			all[meter] = slices.Compact(slices.Sorted(slices.Values(append(all[meter], dimensions...))))
		}
	}
	return all, nil
}

// account returns the account that a subject stands for now, or the zero ID if there is none.
// byName also matches the names of accounts.
func (c *Cluster) account(ctx context.Context, s subject, byName bool) (nhi.ID, error) {
	if id, err := nhi.ParseID(s.id); err == nil {
		_, err := withTimeout(c, cretov1.NewMeterServiceClient(c.Conn).GetQuota)(ctx, &cretov1.GetQuotaRequest{Tenant: c.Tenant[:], Account: id[:], Meter: catalog.Unmetered})
		if !creto.NotFound(err) { // otherwise it is an external ID that looks like an account's
			return id, err
		}
	}
	req := &cretov1.ResolvePayerRequest{Tenant: c.Tenant[:], Of: &cretov1.ResolvePayerRequest_ExternalCustomerId{ExternalCustomerId: s.id}}
	if s.sort == kind.ExternalSubscription {
		req.Of = &cretov1.ResolvePayerRequest_ExternalSubscriptionId{ExternalSubscriptionId: s.id}
	}
	r, err := withTimeout(c, cretov1.NewCustomerServiceClient(c.Conn).ResolvePayer)(ctx, req)
	switch {
	case !creto.NotFound(err):
		return names.ToID(r.GetAccount()), err
	case s.sort == kind.ExternalSubscription || !byName:
		return nhi.ID{}, nil
	}
	return c.namedAccount(ctx, s.id)
}

// namedAccount returns the team with a name or the account with a path from the root, or the zero ID.
// Other names do not match: an import cannot be undone, and a customer's ID could equal an agent's name.
func (c *Cluster) namedAccount(ctx context.Context, text string) (nhi.ID, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	d, err := names.Lookup(ctx, c.Conn, c.Tenant, names.Account, text)
	if status.Code(err) == codes.PermissionDenied {
		return nhi.ID{}, nil
	}
	if err != nil {
		return nhi.ID{}, err
	}
	var found nhi.ID
	for _, e := range d.Matches(text) {
		if e.Type != "team" && (e.Path != text || e.ID == c.Tenant) {
			continue
		}
		if !found.IsZero() {
			return nhi.ID{}, errors.New("several accounts have this name; write the path from the root, such as /sales/support, or the ID")
		}
		found = e.ID
	}
	return found, nil
}

// eachImport calls fn with every accepted import that has not been pruned.
func (c *Cluster) eachImport(ctx context.Context, fn func(key nhi.Digest, e *nhi.Event)) error {
	filter := &cretov1.EventFilter{Kind: kind.ImportUsage, Outcome: verify.OutcomeAccepted.String()}
	req := &cretov1.ListEventsRequest{Tenant: c.Tenant[:], Filter: filter, PageSize: pageSize, WithPayload: true, WithoutSignatures: true}
	for view, err := range paging.Items(ctx, withTimeout(c, cretov1.NewEventServiceClient(c.Conn).ListEvents), req, (*cretov1.ListEventsResponse).GetEvents) {
		if err != nil {
			return err
		}
		e, err := nhi.DecodeEvent(view.GetPayload())
		if err != nil {
			return fmt.Errorf("read event %d: %w", view.GetIndex(), err)
		}
		b, err := kind.DecodeImportBody(e.Body)
		if err != nil {
			return fmt.Errorf("read event %d: %w", view.GetIndex(), err)
		}
		fn(b.Key, e)
	}
	return nil
}
