package identity

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type delegationCreated struct {
	Link    string         `json:"link_id"`
	Depth   cmdenv.Count   `json:"depth"`
	Issuer  string         `json:"issuer" table:"identity"`
	Subject string         `json:"subject" table:"identity"`
	Expires cmdenv.Instant `json:"expires"`
	Index   cmdenv.Count   `json:"index"`
}

func (d delegationCreated) QuietID() string { return d.Link }

func windowName(w registry.Window) string { return meter.Period(w).String() }

// linkOptions are what the flags of `creto delegation create` say.
type linkOptions struct {
	to, parent, authority, guard, purpose string
	scopes, budgets, oversight            []string
	ttl                                   time.Duration
	maxDepth                              uint64
	redelegate                            bool
}

func NewDelegationCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("delegation", "Manage delegations",
		`A delegation (link) lets its subject act for its issuer. Delegations form a chain that starts at a
human or service and can only narrow. Every event of an agent cites the last link of its chain.`,
		newDelegationCreateCmd(env), newDelegationShowCmd(env), newDelegationRevokeCmd(env))
}

func newDelegationCreateCmd(env *cmdenv.Env) *cobra.Command {
	var o linkOptions
	c := &cobra.Command{
		Use: "create", Short: "Create a delegation",
		Long: `Delegate from the signer (--as) to another identity.

Without --parent, a human or service starts a chain, and the tenant's authority countersigns it.
A registrar or tenant admin can countersign a scope that covers no administrative action.
With --parent, the new delegation inherits every limit that the flags do not narrow.

--scope grants actions on a resource. An action is an event kind ("usage", "approval.*") or an
operation name. A resource is "*", "account:ACCOUNT" (including its descendants) or an exact name.
METER=MAX caps a single event. With an account scope, each command must pass --account.
Requesting an approval needs both "approval.*" and the operation.

--budget caps money (5USD/day) or usage (tokens:100000:day) per hour, day, week, month or total.`,
		Example: `  creto delegation create --as team-lead --to bot --scope 'usage:account:research' --ttl 8h
  creto delegation create --as team-lead --to bot --scope 'pay,approval.*:account:finance'
  creto delegation create --as bot.key --parent LINK --to reviewer --budget tokens:100000:day`,
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return delegationCreate(env, c, o) },
	}
	f := c.Flags()
	f.StringVar(&o.to, "to", "", "identity to delegate to: name or id")
	f.StringVar(&o.parent, "parent", "", "id of the parent delegation")
	f.StringVar(&o.authority, "authority", "", "key file of the authority, registrar or tenant admin who countersigns a root link [CRETO_AUTHORITY]")
	f.StringArrayVar(&o.scopes, "scope", nil, "ACTION[,ACTION…]:RESOURCE[:METER=MAX…]; repeatable")
	f.StringArrayVar(&o.budgets, "budget", nil, "AMOUNT/WINDOW in money, such as 5USD/day, or METER:LIMIT:WINDOW; repeatable")
	f.StringArrayVar(&o.oversight, "oversight", nil, "approval chain that every action requires; repeatable")
	f.StringVar(&o.guard, "guard", "", "file of forbid-only Cedar policies that apply under this delegation")
	f.StringVar(&o.purpose, "purpose", "", "label of up to 64 plain characters, never personal data")
	f.DurationVar(&o.ttl, "ttl", 24*time.Hour, "lifetime of the delegation")
	f.Uint64Var(&o.maxDepth, "max-depth", 0, "maximum depth of sub-delegations, counting the root as 0 (default: 7 with --redelegate)")
	f.BoolVar(&o.redelegate, "redelegate", false, "allow the subject to delegate further")
	return c
}

