// Package customeraccount lets an admin create the account of a workload's customer before the
// customer's first usage, with the ID that this usage will be charged to.
package customeraccount

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Account is the account that a workload's token charges for a customer.
type Account struct {
	ID, Parent nhi.ID
	Name       string // customer:ID; Parent and Name are set if it does not exist
	Exists     bool
}

// A Session is a command's access to its tenant.
type Session interface {
	ResolveAccount(ctx context.Context, text string) (nhi.ID, error)
	TenantCall(ctx context.Context, fn func(ctx context.Context, client *creto.Client, tenant []byte) error) error
}

// Resolve returns the account with an ID, name or path. It also accepts WORKLOAD/customer:ID for a
// customer who has no account yet, which the caller then creates.
func Resolve(ctx context.Context, s Session, text string) (account Account, _ error) {
	id, err := s.ResolveAccount(ctx, text)
	workload, customerID, isCustomer := strings.Cut(text, "/"+subaccount.Prefix) // the ID can have slashes
	if _, unknown := errors.AsType[*names.NotFoundError](err); !unknown || !isCustomer || workload == "" {
		return Account{ID: id, Exists: true}, err
	}
	parent, err := s.ResolveAccount(ctx, workload)
	if err != nil {
		return account, err
	}
	err = s.TenantCall(ctx, func(ctx context.Context, client *creto.Client, tenant []byte) (err error) {
		account, err = find(ctx, client, nhi.ID(tenant), parent, customerID)
		return err
	})
	return account, err
}

// find returns a customer's account below a workload's. It follows [subaccount.Resolve].
func find(ctx context.Context, conn grpc.ClientConnInterface, tenant, parent nhi.ID, customerID string) (Account, error) {
	name := subaccount.Prefix + customerID
	a := Account{Parent: parent, Name: name}
	if err := subaccount.CheckID(customerID); err != nil {
		return a, err
	}
	a.ID = subaccount.ID(parent, customerID)
	entry := func(id nhi.ID) (names.Entry, bool, error) {
		d, err := names.Describe(ctx, conn, tenant, names.Account, []nhi.ID{id})
		if err != nil {
			return names.Entry{}, false, fmt.Errorf("read account %s: %w", id, err)
		}
		e, ok := d.Get(id)
		return e, ok, nil
	}
	isBelow := func(id nhi.ID) (bool, error) {
		for range meter.MaxDepth {
			e, ok, err := entry(id)
			if id = e.Parent; !ok || id == parent {
				return ok, err
			}
		}
		return false, nil
	}
	if e, _, err := entry(parent); err != nil {
		return a, err
	} else if e.Type != agents.AccountType {
		return a, fmt.Errorf("%s has no account yet, and its parent is not a workload's account; write WORKLOAD/%[1]s", name)
	}
	payer, err := cretov1.NewCustomerServiceClient(conn).ResolvePayer(ctx, &cretov1.ResolvePayerRequest{
		Tenant: tenant[:], Of: &cretov1.ResolvePayerRequest_ExternalCustomerId{ExternalCustomerId: customerID},
	})
	if err != nil && !creto.NotFound(err) {
		return a, fmt.Errorf("look for a billing customer with the ID of %s: %w", name, err)
	}
	for _, id := range []nhi.ID{names.ToID(payer.GetAccount()), a.ID} {
		if id.IsZero() {
			continue
		}
		if a.Exists, err = isBelow(id); a.Exists || err != nil {
			a.ID = id
			break
		}
	}
	return a, err
}

// Body returns the body of the event that creates the account.
func (a Account) Body() kind.AccountBody {
	return kind.AccountBody{ID: a.ID, Parent: a.Parent, Type: subaccount.AccountType}
}

// Create creates the account, unless it exists.
func (a Account) Create(ctx context.Context, to change.Submitter) error {
	if a.Exists {
		return nil
	}
	return change.Submit(ctx, to, kind.Account, a.Parent, a.Body(), names.NewAddendum(a.Name))
}
