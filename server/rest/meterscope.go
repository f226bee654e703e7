package rest

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// scope is the set of accounts behind one subject or customer. The zero value is the whole tenant.
type scope struct {
	subject  *string
	customer string
	accounts [][]byte
}

// scopes returns what a query has separate rows for. As in OpenMeter, a filter on subjects or
// customers also groups by them.
func (h *handler) scopes(by *reader, q *meterQuestion) (scopes []scope, err error) {
	customers := slices.Compact(slices.Sorted(slices.Values(q.Customers)))
	switch {
	case len(q.Subjects) > 0:
		return h.subjectScopes(by, q)
	case len(customers) > 0:
	case slices.Contains(q.GroupBy, byCustomer):
		if customers, err = h.allCustomers(by); err != nil {
			return nil, err
		}
	default:
		return []scope{{}}, nil
	}
	for _, text := range customers {
		id, err := nhi.ParseID(text)
		if err != nil {
			return nil, fmt.Errorf("filterCustomerId %.64q is not a valid customer ID", text)
		}
		accounts, err := h.customerAccounts(by, id, nil)
		if err != nil {
			return nil, err
		}
		scopes = append(scopes, scope{customer: id.String(), accounts: accounts})
	}
	return scopes, nil
}

func (h *handler) allCustomers(by *reader) (ids []string, err error) {
	page, err := cretov1.NewCustomerServiceClient(h.Conn).ListCustomers(by.ctx, &cretov1.ListCustomersRequest{Tenant: by.tenant[:], PageSize: maxSubjects + 1})
	if err != nil {
		return nil, err
	}
	if len(page.GetCustomers()) > maxSubjects {
		return nil, fmt.Errorf("grouping by %s covers at most %d customers; select them with filterCustomerId", byCustomer, maxSubjects)
	}
	for _, c := range page.GetCustomers() {
		ids = append(ids, nhi.ID(c.GetId()).String())
	}
	return ids, nil
}

func (h *handler) subjectScopes(by *reader, q *meterQuestion) (scopes []scope, err error) {
	for _, subject := range slices.Compact(slices.Sorted(slices.Values(q.Subjects))) {
		s, err := h.subjectScope(by, subject)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(q.GroupBy, byCustomer) {
			s.customer = ""
		}
		if len(s.accounts) > 0 { // otherwise the subject has no usage
			s.subject = &subject
			scopes = append(scopes, s)
		}
	}
	return scopes, nil
}

// subjectScope returns the accounts that were charged for a subject's events.
func (h *handler) subjectScope(by *reader, subject string) (scope, error) {
	if id, err := nhi.ParseID(subject); err == nil { // as POST /openmeter/api/v1/events takes it
		return scope{accounts: [][]byte{id[:]}}, nil
	}
	external := kind.External(by.tenant, kind.ExternalCustomer, subject)
	customers := cretov1.NewCustomerServiceClient(h.Conn)
	payer, err := customers.ResolvePayer(by.ctx, &cretov1.ResolvePayerRequest{
		Tenant: by.tenant[:], Of: &cretov1.ResolvePayerRequest_ExternalCustomerId{ExternalCustomerId: subject},
	})
	if err == nil {
		id := nhi.ID(payer.GetCustomer())
		held, err := h.customerAccounts(by, id, external[:])
		return scope{customer: id.String(), accounts: append(held, payer.GetAccount())}, err
	}
	if !isNotFound(err) {
		return scope{}, err
	}
	page, err := customers.ListUnassigned(by.ctx, &cretov1.ListUnassignedRequest{Tenant: by.tenant[:], ExternalId: external[:]})
	if err != nil || len(page.GetIds()) == 0 {
		return scope{}, err
	}
	return scope{accounts: [][]byte{page.GetIds()[0].GetAccount()}}, nil
}

// customerAccounts returns the accounts that a customer pays for. Given the digest of an external
// ID, it returns only the accounts that hold that ID's usage from before it was mapped.
func (h *handler) customerAccounts(by *reader, id nhi.ID, external []byte) (accounts [][]byte, err error) {
	r, err := cretov1.NewCustomerServiceClient(h.Conn).GetCustomer(by.ctx, &cretov1.GetCustomerRequest{Tenant: by.tenant[:], Id: id[:]})
	if err != nil {
		return nil, err
	}
	if external == nil {
		accounts = append(accounts, r.GetCustomer().GetAccount())
	}
	for _, held := range r.GetHeld() {
		if external == nil || bytes.Equal(held.GetExternalId(), external) {
			accounts = append(accounts, held.GetAccount())
		}
	}
	return accounts, nil
}
