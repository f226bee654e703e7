package identity

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight/approvers"
	"github.com/creto-systems/creto/server"
)

func parseRoles(names []string) ([]roles.Role, error) {
	list, err := approvers.ParseRoles(names)
	if err != nil {
		return nil, exit.UsageError(err)
	}
	return list, nil
}

// roleRow is one method of the API, or one flag of requests. JSON names are a contract.
type roleRow struct {
	Method  string   `json:"method"`
	Action  string   `json:"action"`
	Cluster []string `json:"cluster"`
	System  []string `json:"system_log"`
	Tenant  []string `json:"tenant"`
}

func (r roleRow) QuietID() string { return r.Method }

// NewRoleCmd returns the "role" command group.
func NewRoleCmd(env *cmdenv.Env) *cobra.Command {
	var cluster, none bool
	var remove []string
	var guard signing.AdminGuard
	set := &cobra.Command{
		Use: "set IDENTITY ROLE...", Short: "Set an identity's roles",
		Long: `Set an identity's roles. Until you set them, an identity has the default roles for its type.
Name all roles, or pass --remove, which keeps those that you do not name. A list that adds one
granted role and omits another is refused.

Tenant roles are tenant-admin, security, billing, developer, approver, auditor, finance,
investigator, agent, member and registrar. Sign as the tenant's authority or a tenant-admin (--as).

A registrar's key replaces the authority's in daily work: it creates, suspends and renews people
and agents. Only the authority can appoint a registrar or change a registrar's roles.

Cluster roles (--cluster) are operator, security and auditor. Give the admin's ID, and sign as an
admin with the security role. Admins cannot remove their own security role.`,
		Example: "  creto role set ada billing auditor --as acme/authority.key\n  creto role set ADMIN_ID auditor --cluster --as admin.key\n  creto role set ada finance --remove billing\n  creto role set bot --none",
		Args:    cmdenv.MinOneArg("IDENTITY"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := cmdenv.ParseID("admin", args[0])
			if !cluster {
				id, err = env.ResolveIdentity(c.Context(), args[0])
			}
			if err != nil {
				return err
			}
			list, err := parseRoles(args[1:])
			if err != nil {
				return err
			}
			if none != (len(list)+len(remove) == 0) {
				return exit.UsageError(errors.New("give either one or more roles or --none"), "`creto role set --help` lists the roles")
			}
			if _, err := roles.Check(list, cluster); err != nil {
				return exit.UsageError(fmt.Errorf("cannot grant %s here", roles.SetOf(list...)),
					"cluster roles (--cluster) are operator, security and auditor; a tenant has every role except operator")
			}
			by, defaults := signing.ByAuthority, roles.SetOf(roles.Developer, roles.Approver, roles.Member, roles.Agent)
			if cluster {
				by, defaults = signing.ByAdmin, roles.SetOf(roles.Operator, roles.Security)
			}
			return signing.Act(c.Context(), env, by, func(ctx context.Context, w *signing.Actor) error {
				before := lookUp(ctx, w, id)
				next, err := cmdenv.Regrant(before.GetRoles(), args[1:], remove, cmdenv.Map(defaults.Roles(), roles.Role.String)...)
				if err != nil {
					return err
				}
				if list, err = parseRoles(next); err != nil {
					return err
				}
				if hasRole(before, roles.TenantAdmin) && !slices.Contains(list, roles.TenantAdmin) {
					if err := guard.Check(ctx, w, id); err != nil {
						return err
					}
				}
				body, err := (&ledger.RoleSetBody{ID: id, Roles: list}).Encode()
				if err != nil {
					return exit.UsageError(err)
				}
				r, err := w.Do(ctx, ledger.KindRoleSet, body)
				if err != nil {
					return err
				}
				if lost := without(before.GetRoles(), next); len(lost) > 0 {
					env.Infof("removed roles: %s", strings.Join(lost, ", "))
				}
				switch was, is := hasRole(before, roles.Registrar), slices.Contains(list, roles.Registrar); {
				case was && !is:
					noteFormerRegistrar(env, id)
				case is && !was && !env.Settings.Quiet:
					env.Infof("next: give the registrar a connection with `creto token create --identity %s --out FILE`", shellword.Quote(args[0]))
				}
				return env.PrintObject(signing.SubmittedOf(r))
			})
		},
	}
	set.Flags().BoolVar(&cluster, "cluster", false, "set an admin's cluster roles")
	set.Flags().BoolVar(&none, "none", false, "remove all roles")
	set.Flags().StringArrayVar(&remove, "remove", nil, "`ROLE` to remove (repeatable)")
	guard.AddFlag(set)
	var text bool
	show := &cobra.Command{
		Use: "show", Short: "List the roles that can call each API method",
		Long: `List each API method, its action, and the roles that can call it on the cluster, the system log and
a tenant. The agent role is always limited to the caller's own data.

The rules are built into this binary, so the command does not contact a cluster.`,
		Example:     "  creto role show\n  creto role show -o json\n  creto role show --cedar",
		Args:        cmdenv.NoArgs,
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(*cobra.Command, []string) error {
			if text {
				_, err := fmt.Fprint(env.Stdout(), roles.Text())
				return err
			}
			rules, err := server.Rules()
			if err != nil {
				return err
			}
			var rows []roleRow
			for _, r := range rules {
				rows = append(rows, roleRowOf(r))
			}
			return cmdenv.PrintList(env, rows)
		},
	}
	show.Flags().BoolVar(&text, "cedar", false, "print the built-in Cedar policies")
	return cmdenv.Group("role", "Manage API roles", "", set, show)
}

// without returns the names of a list that are not in another one.
func without(list, others []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(name string) bool { return slices.Contains(others, name) })
}

func roleRowOf(r server.Rule) roleRow {
	row := roleRow{Method: strings.TrimPrefix(r.Method, "/creto.v1."), Action: string(r.Action)}
	for _, x := range []struct {
		on roles.Resource
		to *[]string
	}{{roles.Cluster, &row.Cluster}, {roles.System, &row.System}, {roles.Tenant, &row.Tenant}} {
		*x.to = []string{}
		if r.Open[x.on] {
			*x.to = []string{"anybody"}
			continue
		}
		for _, role := range r.Roles[x.on] {
			*x.to = append(*x.to, role.String())
		}
	}
	return row
}
