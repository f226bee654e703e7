package ledger

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

func newEraseSubjectCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "subject SUBJECT", Short: "Erase the personal data of a human, agent, account or customer",
		Long: `Erase the addenda of all existing events that the subject signed, that were signed under a
delegation chain starting at it, that were charged to it, or that registered it. This includes
the arguments of tool calls, and approvers' suggestions for them. Mentions in other events are not
found; erase those leaves individually.

The subject is a name or an ID. If a name is ambiguous, write identity:NAME, account:NAME or
customer:NAME.

For a workload's customer, write customer:ID. The command then also erases the requests that were
made for that customer, and says what it cannot find or erase. The account stays open without a
name, and later usage under the ID is charged to it; creto account close refuses that usage.
Commands then find the account as WORKLOAD/customer:ID.

Requires the tenant's authority key (--as), or an admin's login under the rule of two admins.
Erasure runs in the background; see creto erase status.`,
		Example: "  creto erase subject ada --as acme/authority.key\n  creto erase subject account:research --as acme/authority.key\n" +
			"  creto erase subject customer:cus_81",
		Args: cmdenv.ExactArgs("SUBJECT"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolveSubject(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			if isCustomerAccount(c.Context(), env, id) {
				return eraseCustomer(c.Context(), env, id)
			}
			if account := accountOfCustomer(c.Context(), env, id); !account.IsZero() {
				env.Infof("The customer's account keeps its own name. To erase that too, run `creto erase subject %s`.", account)
			}
			return erase(c.Context(), env, ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: id})
		},
	}
}

// isCustomerAccount is false for a caller who cannot read accounts, and can still erase one by its ID.
func isCustomerAccount(ctx context.Context, env *cmdenv.Env, id nhi.ID) bool {
	var account names.Entry
	err := env.TenantCall(ctx, func(ctx context.Context, client *creto.Client, tenant []byte) error {
		d, err := names.Describe(ctx, client, nhi.ID(tenant), names.Account, []nhi.ID{id})
		if err == nil {
			account, _ = d.Get(id)
		}
		return err
	})
	if err != nil && !env.Settings.Tenant.IsZero() {
		env.Infof("warning: if the subject is a workload's customer, its requests stay, because its account cannot be read: %s", cmdenv.Explain(err).Text())
	}
	return account.Type == subaccount.AccountType
}

// erasedCustomerView is the erasure of a workload's customer. JSON names are a contract.
type erasedCustomerView struct {
	erasingView
	Requests  []cmdenv.Count `json:"erased_requests"`
	Permanent []cmdenv.Count `json:"permanent_requests"`
}

// eraseCustomer erases the account last, so that its name still finds it after a failure.
func eraseCustomer(ctx context.Context, env *cmdenv.Env, account nhi.ID) error {
	view, err := findCustomerRequests(ctx, env, account)
	if err != nil {
		return err
	}
	return signing.ActUnbounded(ctx, env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
		var last *creto.Result
		submit := func(kind string, body erasureBody) (err error) {
			ctx, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
			defer cancel()
			last, err = sendErasure(ctx, w, kind, body)
			return err
		}
		if err := checkNoHold(ctx, env, w); err != nil {
			return err
		}
		err := w.Together(func() error {
			for _, request := range view.Requests {
				if err := submit(registry.KindErase, &registry.EraseBody{Index: uint64(request)}); err != nil {
					return err
				}
			}
			return submit(ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: account})
		})
		if err != nil {
			return err
		}
		if view.erasingView, err = erasingOf(last); err != nil {
			return err
		}
		return env.PrintObject(view)
	})
}

// findCustomerRequests says what the erasure will not reach, before anybody confirms it.
func findCustomerRequests(ctx context.Context, env *cmdenv.Env, account nhi.ID) (erasedCustomerView, error) {
	view := erasedCustomerView{Requests: []cmdenv.Count{}, Permanent: []cmdenv.Count{}}
	count := func(index uint64) cmdenv.Count { return cmdenv.Count(index) }
	err := env.CallUnbounded(ctx, func(ctx context.Context, client *creto.Client) error {
		req := &cretov1.FindCustomerRequestsRequest{Tenant: env.Settings.Tenant[:], Account: account[:]}
		for {
			call, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
			r, err := cretov1.NewErasureServiceClient(client).FindCustomerRequests(call, req)
			cancel()
			if err != nil {
				return err
			}
			view.Requests = append(view.Requests, cmdenv.Map(r.GetRequests(), count)...)
			view.Permanent = append(view.Permanent, cmdenv.Map(r.GetPermanent(), count)...)
			for _, sentence := range r.GetNotSearched() {
				env.Infof("%s", sentence)
			}
			if req.FromIndex = r.GetNextIndex(); req.FromIndex == 0 {
				return nil
			}
		}
	})
	switch status.Code(err) {
	case codes.OK:
		env.Infof("Requests to erase with the account: %d. To erase another, run `creto erase request ID`.", len(view.Requests))
	case codes.PermissionDenied:
		env.Infof("warning: the customer's requests stay, because only a tenant admin can search them; repeat this as one, with WORKLOAD/customer:ID")
	default:
		return view, fmt.Errorf("search the customer's requests: %w", err)
	}
	if len(view.Permanent) > 0 {
		env.Infof("warning: the log has the parameters or resource of the requests %v; only `creto retention set approvals=DAYS` removes them", view.Permanent)
	}
	env.Infof("The account stays open, with its limits and totals but without a name. If the workload uses the ID again, it charges the same account, "+
		"and its new requests are not erased. To refuse that usage, run `creto account close %s`.", account)
	env.Infof("From now on, commands find the account only by that ID or as WORKLOAD/%sID.", subaccount.Prefix)
	return view, nil
}
