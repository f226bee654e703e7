package approval

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

func newApprovalRequestCmd(env *cmdenv.Env) *cobra.Command {
	var o struct {
		params, reason, run string
		key                 string
		reserve, memory     []string
		supersedes          uint64
		ttl                 time.Duration
		wait                bool
	}
	c := &cobra.Command{
		Use: "request OPERATION RESOURCE", Short: "Request approval for an action",
		Long: `Request approval for an action: an operation, a resource and parameters. A resource of the form
account:NAME is resolved to account:ID before the request is signed.

The tenant's policy sets the approvers and the deadline. If the policy allows the action without
approval, no request is created and the exit code is 7. With --idempotency-key that happens only
once: a repeat exits with 2.

The parameters can be any JSON object up to 1 MiB. The log keeps only their salted digest, so they
can be erased. The operation, the resource and --run are logged permanently.

--wait waits for the decision indefinitely unless you pass --timeout. After a timeout the exit
code is 6 and the request stays open.`,
		Example: `  creto approval request pay account:bot --agent bot --params '{"amount":120000}' --reason 'invoice 7'
  creto approval request mail.send list:all --agent bot --reserve mails=500 --wait`,
		Args: cmdenv.ExactArgs("OPERATION", "RESOURCE"),
		RunE: func(c *cobra.Command, args []string) error {
			resource, err := cmdenv.ResolveResource(c.Context(), env, args[1])
			if err != nil {
				return err
			}
			req := creto.Request{Operation: args[0], Resource: resource, Run: o.run, Reasoning: o.reason, TTL: o.ttl}
			req.Key, req.Memory, req.Supersedes = o.key, o.memory, o.supersedes
			params, err := readArguments(env, o.params)
			if err != nil {
				return err
			}
			req.Parameters = params
			q, err := env.ParseQuantities(c.Context(), o.reserve)
			if err != nil {
				return err
			}
			for _, r := range q {
				req.Reserve = append(req.Reserve, kind.Reservation{Meter: r.Meter, Amount: r.N})
			}
			finish := func(cl *creto.Client, tenant nhi.ID, v cmdenv.OpenedView) error {
				if v.Request == 0 {
					return &exit.Failure{Code: exit.NotNeeded, Err: errors.New("no approval is needed: the policy allows the action as it is")}
				}
				if !o.wait {
					return env.PrintObject(v)
				}
				if deadline := v.Deadline.String(); deadline != "" {
					env.Infof("request %d (%s) is open until %s", v.Request, v.ShortCode, deadline)
				}
				return await(c.Context(), env, cl, tenant, uint64(v.Request))
			}
			err = asAgent(c.Context(), env, func(ctx context.Context, w *signing.Actor) error {
				r, err := w.RequestApproval(ctx, req)
				if err != nil {
					return err
				}
				return finish(w.Client, w.Tenant(), cmdenv.OpenedView{
					Request: cmdenv.Count(r.Request), ShortCode: r.ShortCode, Deadline: cmdenv.InstantNs(r.Deadline),
					ActionDigest: cmdenv.HexHash(r.Action.Digest()), Index: cmdenv.Count(r.Request),
				})
			}, func(ctx context.Context, cl *creto.Client, api *creto.Approvals) error {
				r, err := api.Request(ctx, req)
				if err != nil {
					return err
				}
				if r.Outcome == creto.ApprovalAllowed {
					return finish(cl, api.Tenant(), cmdenv.OpenedView{})
				}
				p := r.Detail.GetApproval()
				return finish(cl, api.Tenant(), cmdenv.OpenedView{
					Request: cmdenv.Count(r.ID), ShortCode: p.GetShortCode(), Deadline: cmdenv.InstantNs(p.GetDeadlineNs()),
					ActionDigest: cmdenv.HexOf(p.GetActionDigest()), Index: cmdenv.Count(r.ID),
				})
			})
			if first, ok := errors.AsType[*creto.NotApprovedError](err); ok {
				return &exit.Failure{Code: exit.Refused, Err: fmt.Errorf("this action was already allowed under this key, at index %d", first.Approval.ID),
					Hints: []string{"to run it again, use a new --idempotency-key"}}
			}
			return err
		},
	}
	f := c.Flags()
	f.StringVar(&o.params, "params", "{}", "action parameters as a JSON object or @FILE")
	f.StringVar(&o.reason, "reason", "", "reason, shown to approvers as unverified; stored outside the log so that it can be erased")
	f.StringVar(&o.run, "run", "", "label for the agent's current run")
	f.StringArrayVar(&o.reserve, "reserve", nil, "quota to reserve when the approval is claimed, as METER=N (repeatable)")
	f.DurationVar(&o.ttl, "ttl", 0, "time limit for the decision and the claim (default: set by the approval chains)")
	f.StringVar(&o.key, "idempotency-key", "", "return the existing request if this key and action were used before")
	f.StringArrayVar(&o.memory, "memory", nil, "document or memory that the agent relied on, shown as unverified (repeatable)")
	f.Uint64Var(&o.supersedes, "supersedes", 0, "number of the edited request whose suggested parameters these are")
	f.BoolVar(&o.wait, "wait", false, "wait for the decision")
	return c
}

