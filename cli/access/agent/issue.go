package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// delegationOptions are the flags that create and renew share.
type delegationOptions struct {
	authority  string
	dataClass  string
	scopes     []string
	ttl        time.Duration
	supervised *pflag.Flag

	withoutOwner  bool   // read no owner's key
	authorityHint string // what to do without the authority's key
}

func (o *delegationOptions) addFlags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&o.authority, "authority", "", "key file of the authority, a registrar or a tenant admin [CRETO_AUTHORITY]")
	f.StringArrayVar(&o.scopes, "scope", nil, "allowed `ACTION[,ACTION…][:RESOURCE]`, by default on the agent's account; repeatable")
	f.DurationVar(&o.ttl, "ttl", agents.DefaultTTL, "lifetime of a new delegation and token")
	f.Bool("supervised", false, "require a policy decision for every tool call of a coding agent")
	o.supervised = f.Lookup("supervised")
	cmdenv.DataClassFlag(c, &o.dataClass)
}

type issueFunc func(context.Context, *agents.Manager, agents.Delegation) (*agents.Profile, error)

// issue reads the keys, runs fn and prints the agent with its token.
func (o *delegationOptions) issue(ctx context.Context, env *cmdenv.Env, hasParent bool, fn issueFunc) error {
	store, err := env.Settings.KeyStore()
	if err != nil {
		return err
	}
	delegation, err := o.delegation(ctx, env, hasParent)
	if err != nil {
		return err
	}
	if o.byLogin(env) && delegation.Owner.ID.IsZero() && !hasParent && !o.withoutOwner {
		delegation.Owner.ID = env.Settings.LoginPerson
	}
	return o.withAuthority(ctx, env, func(ctx context.Context, m *agents.Manager, w *signing.Actor) error {
		var p *agents.Profile
		m.Store = store
		err := w.Together(func() (err error) {
			p, err = fn(ctx, m, delegation)
			return err
		})
		if err != nil {
			return withHint(err)
		}
		env.ForgetNames()
		if p.Supervised {
			warnIfUncovered(ctx, env, m, p)
		}
		view, err := describe(ctx, env, m, p.ID)
		if err != nil {
			return err
		}
		if p.NoToken {
			return env.PrintObject(view)
		}
		if view.Token, err = store.Token(p.Name); err != nil {
			return err
		}
		view.InferenceURL = inferenceURL(env)
		if !view.CallsModels && env.Settings.Output == "table" {
			view.InferenceURL = ""
		}
		if view.InferenceURL == "" || env.Settings.Quiet || env.Settings.Output != "table" {
			return env.PrintObject(view)
		}
		vars := clientVariables(view.InferenceURL, view.Token)
		view.InferenceURL, view.Token = "", ""
		if err := env.PrintObject(view); err != nil {
			return err
		}
		fmt.Fprintf(env.Stdout(), "\n# For OpenAI and Anthropic clients. To set these: eval \"$(creto agent env %s)\"\n", p.Name)
		return vars.print(env, "sh")
	})
}

// byLogin reports whether an admin's passkey confirms the events. Here --as names an owner, not the signer.
func (o *delegationOptions) byLogin(env *cmdenv.Env) bool {
	return o.authority == "" && env.Settings.Authority == "" && env.Settings.LoginHasRole(roles.TenantAdmin)
}

// withAuthority calls fn with a manager that has the authority's key, or else sends w's change requests.
func (o *delegationOptions) withAuthority(ctx context.Context, env *cmdenv.Env, fn func(_ context.Context, _ *agents.Manager, w *signing.Actor) error) error {
	if o.byLogin(env) {
		return (signing.Requests{Env: env}).Act(ctx, func(ctx context.Context, w *signing.Actor) error {
			return fn(ctx, &agents.Manager{Client: w.Client, Tenant: w.Tenant(), Authority: requestSigner(w), Notef: env.Infof}, w)
		})
	}
	authority, err := o.readAuthority(ctx, env)
	if err != nil {
		return err
	}
	return withManager(ctx, env, func(ctx context.Context, m *agents.Manager) error {
		m.Authority, m.Notef = authority, env.Infof
		return fn(ctx, m, new(signing.Actor))
	})
}

func requestSigner(w *signing.Actor) agents.Signer {
	signer := agents.Signer{ID: w.ID(), Deputy: true, Requests: w.Agent, Flush: w.Flush}
	if w.UnderTwoAdmins() {
		signer.BeforeSecondAdmin = w.BeforeSecondAdmin
	}
	return signer
}