func delegationCreate(env *cmdenv.Env, c *cobra.Command, o linkOptions) error {
	if o.to == "" {
		return exit.UsageError(errors.New("no identity to delegate to"), "pass --to IDENTITY")
	}
	to, err := env.ResolveIdentity(c.Context(), o.to)
	if err != nil {
		return err
	}
	scopes, err := cmdenv.ResolveScopes(c.Context(), env, o.scopes)
	if err != nil {
		return err
	}
	budgets, amounts, moneyMeters, err := parseBudgets(o.budgets)
	if err != nil {
		return err
	}
	var guard []byte
	if o.guard != "" {
		if guard, err = env.ReadText(o.guard, registry.MaxGuardBytes); err != nil {
			return exit.LocalError(fmt.Errorf("read guard: %w", err))
		}
		if err := authz.CheckGuard(guard); err != nil {
			return exit.LocalError(fmt.Errorf("check guard: %w", err))
		}
	}
	k, key, err := signing.Signer(c.Context(), env, signing.ByActor)
	if err != nil {
		return err
	}
	if env.Settings.Link.IsZero() && o.parent != "" { // who passes a link on acts under it
		if env.Settings.Link, err = cmdenv.ParseLink(o.parent); err != nil {
			return err
		}
	}
	return env.Call(c.Context(), func(ctx context.Context, cl *creto.Client) error {
		w, err := signing.ActAs(ctx, env, cl, k, key)
		if err != nil {
			return err
		}
		for _, name := range moneyMeters {
			if err := cmdenv.CheckBudget(ctx, env, cl, w.Tenant(), name); err != nil {
				return err
			}
		}
		for i := range budgets {
			if amount, ok := amounts[i]; ok {
				if budgets[i].Limit, err = limits.Resolve(ctx, cl, w.Tenant(), budgets[i].Meter, amount, env.Settings.Warner(env.Err)); err != nil {
					return err
				}
			}
		}
		l, err := newLink(ctx, env, w, to, o, scopes, budgets)
		if err != nil {
			return err
		}
		if c.Flag("redelegate").Changed || o.parent == "" {
			l.Redelegate = o.redelegate
		}
		switch {
		case c.Flag("max-depth").Changed:
			l.MaxDepth = o.maxDepth
		case o.parent == "":
			l.MaxDepth = 0
			if o.redelegate {
				l.MaxDepth = registry.MaxLinks - 1
			}
		}
		if guard != nil {
			b := &registry.GuardBody{Text: string(guard)}
			raw, err := b.Encode()
			if err != nil {
				return exit.LocalError(err)
			}
			if _, err := w.Do(ctx, registry.KindGuard, raw); err != nil {
				return fmt.Errorf("store guard: %w", err)
			}
			l.Guards = b.Digest()
		}
		return registerLink(ctx, env, w, l, o.authority)
	})
}

