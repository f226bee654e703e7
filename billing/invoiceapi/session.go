package invoiceapi

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/logquery"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/scan"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// session answers one call from one snapshot. It is not safe for concurrent use.
type session struct {
	*service
	snap      *ledger.Snapshot
	tenant    ledger.Tenant
	view      ledger.View
	info      *cretov1.ReadInfo
	wholeFrom uint64 // earlier leaves may be pruned
	prunedBy  uint64 // the last record of pruning
	settled   int64  // customers' usage from before this time may be pruned
	client    *client

	losses segment.Losses // that admins have accepted
	missed gap            // what the current draft depends on, and the archive has lost

	blocks map[uint64]*block // by start
	spans  map[[2]int64]*span
	late   map[int64]*arrivals
	books  map[nhi.Digest]*price.Book
	levels map[string]error     // of checkLevelKept, by meter
	active []*cretov1.PriceBook // set by activeBooks

	facts // as far as drafts have needed them

	progress    scan.Progress
	done, total uint64 // leaves read and to be read, as far as known
}

// withSession runs fn on the current state of a tenant.
func (s *service) withSession(ctx context.Context, tenant []byte, progress scan.Progress, fn func(*session) error) error {
	return s.Logs.Snapshot(ctx, nhi.ID(tenant), cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) (err error) {
		x := &session{
			service: s, snap: snap, tenant: t, info: info, progress: progress,
			blocks: make(map[uint64]*block), spans: make(map[[2]int64]*span), books: make(map[nhi.Digest]*price.Book),
			late: make(map[int64]*arrivals), levels: make(map[string]error),
		}
		if x.view, err = snap.View(t); err != nil {
			return err
		}
		if x.wholeFrom, x.prunedBy, err = snap.WholeFrom(t.Slot); err != nil {
			return err
		}
		if x.losses, err = snap.ArchiveLosses(t.Slot); err != nil {
			return err
		}
		x.settled = ledger.SettledBefore(x.view)
		snap.SkipLost()
		snap.SkipPruned()
		x.client = &client{Direct: invoicing.Direct{}, s: x, accepted: make(map[string][]*verify.Leaf)}
		catalog.New().RegisterService(x.client, s.Meter, x, x, nil)
		customer.New(s.Meter).RegisterService(x.client, x)
		billing.New(s.Meter).RegisterService(x.client, s.Meter, x)
		return fn(x)
	})
}

// View implements meter.Reads.
func (s *session) View(_ context.Context, _ nhi.ID, _ cretov1.Consistency, fn func(ledger.View, *cretov1.ReadInfo) error) error {
	return fn(s.view, s.info)
}

// pastReads implements meter.Reads with another view.
type pastReads struct {
	view ledger.View
	info *cretov1.ReadInfo
}

func (r pastReads) View(_ context.Context, _ nhi.ID, _ cretov1.Consistency, fn func(ledger.View, *cretov1.ReadInfo) error) error {
	return fn(r.view, r.info)
}

// clientOn returns a client for one customer's fees and payers, as a view has them.
func (s *session) clientOn(ctx context.Context, view ledger.View, who nhi.ID) (*client, error) {
	all, err := s.client.subscriptionsOf(ctx, who)
	existing := slices.DeleteFunc(slices.Clone(all), func(sub *cretov1.Subscription) bool {
		_, _, ok := customer.InForce(view, nhi.ID(sub.GetId()), versions.Latest, billing.Forever)
		return !ok
	})
	c := &client{Direct: invoicing.Direct{}, s: s, subscriptions: map[nhi.ID][]*cretov1.Subscription{who: existing}, accepted: s.client.accepted}
	billing.New(s.Meter).RegisterService(c, s.Meter, pastReads{view, s.info})
	return c, err
}

// Snapshot implements catalog.Logs.
func (s *session) Snapshot(_ context.Context, _ nhi.ID, _ cretov1.Consistency, fn func(*ledger.Snapshot, ledger.Tenant, *cretov1.ReadInfo) error) error {
	return fn(s.snap, s.tenant, s.info)
}

// step counts one leaf that was read.
func (s *session) step(ctx context.Context) error {
	s.done++
	return s.progress.At(ctx, s.done, s.total)
}

func problem(code invoicing.Code, format string, args ...any) error {
	return &invoicing.Error{Code: code, Err: fmt.Errorf(format, args...)}
}

// addenda returns the decrypted addenda of a leaf, or none if they are erased.
func (s *session) addenda(index uint64) (list []nhi.Addendum, err error) {
	sealed, err := s.snap.Addenda(s.tenant.Slot, index)
	if err != nil {
		return nil, err
	}
	for _, a := range sealed {
		plain, err := s.OpenAddendum(s.snap.LedgerID(), s.tenant.ID, a)
		if err != nil {
			return nil, err
		}
		list = append(list, plain)
	}
	return list, nil
}

// document returns the stored document of an issued invoice, or nil if there is none.
func (s *session) document(record *cretov1.Invoice) (*invoice.Invoice, error) {
	list, err := s.addenda(record.GetIssuedIndex())
	if err != nil || len(list) == 0 {
		return nil, err
	}
	return invoicing.Unpack(list[0].Data, record), nil
}