func (o *delegationOptions) delegation(ctx context.Context, env *cmdenv.Env, hasParent bool) (d agents.Delegation, err error) {
	d.TTL, d.DataClass = o.ttl, o.dataClass
	if o.supervised.Changed {
		d.Supervised = new(o.supervised.Value.String() == "true")
	}
	if _, err := kind.ParseDataClass(d.DataClass); err != nil && d.DataClass != "" {
		return d, exit.UsageError(err)
	}
	for _, text := range o.scopes {
		scopes := []registry.Scope{{Actions: strings.Split(text, ",")}}
		if strings.Contains(text, ":") {
			if scopes, err = cmdenv.ResolveScopes(ctx, env, []string{text}); err != nil {
				return d, err
			}
		}
		d.Scopes = append(d.Scopes, scopes...)
	}
	if strings.HasPrefix(env.Settings.From["as"], "--") && hasParent {
		return d, exit.UsageError(fmt.Errorf("%s does not apply to a sub-agent: its parent delegates to it", env.Settings.From["as"]))
	}
	if path := env.Settings.OwnerKeyFile(); path != "" && !hasParent && !o.withoutOwner {
		d.Owner, err = readOwner(ctx, env, path)
	}
	return d, err
}

// readOwner reads an owner's key file. If there is no such file, text can name a person without a key.
func readOwner(ctx context.Context, env *cmdenv.Env, text string) (agents.Signer, error) {
	owner, readErr := readSigner(ctx, env, text, "human", "service")
	if _, err := os.Stat(text); readErr == nil || !errors.Is(err, fs.ErrNotExist) {
		return owner, readErr
	}
	id, err := env.ResolveIdentity(ctx, text)
	if _, unknown := errors.AsType[*names.NotFoundError](err); unknown && env.Settings.LoginHasRole(roles.TenantAdmin) {
		return owner, fmt.Errorf("--as: %w", err) // with a login, it is hardly meant as a file
	} else if unknown {
		return owner, readErr
	}
	if err != nil {
		return owner, err
	}
	return agents.Signer{ID: id}, env.TenantCall(ctx, func(ctx context.Context, client *creto.Client, tenant []byte) error {
		r, err := cretov1.NewIdentityServiceClient(client).GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: tenant, Id: id[:]})
		switch who := r.GetIdentity(); {
		case err != nil:
			return err
		case who.GetSuite() != "":
			return exit.LocalError(fmt.Errorf("%s has a signing key and must sign the delegation, but the key is not in the key directory", text),
				"pass the key file with --as; if it is lost, the tenant's authority replaces it with `creto identity rotate`",
				"to extend an existing agent without that key, run `creto agent renew NAME --without-owner`")
		case who.GetType() != registry.Human.String() || who.GetStatus() != registry.Active.String():
			return exit.UsageError(fmt.Errorf("%s is not an active human, so it cannot own an agent", text))
		}
		return nil
	})
}

// readSigner reads a key of the current tenant that has one of the given types.
func readSigner(ctx context.Context, env *cmdenv.Env, path string, types ...string) (agents.Signer, error) {
	file, key, err := env.ReadKey(ctx, path)
	switch {
	case err != nil:
	case !slices.Contains(types, file.Role):
		err = exit.UsageError(fmt.Errorf("key %s has type %s; expected %s", path, file.Role, strings.Join(types, " or ")))
	case !file.Tenant.IsZero() && file.Tenant != env.Settings.Tenant:
		err = exit.UsageError(fmt.Errorf("key %s belongs to tenant %s, not to %s", path, file.Tenant, env.Settings.Tenant))
	}
	return agents.Signer{ID: file.ID, Key: key, Deputy: slices.Contains(types, "authority") && file.Role != "authority"}, err
}

func withHint(err error) error {
	if e, ok := errors.AsType[*agents.RenewError](err); ok {
		return exit.LocalError(err, "issue a new delegation and token with `creto agent renew "+e.Agent+"`; add --scope, --as or --data-class to change the scope, owner or data class")
	}
	if _, explained := errors.AsType[*exit.Failure](err); !explained && errors.Is(err, agents.ErrNoOwner) {
		return exit.UsageError(err, "pass the owner's name or key file with --as, or set CRETO_OWNER",
			"`creto agent list` shows current owners; `creto approver invite NAME` or `creto identity create --type human --name NAME` adds a human")
	}
	return err
}
