package meter

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type accountView struct {
	ID     string       `json:"id"`
	Name   string       `json:"name,omitempty"`
	Parent string       `json:"parent,omitempty" table:"account"`
	Type   string       `json:"type"`
	Depth  uint32       `json:"depth"`
	Index  cmdenv.Count `json:"index"`
	Closed cmdenv.Count `json:"closed_index,omitempty"`
}

func (v accountView) QuietID() string { return v.ID }

func (accountView) NameKind() names.Kind { return names.Account }

type accountCreated struct {
	ID     string       `json:"id"`
	Parent string       `json:"parent" table:"account"`
	Type   string       `json:"type"`
	Index  cmdenv.Count `json:"index"`
}

func (v accountCreated) QuietID() string { return v.ID }

// NewAccountCmd returns the "creto account" command group.
func NewAccountCmd(env *cmdenv.Env) *cobra.Command {
	var parent, typ, name string
	create := &cobra.Command{
		Use: "create", Short: "Create an account",
		Long: `Create an account under a parent account. The root account is "/"; its ID is the tenant's ID.
Below a workload, the name customer:ID creates the account that this customer's usage is charged to.

Sign as the tenant authority or a tenant admin (--as), or use a delegation that allows
quota.account on the parent.`,
		Example: `  creto account create --type team --name search
  creto account create --type project --name ranking --parent search`,
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			b := kind.AccountBody{Type: typ}
			var opts []creto.EventOption
			if parent != "" {
				p, err := env.ResolveAccount(c.Context(), parent)
				if err != nil {
					return err
				}
				b.Parent = p
				opts = append(opts, creto.WithAccount(p))
			} else {
				opts = append(opts, creto.WithAccount(nhi.ID{}))
			}
			var err error
			if b.ID, err = cmdenv.NewID(); err != nil {
				return err
			}
			customerID, isCustomer := subaccount.IDOfName(b.Parent, name)
			if isCustomer && parent != "" {
				b.ID = customerID
				if !c.Flags().Changed("type") {
					b.Type = subaccount.AccountType
				}
			}
			body, err := b.Encode()
			if err != nil {
				return exit.UsageError(err)
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				opts = append(opts, cmdenv.NameAddendum(name)...)
				r, err := w.Do(ctx, kind.Account, body, opts...)
				// A customer's first usage creates its account too.
				if outcome, _ := creto.Outcome(err); outcome == verify.OutcomeExists && b.ID == customerID {
					if a := findOpenAccount(ctx, w, b.ID, b.Parent); a != nil {
						env.Infof("warning: %s exists already, so nothing was created; the customer's usage is charged to that account", name)
						return env.PrintObject(accountCreated{b.ID.String(), b.Parent.String(), a.GetType(), cmdenv.Count(a.GetCreatedIndex())})
					}
					return &exit.Failure{Code: exit.Refused, Err: fmt.Errorf("%s exists already as the account %s", name, b.ID), Hints: []string{
						fmt.Sprintf("if it is closed, run `creto account reopen %s`", b.ID),
					}}
				}
				if err != nil {
					return err
				}
				return env.PrintObject(accountCreated{b.ID.String(), cmp.Or(b.Parent, w.Tenant()).String(), b.Type, cmdenv.Count(r.Index)})
			})
		},
	}
	f := create.Flags()
	f.StringVar(&parent, "parent", "", "parent account (default: the root account)")
	f.StringVar(&typ, "type", "team", "account type, such as org, team, project, agent or run")
	f.StringVar(&name, "name", "", "account name; stored outside the log so that it can be erased")
	var limit uint32
	lst := &cobra.Command{
		Use: "list", Short: "List the tenant's accounts", Args: cmdenv.NoArgs, Example: "  creto account list\n  creto account list -o json",
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				rpc := cretov1.NewMeterServiceClient(cl)
				return cmdenv.PrintPages(env, limit, func(size uint32, cursor string) ([]accountView, string, error) {
					r, err := rpc.ListAccounts(ctx, &cretov1.ListAccountsRequest{Tenant: tenant, PageSize: size, Cursor: cursor})
					if err != nil {
						return nil, "", err
					}
					rows := cmdenv.Map(r.GetAccounts(), func(p *cretov1.Account) accountView {
						return accountView{
							ID: cmdenv.IDOf(p.GetId()), Parent: cmdenv.IDOf(p.GetParent()), Type: p.GetType(), Depth: p.GetDepth(), Index: cmdenv.Count(p.GetCreatedIndex()),
							Closed: cmdenv.Count(p.GetClosedIndex()),
						}
					})
					return rows, r.GetNextCursor(), cmdenv.WithNames(ctx, env, cl, tenant, rows, func(v *accountView) (cmdenv.Count, *string) { return v.Index, &v.Name })
				})
			})
		},
	}
	lst.Flags().Uint32Var(&limit, "limit", 0, "maximum number of results (default: all)")
	return cmdenv.Group("account", "Manage the accounts that usage is charged to", "", create, lst, env.CompleteFirst(newAccountMoveCmd(env), cmdenv.CompleteAccounts),
		env.CompleteFirst(newAccountCloseCmd(env), cmdenv.CompleteAccounts), env.CompleteFirst(newAccountReopenCmd(env), cmdenv.CompleteAccounts))
}