// newLink returns the link to sign: a new root, or the parent's bounds narrowed by the flags.
func newLink(ctx context.Context, env *cmdenv.Env, w *signing.Actor, to nhi.ID, o linkOptions, scopes []registry.Scope, budgets []registry.Budget) (*registry.Link, error) {
	tenant := w.Tenant()
	rpc := cretov1.NewIdentityServiceClient(w.Client)
	r, err := rpc.GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: tenant[:], Id: to[:]})
	if err != nil {
		return nil, fmt.Errorf("get identity %s: %w", to, err)
	}
	if len(r.GetIdentity().GetKeyId()) != len(nhi.KeyID{}) {
		return nil, errors.New("read response: key id of the wrong length")
	}
	subjectKey := nhi.KeyID(r.GetIdentity().GetKeyId())
	nonce, err := cmdenv.Random16()
	if err != nil {
		return nil, err
	}
	// Consensus time decides; a minute of tolerance keeps a link usable at once where it lags behind.
	now := time.Unix(0, r.GetRead().GetTimeNs())
	l := &registry.Link{
		Ledger: w.LedgerID(), Tenant: tenant, Issuer: w.ID(), Subject: to, SubjectKey: subjectKey, Nonce: nonce,
		NotBefore: now.Add(-time.Minute).UnixMilli(), Expires: now.Add(o.ttl).UnixMilli(),
	}
	if o.parent != "" {
		id, err := cmdenv.ParseLink(o.parent)
		if err != nil {
			return nil, err
		}
		chain, err := rpc.GetChain(ctx, &cretov1.GetChainRequest{Tenant: tenant[:], LinkId: id[:]})
		if err != nil {
			return nil, fmt.Errorf("get parent delegation: %w", err)
		}
		if len(chain.GetLinks()) == 0 {
			return nil, errors.New("read response: a chain without links")
		}
		parent, err := registry.DecodeLink(chain.GetLinks()[len(chain.GetLinks())-1].GetBody())
		if err != nil {
			return nil, fmt.Errorf("read the parent: %w", err)
		}
		nbf, exp := l.NotBefore, l.Expires
		l = registry.Child(parent, id, to, subjectKey, nonce)
		l.NotBefore, l.Expires = max(nbf, parent.NotBefore), min(exp, parent.Expires)
	}
	if len(scopes) > 0 {
		l.Scopes = scopes
	}
	if len(l.Scopes) == 0 {
		return nil, exit.UsageError(errors.New("nothing to delegate"), "pass --scope 'ACTION,ACTION:RESOURCE'")
	}
	for _, b := range budgets { // a budget of the parent stays; one that is named anew is narrowed
		i := slices.IndexFunc(l.Budgets, func(p registry.Budget) bool { return p.Meter == b.Meter && p.Window == b.Window })
		if i >= 0 {
			b.Unit = l.Budgets[i].Unit
			l.Budgets[i] = b
		} else {
			l.Budgets = append(l.Budgets, b)
		}
	}
	l.Oversight = append(l.Oversight, o.oversight...)
	if o.purpose != "" {
		l.Purpose.Label = o.purpose
	}
	return l, nil
}

func registerLink(ctx context.Context, env *cmdenv.Env, w *signing.Actor, l *registry.Link, authority string) error {
	body, sig, id, err := registry.SignLink(w.Signer, l)
	if err != nil {
		return exit.UsageError(err)
	}
	b := &registry.RegisterLinkBody{Body: body, Signature: sig, Evidence: registry.Evidence{Kind: registry.CompositeKey}}
	if l.Parent.IsZero() {
		if authority == "" {
			authority = env.Settings.Authority
		}
		if authority == "" {
			return exit.UsageError(errors.New("a root delegation needs the signature of the tenant's authority"), "pass --authority KEYFILE, or --parent LINK for a sub-delegation")
		}
		file, key, err := env.ReadKey(ctx, env.Settings.KeyFile(authority))
		if err != nil {
			return err
		}
		if b.Countersignature, err = registry.Countersign(key, id); err != nil {
			return err
		}
		// A registrar or tenant admin also signs the event.
		if file.Role != registry.Authority.String() {
			if w, err = signing.ActInOwnName(ctx, env, w.Client, file, key); err != nil {
				return err
			}
		}
	}
	raw, err := b.Encode()
	if err != nil {
		return exit.UsageError(err)
	}
	r, err := w.Do(ctx, registry.KindRegisterLink, raw)
	if err != nil {
		return signing.ExplainAuthority(ctx, env, w, err)
	}
	return env.PrintObject(delegationCreated{
		Link: id.String(), Depth: cmdenv.Count(l.Depth), Issuer: l.Issuer.String(), Subject: l.Subject.String(), Expires: cmdenv.InstantNs(l.Expires * 1e6),
		Index: cmdenv.Count(r.Index),
	})
}

