package approval

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type standingView struct {
	ID        cmdenv.Count   `json:"grant_id"`
	Approver  string         `json:"approver" table:"identity"`
	Agent     string         `json:"agent" table:"identity"`
	Operation string         `json:"operation"`
	Resource  string         `json:"resource" table:"account"`
	Equal     conditions     `json:"equal,omitempty"`
	AtMost    conditions     `json:"at_most,omitempty"`
	Uses      uint32         `json:"uses,omitzero"`
	Used      uint32         `json:"used"`
	EndsAt    cmdenv.Instant `json:"ends_at"`
	// Always is what an owner always allows for all of their agents: a command, or * for the whole tool.
	// Such a grant has no agent, resource, uses or end.
	Always string `json:"always,omitempty"`

	RestoredTo cmdenv.Instant `json:"restored_to,omitzero" table:"-"`
}

func (v standingView) QuietID() string { return v.ID.String() }

// conditions is a JSON object that tables show as text.
type conditions string

func (c conditions) MarshalJSON() ([]byte, error) { return []byte(c), nil }

func newStandingCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("standing", "Approve matching requests in advance",
		`A standing grant is one person's approval of future requests that match a pattern. It fills only
that person's seat, and only in chains whose max_standing is at least its duration.

An owner's "always" from the console is listed and revoked here too. It covers all of that person's
agents until it is revoked, and never a call that needs a second person.`,
		newStandingCreateCmd(env), newStandingListCmd(env), newStandingRevokeCmd(env))
}

func newStandingCreateCmd(env *cmdenv.Env) *cobra.Command {
	var equal, atMost string
	var duration time.Duration
	body := new(kind.StandingBody)
	c := &cobra.Command{
		Use: "create AGENT OPERATION RESOURCE", Short: "Create a standing grant",
		Long: `Create a standing grant, signed with your own key (--as). RESOURCE is exact, or a prefix followed
by *. Parameters that --equal and --at-most do not name can have any value.`,
		Example: `  creto approval standing create bot pay 'invoice:*' --at-most '{"amount":80000}' --uses 10 --for 1h --as ada`,
		Args:    cmdenv.ExactArgs("AGENT", "OPERATION", "RESOURCE"),
		RunE: func(c *cobra.Command, args []string) (err error) {
			body.Operation, body.Resource, body.Duration = args[1], args[2], int64(duration)
			if body.Equal, err = canonicalParams(env, equal); err != nil {
				return fmt.Errorf("--equal: %w", err)
			}
			if body.AtMost, err = canonicalParams(env, atMost); err != nil {
				return fmt.Errorf("--at-most: %w", err)
			}
			if body.Agent, err = env.ResolveIdentity(c.Context(), args[0]); err != nil {
				return err
			}
			if !strings.HasSuffix(body.Resource, "*") {
				if body.Resource, err = cmdenv.ResolveResource(c.Context(), env, body.Resource); err != nil {
					return err
				}
			}
			raw, err := kind.EncodeBody(body)
			if err != nil {
				return exit.UsageError(err)
			}
			return asPerson(c.Context(), env, signing.ByActor, func(ctx context.Context, w *signing.Actor) error {
				r, err := w.Do(ctx, kind.Standing, raw)
				if err != nil {
					return err
				}
				if p, err := cretov1.NewOversightServiceClient(w.Client).GetPolicy(ctx, &cretov1.GetPolicyRequest{Tenant: new(w.Tenant())[:]}); err == nil {
					reached := policy.ChainsFor([]byte(p.GetSoft()), body.Operation)
					if !slices.ContainsFunc(p.GetChains(), func(c *cretov1.Chain) bool {
						return c.GetMaxStandingNs() >= body.Duration && slices.Contains(reached, c.GetName())
					}) {
						env.Infof("warning: no rule sends %q to a chain with a max_standing of %s or more, so the grant counts only if a delegation requires such a chain", body.Operation, duration)
					}
				}
				return env.PrintObject(standingView{
					ID: cmdenv.Count(r.Index), Approver: w.ID().String(), Agent: body.Agent.String(), Operation: body.Operation, Resource: body.Resource,
					Equal: conditions(body.Equal), AtMost: conditions(body.AtMost), Uses: body.Uses, EndsAt: cmdenv.Instant(r.Time.Add(duration)),
				})
			})
		},
	}
	f := c.Flags()
	f.StringVar(&equal, "equal", "", "JSON object of parameters that must have these values")
	f.StringVar(&atMost, "at-most", "", "JSON object of integer parameters that must be from 0 to these values")
	f.Uint32Var(&body.Uses, "uses", 1, "number of requests to approve")
	f.DurationVar(&duration, "for", time.Hour, "lifetime of the grant")
	return c
}

// canonicalParams returns the canonical form of a JSON object, or nil for an empty text.
func canonicalParams(env *cmdenv.Env, text string) ([]byte, error) {
	if text == "" {
		return nil, nil
	}
	params, err := jsonParams(env, text)
	if err != nil {
		return nil, err
	}
	return kind.Parameters(params)
}

func newStandingListCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List usable standing grants", Example: "  creto approval standing list", Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				r, err := getControls(ctx, cl, tenant)
				if err != nil {
					return err
				}
				for _, g := range r.GetStandingGrants() {
					if cutoff := g.GetRestoredToNs(); cutoff != 0 {
						env.Infof("warning: grant %d no longer votes, because the cluster was restored to %s and its later uses are unknown; "+
							"end it with `creto approval standing revoke %[1]d`; its approver can create a new one", g.GetId(), time.Unix(0, cutoff).UTC().Format(time.RFC3339))
					}
				}
				return cmdenv.PrintList(env, cmdenv.Map(r.GetStandingGrants(), func(g *cretov1.StandingGrant) standingView {
					v := standingView{
						ID: cmdenv.Count(g.GetId()), Approver: g.GetApprover(), Agent: g.GetAgent(), Operation: g.GetOperation(), Resource: g.GetResource(),
						Equal: conditions(g.GetEqual()), AtMost: conditions(g.GetAtMost()), Uses: g.GetUses(), Used: g.GetUsed(),
						EndsAt: cmdenv.InstantNs(g.GetEndsAtNs()), RestoredTo: cmdenv.InstantNs(g.GetRestoredToNs()),
					}
					if g.GetAlways() {
						v.Agent, v.Always = "", cmp.Or(g.GetCommand(), "*")
					}
					return v
				}))
			})
		},
	}
}

func newStandingRevokeCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "revoke GRANT", Short: "Revoke a standing grant",
		Long: `Revoke a standing grant, as its author, a tenant admin or the tenant's authority (--as). Its
approvals of unclaimed requests no longer count.`,
		Example: "  creto approval standing revoke 131 --as ada",
		Args:    cmdenv.ExactArgs("GRANT"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := cmdenv.ParseIndex("grant", args[0])
			if err != nil {
				return err
			}
			raw, err := kind.EncodeBody(&kind.RevokeStandingBody{Grant: id})
			if err != nil {
				return exit.UsageError(err)
			}
			return asPerson(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				return printResult(env)(w.Do(ctx, kind.RevokeStanding, raw))
			})
		},
	}
}