func newAccountMoveCmd(env *cmdenv.Env) *cobra.Command {
	var to string
	c := &cobra.Command{
		Use: "move ACCOUNT", Short: "Move an account and its subaccounts to a new parent",
		Long: `Move an account and its subaccounts to a new parent. Past usage and existing leases stay charged
to the old parents. New requests are checked against the quotas of the new parents.
The account's raises and pending budget requests end.

Sign as the tenant authority or a tenant admin (--as), or use a delegation that allows
quota.account.move on both parents.`,
		Example: `  creto account move search/ranking --to research`,
		Args:    cmdenv.ExactArgs("ACCOUNT"),
		RunE: func(c *cobra.Command, args []string) error {
			b := kind.MoveAccountBody{}
			var err error
			if b.Account, err = env.ResolveAccount(c.Context(), args[0]); err != nil {
				return err
			}
			if to == "" {
				return exit.UsageError(errors.New("--to is required"), "pass the new parent account, or / for the root account")
			}
			if b.Parent, err = env.ResolveAccount(c.Context(), to); err != nil {
				return err
			}
			body, err := b.Encode()
			if err != nil {
				return exit.UsageError(err)
			}
			return signing.Do(c.Context(), env, signing.ByAuthority, kind.MoveAccount, body, creto.WithAccount(b.Parent))
		},
	}
	c.Flags().StringVar(&to, "to", "", "new parent account")
	return c
}

func newAccountCloseCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "close ACCOUNT", Short: "Close an account to new spending",
		Long: `Block new spending, leases and subaccounts in an account and its subaccounts. The history is
kept, and existing leases can still be settled and closed. Undo this with "creto account
reopen".`,
		Example: `  creto account close search`,
		Args:    cmdenv.ExactArgs("ACCOUNT"),
		RunE:    func(c *cobra.Command, args []string) error { return closeAccount(c.Context(), env, args[0], false) },
	}
}

func newAccountReopenCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "reopen ACCOUNT", Short: "Reopen a closed account",
		Example: `  creto account reopen search`,
		Args:    cmdenv.ExactArgs("ACCOUNT"),
		RunE:    func(c *cobra.Command, args []string) error { return closeAccount(c.Context(), env, args[0], true) },
	}
}

func closeAccount(ctx context.Context, env *cmdenv.Env, account string, reopen bool) error {
	id, err := env.ResolveAccount(ctx, account)
	if err != nil {
		return err
	}
	body, err := kind.CloseAccountBody{Account: id, Reopen: reopen}.Encode()
	if err != nil {
		return exit.UsageError(err)
	}
	return signing.Do(ctx, env, signing.ByAuthority, kind.CloseAccount, body, creto.WithAccount(id))
}

// findOpenAccount returns an account if it is open, is directly below parent, and can be read.
func findOpenAccount(ctx context.Context, w *signing.Actor, id, parent nhi.ID) *cretov1.Account {
	tenant := w.Tenant()
	req := &cretov1.ListAccountsRequest{Tenant: tenant[:], PageSize: 1000}
	for a, err := range paging.Items(ctx, cretov1.NewMeterServiceClient(w.Client).ListAccounts, req, (*cretov1.ListAccountsResponse).GetAccounts) {
		if err == nil && names.ToID(a.GetId()) == id && names.ToID(a.GetParent()) == parent && a.GetClosedIndex() == 0 {
			return a
		}
	}
	return nil
}
