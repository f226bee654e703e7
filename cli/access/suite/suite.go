// Package suite implements the commands that rotate key files and retire signature suites.
package suite

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/suites"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// NewSuiteCmd returns the "suite" command.
func NewSuiteCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("suite", "List and retire signature suites",
		`Every key belongs to a signature suite. To leave a suite, stop new keys of it, replace the
existing keys with "creto key rotate", and retire it.`,
		newListCmd(env), newDependentsCmd(env), newRetireCmd(env))
}

type suiteView struct {
	Name   string `json:"name"`
	Status string `json:"status"`
}

func (s suiteView) QuietID() string { return s.Name }

func printSuites(ctx context.Context, env *cmdenv.Env, client *creto.Client, tenant nhi.ID) error {
	p, err := suites.ReadPolicy(ctx, client, tenant)
	if err != nil {
		return err
	}
	return cmdenv.PrintList(env, cmdenv.Map(nhi.Suites(), func(s nhi.Suite) suiteView {
		status := "accepted"
		switch {
		case s.CheckAvailable() != nil:
			status = "unavailable"
		case s < p.MinSignature:
			status = "retired"
		case s < p.MinKey:
			status = "no_new_keys"
		case s == p.MinKey:
			status = "default"
		case s > p.Newest:
			status = "unavailable"
		}
		return suiteView{s.String(), status}
	}))
}

func newListCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the signature suites and their status",
		Long: `List the signature suites, weakest first. The status is default, accepted, no_new_keys, retired,
or unavailable: in the FIPS build, or until the cluster's upgrade is finalized.`,
		Example: "  creto suite list",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return env.Call(c.Context(), func(ctx context.Context, client *creto.Client) error {
				return printSuites(ctx, env, client, env.Settings.Tenant)
			})
		},
	}
}

type dependentView struct {
	Type     string `json:"type"` // of the identity, or "delegation"
	Identity string `json:"identity" table:"identity"`
	Tenant   string `json:"tenant,omitempty"`  // of an authority, with --system
	Link     string `json:"link_id,omitempty"` // of a delegation
}

func (d dependentView) QuietID() string { return cmp.Or(d.Link, d.Identity) }

func dependentsOf(identities []*cretov1.Identity, suite nhi.Suite) []dependentView {
	var keys, links []dependentView
	for _, id := range identities {
		who := cmdenv.IDOf(id.GetId())
		if id.GetSuite() == suite.String() {
			keys = append(keys, dependentView{Type: id.GetType(), Identity: who, Tenant: cmdenv.IDOf(id.GetAuthorityOf())})
		}
		for _, link := range id.GetDependentLinks() {
			links = append(links, dependentView{Type: "delegation", Identity: who, Link: cmdenv.HashOf(link)})
		}
	}
	return append(keys, links...)
}

func newDependentsCmd(env *cmdenv.Env) *cobra.Command {
	var system bool
	c := &cobra.Command{
		Use: "dependents SUITE", Short: "List the identities and delegations that use a suite",
		Long: `List the tenant's unrevoked identities whose key is of SUITE, and its unexpired delegations whose
chain was signed with SUITE, at most 100 per identity. With --system, list the cluster's admins,
nodes and tenant authorities instead.`,
		Example: "  creto suite dependents mldsa65-ed25519\n  creto suite dependents mldsa65-ed25519 --system",
		Args:    cmdenv.ExactArgs("SUITE"), ValidArgs: cmdenv.SuiteNames(),
		RunE: func(c *cobra.Command, args []string) error {
			suite, err := cmdenv.ParseSuite(args[0])
			if err != nil {
				return exit.UsageError(err)
			}
			var tenant nhi.ID
			if !system {
				if tenant, err = env.Tenant(); err != nil {
					return err
				}
			}
			return env.Call(c.Context(), func(ctx context.Context, client *creto.Client) error {
				identities, err := suites.Dependents(ctx, client, tenant, suite)
				if err != nil {
					return err
				}
				return cmdenv.PrintList(env, dependentsOf(identities, suite))
			})
		},
	}
	c.Flags().BoolVar(&system, "system", false, "list admins, nodes and tenant authorities; needs an admin certificate")
	return c
}

func newRetireCmd(env *cmdenv.Env) *cobra.Command {
	var r suites.Retirement
	c := &cobra.Command{
		Use: "retire SUITE", Short: "Stop accepting a signature suite",
		Long: `Stop accepting keys and signatures of SUITE in all tenants. This cannot be undone. Existing
delegations work until they expire, and old proofs and receipts still verify.

The command refuses while an admin, a node or a tenant authority uses SUITE. It does not wait for
humans, agents and services, because their authority can rotate their keys later.

Signed by an admin with the security role.`,
		Example: "  creto suite retire mldsa65-ed25519 --new-keys-only\n  creto suite retire mldsa65-ed25519",
		Args:    cmdenv.ExactArgs("SUITE"), ValidArgs: cmdenv.SuiteNames(),
		RunE: func(c *cobra.Command, args []string) (err error) {
			if r.Suite, err = cmdenv.ParseSuite(args[0]); err != nil {
				return exit.UsageError(err)
			}
			return signing.Act(c.Context(), env, signing.ByAdmin, func(ctx context.Context, w *signing.Actor) error {
				if w.Key.Role != "admin" {
					return exit.UsageError(fmt.Errorf("retiring a suite requires an admin key, but this key has role %s", w.Key.Role),
						"pass an admin key with --as or CRETO_ADMIN")
				}
				if !r.NewKeysOnly {
					if err := suites.CheckNodeKeys(ctx, w.Client); err != nil {
						return err
					}
				}
				err := suites.Retire(ctx, w.Client, w.Agent, r)
				if lockout, ok := errors.AsType[*suites.LockoutError](err); ok {
					return &exit.Failure{Code: exit.Refused, Err: err, Hints: lockoutHints(lockout)}
				}
				if err != nil {
					return err
				}
				return printSuites(ctx, env, w.Client, nhi.ID{})
			})
		},
	}
	c.Flags().BoolVar(&r.NewKeysOnly, "new-keys-only", false, "refuse only new keys of SUITE; existing keys keep working")
	c.Flags().BoolVar(&r.LockOutTenants, "lock-out-tenants", false, "retire SUITE even if tenant authorities use it; they can never sign again")
	c.MarkFlagsMutuallyExclusive("new-keys-only", "lock-out-tenants")
	return c
}

func lockoutHints(e *suites.LockoutError) (hints []string) {
	const maxShown = 20
	for _, d := range dependentsOf(e.Left[:min(len(e.Left), maxShown)], e.Suite) {
		hint := "left: " + d.Type + " " + d.Identity
		if d.Tenant != "" {
			hint += " of tenant " + d.Tenant
		}
		hints = append(hints, hint)
	}
	if len(e.Left) > maxShown {
		hints = append(hints, fmt.Sprintf("`creto suite dependents %s --system` lists all of them", e.Suite))
	}
	return append(hints, fmt.Sprintf("replace each key with `creto key rotate KEYFILE --suite %s`", e.Suite+1))
}