// client is the public API on a session's snapshot. Lists that the services filter by customer
// are read once for all customers, because each takes a scan of the whole table.
type client struct {
	invoicing.Direct
	s *session

	invoices      map[nhi.ID][]*cretov1.Invoice
	subscriptions map[nhi.ID][]*cretov1.Subscription
	accepted      map[string][]*verify.Leaf // by kind
}

// Invoke implements grpc.ClientConnInterface.
func (c *client) Invoke(ctx context.Context, method string, request, reply any, _ ...grpc.CallOption) (err error) {
	switch req := request.(type) {
	case *cretov1.GetTenantRequest:
		reply.(*cretov1.GetTenantResponse).Zone = c.s.tenant.Zone
	case *cretov1.GetEventRequest:
		reply.(*cretov1.GetEventResponse).Event, err = c.event(req)
	case *cretov1.ListInvoicesRequest:
		reply.(*cretov1.ListInvoicesResponse).Invoices, err = c.invoicesOf(ctx, nhi.ID(req.GetCustomer()))
	case *cretov1.ListSubscriptionsRequest:
		reply.(*cretov1.ListSubscriptionsResponse).Subscriptions, err = c.subscriptionsOf(ctx, nhi.ID(req.GetCustomer()))
	case *cretov1.ListAllowancesRequest:
		err = c.s.listAllowances(ctx, req, reply.(*cretov1.ListAllowancesResponse))
	case *cretov1.ListCorrectionsRequest:
		err = c.s.listCorrections(ctx, req, reply.(*cretov1.ListCorrectionsResponse))
	default:
		err = c.Direct.Invoke(ctx, method, request, reply)
	}
	return err
}

func (c *client) event(req *cretov1.GetEventRequest) (*cretov1.EventView, error) {
	e, err := c.s.snap.Event(c.s.tenant.Slot, req.GetIndex())
	if errors.Is(err, ledger.ErrPruned) || errors.Is(err, ledger.ErrLost) {
		return nil, status.Error(codes.OutOfRange, err.Error())
	}
	if err != nil {
		return nil, err
	}
	out := &cretov1.EventView{Index: e.Index, Leaf: e.Raw, Payload: e.Payload}
	if req.GetWithAddenda() {
		list, err := c.s.addenda(e.Index)
		if err != nil {
			return nil, err
		}
		for _, a := range list {
			out.Addenda = append(out.Addenda, &cretov1.Addendum{Salt: a.Salt[:], Data: a.Data})
		}
	}
	return out, nil
}

func (c *client) invoicesOf(ctx context.Context, who nhi.ID) ([]*cretov1.Invoice, error) {
	if c.invoices != nil {
		return c.invoices[who], nil
	}
	all := make(map[nhi.ID][]*cretov1.Invoice)
	req := &cretov1.ListInvoicesRequest{Tenant: c.s.tenant.ID[:], PageSize: 1000}
	for i, err := range paging.Items(ctx, cretov1.NewBillingServiceClient(c.Direct).ListInvoices, req, (*cretov1.ListInvoicesResponse).GetInvoices) {
		if err != nil {
			return nil, err
		}
		all[nhi.ID(i.GetCustomer())] = append(all[nhi.ID(i.GetCustomer())], i)
	}
	c.invoices = all
	return all[who], nil
}

func (c *client) subscriptionsOf(ctx context.Context, who nhi.ID) ([]*cretov1.Subscription, error) {
	if c.subscriptions != nil {
		return c.subscriptions[who], nil
	}
	all := make(map[nhi.ID][]*cretov1.Subscription)
	req := &cretov1.ListSubscriptionsRequest{Tenant: c.s.tenant.ID[:], PageSize: 1000}
	for s, err := range paging.Items(ctx, cretov1.NewCustomerServiceClient(c.Direct).ListSubscriptions, req, (*cretov1.ListSubscriptionsResponse).GetSubscriptions) {
		if err != nil {
			return nil, err
		}
		all[nhi.ID(s.GetCustomer())] = append(all[nhi.ID(s.GetCustomer())], s)
	}
	c.subscriptions = all
	return all[who], nil
}

// EachAccepted implements invoicing.Client. It passes no payloads.
func (c *client) EachAccepted(_ context.Context, _ nhi.ID, kind string, from, to uint64, fn func(*verify.Leaf, []byte) error) error {
	leaves, loaded := c.accepted[kind]
	if !loaded {
		for e, err := range logquery.Events(c.s.snap, c.s.tenant.Slot, ledger.Query{Kind: kind}) {
			if err != nil {
				return err
			}
			if e.Leaf.Outcome.Code.Accepted() {
				leaves = append(leaves, e.Leaf)
			}
		}
		c.accepted[kind] = leaves
	}
	for _, leaf := range leaves {
		if from <= leaf.Index && (to == 0 || leaf.Index < to) {
			if err := fn(leaf, nil); err != nil {
				return err
			}
		}
	}
	return nil
}
