package approval

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

type votedView struct {
	Request  cmdenv.Count `json:"request_id"`
	Decision string       `json:"decision"`
	Counted  bool         `json:"counted"`
	State    string       `json:"state"`
}

func (v votedView) QuietID() string { return v.State }

func newApprovalVoteCmd(env *cmdenv.Env, verb string, choice kind.Choice) *cobra.Command {
	var reason, digest string
	var yes bool
	c := &cobra.Command{
		Use: verb + " REQUEST", Short: strings.ToUpper(verb[:1]) + verb[1:] + " a request",
		Long: `Show a request, ask for confirmation, and sign the vote with your own key (--as).

The command first verifies the agent's signature with its registered key, checks the displayed
action against what the agent signed, and computes the digest for the vote locally. It fails on
any mismatch. The agent's reason and the names shown after IDs are not verified.

--yes skips the confirmation. --action-digest also skips it, and votes only if the request is
for exactly that action.`,
		Example: "  creto approval " + verb + " 120 --as ada\n  creto approval " + verb + " 120 --as ada --yes --reason 'checked with finance'",
		Args:    cmdenv.ExactArgs("REQUEST"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolveRequest(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			if env.Settings.From["link"] != "--link" { // the one in the environment is an agent's; a human decides in their own name
				env.Settings.Link = nhi.LinkID{}
			}
			return env.Act(c.Context(), cmdenv.ByActor, func(ctx context.Context, w *cmdenv.Actor) error {
				if w.Key.Role != "human" {
					return cmdenv.UsageError(fmt.Errorf("only humans can vote; this key has the role %s", w.Key.Role), "select a human with --as")
				}
				q, err := question(ctx, env, w, id)
				if err != nil {
					return err
				}
				if err := checkShortCode(args[0], q); err != nil {
					return err
				}
				body := q.Vote(choice)
				if digest != "" && digest != cmdenv.HexHash(body.ActionDigest) {
					return &cmdenv.Failure{Code: cmdenv.ExitRefused, Err: errors.New("the request's action does not match --action-digest")}
				}
				shown := approvalOf(q.Approval)
				why, err := agentsReasons(ctx, w.Client, w.Tenant(), id, &q.Body.Reasoning)
				if err != nil {
					return err
				}
				shown.Reasons, shown.ReasonsState = why.text, why.state
				if err := confirm(c.Context(), env, shown, verb, yes || digest != ""); err != nil {
					return err
				}
				// The time at the prompt does not count against --timeout.
				ctx, cancel := context.WithTimeout(c.Context(), env.Settings.Timeout)
				defer cancel()
				r, err := w.Vote(ctx, body, reason)
				if err != nil {
					return err
				}
				return env.PrintObject(votedView{cmdenv.Count(r.Request), choice.String(), r.Counted, r.State.String()})
			})
		},
	}
	c.Flags().StringVar(&reason, "reason", "", "reason for the vote; stored outside the log so that it can be erased")
	c.Flags().StringVar(&digest, "action-digest", "", "vote only if the action has this digest")
	c.Flags().BoolVar(&yes, "yes", false, "skip the confirmation")
	return c
}

// question returns what a request asks, after holding what the server shows against what the agent signed.
func question(ctx context.Context, env *cmdenv.Env, w *cmdenv.Actor, id uint64) (*creto.Question, error) {
	q, err := w.CheckApproval(ctx, id)
	if e, ok := errors.AsType[*creto.MismatchError](err); ok {
		return nil, &cmdenv.Failure{Code: cmdenv.ExitSignature, Err: err, Hints: []string{e.Hint()}}
	}
	return q, err
}

// confirm shows the request and asks, unless it was told not to.
func confirm(ctx context.Context, env *cmdenv.Env, v approvalView, verb string, yes bool) error {
	fmt.Fprint(env.Err, cmdenv.Visible(approvalText(v, env.Label)))
	if yes {
		return nil
	}
	in, ok := env.In.(*os.File)
	if !ok || !cmdenv.IsTerminal(in) {
		return cmdenv.UsageError(errors.New("cannot ask for confirmation: no terminal"), "pass --yes, or --action-digest to vote on one specific action")
	}
	answer, err := env.Ask(ctx, in, fmt.Sprintf("\nTo %s this request with your key, type %q: ", verb, verb), false)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil || strings.TrimSpace(answer) != verb {
		return &cmdenv.Failure{Code: cmdenv.ExitLocal, Err: errors.New("not confirmed; no vote was cast")}
	}
	return nil
}