// parseBudgets parses METER:LIMIT:WINDOW and AMOUNT/WINDOW. It also returns the amounts of the former,
// by position and still to be resolved, and the meters of the latter.
func parseBudgets(texts []string) (out []registry.Budget, amounts map[int]limits.Amount, moneyMeters []string, err error) {
	amounts = map[int]limits.Amount{}
	for _, t := range texts {
		if !strings.Contains(t, ":") {
			q, err := limits.ParseBudget(t)
			if err == nil && q.Period.Rolling() {
				err = fmt.Errorf("invalid budget %q: a delegation cannot have a rolling window", t)
			}
			if err != nil {
				return nil, nil, nil, exit.UsageError(err, "--budget takes money, as in 5USD/day, or METER:LIMIT:WINDOW")
			}
			out = append(out, registry.Budget{Meter: q.Meter, Unit: "1", Limit: q.Limit, Window: registry.Window(q.Period)})
			moneyMeters = append(moneyMeters, q.Meter)
			continue
		}
		p, err := cmdenv.SplitColons("--budget", t, "METER", "LIMIT", "WINDOW")
		if err != nil {
			return nil, nil, nil, err
		}
		l, err := limits.Parse(p[0], p[1]+"/"+p[2])
		if err == nil && l.Quota.Period.Rolling() {
			err = fmt.Errorf("window %q is not hour, day, week, month or total", p[2])
		}
		if err != nil {
			return nil, nil, nil, exit.UsageError(err)
		}
		amounts[len(out)] = l.Amount
		out = append(out, registry.Budget{Meter: p[0], Unit: "1", Window: registry.Window(l.Quota.Period)})
	}
	return out, amounts, slices.Compact(moneyMeters), nil
}

func newDelegationShowCmd(env *cmdenv.Env) *cobra.Command {
	var asOf uint64
	c := &cobra.Command{
		Use: "show LINK", SuggestFor: []string{"list", "get"}, Short: "Show a delegation chain and whether it is valid",
		Example: "  creto delegation show LINK\n  creto delegation show LINK --as-of 120 -o json",
		Args:    cmdenv.ExactArgs("LINK"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := cmdenv.ParseLink(args[0])
			if err != nil {
				return err
			}
			req := &cretov1.GetChainRequest{LinkId: id[:]}
			if c.Flag("as-of").Changed {
				req.AsOfIndex = &asOf
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				req.Tenant = tenant
				r, err := cretov1.NewIdentityServiceClient(cl).GetChain(ctx, req)
				if err != nil {
					return err
				}
				v := chainView{Link: id.String(), Live: r.GetLive(), Reason: r.GetReason(), Read: cmdenv.ReadOf(r.GetRead())}
				for _, p := range r.GetLinks() {
					l, err := linkOf(env, p)
					if err != nil {
						return err
					}
					v.Links = append(v.Links, l)
				}
				if env.Settings.Output == "table" && !env.Settings.Quiet {
					if err := cmdenv.PrintList(env, v.Links); err != nil {
						return err
					}
					if v.Live {
						env.Infof("the chain is valid")
					} else {
						env.Infof("the chain is not valid: %s", v.Reason)
					}
					return nil
				}
				return env.PrintObject(v)
			})
		},
	}
	c.Flags().Uint64Var(&asOf, "as-of", 0, "show the state at this log index")
	return c
}

type chainView struct {
	Link   string           `json:"link_id"`
	Live   bool             `json:"live"`
	Reason string           `json:"reason,omitempty"`
	Links  []linkView       `json:"links"`
	Read   *cmdenv.ReadView `json:"read,omitempty" table:"-"`
}

func (c chainView) QuietID() string { return c.Link }

func newDelegationRevokeCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "revoke LINK", Short: "Revoke a delegation and its sub-delegations",
		Long: `Revoke a delegation and every delegation below it, effective immediately.

Signed (--as) by its issuer, an issuer higher in the chain, the tenant's authority, a tenant admin
or a registrar.`,
		Example: "  creto delegation revoke LINK --as team-lead",
		Args:    cmdenv.ExactArgs("LINK"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := cmdenv.ParseLink(args[0])
			if err != nil {
				return err
			}
			body, err := (&registry.RevokeLinkBody{Link: id}).Encode()
			if err != nil {
				return exit.UsageError(err)
			}
			return signing.Do(c.Context(), env, signing.ByActor, registry.KindRevokeLink, body)
		},
	}
}
