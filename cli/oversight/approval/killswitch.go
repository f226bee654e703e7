package approval

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type killSwitchView struct {
	Agent  string         `json:"agent" table:"identity"` // "all" for the whole tenant
	SetBy  string         `json:"set_by" table:"identity"`
	Time   cmdenv.Instant `json:"time"`
	Index  cmdenv.Count   `json:"index"`
	Reason string         `json:"reason"`
}

func (v killSwitchView) QuietID() string { return v.Agent }

func getControls(ctx context.Context, cl *creto.Client, tenant []byte) (*cretov1.GetControlsResponse, error) {
	return cretov1.NewApprovalServiceClient(cl).GetControls(ctx, &cretov1.GetControlsRequest{Tenant: tenant})
}

// NewKillSwitchCmd returns the "creto kill-switch" command group.
func NewKillSwitchCmd(env *cmdenv.Env) *cobra.Command {
	list := &cobra.Command{
		Use: "list", Short: "List the kill switches that are set", Example: "  creto kill-switch list", Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				r, err := getControls(ctx, cl, tenant)
				if err != nil {
					return err
				}
				return cmdenv.PrintList(env, cmdenv.Map(r.GetKillSwitches(), func(k *cretov1.KillSwitch) killSwitchView {
					return killSwitchView{cmp.Or(k.GetAgent(), "all"), k.GetSetBy(), cmdenv.InstantNs(k.GetTimeNs()), cmdenv.Count(k.GetIndex()), k.GetReason()}
				}))
			})
		},
	}
	return cmdenv.Group("kill-switch", "Stop an agent or all agents",
		`A kill switch refuses all new work of an agent and its sub-agents, or of every agent in the
tenant. It ends their running sandboxes and withholds the messages they have queued. Calls that
are running can finish, and usage is still recorded. Messages to a stopped agent stay pending.

The tenant's authority signs, unless you pass --as. Any approver can stop an agent and clear their
own switch. A member can do so for their own agents. Everything else requires the tenant-admin or
security role.`,
		newSwitchCmd(env, "set", "Set a kill switch"), newSwitchCmd(env, "clear", "Clear a kill switch"), list)
}

func newSwitchCmd(env *cmdenv.Env, verb, short string) *cobra.Command {
	var all bool
	var reason string
	c := &cobra.Command{
		Use: verb + " [AGENT]", Short: short, Args: cmdenv.OptionalArg,
		Example: "  creto kill-switch " + verb + " bot --reason 'incident 4711'\n  creto kill-switch " + verb + " --all",
		RunE: func(c *cobra.Command, args []string) (err error) {
			if all == (len(args) == 1) {
				return exit.UsageError(errors.New("name one agent, or pass --all for the whole tenant"))
			}
			var agent nhi.ID
			if !all {
				if agent, err = env.ResolveIdentity(c.Context(), args[0]); err != nil {
					return err
				}
				if agent.IsZero() {
					return exit.UsageError(errors.New("the zero ID is not an agent"))
				}
			}
			return asPerson(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				r, err := w.SetKillSwitch(ctx, agent, verb == "set", reason)
				stillStopped := verb == "clear" && !all && tenantSwitchSet(ctx, w)
				if err != nil {
					return explainSwitch(err, verb, all, stillStopped)
				}
				if stillStopped {
					env.Infof("%s", hintTenantSwitch)
				}
				return printResult(env)(r, nil)
			})
		},
	}
	c.Flags().BoolVar(&all, "all", false, "the switch of the whole tenant")
	c.Flags().StringVar(&reason, "reason", "", "reason; stored outside the log so that it can be erased")
	return c
}

const hintTenantSwitch = "the tenant-wide kill switch still stops this agent; a tenant admin can run `creto kill-switch clear --all`, " +
	"or confirm the console's Restore page after a restore"

// tenantSwitchSet reports whether the tenant-wide switch is set. It only selects a hint, so a failed
// read counts as false.
func tenantSwitchSet(ctx context.Context, w *signing.Actor) bool {
	tenant := w.Tenant()
	r, err := getControls(ctx, w.Client, tenant[:])
	return err == nil && slices.ContainsFunc(r.GetKillSwitches(), func(k *cretov1.KillSwitch) bool { return k.GetAgent() == "" })
}

// explainSwitch replaces the ledger's hints for a refused change with hints about this switch.
func explainSwitch(err error, verb string, all, stillStopped bool) error {
	refused, ok := errors.AsType[*creto.RefusedError](err)
	if !ok {
		return err
	}
	why := refusal.Decode(refused.Kind, refused.Result.Outcome, refused.Result.Detail)
	if why == nil || why.Oversight == nil {
		return err
	}
	const admins = "the tenant's authority or a person with the tenant-admin or security role"
	f := cmdenv.Explain(err)
	switch reason := why.Oversight.Reason; {
	case reason == kind.ReasonNotFound:
		f.Hints = []string{why.Message}
	case reason != kind.ReasonNotSigner:
		return err
	case all:
		f.Hints = []string{"only " + admins + " can " + verb + " the tenant-wide kill switch"}
	case verb == "set":
		f.Hints = []string{"only an approver, a member who owns the agent, " + admins + " can set an agent's kill switch"}
	default:
		f.Hints = []string{"only the approver who set it, " + admins + " can clear an agent's kill switch", "a member can clear their own switch while they own the agent"}
	}
	if stillStopped {
		f.Hints = append(f.Hints, hintTenantSwitch)
	}
	return f
}
