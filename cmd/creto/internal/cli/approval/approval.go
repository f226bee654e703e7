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

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/internal/names"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type voteView struct {
	Approver string         `json:"approver"`
	Decision string         `json:"decision"`
	Index    cmdenv.Count   `json:"index"`
	Time     cmdenv.Instant `json:"time"`
	Counted  bool           `json:"counted"`
}

type approvalView struct {
	Request       cmdenv.Count            `json:"request_id"`
	State         string                  `json:"state"`
	ShortCode     string                  `json:"short_code"`
	Operation     string                  `json:"operation"`
	Resource      string                  `json:"resource"`
	Parameters    json.RawMessage         `json:"parameters" table:"-"`
	Reasons       string                  `json:"agent_reasons,omitempty" table:"-"` // as the agent wrote them; nobody checked them
	ReasonsState  string                  `json:"agent_reasons_state,omitempty" table:"-"`
	Agent         string                  `json:"agent" table:"identity"`
	Link          string                  `json:"link_id,omitempty" table:"-"`
	Account       string                  `json:"account,omitempty" table:"-"`
	Chains        []string                `json:"chains"`
	Policies      []string                `json:"policies" table:"-"`
	Eligible      []string                `json:"eligible" table:"-"`
	ApproveNeeded uint32                  `json:"approve_needed" table:"-"`
	DenyNeeded    uint32                  `json:"deny_needed" table:"-"`
	Reserve       map[string]cmdenv.Count `json:"reserve,omitempty" table:"-"`
	Votes         []voteView              `json:"votes" table:"-"`
	Created       cmdenv.Instant          `json:"created" table:"-"`
	Deadline      cmdenv.Instant          `json:"deadline"`
	NotAfter      cmdenv.Instant          `json:"not_after,omitzero" table:"-"`
	StartBy       cmdenv.Instant          `json:"start_by,omitzero" table:"-"`
	FencingToken  string                  `json:"fencing_token,omitempty" table:"-"`
	ActionDigest  string                  `json:"action_digest" table:"-"`
	RequestDigest string                  `json:"request_digest" table:"-"`
	Read          *cmdenv.ReadView        `json:"read,omitempty" table:"-"`

	Reserves []string `json:"-" table:"-"` // each reservation, with the account that pays
	Raise    string   `json:"-" table:"-"` // a budget raise, in money
}

func (v approvalView) QuietID() string { return v.Request.String() }

func approvalOf(p *cretov1.Approval) approvalView {
	v := approvalView{
		Request: cmdenv.Count(p.GetRequestId()), State: p.GetState(), ShortCode: p.GetShortCode(), Operation: p.GetOperation(), Resource: p.GetResource(),
		Agent: cmdenv.IDOf(p.GetAgent()), Link: cmdenv.HashOf(p.GetLinkId()), Account: cmdenv.IDOf(p.GetAccount()), Chains: p.GetChains(), Policies: p.GetPolicies(),
		Eligible: cmdenv.Map(p.GetEligible(), cmdenv.IDOf), ApproveNeeded: p.GetApproveNeeded(), DenyNeeded: p.GetDenyNeeded(), Created: cmdenv.InstantNs(p.GetCreatedNs()),
		Deadline: cmdenv.InstantNs(p.GetDeadlineNs()), NotAfter: cmdenv.InstantNs(p.GetNotAfterNs()), StartBy: cmdenv.InstantNs(p.GetStartByNs()),
		FencingToken: cmdenv.HashOf(p.GetFencingToken()), ActionDigest: cmdenv.HexOf(p.GetActionDigest()), RequestDigest: cmdenv.HexOf(p.GetRequestDigest()),
		Votes: []voteView{},
	}
	if json.Valid(p.GetParameters()) {
		v.Parameters = p.GetParameters()
	} else {
		v.Parameters = json.RawMessage("null")
	}
	for _, q := range p.GetReserve() {
		if v.Reserve == nil {
			v.Reserve = make(map[string]cmdenv.Count)
		}
		v.Reserve[q.GetMeter()] += cmdenv.Count(q.GetN())
		line := fmt.Sprintf("%d %s", q.GetN(), q.GetMeter())
		if at := cmdenv.IDOf(q.GetAccount()); at != v.Account {
			line += " of account " + at
		}
		v.Reserves = append(v.Reserves, line)
	}
	for _, w := range p.GetVotes() {
		v.Votes = append(v.Votes, voteView{cmdenv.IDOf(w.GetApprover()), w.GetDecision(), cmdenv.Count(w.GetIndex()), cmdenv.InstantNs(w.GetTimeNs()), w.GetCounted()})
	}
	return v
}