// jsonParams reads a JSON object with whole numbers kept exact.
func jsonParams(env *cmdenv.Env, text string) (any, error) {
	raw := []byte(text)
	if name, ok := strings.CutPrefix(text, "@"); ok {
		b, err := env.ReadJSON(name, kind.MaxParameters*2)
		if err != nil {
			return nil, exit.LocalError(fmt.Errorf("read parameters: %w", err))
		}
		raw = b
	}
	d := json.NewDecoder(strings.NewReader(string(raw)))
	d.UseNumber()
	var m map[string]any
	if err := d.Decode(&m); err != nil {
		return nil, exit.UsageError(fmt.Errorf("parameters are not a JSON object: %w", err))
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, exit.UsageError(errors.New("parameters must be a single JSON object"))
	}
	if _, err := kind.Parameters(m); err != nil {
		return nil, exit.UsageError(err)
	}
	return m, nil
}

func newApprovalCancelCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "cancel REQUEST", Short: "Cancel a request",
		Long: `Cancel a pending or approved request. The agent, those it acts for, tenant admins and the tenant's
authority can cancel it. A tenant admin needs only a login. An approver denies the request
instead.`,
		Example: "  creto approval cancel 120 --agent bot\n  creto approval cancel 120 --as admin",
		Args:    cmdenv.ExactArgs("REQUEST"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolveRequest(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			body, err := (&kind.RefBody{Request: id}).Encode()
			if err != nil {
				return exit.UsageError(err)
			}
			cancel := func(ctx context.Context, w *signing.Actor) error {
				return printResult(env)(w.Do(ctx, kind.Cancel, body))
			}
			err = asAgent(c.Context(), env, cancel, func(ctx context.Context, _ *creto.Client, api *creto.Approvals) error {
				err := api.Cancel(ctx, id)
				if creto.ApprovalReason(err) == kind.ReasonScope && usesLogin(env) {
					return &exit.Failure{Code: exit.Refused, Err: errors.New("a login cannot cancel this request"), Hints: []string{
						"to replace a budget request, run `creto budget request` with another amount",
					}}
				}
				if creto.ApprovalReason(err) == kind.ReasonScope {
					return &exit.Failure{Code: exit.Refused, Err: errors.New("the token cannot cancel requests"), Hints: []string{
						"sign with --as NAME, as a tenant admin or the agent's owner, or pass --agent NAME",
						"an agent's token can cancel its own requests if it was created with --kind 'approval.*'",
					}}
				}
				if err != nil {
					return err
				}
				env.Infof("request %d is cancelled", id)
				return nil
			})
			if status.Code(err) == codes.PermissionDenied && signing.SendsRequests(&env.Settings, signing.ByActor) {
				return signing.Act(c.Context(), env, signing.ByActor, cancel)
			}
			return err
		},
	}
}
