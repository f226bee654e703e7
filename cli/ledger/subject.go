package ledger

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/customeraccount"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// resolveSubject is findSubject, and also finds a workload's customer whose name was erased.
func resolveSubject(ctx context.Context, env *cmdenv.Env, text string) (nhi.ID, error) {
	id, err := findSubject(ctx, env, text)
	if !errors.Is(err, errUnknownSubject) || !strings.Contains(text, "/"+subaccount.Prefix) {
		return id, err
	}
	account, findErr := customeraccount.Resolve(ctx, env, strings.TrimPrefix(text, "account:"))
	if findErr == nil && !account.Exists {
		return id, err
	}
	return account.ID, findErr
}

// errUnknownSubject matches the error of findSubject for a name that nothing has.
var errUnknownSubject = errors.New("not an id or a known name")

// findSubject returns the identity, account or customer that an ID, NAME or KIND:NAME refers to.
// customer:NAME can also be the account of a workload's customer. Erasure cannot be undone, so the
// name must be unique, even among revoked identities.
func findSubject(ctx context.Context, env *cmdenv.Env, text string) (nhi.ID, error) {
	kinds := []names.Kind{names.Identity, names.Account, names.Customer}
	if kind, name, ok := strings.Cut(text, ":"); ok && slices.Contains(kinds, names.Kind(kind)) {
		kinds, text = []names.Kind{names.Kind(kind)}, name
	}
	var accounts []names.Entry
	if kinds[0] == names.Customer {
		// A caller who cannot read the names of accounts can still erase a billing customer.
		accounts, _ = env.SubjectsNamed(ctx, names.Account, subaccount.Prefix+text)
	}
	if id, err := nhi.ParseID(text); err == nil && len(accounts) == 0 {
		return id, nil
	}
	matches := make(map[names.Kind][]names.Entry)
	for _, kind := range kinds {
		var err error
		if matches[kind], err = env.SubjectsNamed(ctx, kind, text); err != nil {
			return nhi.ID{}, fmt.Errorf("subject %q is not an id, and looking up %s names failed: %w", text, kind, err)
		}
	}
	var own []nhi.ID // accounts that are erased with another match
	for _, e := range matches[names.Identity] {
		own = append(own, accountOfAgent(ctx, env, e.ID))
	}
	for _, e := range matches[names.Customer] {
		own = append(own, accountOfCustomer(ctx, env, e.ID))
	}
	isOwn := func(e names.Entry) bool { return slices.Contains(own, e.ID) }
	matches[names.Account], accounts = slices.DeleteFunc(matches[names.Account], isOwn), slices.DeleteFunc(accounts, isOwn)

	var id nhi.ID
	var candidates []string
	for _, kind := range kinds {
		for _, e := range matches[kind] {
			id, candidates = e.ID, append(candidates, fmt.Sprintf("candidate: %s:%s", kind, e))
		}
	}
	for _, e := range accounts {
		id, candidates = e.ID, append(candidates, fmt.Sprintf("candidate: %s:%s", names.Account, e))
	}
	switch len(candidates) {
	case 0:
		if slices.Contains(kinds, names.Customer) {
			if id := subjectOfExternalID(ctx, env, text); !id.IsZero() {
				return id, nil
			}
		}
		hints := []string{"see `creto identity list`, `creto account list` or `creto customer list`"}
		if kinds[0] == names.Customer {
			hints = append(hints, "if the name of a workload's customer was erased, write WORKLOAD/"+subaccount.Prefix+text)
		}
		return nhi.ID{}, exit.LocalError(fmt.Errorf("subject %q is %w", text, errUnknownSubject), hints...)
	case 1:
		return id, nil
	}
	return nhi.ID{}, exit.LocalError(fmt.Errorf("subject name %q is ambiguous: %d matches", text, len(candidates)), candidates...)
}

// subjectOfExternalID returns the customer with an external ID, or the account that holds the usage of
// an unassigned one. It is zero if there is neither, or the caller cannot read them.
func subjectOfExternalID(ctx context.Context, env *cmdenv.Env, external string) (id nhi.ID) {
	_ = env.TenantCall(ctx, func(ctx context.Context, client *creto.Client, tenant []byte) error {
		customers := cretov1.NewCustomerServiceClient(client)
		payer, err := customers.ResolvePayer(ctx, &cretov1.ResolvePayerRequest{
			Tenant: tenant, Of: &cretov1.ResolvePayerRequest_ExternalCustomerId{ExternalCustomerId: external},
		})
		if id = names.ToID(payer.GetCustomer()); !creto.NotFound(err) {
			return err
		}
		digest := meterkind.External(nhi.ID(tenant), meterkind.ExternalCustomer, external)
		unassigned, err := customers.ListUnassigned(ctx, &cretov1.ListUnassignedRequest{Tenant: tenant, ExternalId: digest[:]})
		if ids := unassigned.GetIds(); len(ids) == 1 {
			id = names.ToID(ids[0].GetAccount())
		}
		return err
	})
	return id
}

// describe returns an identity or an account. It is empty if the ID is of another kind.
func describe(ctx context.Context, env *cmdenv.Env, kind names.Kind, id nhi.ID) (e names.Entry, _ error) {
	err := env.TenantCall(ctx, func(ctx context.Context, client *creto.Client, tenant []byte) error {
		d, err := names.Describe(ctx, client, nhi.ID(tenant), kind, []nhi.ID{id})
		if err == nil {
			e, _ = d.Get(id)
		}
		return err
	})
	return e, err
}

// accountOfAgent returns the account that has an agent's name. Only the name ties them together, so
// the result is zero if another identity or agent's account has it too, or the caller cannot read it.
func accountOfAgent(ctx context.Context, env *cmdenv.Env, id nhi.ID) nhi.ID {
	agent, _ := describe(ctx, env, names.Identity, id)
	if agent.Type != registry.Agent.String() || agent.Name == "" {
		return nhi.ID{}
	}
	namesakes, _ := env.SubjectsNamed(ctx, names.Identity, agent.Name)
	accounts, _ := env.SubjectsNamed(ctx, names.Account, agent.Name)
	accounts = slices.DeleteFunc(accounts, func(e names.Entry) bool { return e.Type != agents.AccountType })
	if len(namesakes) != 1 || len(accounts) != 1 {
		return nhi.ID{}
	}
	return accounts[0].ID
}

// accountOfCustomer is zero for an ID that is no billing customer's, or that the caller cannot read.
func accountOfCustomer(ctx context.Context, env *cmdenv.Env, customer nhi.ID) (account nhi.ID) {
	_ = env.TenantCall(ctx, func(ctx context.Context, client *creto.Client, tenant []byte) error {
		r, err := cretov1.NewCustomerServiceClient(client).GetCustomer(ctx, &cretov1.GetCustomerRequest{Tenant: tenant, Id: customer[:]})
		account = names.ToID(r.GetCustomer().GetAccount())
		return err
	})
	return account
}
