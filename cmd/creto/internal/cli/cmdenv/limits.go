package cmdenv

import (
	"context"
	"errors"

	"github.com/creto-systems/creto/internal/metering/customeraccount"
	"github.com/creto-systems/creto/internal/metering/limits"
	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// ResolveOrNewAccount is ResolveAccount that also accepts WORKLOAD/customer:ID for a customer who has no
// account yet. The caller then creates it.
func (env *Env) ResolveOrNewAccount(ctx context.Context, text string) (account customeraccount.Account, _ error) {
	id, err := env.ResolveAccount(ctx, text)
	workload, name, isCustomer := customeraccount.Split(text)
	if _, unknown := errors.AsType[*names.NotFoundError](err); !unknown || !isCustomer {
		return customeraccount.Account{ID: id, Exists: true}, err
	}
	parent, err := env.ResolveAccount(ctx, workload)
	if err != nil {
		return account, err
	}
	err = env.TenantCall(ctx, func(ctx context.Context, client *creto.Client, tenant []byte) (err error) {
		account, err = customeraccount.Find(ctx, client, nhi.ID(tenant), parent, name)
		return err
	})
	return account, err
}

// ResolveLimit returns the stored integer of a limit in a flag, and prints the warnings about it.
func (env *Env) ResolveLimit(ctx context.Context, client *creto.Client, tenant nhi.ID, meter string, a limits.Amount) (uint64, error) {
	n, err := limits.Resolve(ctx, client, tenant, meter, a, func(warning string) {
		if !env.Settings.Quiet {
			env.Infof("warning: %s", warning)
		}
	})
	if _, invalid := errors.AsType[*limits.AmountError](err); invalid {
		return 0, UsageError(err)
	}
	return n, err
}
