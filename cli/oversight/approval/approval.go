package approval

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// NewApprovalCmd returns the "creto approval" command group.
func NewApprovalCmd(env *cmdenv.Env) *cobra.Command {
	in := func(state string, c *cobra.Command) *cobra.Command {
		return env.CompleteFirst(c, cmdenv.CompleteApprovals(state))
	}
	return cmdenv.Group("approval", "Request, decide and claim approvals",
		`An agent requests approval for one specific action. The humans listed in the tenant's policy
vote with their own keys. The agent claims an approval once, before it expires, with the key
that made the request. It then reports the result. Without --agent or --as, the agent's commands
use the API token in CRETO_TOKEN; a request made with a token must be claimed with a token.

REQUEST is a request's number (120) or short code (k7f2-4xqp).`,
		newApprovalRequestCmd(env), newApprovalListCmd(env), in("", newApprovalShowCmd(env)), in("pending", newApprovalAwaitCmd(env)),
		in("pending", newApprovalVoteCmd(env, "approve", kind.Approve)), in("pending", newApprovalVoteCmd(env, "deny", kind.Deny)),
		in("pending", newEditCmd(env)), in("pending", newRespondCmd(env)), in("pending", newCommentCmd(env)),
		in("pending", newBreakGlassCmd(env)), in("", newReviewCmd(env)), newStandingCmd(env),
		in("approved", newApprovalClaimCmd(env)), in("claimed", newApprovalReportCmd(env)), in("pending", newApprovalCancelCmd(env)),
		in("", newApprovalEvidenceCmd(env)))
}

func newApprovalListCmd(env *cmdenv.Env) *cobra.Command {
	var state, eligible string
	var limit uint32
	var reviewDue, allowed bool
	var states []string
	for s := kind.StatePending; s <= kind.StateLapsed; s++ {
		states = append(states, s.String())
	}
	c := &cobra.Command{
		Use: "list", Short: "List approval requests, newest first", Args: cmdenv.NoArgs,
		Example: "  creto approval list --state pending\n  creto approval list --eligible ada -q\n  creto approval list --allowed",
		RunE: func(c *cobra.Command, _ []string) error {
			env.Settings.SayOwnOnly(env.Err, "your own requests, and pending ones that ask you")
			if _, ok := kind.ParseState(state); !ok && state != "" {
				return exit.UsageError(fmt.Errorf("--state %q is not one of %s", state, strings.Join(states, ", ")))
			}
			req := &cretov1.ListApprovalsRequest{State: state, IncludeAllowed: allowed}
			if eligible != "" {
				id, err := env.ResolveIdentity(c.Context(), eligible)
				if err != nil {
					return err
				}
				req.Eligible = id[:]
			}
			lists := []*cretov1.ListApprovalsRequest{req}
			if usesLogin(env) && eligible == "" && !allowed { // the person's budget requests
				lists = slices.Insert(lists, 0, &cretov1.ListApprovalsRequest{State: state, Agent: env.Settings.LoginPerson[:]})
			}
			if pending := kind.StatePending.String(); usesLogin(env) && eligible == "" && !allowed && cmp.Or(state, pending) == pending {
				lists = slices.Insert(lists, 0, &cretov1.ListApprovalsRequest{State: pending, Eligible: env.Settings.LoginPerson[:]})
				defer env.Infof("decide requests at %s", queueURL(env))
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				if reviewDue {
					return listReviewsDue(ctx, env, cl, tenant, limit)
				}
				nextPage := pagesOf(ctx, cretov1.NewOversightServiceClient(cl), tenant, lists)
				var warned []approvalView
				defer func() { warnRestored(env, warned) }()
				return cmdenv.PrintPages(env, limit, func(size uint32, _ string) ([]approvalView, string, error) {
					if printsParameters(env) {
						size = min(size, argumentsPageSize)
					}
					r, err := nextPage(size)
					if err != nil {
						return nil, "", err
					}
					var rows []approvalView
					for _, p := range r.GetApprovals() {
						if allowed && !p.GetAllowed() {
							continue
						}
						row, err := listRow(ctx, env, cl, nhi.ID(tenant), p)
						if err != nil {
							return nil, "", err
						}
						rows = append(rows, row)
						if row.RestoreWarning != "" && p.GetState() == kind.StatePending.String() {
							warned = append(warned, row)
						}
					}
					return rows, r.GetNextCursor(), nil
				})
			})
		},
	}
	c.Flags().StringVar(&state, "state", "", "only this state: "+strings.Join(states, ", "))
	cmdenv.OneOf(c, "state", states...)
	c.Flags().StringVar(&eligible, "eligible", "", "only requests that this human can vote on")
	c.Flags().BoolVar(&reviewDue, "review-due", false, "only break-glass approvals and unknown outcomes that await a review, oldest first")
	c.MarkFlagsMutuallyExclusive("review-due", "state")
	c.Flags().BoolVar(&allowed, "allowed", false, "list the recorded actions that policy allowed without approval")
	c.MarkFlagsMutuallyExclusive("review-due", "eligible", "allowed")
	c.Flags().Uint32Var(&limit, "limit", 100, "maximum number of results; 0 lists all")
	return c
}

