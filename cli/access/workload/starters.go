package workload

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/workloadapi"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// A mapping says which person a CI user is.
type mapping struct {
	user   string
	person nhi.ID
}

// key ignores case, as GitHub and GitLab do.
func (m mapping) key() string { return strings.ToLower(m.user) }

func newStartersCmd(env *cmdenv.Env) *cobra.Command {
	var pairs []string
	var edit cmdenv.Edit
	c := &cobra.Command{
		Use: "starters NAME", Short: "Show or change which person each CI user is",
		Long: `Map CI users to people. A job can ask a second person only if its starter is known, because they cannot
approve it themselves. Map each CI user whose name is not that of their person in Creto. The map of one
binding applies to all of its agent's bindings for that issuer. Without flags, the command prints it.
A change keeps the other CI users, and is signed by the tenant's authority or a tenant admin.`,
		Example: "  creto workload starters reviewer --user octo-ben=ben --user 'dependabot[bot]=ada'\n" +
			"  creto workload starters reviewer --remove user=octo-ben",
		Args: cmdenv.ExactArgs("NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			if !edit.Gives("user") && !edit.Gives("remove") {
				return env.TenantCall(c.Context(), func(ctx context.Context, client *creto.Client, tenant []byte) error {
					_, stored, err := readStarters(ctx, client, nhi.ID(tenant), args[0])
					if err != nil {
						return err
					}
					return printMappings(env, stored)
				})
			}
			given, err := parseMappings(c.Context(), env, pairs)
			if err != nil {
				return err
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				return mapStarters(ctx, env, w, args[0], &edit, given)
			})
		},
	}
	c.Flags().StringArrayVar(&pairs, "user", nil, "CI user and their person, as `USER=PERSON`; repeatable")
	edit.AddFlag(c, "user=USER")
	return c
}

func parseMappings(ctx context.Context, env *cmdenv.Env, pairs []string) (list []mapping, err error) {
	for _, pair := range pairs {
		user, name, _ := strings.Cut(pair, "=")
		m := mapping{user: user}
		isRepeated := slices.ContainsFunc(list, func(other mapping) bool { return other.key() == m.key() })
		if user == "" || name == "" || isRepeated {
			return nil, exit.UsageError(fmt.Errorf("--user %q: write USER=PERSON, once for each CI user", pair))
		}
		if m.person, err = env.ResolveIdentity(ctx, name); err != nil {
			return nil, err
		}
		list = append(list, m)
	}
	return list, nil
}

// readStarters returns a binding's settings, and the map in them.
func readStarters(ctx context.Context, client *creto.Client, tenant nhi.ID, name string) (_ *workloadapi.Starters, stored []mapping, _ error) {
	page, err := cretov1.NewWorkloadServiceClient(client).ListWorkloadBindings(ctx,
		&cretov1.ListWorkloadBindingsRequest{Tenant: tenant[:], PageSize: 1, Cursor: name})
	if err != nil {
		return nil, nil, err
	}
	if len(page.GetBindings()) == 0 || page.GetBindings()[0].GetName() != name {
		return nil, nil, &exit.Failure{Code: exit.NotFound, Err: fmt.Errorf("no binding is named %q; `creto workload list` shows the names", name)}
	}
	settings, err := workloadapi.ReadStarters(ctx, client, tenant, page.GetBindings()[0])
	if err != nil {
		return nil, nil, fmt.Errorf("read the starters of %s: %w", name, err)
	}
	for i, user := range settings.CIUsers[:min(len(settings.CIUsers), len(settings.People))] {
		stored = append(stored, mapping{user, settings.People[i]})
	}
	return settings, stored, nil
}

func mapStarters(ctx context.Context, env *cmdenv.Env, w *signing.Actor, name string, edit *cmdenv.Edit, list []mapping) error {
	tenant := w.Tenant()
	settings, stored, err := readStarters(ctx, w.Client, tenant, name)
	if err != nil {
		return err
	}
	for _, m := range list {
		who, err := cretov1.NewIdentityServiceClient(w.Client).GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: tenant[:], Id: m.person[:]})
		if err != nil {
			return err
		}
		if who.GetIdentity().GetType() != registry.Human.String() {
			return exit.UsageError(fmt.Errorf("--user %s: %s is not a person, so nobody would be barred from approving", m.user, m.person))
		}
	}
	if err := cmdenv.KeepItems(edit, "user", &list, stored, mapping.key); err != nil {
		return err
	}
	settings.CIUsers, settings.People = nil, nil
	for _, m := range list {
		settings.Map(m.user, m.person)
	}
	if err := settings.Submit(ctx, change.SignedBy(w.Agent)); err != nil {
		return err
	}
	if err := w.Flush(); err != nil {
		return err
	}
	return printMappings(env, list)
}

type mappingView struct {
	User   string `json:"user"`
	Person string `json:"person" table:"identity"`
}

func (m mappingView) QuietID() string { return m.User }

func printMappings(env *cmdenv.Env, list []mapping) error {
	return cmdenv.PrintList(env, cmdenv.Map(list, func(m mapping) mappingView { return mappingView{m.user, m.person.String()} }))
}
