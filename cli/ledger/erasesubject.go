package ledger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

func newEraseSubjectCmd(env *cmdenv.Env) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "subject SUBJECT", Short: "Erase the personal data of a human, agent, account or customer",
		Long: `Erase the data that is about a subject, whoever signed it. What the subject set up, issued or
decided for others stays. The command first lists what it will erase and what stays in the signed log.

A person includes their personal agent and their agents' tool calls. An agent includes its account.
A customer includes its accounts, external IDs, stored events, invoices and requests.

The subject is a name, an ID or a customer's external ID. If a name is ambiguous, write identity:NAME,
account:NAME or customer:NAME. For a workload's customer, write customer:ID, or WORKLOAD/customer:ID
once its name is erased. Data that arrives later needs another erasure.

Requires the tenant's authority key (--as), or an admin's login under the rule of two admins.
With a key, it asks for confirmation at a terminal. Erasure runs in the background; see
creto erase status.`,
		Example: "  creto erase subject ada --as acme/authority.key\n  creto erase subject account:research --as acme/authority.key\n" +
			"  creto erase subject customer:cus_81",
		Args: cmdenv.ExactArgs("SUBJECT"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolveSubject(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			e, err := prepareErasure(c.Context(), env, id)
			if err == nil && !yes {
				err = confirmErasure(c.Context(), env)
			}
			if err != nil {
				return err
			}
			return e.submit(c.Context(), env)
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation at a terminal")
	return c
}

// subjectErasure has the events that erase one subject.
type subjectErasure struct {
	subjects []nhi.ID            // the named one is last, so that its name still finds it after a failure
	customer *erasedCustomerView // nil for other subjects
}

// erasedCustomerView is the erasure of a customer. JSON names are a contract.
type erasedCustomerView struct {
	erasingView
	Requests  []cmdenv.Count `json:"erased_requests"`
	Permanent []cmdenv.Count `json:"permanent_requests"`
}

// prepareErasure prints what the erasure will take and leave, before anybody confirms it.
func prepareErasure(ctx context.Context, env *cmdenv.Env, id nhi.ID) (*subjectErasure, error) {
	e := &subjectErasure{subjects: []nhi.ID{id}}
	if account := accountOfAgent(ctx, env, id); !account.IsZero() {
		e.subjects = []nhi.ID{account, id}
	}
	if err := e.printPlan(ctx, env); err != nil {
		return nil, err
	}
	account, err := describe(ctx, env, names.Account, cmp.Or(accountOfCustomer(ctx, env, id), id))
	if err != nil && !env.Settings.Tenant.IsZero() {
		env.Infof("warning: if the subject is a customer, the requests that only name it stay, because its account cannot be read: %s", cmdenv.Explain(err).Text())
	}
	isWorkloads := account.Type == subaccount.AccountType
	isBilled := !account.ID.IsZero() && account.ID != id && account.ID != env.Settings.Tenant
	if !isWorkloads && !isBilled {
		return e, nil
	}
	view, err := findCustomerRequests(ctx, env, account.ID)
	if err != nil {
		return nil, err
	}
	e.customer = &view
	env.Infof("The account stays open, with its limits and totals but without a name. If the customer's ID is used again, it charges the same account, "+
		"and its new data is not erased. `creto account close %s` refuses new calls, but events that report past usage are still stored and billed, so stop sending them.", account.ID)
	if isWorkloads {
		env.Infof("From now on, commands find the account only by that ID or as WORKLOAD/%sID.", subaccount.Prefix)
	}
	return e, nil
}

func (e *subjectErasure) printPlan(ctx context.Context, env *cmdenv.Env) error {
	if env.Settings.Tenant.IsZero() { // only the key names the tenant
		env.Infof("warning: what the erasure takes is not listed, because no tenant is set")
		return nil
	}
	var erased, kept []string
	for _, id := range slices.Backward(e.subjects) {
		var plan *cretov1.PlanErasureResponse
		err := env.TenantCall(ctx, func(ctx context.Context, client *creto.Client, tenant []byte) (err error) {
			plan, err = cretov1.NewErasureServiceClient(client).PlanErasure(ctx, &cretov1.PlanErasureRequest{Tenant: tenant, Subject: id[:]})
			return err
		})
		if status.Code(err) == codes.PermissionDenied {
			env.Infof("warning: what the erasure takes is not listed, because your token cannot read personal data")
			return nil
		} else if err != nil {
			return err
		}
		for _, line := range plan.GetErased() {
			if id != e.subjects[len(e.subjects)-1] {
				line += " (the agent's account)"
			}
			erased = append(erased, line)
		}
		kept = append(kept, slices.DeleteFunc(plan.GetKept(), func(line string) bool { return slices.Contains(kept, line) })...)
	}
	for _, list := range []struct {
		title string
		lines []string
	}{{"Will be erased:", erased}, {"Will be kept:", kept}} {
		env.Infof("%s", list.title)
		for _, line := range list.lines {
			env.Infof("  %s", line)
		}
	}
	return nil
}

// confirmErasure asks at a terminal, unless a passkey will confirm.
func confirmErasure(ctx context.Context, env *cmdenv.Env) error {
	in, ok := env.In.(*os.File)
	if !ok || !cmdenv.IsTerminal(in) || signing.SendsRequests(&env.Settings, signing.ByAuthority) {
		return nil
	}
	answer, err := env.Ask(ctx, in, `Erase this data permanently? Type "yes": `, false)
	if err == nil && strings.TrimSpace(answer) != "yes" {
		err = exit.LocalError(errors.New("nothing was erased"))
	}
	return err
}

func (e *subjectErasure) submit(ctx context.Context, env *cmdenv.Env) error {
	return signing.ActUnbounded(ctx, env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
		var last *creto.Result
		send := func(kind string, body erasureBody) (err error) {
			ctx, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
			defer cancel()
			last, err = sendErasure(ctx, w, kind, body)
			return err
		}
		if err := checkNoHold(ctx, env, w); err != nil {
			return err
		}
		err := w.Together(func() error {
			for _, request := range cmp.Or(e.customer, new(erasedCustomerView)).Requests {
				if err := send(registry.KindErase, &registry.EraseBody{Index: uint64(request)}); err != nil {
					return err
				}
			}
			for _, subject := range e.subjects {
				if err := send(ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: subject}); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		view, err := erasingOf(last)
		switch {
		case err != nil:
			return err
		case e.customer == nil:
			return env.PrintObject(view)
		}
		e.customer.erasingView = view
		return env.PrintObject(*e.customer)
	})
}

// findCustomerRequests finds the requests that name a customer in their arguments, which Apply cannot read.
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
		return view, exit.LocalError(errors.New("your token cannot read personal data, so the customer's requests cannot be found"),
			"pass a tenant admin's token with --token-file")
	default:
		return view, fmt.Errorf("search the customer's requests: %w", err)
	}
	if len(view.Permanent) > 0 {
		env.Infof("warning: the log has the parameters or resource of the requests %v; only `creto retention set approvals=DAYS` removes them", view.Permanent)
	}
	return view, nil
}
