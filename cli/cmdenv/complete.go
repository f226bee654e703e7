package cmdenv

import (
	"context"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Periods are the values of --period, with examples of rolling ones.
var Periods = []string{"hour", "day", "week", "month", "total", "24h", "7d"}

// OneOf completes a flag that takes one of a few words.
func OneOf(c *cobra.Command, flag string, values ...string) {
	if err := c.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)); err != nil {
		panic(err) // there is no such flag
	}
}

// completionTimeout bounds what a shell waits for.
const completionTimeout = 2 * time.Second

// CompleteFirst completes the first argument with ids that the cluster knows. Whatever goes wrong completes nothing: a shell
// has no place for errors.
func (env *Env) CompleteFirst(c *cobra.Command, fetch func(ctx context.Context, cl *creto.Client, tenant []byte) ([]cobra.Completion, error)) *cobra.Command {
	c.ValidArgsFunction = func(c *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 || env.Settings.Resolve(c, env.Getenv) != nil || env.Settings.Tenant.IsZero() {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(c.Context(), completionTimeout)
		defer cancel()
		var out []cobra.Completion
		_ = env.CallUnbounded(ctx, func(ctx context.Context, cl *creto.Client) (err error) {
			out, err = fetch(ctx, cl, env.Settings.Tenant[:])
			return err
		})
		return out, cobra.ShellCompDirectiveNoFileComp
	}
	return c
}

func CompleteIdentities(ctx context.Context, cl *creto.Client, tenant []byte) ([]cobra.Completion, error) {
	r, err := cretov1.NewIdentityServiceClient(cl).ListIdentities(ctx, &cretov1.ListIdentitiesRequest{Tenant: tenant, PageSize: 100})
	if err != nil {
		return nil, err
	}
	return Map(r.GetIdentities(), func(p *cretov1.Identity) cobra.Completion {
		return cobra.CompletionWithDesc(IDOf(p.GetId()), p.GetType()+", "+p.GetStatus())
	}), nil
}

func CompleteAccounts(ctx context.Context, cl *creto.Client, tenant []byte) ([]cobra.Completion, error) {
	r, err := cretov1.NewMeterServiceClient(cl).ListAccounts(ctx, &cretov1.ListAccountsRequest{Tenant: tenant, PageSize: 100})
	if err != nil {
		return nil, err
	}
	return Map(r.GetAccounts(), func(p *cretov1.Account) cobra.Completion {
		return cobra.CompletionWithDesc(IDOf(p.GetId()), p.GetType())
	}), nil
}

// CompleteApprovals lists requests in one state; "" is any.
func CompleteApprovals(state string) func(ctx context.Context, cl *creto.Client, tenant []byte) ([]cobra.Completion, error) {
	return func(ctx context.Context, cl *creto.Client, tenant []byte) ([]cobra.Completion, error) {
		r, err := cretov1.NewOversightServiceClient(cl).ListApprovals(ctx, &cretov1.ListApprovalsRequest{Tenant: tenant, State: state, PageSize: 50})
		if err != nil {
			return nil, err
		}
		return Map(r.GetApprovals(), func(p *cretov1.Approval) cobra.Completion {
			return cobra.CompletionWithDesc(strconv.FormatUint(p.GetRequestId(), 10), p.GetOperation()+" "+p.GetResource()+", "+p.GetState())
		}), nil
	}
}

func CompleteSandboxes(ctx context.Context, cl *creto.Client, tenant []byte) ([]cobra.Completion, error) {
	r, err := cretov1.NewSandboxServiceClient(cl).ListSandboxes(ctx, &cretov1.ListSandboxesRequest{Tenant: tenant, PageSize: 50})
	if err != nil {
		return nil, err
	}
	return Map(r.GetSandboxes(), func(p *cretov1.Sandbox) cobra.Completion {
		return cobra.CompletionWithDesc(strconv.FormatUint(p.GetClaim(), 10), p.GetTemplate()+", "+p.GetState())
	}), nil
}
