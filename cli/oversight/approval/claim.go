package approval

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

func newApprovalClaimCmd(env *cmdenv.Env) *cobra.Command {
	var digest string
	var callToken bool
	c := &cobra.Command{
		Use: "claim REQUEST", Short: "Claim an approval before performing the action",
		Long: `Claim an approved request and reserve the quota that it asked for. A request can be claimed
once, with the key or token that made it. The command prints a fencing token, which proves the claim and
is needed for "creto approval report".

Without --action-digest, the claim is for the action in the signed request.

--call-token also prints a JWT that proves the claim to the API that performs the action. It is valid
for a minute, and needs a request that was made with the agent's API token. Use -o json to get all of it.`,
		Example: "  creto approval claim 120 --agent bot",
		Args:    cmdenv.ExactArgs("REQUEST"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolveRequest(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			var action nhi.Digest
			if n, err := cmdenv.DecodeHex(action[:], digest); digest != "" && (err != nil || n != len(action)) {
				return exit.UsageError(fmt.Errorf("--action-digest %q is not 64 hexadecimal digits", digest))
			}
			return asAgent(c.Context(), env, func(ctx context.Context, w *signing.Actor) error {
				if callToken {
					return exit.UsageError(errors.New("--call-token requires the agent's API token, not its key"),
						"request and claim without --agent and --as, with the token from `creto agent env NAME --api`")
				}
				if digest == "" {
					q, err := question(ctx, env, w, id)
					if err != nil {
						return err
					}
					if err := cmdenv.DetailError(q.Detail); err != nil {
						return err
					}
					action = q.ActionDigest
				}
				r, err := w.Claim(ctx, id, action)
				if err != nil {
					return err
				}
				return env.PrintObject(cmdenv.ClaimedOf(id, r))
			}, func(ctx context.Context, _ *creto.Client, api *creto.Approvals) error {
				p, err := api.Get(ctx, id)
				if err != nil {
					return err
				}
				if digest != "" && !bytes.Equal(action[:], p.Detail.GetApproval().GetActionDigest()) {
					return errActionDigest
				}
				a := p.Detail.GetAction()
				req := creto.Request{Operation: a.GetOperation(), Resource: a.GetResource(), Run: a.GetRun(), Parameters: claimParams(a)}
				var r *kind.Claimed
				var token string
				if callToken {
					r, token, err = api.ClaimWithCallToken(ctx, id, req)
				} else {
					r, err = api.Claim(ctx, id, req)
				}
				if err != nil {
					return err
				}
				view := cmdenv.ClaimedOf(id, r)
				view.CallToken = token
				return env.PrintObject(view)
			})
		},
	}
	c.Flags().StringVar(&digest, "action-digest", "", "digest of the action to perform")
	c.Flags().BoolVar(&callToken, "call-token", false, "also print a JWT for the API that performs the action")
	return c
}

// claimParams returns an action's parameters under the names that policies read. Erased ones are
// empty, and the node then refuses the claim with that reason.
func claimParams(a *cretov1.ApprovalAction) map[string]json.RawMessage {
	var members map[string]json.RawMessage
	_ = json.Unmarshal([]byte(a.GetParameters()), &members)
	params := make(map[string]json.RawMessage, len(members))
	for name, value := range members {
		if a.GetErasable() {
			name = kind.ContextName(name)
		}
		params[name] = value
	}
	return params
}

type reportedView struct {
	Request cmdenv.Count `json:"request_id"`
	Counted bool         `json:"counted"`
	State   string       `json:"state"`
}

func (r reportedView) QuietID() string { return r.State }

func newApprovalReportCmd(env *cmdenv.Env) *cobra.Command {
	var token, result, description string
	c := &cobra.Command{
		Use: "report REQUEST", Short: "Report the result of an approved action",
		Example: "  creto approval report 120 --token TOKEN --result executed --agent bot",
		Args:    cmdenv.ExactArgs("REQUEST"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolveRequest(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			if token == "" {
				return exit.UsageError(errors.New("no fencing token"), "pass --token with the token that `creto approval claim` printed")
			}
			var t kind.FencingToken
			if n, err := cmdenv.DecodeHex(t[:], token); err != nil || n != len(t) {
				return exit.UsageError(errors.New("--token is not a fencing token"), "use the token that `creto approval claim` printed")
			}
			if result != "executed" && result != "failed" {
				return exit.UsageError(fmt.Errorf("--result %q is not executed or failed", result))
			}
			var text []byte
			if description != "" {
				if text, err = env.ReadBytes(description, 16<<20); err != nil {
					return exit.LocalError(fmt.Errorf("read description: %w", err))
				}
			}
			return asAgent(c.Context(), env, func(ctx context.Context, w *signing.Actor) error {
				r, err := w.Report(ctx, id, t, result == "executed", text)
				if err != nil {
					return err
				}
				return env.PrintObject(reportedView{cmdenv.Count(r.Request), r.Counted, r.State.String()})
			}, func(ctx context.Context, _ *creto.Client, api *creto.Approvals) error {
				if description != "" {
					return exit.UsageError(errors.New("--description requires the agent's key, not a token"))
				}
				outcome, err := api.Report(ctx, id, t, result == "executed")
				if err != nil {
					return err
				}
				return env.PrintObject(reportedView{cmdenv.Count(id), outcome != creto.ApprovalUnknown, string(outcome)})
			})
		},
	}
	c.Flags().StringVar(&token, "token", "", "fencing token of the claim")
	c.Flags().StringVar(&result, "result", "executed", "executed or failed")
	cmdenv.OneOf(c, "result", "executed", "failed")
	c.Flags().StringVar(&description, "description", "", "file that describes the result; its SHA-256 is reported")
	return c
}
