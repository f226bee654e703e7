package manifest

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Customer is named by its account, which has at most one customer and keeps it.
type Customer struct {
	Account  string `json:"account,omitempty"` // path; none = the tenant
	Currency string `json:"currency"`
	Zone     string `json:"zone,omitempty"`
	names.Personal
	Digests []string `json:"external_digests,omitempty"` // further external ids, as the ledger knows them
}

func (c *Customer) name() string { return cmp.Or(c.Account, "/") }

// body has a placeholder for the customer's id and for that of its account.
func (c *Customer) body(tenant nhi.ID) (*kind.CustomerBody, error) {
	var known []nhi.Digest
	for _, text := range c.Digests {
		d, err := parseDigest(text)
		if err != nil {
			return nil, err
		}
		known = append(known, d)
	}
	b := &kind.CustomerBody{ID: nhi.ID{1}, Account: nhi.ID{1}, Currency: c.Currency, Zone: c.Zone, Externals: invoicing.ExternalDigests(tenant, c.ExternalIDs, known...)}
	return b, b.Check()
}

func listCustomers(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (out []*cretov1.Customer, err error) {
	req := &cretov1.ListCustomersRequest{Tenant: tenant[:], PageSize: 1000}
	for c, err := range paging.Items(ctx, cretov1.NewCustomerServiceClient(conn).ListCustomers, req, (*cretov1.ListCustomersResponse).GetCustomers) {
		if err != nil {
			return nil, err
		}
		if len(c.GetId()) != len(nhi.ID{}) || len(c.GetAccount()) != len(nhi.ID{}) {
			return nil, fmt.Errorf("the server returned a malformed customer %x for account %x", c.GetId(), c.GetAccount())
		}
		out = append(out, c)
	}
	return out, nil
}

func (p *Plan) planCustomers(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, spec *Manifest, ids map[string]nhi.ID) ([]Change, error) {
	if len(spec.Customers) == 0 {
		return nil, nil
	}
	current, err := listCustomers(ctx, conn, tenant)
	if err != nil {
		return nil, err
	}
	unnamed := make(map[nhi.ID]*cretov1.Customer)
	for _, c := range current {
		unnamed[nhi.ID(c.GetAccount())] = c
	}
	claimed := make(map[nhi.Digest]bool)
	for _, c := range spec.Customers {
		b, err := c.body(tenant)
		if err != nil {
			return nil, err
		}
		for _, d := range b.Externals {
			claimed[d] = true
		}
	}
	var released, changed, created []Change // in this order: an external id may go from one customer to another
	for _, c := range spec.Customers {
		account := func() nhi.ID {
			if c.Account == "" {
				return tenant
			}
			return ids[c.Account]
		}
		b, err := c.body(tenant)
		if err != nil {
			return nil, err
		}
		step := Change{Diff: Diff{Create, "customer", c.name(), "", customerText(b)}, kind: kind.CustomerSet, body: func() ([]byte, error) {
			b.Account = account()
			return b.Encode()
		}}
		if old := unnamed[account()]; old != nil {
			delete(unnamed, account())
			steps, err := p.changeCustomer(ctx, conn, tenant, step, b, c.Personal, old)
			if err != nil {
				return nil, err
			}
			was := customerBodyOf(old)
			passesOn := func(d nhi.Digest) bool { return claimed[d] && !slices.Contains(b.Externals, d) }
			if len(steps) > 0 && steps[0].kind != "" && slices.ContainsFunc(was.Externals, passesOn) {
				was.Externals = slices.DeleteFunc(was.Externals, passesOn)
				first := steps[0]
				first.To, first.body = customerText(was), was.Encode
				released, steps[0].From = append(released, first), first.To
				if steps[0].To == first.To {
					continue // nothing else changes
				}
			}
			changed = append(changed, steps...)
			continue
		}
		if b.ID, err = nhi.NewID(rand.Reader); err != nil {
			return nil, err
		}
		step.options = append(c.Addendum(), creto.WithAccount(tenant))
		created = append(created, step)
	}
	plan := slices.Concat(released, changed, created)
	for _, c := range current {
		if unnamed[nhi.ID(c.GetAccount())] != nil {
			plan = append(plan, Change{Diff: Diff{Extra, "customer", idString(c.GetId()), customerText(customerBodyOf(c)), ""}})
		}
	}
	return plan, nil
}

// changeCustomer turns the step that would create a customer into those that are needed where it exists.
func (p *Plan) changeCustomer(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, step Change, b *kind.CustomerBody, want names.Personal, old *cretov1.Customer) (plan []Change, err error) {
	was := customerBodyOf(old)
	if was.Currency != b.Currency {
		return []Change{{Diff: Diff{Extra, "customer currency", step.Name, was.Currency, b.Currency + " (a customer keeps its currency)"}}}, nil
	}
	have, err := names.Fetch(ctx, conn, tenant[:], old.GetSinceIndex(), was.ID[:])
	differ := want.Complete(have)
	switch code := status.Code(err); {
	case code == codes.PermissionDenied, code == codes.NotFound, code == codes.OutOfRange:
		if len(differ) > 0 {
			p.Unread = append(p.Unread, fmt.Sprintf("customer %s: cannot read %s; not compared", step.Name, strings.Join(differ, ", ")))
		}
		differ = nil
	case err != nil:
		return nil, err
	case have.Erased && len(differ) > 0: // an old file must not bring back what somebody had erased
		return []Change{{Diff: Diff{Extra, "customer", step.Name, "erased", strings.Join(differ, ", ") + " (remove from the files)"}}}, nil
	}
	if was.Zone == b.Zone && slices.Equal(was.Externals, b.Externals) && len(differ) == 0 {
		return nil, nil
	}
	if status.Code(err) == codes.PermissionDenied { // the plan can be shown, but not carried out
		step.refusal = invoicing.CheckNoPersonalData(ctx, conn, tenant[:], old.GetSinceIndex(), step.Name)
	}
	for _, text := range have.ExternalIDs {
		if slices.Contains(b.Externals, kind.External(tenant, kind.ExternalCustomer, text)) && !slices.Contains(want.ExternalIDs, text) {
			want.ExternalIDs = append(want.ExternalIDs, text)
		}
	}
	if len(differ) > 0 { // without their values: plans end up in the logs of pipelines
		step.To += ", new " + strings.Join(differ, ", ")
	}
	b.ID, step.Action, step.From, step.options = was.ID, Update, customerText(was), append(want.Addendum(), creto.WithAccount(tenant))
	return []Change{step}, nil
}

func customerBodyOf(c *cretov1.Customer) *kind.CustomerBody {
	return &kind.CustomerBody{
		ID: nhi.ID(c.GetId()), Account: nhi.ID(c.GetAccount()), Currency: c.GetCurrency(), Zone: c.GetZone(),
		Externals: mapSlice(c.GetExternalIds(), func(b []byte) (d nhi.Digest) {
			copy(d[:], b)
			return d
		}),
	}
}

func customerText(b *kind.CustomerBody) string {
	s := b.Currency
	if b.Zone != "" {
		s += ", " + b.Zone
	}
	if len(b.Externals) > 0 {
		s += ", external ids " + strings.Join(mapSlice(b.Externals, func(d nhi.Digest) string { return hex.EncodeToString(d[:4]) }), " ")
	}
	return s
}
