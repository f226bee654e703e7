package console

import (
	"cmp"
	"errors"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/console/budgetindex"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// findAccount returns the account that a search means. It tries an account's ID, name or path, the ID
// that a workload has for its customer, and a billing customer's name, ID or external ID, in that order.
// Each step asks the API, so it finds only what the person may read.
func (c budgetPages) findAccount(r *request, text string) (nhi.ID, error) {
	if id, err := nhi.ParseID(text); err == nil && !id.IsZero() {
		return c.accountWithID(r, id)
	}
	for _, name := range []string{text, subaccount.Prefix + text} {
		if account, err := c.accountNamed(r, name); err != nil || !account.IsZero() {
			return account, err
		}
	}
	customer, err := c.findCustomer(r, text)
	if err != nil {
		return nhi.ID{}, err
	}
	if account, err := c.accountOfCustomer(r, customer); err != nil || !account.IsZero() {
		return account, err
	}
	return nhi.ID{}, unknownAccount(r, text)
}

// accountWithID is findAccount for a text in the form of an ID, which a workload can also give a customer.
func (c budgetPages) accountWithID(r *request, id nhi.ID) (nhi.ID, error) {
	var visible bool
	err := c.read(r, func(s budgetindex.Selection) { _, visible = s.Account(id) })
	if err != nil || visible {
		return id, err
	}
	if account, err := c.accountOfCustomer(r, id); err != nil || !account.IsZero() {
		return account, err
	}
	account, err := c.accountNamed(r, subaccount.Prefix+id.String())
	return cmp.Or(account, id), err
}

// accountNamed returns the zero ID if no account has the name or path.
func (c budgetPages) accountNamed(r *request, name string) (nhi.ID, error) {
	d, err := names.Lookup(r.Context(), c.cfg.Conn, r.Tenant, names.Account, name)
	if status.Code(err) == codes.PermissionDenied {
		return nhi.ID{}, failure(http.StatusBadRequest, "Your roles do not permit reading names. Enter the account's ID.")
	}
	if err != nil {
		return nhi.ID{}, err
	}
	id, err := d.Resolve(name)
	if _, ambiguous := errors.AsType[*names.AmbiguousError](err); ambiguous {
		return id, failure(http.StatusBadRequest, "More than one account is named %q. Enter its path, such as /team/agent, or its ID.", name)
	}
	return id, nil
}

// findCustomer returns the billing customer with a name or an external ID, or the zero ID.
func (c budgetPages) findCustomer(r *request, text string) (nhi.ID, error) {
	d, err := names.Lookup(r.Context(), c.cfg.Conn, r.Tenant, names.Customer, text)
	if err != nil {
		return nhi.ID{}, ignoreUnseen(err)
	}
	switch matches := d.Matches(text); len(matches) {
	case 0:
	case 1:
		return matches[0].ID, nil
	default:
		return nhi.ID{}, failure(http.StatusBadRequest, "More than one customer is named %q. Enter the customer's ID.", text)
	}
	payer, err := cretov1.NewCustomerServiceClient(c.cfg.Conn).ResolvePayer(r.Context(), &cretov1.ResolvePayerRequest{
		Tenant: r.Tenant[:], Of: &cretov1.ResolvePayerRequest_ExternalCustomerId{ExternalCustomerId: text},
	})
	return names.ToID(payer.GetCustomer()), ignoreUnseen(err)
}

// accountOfCustomer returns the account that a billing customer pays for, or the zero ID.
func (c budgetPages) accountOfCustomer(r *request, customer nhi.ID) (nhi.ID, error) {
	if customer.IsZero() {
		return nhi.ID{}, nil
	}
	got, err := cretov1.NewCustomerServiceClient(c.cfg.Conn).GetCustomer(r.Context(), &cretov1.GetCustomerRequest{Tenant: r.Tenant[:], Id: customer[:]})
	return names.ToID(got.GetCustomer().GetAccount()), ignoreUnseen(err)
}

// ignoreUnseen drops an error which says that no such customer can exist, or that the person may not know.
func ignoreUnseen(err error) error {
	switch status.Code(err) {
	case codes.NotFound, codes.InvalidArgument, codes.PermissionDenied:
		return nil
	}
	return err
}

func unknownAccount(r *request, text string) error {
	if r.OwnOnly(roles.MeterRead) {
		return failure(http.StatusBadRequest, "%q is not the account of one of your agents or teams.", text)
	}
	return failure(http.StatusBadRequest, "No account that is open has the name or ID %q.", text)
}