// pagesOf returns a function that reads the next page of several lists in turn, without repeating a
// request. A page has a cursor unless it is the last of all.
func pagesOf(ctx context.Context, rpc cretov1.OversightServiceClient, tenant []byte, lists []*cretov1.ListApprovalsRequest) func(size uint32) (*cretov1.ListApprovalsResponse, error) {
	seen := make(map[uint64]bool)
	return func(size uint32) (*cretov1.ListApprovalsResponse, error) {
		req := lists[0]
		req.Tenant, req.PageSize = tenant, size
		r, err := rpc.ListApprovals(ctx, req)
		if err != nil {
			return nil, err
		}
		r.Approvals = slices.DeleteFunc(r.Approvals, func(a *cretov1.Approval) bool { return seen[a.GetRequestId()] })
		if req.Cursor = r.GetNextCursor(); len(lists) > 1 {
			for _, a := range r.GetApprovals() {
				seen[a.GetRequestId()] = true
			}
			if req.GetCursor() == "" {
				lists, r.NextCursor = lists[1:], fmt.Sprint("list ", len(lists)) // a repeated cursor would end the paging
			}
		}
		return r, nil
	}
}

// warnRestored names the listed requests whose actions may have run before a restore.
func warnRestored(env *cmdenv.Env, requests []approvalView) {
	ids := map[string][]string{}
	for _, r := range requests {
		ids[r.RestoreWarning] = append(ids[r.RestoreWarning], r.QuietID())
	}
	for _, warning := range slices.Sorted(maps.Keys(ids)) {
		env.Infof("warning: requests %s: %s", strings.Join(ids[warning], ", "), warning)
	}
}

// showApproval prints one request whole and returns it.
func showApproval(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant nhi.ID, id uint64) (*cretov1.ApprovalDetail, error) {
	r, err := creto.DescribeApproval(ctx, cl, tenant, id)
	if err != nil {
		return nil, err
	}
	v, err := describe(ctx, cl, tenant, r.GetDetail(), nil)
	if err != nil {
		return nil, err
	}
	v.Read = cmdenv.ReadOf(r.GetRead())
	return r.GetDetail(), printApproval(env, v)
}

func printApproval(env *cmdenv.Env, v approvalView) error {
	if env.Settings.Quiet || env.Settings.Output != "table" {
		return env.PrintObject(v)
	}
	_, err := io.WriteString(env.Stdout(), v.text(env))
	return err
}

func newApprovalShowCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "show REQUEST", Short: "Show an approval request and its votes",
		Example: `  creto approval show 120
  creto approval show k7f2-4xqp -o json`,
		Args: cmdenv.ExactArgs("REQUEST"),
		RunE: func(c *cobra.Command, args []string) (err error) {
			defer func() { err = showInConsole(env, args[0], err) }()
			id, err := resolveRequest(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			t, err := env.Tenant()
			if err != nil {
				return err
			}
			return env.Call(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				_, err := showApproval(ctx, env, cl, t, id)
				return err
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
	if _, err := cmdenv.Decision(ctx, env, cl, tenant, id); err != nil {
		return err
	}
	d, err := showApproval(ctx, env, cl, tenant, id)
	if err != nil {
		return err
	}
	return cmdenv.DetailError(d)
}