// NewApprovalCmd returns the "creto approval" command group.
func NewApprovalCmd(env *cmdenv.Env) *cobra.Command {
	in := func(state string, c *cobra.Command) *cobra.Command {
		return env.CompleteFirst(c, cmdenv.CompleteApprovals(state))
	}
	return cmdenv.Group("approval", "Request, decide and claim approvals",
		`An agent requests approval for one specific action. The humans listed in the tenant's policy
vote with their own keys. The agent claims an approval once, before it expires, with the key
that made the request. It then reports the result.

REQUEST is a request's number (120) or short code (k7f2-4xqp).`,
		newApprovalRequestCmd(env), newApprovalListCmd(env), in("", newApprovalShowCmd(env)), in("pending", newApprovalAwaitCmd(env)),
		in("pending", newApprovalVoteCmd(env, "approve", kind.Approve)), in("pending", newApprovalVoteCmd(env, "deny", kind.Deny)),
		in("approved", newApprovalClaimCmd(env)), in("claimed", newApprovalReportCmd(env)), in("pending", newApprovalCancelCmd(env)))
}

func newApprovalRequestCmd(env *cmdenv.Env) *cobra.Command {
	var o struct {
		params, reason, run string
		reserve             []string
		ttl                 time.Duration
		wait                bool
	}
	c := &cobra.Command{
		Use: "request OPERATION RESOURCE", Short: "Request approval for an action",
		Long: `Request approval for an action: an operation, a resource and parameters. A resource of the form
account:NAME is resolved to account:ID before the request is signed.

The tenant's policy sets the approvers and the deadline. If the policy allows the action without
approval, no request is created and the exit code is 7.

--wait waits for the decision indefinitely unless you pass --timeout. After a timeout the exit
code is 6 and the request stays open.`,
		Example: `  creto approval request pay account:bot --agent bot --params '{"amount":120000}' --reason 'invoice 7'
  creto approval request mail.send list:all --agent bot --reserve mails=500 --wait`,
		Args: cmdenv.ExactArgs("OPERATION", "RESOURCE"),
		RunE: func(c *cobra.Command, args []string) error {
			resource, err := env.ResolveResource(c.Context(), args[1])
			if err != nil {
				return err
			}
			req := creto.Request{Operation: args[0], Resource: resource, Run: o.run, Reasoning: o.reason, TTL: o.ttl}
			params, err := jsonParams(env, o.params)
			if err != nil {
				return err
			}
			req.Parameters = params
			q, err := cmdenv.ParseQuantities(o.reserve)
			if err != nil {
				return err
			}
			for _, r := range q {
				req.Reserve = append(req.Reserve, kind.Reservation{Meter: r.Meter, Amount: r.N})
			}
			return env.Act(c.Context(), cmdenv.ByActor, func(ctx context.Context, w *cmdenv.Actor) error {
				r, err := w.RequestApproval(ctx, req)
				if err != nil {
					return err
				}
				v := cmdenv.OpenedView{Request: cmdenv.Count(r.Request), ShortCode: r.ShortCode, Deadline: cmdenv.InstantNs(r.Deadline), ActionDigest: cmdenv.HexHash(r.Action.Digest()), Index: cmdenv.Count(r.Result.Index)}
				if !o.wait {
					return env.PrintObject(v)
				}
				env.Infof("request %d (%s) is open until %s", r.Request, r.ShortCode, cmdenv.InstantNs(r.Deadline))
				return await(c.Context(), env, w.Client, w.Tenant(), r.Request)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&o.params, "params", "{}", "action parameters as a JSON object or @FILE; fractions and null are not allowed")
	f.StringVar(&o.reason, "reason", "", "reason, shown to approvers as unverified; stored outside the log so that it can be erased")
	f.StringVar(&o.run, "run", "", "label for the agent's current run")
	f.StringArrayVar(&o.reserve, "reserve", nil, "quota to reserve when the approval is claimed, as METER=N (repeatable)")
	f.DurationVar(&o.ttl, "ttl", 0, "time limit for the decision and the claim (default: set by the approval chains)")
	f.BoolVar(&o.wait, "wait", false, "wait for the decision")
	return c
}

// jsonParams reads a JSON object with whole numbers kept exact.
func jsonParams(env *cmdenv.Env, text string) (any, error) {
	raw := []byte(text)
	if name, ok := strings.CutPrefix(text, "@"); ok {
		b, err := env.ReadJSON(name, kind.MaxParameters*2)
		if err != nil {
			return nil, cmdenv.LocalError(fmt.Errorf("read parameters: %w", err))
		}
		raw = b
	}
	d := json.NewDecoder(strings.NewReader(string(raw)))
	d.UseNumber()
	var m map[string]any
	if err := d.Decode(&m); err != nil {
		return nil, cmdenv.UsageError(fmt.Errorf("parameters are not a JSON object: %w", err))
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, cmdenv.UsageError(errors.New("parameters must be a single JSON object"))
	}
	if _, err := kind.Parameters(m); err != nil {
		return nil, cmdenv.UsageError(err)
	}
	return m, nil
}

func newApprovalListCmd(env *cmdenv.Env) *cobra.Command {
	var state, eligible string
	var limit uint32
	var states []string
	for s := kind.StatePending; s <= kind.StateLapsed; s++ {
		states = append(states, s.String())
	}
	c := &cobra.Command{
		Use: "list", Short: "List approval requests, newest first", Args: cmdenv.NoArgs,
		Example: "  creto approval list --state pending\n  creto approval list --eligible ada -q",
		RunE: func(c *cobra.Command, _ []string) error {
			if _, ok := kind.ParseState(state); !ok && state != "" {
				return cmdenv.UsageError(fmt.Errorf("--state %q is not one of %s", state, strings.Join(states, ", ")))
			}
			req := &cretov1.ListApprovalsRequest{State: state}
			if eligible != "" {
				id, err := env.ResolveIdentity(c.Context(), eligible)
				if err != nil {
					return err
				}
				req.Eligible = id[:]
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				req.Tenant = tenant
				rpc := cretov1.NewOversightServiceClient(cl)
				return cmdenv.PrintPages(env, limit, func(size uint32, cursor string) ([]approvalView, string, error) {
					req.PageSize, req.Cursor = size, cursor
					r, err := rpc.ListApprovals(ctx, req)
					if err != nil {
						return nil, "", err
					}
					return cmdenv.Map(r.GetApprovals(), approvalOf), r.GetNextCursor(), nil
				})
			})
		},
	}
	c.Flags().StringVar(&state, "state", "", "only this state: "+strings.Join(states, ", "))
	cmdenv.OneOf(c, "state", states...)
	c.Flags().StringVar(&eligible, "eligible", "", "only requests that this human can vote on")
	c.Flags().Uint32Var(&limit, "limit", 100, "maximum number of results; 0 lists all")
	return c
}

func getApproval(ctx context.Context, env *cmdenv.Env, c *creto.Client, tenant nhi.ID, id uint64) (*cretov1.GetApprovalResponse, error) {
	return cretov1.NewOversightServiceClient(c).GetApproval(ctx, &cretov1.GetApprovalRequest{Tenant: tenant[:], RequestId: id})
}

// showApproval prints one request whole.
func showApproval(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant nhi.ID, p *cretov1.Approval, read *cretov1.ReadInfo) error {
	v := approvalOf(p)
	v.Read = cmdenv.ReadOf(read)
	why, err := agentsReasons(ctx, cl, tenant, p.GetRequestId(), nil)
	if err != nil {
		return err
	}
	v.Reasons, v.ReasonsState = why.text, why.state
	if env.Settings.Quiet || env.Settings.Output != "table" {
		return env.PrintObject(v)
	}
	v.Raise = budgetRaise(env, v)
	_, err = io.WriteString(env.Stdout(), approvalText(v, env.Label))
	return err
}

// budgetRaise describes a request to raise a budget, whose parameters are in billionths. It returns
// "" for any other request.
func budgetRaise(env *cmdenv.Env, v approvalView) string {
	params, err := kind.ParseParameters(v.Parameters)
	if err != nil || v.Operation != meter.Raise {
		return ""
	}
	p, err := meter.ParseRaiseParams(params)
	if err != nil || env.Currency(p.Meter) == "" {
		return ""
	}
	return fmt.Sprintf("+%s/%s for %s", env.Quantity(p.Meter, p.By), p.Period, p.For)
}

// labeler replaces the IDs in a text with names, as Env.Label does.
type labeler func(names.Kind, string) string

// withName returns an ID followed by its quoted name. The ID always comes first: a vote signs the
// ID, while the name is unsigned text from the server.
func (label labeler) withName(k names.Kind, id string) string {
	if _, err := nhi.ParseID(id); err != nil {
		return id
	}
	if name := label(k, id); name != id {
		return fmt.Sprintf("%s (%q)", id, name)
	}
	return id
}

func approvalText(v approvalView, label labeler) string {
	var b strings.Builder
	line := func(name, format string, args ...any) {
		if s := fmt.Sprintf(format, args...); s != "" {
			fmt.Fprintf(&b, "%-14s %s\n", name, s)
		}
	}
	line("request", "%d  %s", v.Request, v.ShortCode)
	line("state", "%s", v.State)
	line("operation", "%s", v.Operation)
	if id, ok := strings.CutPrefix(v.Resource, "account:"); ok {
		line("resource", "account:%s", label.withName(names.Account, id))
	} else {
		line("resource", "%s", v.Resource)
	}
	line("parameters", "%s", v.Parameters)
	line("budget raise", "%s", v.Raise)
	line("agent", "%s", label.withName(names.Identity, v.Agent))
	line("delegation", "%s", v.Link)
	line("account", "%s", label.withName(names.Account, v.Account))
	for _, r := range v.Reserves {
		line("reserves", "%s", r)
	}
	if v.Reasons != "" {
		line("reason", "(unverified, written by the agent)")
		for _, s := range quoted(v.Reasons) {
			line("", "%s", s)
		}
	} else if v.ReasonsState != "" {
		line("reason", "(%s)", v.ReasonsState)
	}
	line("policies", "%s", strings.Join(v.Policies, ", "))
	line("chains", "%s", strings.Join(v.Chains, ", "))
	if v.State == kind.StatePending.String() {
		line("needs", "%d to approve, %d to deny, of %d eligible", v.ApproveNeeded, v.DenyNeeded, len(v.Eligible))
	}
	for _, e := range v.Eligible {
		line("approver", "%s", label.withName(names.Identity, e))
	}
	for _, w := range v.Votes {
		note := ""
		if !w.Counted {
			note = " (not counted)"
		}
		line("vote", "%s %s at index %d, %s%s", label.withName(names.Identity, w.Approver), w.Decision, w.Index, w.Time, note)
	}
	line("created", "%s", v.Created)
	if s := v.Deadline.String(); s != "" {
		line("deadline", "%s  (the request expires if undecided)", s)
	}
	line("claim before", "%s", v.NotAfter)
	line("start by", "%s", v.StartBy)
	line("action digest", "%s", v.ActionDigest)
	return b.String()
}

func newApprovalShowCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "show REQUEST", Short: "Show an approval request and its votes",
		Example: `  creto approval show 120
  creto approval show k7f2-4xqp -o json`,
		Args: cmdenv.ExactArgs("REQUEST"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolveRequest(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			t, err := env.Tenant()
			if err != nil {
				return err
			}
			return env.Call(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				r, err := getApproval(ctx, env, cl, t, id)
				if err != nil {
					return err
				}
				return showApproval(ctx, env, cl, t, r.GetApproval(), r.GetRead())
			})
		},
	}
}

func newApprovalAwaitCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "await REQUEST", Short: "Wait until a request is decided",
		Long: `Wait until a request is decided. The command waits indefinitely unless you pass --timeout. The
exit code is 0 if the request was approved, 5 if it ended without approval, and 6 if it is still
pending.`,
		Example: "  creto approval await 120 && creto approval claim 120 --agent bot",
		Args:    cmdenv.ExactArgs("REQUEST"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolveRequest(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			t, err := env.Tenant()
			if err != nil {
				return err
			}
			return env.CallUnbounded(c.Context(), func(ctx context.Context, cl *creto.Client) error { return await(ctx, env, cl, t, id) })
		},
	}
}

// await waits for people, and shows what they have decided.
func await(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant nhi.ID, id uint64) error {
	r, err := env.Decision(ctx, cl, tenant, id)
	if err != nil {
		return err
	}
	if err := showApproval(ctx, env, cl, tenant, r.GetApproval(), r.GetRead()); err != nil {
		return err
	}
	return cmdenv.StateError(r.GetApproval())
}

func newApprovalClaimCmd(env *cmdenv.Env) *cobra.Command {
	var digest string
	c := &cobra.Command{
		Use: "claim REQUEST", Short: "Claim an approval before performing the action",
		Long: `Claim an approved request and reserve the quota that it asked for. A request can be claimed
once, with the key that made it. The command prints a fencing token, which proves the claim and
is needed for "creto approval report".

Without --action-digest, the claim is for the action in the signed request.`,
		Example: "  creto approval claim 120 --agent bot",
		Args:    cmdenv.ExactArgs("REQUEST"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolveRequest(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			return env.Act(c.Context(), cmdenv.ByActor, func(ctx context.Context, w *cmdenv.Actor) error {
				var action nhi.Digest
				if digest != "" {
					if n, err := cmdenv.DecodeHex(action[:], digest); err != nil || n != len(action) {
						return cmdenv.UsageError(fmt.Errorf("--action-digest %q is not 64 hexadecimal digits", digest))
					}
				} else {
					q, err := question(ctx, env, w, id)
					if err != nil {
						return err
					}
					if err := cmdenv.StateError(q.Approval); err != nil {
						return err
					}
					action = q.ActionDigest
				}
				r, err := w.Claim(ctx, id, action)
				if err != nil {
					return err
				}
				return env.PrintObject(cmdenv.ClaimedOf(id, r))
			})
		},
	}
	c.Flags().StringVar(&digest, "action-digest", "", "digest of the action to perform")
	return c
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
				return cmdenv.UsageError(errors.New("no fencing token"), "pass --token with the token that `creto approval claim` printed")
			}
			var t kind.FencingToken
			if n, err := cmdenv.DecodeHex(t[:], token); err != nil || n != len(t) {
				return cmdenv.UsageError(errors.New("--token is not a fencing token"), "use the token that `creto approval claim` printed")
			}
			if result != "executed" && result != "failed" {
				return cmdenv.UsageError(fmt.Errorf("--result %q is not executed or failed", result))
			}
			var text []byte
			if description != "" {
				if text, err = env.ReadBytes(description, 16<<20); err != nil {
					return cmdenv.LocalError(fmt.Errorf("read description: %w", err))
				}
			}
			return env.Act(c.Context(), cmdenv.ByActor, func(ctx context.Context, w *cmdenv.Actor) error {
				r, err := w.Report(ctx, id, t, result == "executed", text)
				if err != nil {
					return err
				}
				return env.PrintObject(reportedView{cmdenv.Count(r.Request), r.Counted, r.State.String()})
			})
		},
	}
	c.Flags().StringVar(&token, "token", "", "fencing token of the claim")
	c.Flags().StringVar(&result, "result", "executed", "executed or failed")
	cmdenv.OneOf(c, "result", "executed", "failed")
	c.Flags().StringVar(&description, "description", "", "file that describes the result; its SHA-256 is reported")
	return c
}

func newApprovalCancelCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "cancel REQUEST", Short: "Cancel a request",
		Example: "  creto approval cancel 120 --agent bot",
		Args:    cmdenv.ExactArgs("REQUEST"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolveRequest(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			body, err := (&kind.RefBody{Request: id}).Encode()
			if err != nil {
				return cmdenv.UsageError(err)
			}
			return env.Do(c.Context(), cmdenv.ByActor, kind.Cancel, body)
		},
	}
}
