package usageimport

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/metering/ingest"
	"github.com/creto-systems/creto/internal/pricebook"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const pageSize = 1000

// Cluster is the tenant that an import goes to.
type Cluster struct {
	Conn    grpc.ClientConnInterface
	Tenant  nhi.ID
	Timeout time.Duration // of each call
}

func call[Request, Response any](ctx context.Context, c *Cluster, rpc func(context.Context, Request, ...grpc.CallOption) (Response, error), req Request) (Response, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	return rpc(ctx, req)
}

// mapping returns how the tenant's events become usage, and the cluster's time.
func (c *Cluster) mapping(ctx context.Context) (cfg ingest.Config, now int64, err error) {
	tenant, err := call(ctx, c, cretov1.NewIdentityServiceClient(c.Conn).GetTenant, &cretov1.GetTenantRequest{Tenant: c.Tenant[:]})
	if err != nil {
		return cfg, 0, err
	}
	rpc := cretov1.NewCatalogServiceClient(c.Conn)
	var defined []catalog.Definition
	var names []string
	for req := (&cretov1.ListMetersRequest{Tenant: c.Tenant[:], PageSize: pageSize}); ; {
		page, err := call(ctx, c, rpc.ListMeters, req)
		if err != nil {
			return cfg, 0, err
		}
		for _, m := range page.GetMeters() {
			if !m.GetStandard() && !m.GetRetired() {
				defined, names = append(defined, catalog.Definition{MeterBody: catalog.MeterFrom(m)}), append(names, m.GetName())
			}
		}
		if req.Cursor = page.GetNextCursor(); req.Cursor == "" {
			break
		}
	}
	external := make(map[string]bool)
	for some := range slices.Chunk(names, catalog.MaxNames) {
		r, err := call(ctx, c, rpc.ListDefinitions, &cretov1.ListDefinitionsRequest{Tenant: c.Tenant[:], Names: some, FromTimeNs: math.MaxInt64, ToTimeNs: math.MaxInt64})
		if err != nil {
			return cfg, 0, err
		}
		for _, d := range r.GetDefinitions() {
			external[d.GetName()] = d.GetExternal()
		}
	}
	sources := catalog.SourcesOf(defined, func(d *catalog.Definition) bool { return external[d.Name] })
	priced, err := c.priced(ctx)
	return ingest.Config{Sources: sources, Priced: priced, Strict: tenant.GetStrict()}, tenant.GetRead().GetTimeNs(), err
}

// priced returns the dimensions of every approved, stored price book, as live ingestion does. Every
// role that can run eachImport can also read the books.
func (c *Cluster) priced(ctx context.Context) (map[string][]string, error) {
	priced := make(map[string][]string)
	for req := (&cretov1.ListBooksRequest{Tenant: c.Tenant[:], PageSize: pageSize}); ; {
		page, err := call(ctx, c, cretov1.NewBillingServiceClient(c.Conn).ListBooks, req)
		if err != nil {
			return nil, err
		}
		for _, b := range page.GetBooks() {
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
			for meter, names := range ingest.PricedDimensions(book) {
				priced[meter] = slices.Compact(slices.Sorted(slices.Values(append(priced[meter], names...))))
			}
		}
		if req.Cursor = page.GetNextCursor(); req.Cursor == "" {
			return priced, nil
		}
	}
}

// account returns the account that a subject stands for now, or the zero ID if there is none.
func (c *Cluster) account(ctx context.Context, s subject) (nhi.ID, error) {
	if id, err := nhi.ParseID(s.id); err == nil {
		_, err := call(ctx, c, cretov1.NewMeterServiceClient(c.Conn).GetQuota, &cretov1.GetQuotaRequest{Tenant: c.Tenant[:], Account: id[:], Meter: catalog.Unmetered})
		if !creto.NotFound(err) { // otherwise it is an external ID that looks like an account's
			return id, err
		}
	}
	req := &cretov1.ResolvePayerRequest{Tenant: c.Tenant[:], Of: &cretov1.ResolvePayerRequest_ExternalCustomerId{ExternalCustomerId: s.id}}
	if s.sort == kind.ExternalSubscription {
		req.Of = &cretov1.ResolvePayerRequest_ExternalSubscriptionId{ExternalSubscriptionId: s.id}
	}
	r, err := call(ctx, c, cretov1.NewCustomerServiceClient(c.Conn).ResolvePayer, req)
	if creto.NotFound(err) {
		err = nil
	}
	var id nhi.ID
	copy(id[:], r.GetAccount())
	return id, err
}

// eachImport calls fn with every accepted import that has not been pruned.
func (c *Cluster) eachImport(ctx context.Context, fn func(key nhi.Digest, e *nhi.Event)) error {
	filter := &cretov1.EventFilter{Kind: kind.ImportUsage, Outcome: verify.OutcomeAccepted.String()}
	for req := (&cretov1.ListEventsRequest{Tenant: c.Tenant[:], Filter: filter, PageSize: pageSize, WithPayload: true}); ; {
		page, err := call(ctx, c, cretov1.NewEventServiceClient(c.Conn).ListEvents, req)
		if err != nil {
			return err
		}
		for _, view := range page.GetEvents() {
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
		if req.Cursor = page.GetNextCursor(); req.Cursor == "" {
			return nil
		}
	}
}
