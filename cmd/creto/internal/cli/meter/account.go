package meter

import (
	"cmp"
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type accountView struct {
	ID     string       `json:"id"`
	Name   string       `json:"name,omitempty"`
	Parent string       `json:"parent,omitempty"`
	Type   string       `json:"type"`
	Depth  uint32       `json:"depth"`
	Index  cmdenv.Count `json:"index"`
	Closed cmdenv.Count `json:"closed_index,omitempty"`
}

func (v accountView) QuietID() string { return v.ID }

type accountCreated struct {
	ID     string       `json:"id"`
	Parent string       `json:"parent"`
	Type   string       `json:"type"`
	Index  cmdenv.Count `json:"index"`
}

func (v accountCreated) QuietID() string { return v.ID }

func NewAccountCmd(env *cmdenv.Env) *cobra.Command {
	var parent, typ, name string
	create := &cobra.Command{
		Use: "create", Short: "Make an account below another one",
		Long:    "Make an account below another one. The tenant's own id is its root account.\n\nSigned by the tenant's authority (--as), or under a link that allows quota.account on the parent.",
		Example: "  creto account create --type team --name Search\n  creto account create --type project --parent ACCOUNT -q",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			b := kind.AccountBody{Type: typ}
			var opts []creto.EventOption
			if parent != "" {
				p, err := cmdenv.ParseID("--parent", parent)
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
			body, err := b.Encode()
			if err != nil {
				return cmdenv.UsageError(err)
			}
			return env.Act(c.Context(), cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error {
				r, err := w.Do(ctx, kind.Account, body, append(opts, cmdenv.NameAddendum(name)...)...)
				if err != nil {
					return err
				}
				return env.PrintObject(accountCreated{b.ID.String(), cmp.Or(parent, w.Tenant().String()), typ, cmdenv.Count(r.Index)})
			})
		},
	}
	f := create.Flags()
	f.StringVar(&parent, "parent", "", "account above it (default: the tenant's root account)")
	f.StringVar(&typ, "type", "team", "what it stands for: org, team, project, agent, run, …")
	f.StringVar(&name, "name", "", "what it is called; kept erasable, beside the log")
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
	lst.Flags().Uint32Var(&limit, "limit", 0, "at most this many (default: all)")
	return cmdenv.Group("account", "The tree of accounts that usage is charged to", "", create, lst, env.CompleteFirst(newAccountMoveCmd(env), cmdenv.CompleteAccounts),
		env.CompleteFirst(newAccountCloseCmd(env), cmdenv.CompleteAccounts), env.CompleteFirst(newAccountReopenCmd(env), cmdenv.CompleteAccounts))
}

func newAccountMoveCmd(env *cmdenv.Env) *cobra.Command {
	var to string
	c := &cobra.Command{
		Use: "move ACCOUNT", Short: "Put an account, with all that is below it, below another one",
		Long: `Put an account, with all that is below it, below another one. What was used, and the leases that were granted, stay charged where they
were; what is asked from now on is held against the quotas above the new place.

Signed by the tenant's authority (--as), or under a link that allows quota.account.move on both parents.`,
		Example: "  creto account move ACCOUNT --to PARENT",
		Args:    cmdenv.ExactArgs("ACCOUNT"),
		RunE: func(c *cobra.Command, args []string) error {
			b := kind.MoveAccountBody{}
			var err error
			if b.Account, err = cmdenv.ParseID("account", args[0]); err != nil {
				return err
			}
			if to == "" {
				return cmdenv.UsageError(errors.New("no parent"), "name the account above it with --to; the tenant's own id is the root")
			}
			if b.Parent, err = cmdenv.ParseID("--to", to); err != nil {
				return err
			}
			body, err := b.Encode()
			if err != nil {
				return cmdenv.UsageError(err)
			}
			return env.Do(c.Context(), cmdenv.ByAuthority, kind.MoveAccount, body, creto.WithAccount(b.Parent))
		},
	}
	c.Flags().StringVar(&to, "to", "", "account above it from now on")
	return c
}

func newAccountCloseCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "close ACCOUNT", Short: "Let nothing new be spent at an account and below it",
		Long: `Let nothing new be spent, set aside or created at an account and below it. Its history stays, and what has happened is still recorded:
leases are settled and closed as ever. It can be opened again.`,
		Example: "  creto account close ACCOUNT",
		Args:    cmdenv.ExactArgs("ACCOUNT"),
		RunE:    func(c *cobra.Command, args []string) error { return closeAccount(c.Context(), env, args[0], false) },
	}
}

func newAccountReopenCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "reopen ACCOUNT", Short: "Open a closed account again",
		Example: "  creto account reopen ACCOUNT",
		Args:    cmdenv.ExactArgs("ACCOUNT"),
		RunE:    func(c *cobra.Command, args []string) error { return closeAccount(c.Context(), env, args[0], true) },
	}
}

func closeAccount(ctx context.Context, env *cmdenv.Env, account string, reopen bool) error {
	id, err := cmdenv.ParseID("account", account)
	if err != nil {
		return err
	}
	body, err := kind.CloseAccountBody{Account: id, Reopen: reopen}.Encode()
	if err != nil {
		return cmdenv.UsageError(err)
	}
	return env.Do(ctx, cmdenv.ByAuthority, kind.CloseAccount, body, creto.WithAccount(id))
}
