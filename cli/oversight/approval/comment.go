package approval

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

var errEmptyText = exit.UsageError(errors.New("the text is empty"))

func newCommentCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "comment REQUEST TEXT", Short: "Ask or answer a question on a pending request",
		Long: `Add a comment to a pending request, as one of its approvers (--as) or as its agent. The request
stays open and its deadlines keep running. After a comment by the agent, earlier approvals must be
given again.`,
		Example: `  creto approval comment 120 'Which contract is this for?' --as ada
  creto approval comment 120 'Contract 2026-17' --agent bot`,
		Args: cmdenv.ExactArgs("REQUEST", "TEXT"),
		RunE: func(c *cobra.Command, args []string) error {
			if strings.TrimSpace(args[1]) == "" {
				return errEmptyText
			}
			id, err := resolveRequest(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			return asAgent(c.Context(), env, func(ctx context.Context, w *signing.Actor) error {
				if w.Key.Role == "human" && env.Settings.From["link"] != "--link" { // as in asPerson
					env.Settings.Link = nhi.LinkID{}
					person, err := signing.ActAs(ctx, env, w.Client, w.Key, w.Signer)
					if err != nil {
						return err
					}
					w = person
				}
				return printResult(env)(w.Comment(ctx, id, args[1]))
			}, func(ctx context.Context, _ *creto.Client, api *creto.Approvals) error {
				if err := api.Comment(ctx, id, args[1]); err != nil {
					return err
				}
				env.Infof("added the comment to request %d", id)
				return nil
			})
		},
	}
}

func newReviewCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "review REQUEST TEXT", Short: "Review a break-glass approval or an unknown outcome",
		Long: `Record your findings on a request that was approved by break-glass, or that was claimed and never
reported. Sign as one of its approvers or as a tenant admin. Nobody can review their own
break-glass approval. "creto approval list --review-due" lists the open reviews.`,
		Example: "  creto approval review 120 'Justified by incident 4711' --as grace",
		Args:    cmdenv.ExactArgs("REQUEST", "TEXT"),
		RunE: func(c *cobra.Command, args []string) error {
			if strings.TrimSpace(args[1]) == "" {
				return errEmptyText
			}
			id, err := resolveRequest(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			return asPerson(c.Context(), env, signing.ByActor, func(ctx context.Context, w *signing.Actor) error {
				return printResult(env)(w.Review(ctx, id, args[1]))
			})
		},
	}
}

func listReviewsDue(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant []byte, limit uint32) error {
	controls, err := getControls(ctx, cl, tenant)
	if err != nil {
		return err
	}
	var rows []approvalView
	for _, id := range controls.GetReviewsDue() {
		r, err := cretov1.NewOversightServiceClient(cl).GetApproval(ctx, &cretov1.GetApprovalRequest{Tenant: tenant, RequestId: id})
		if err != nil {
			return err
		}
		row, err := listRow(ctx, env, cl, nhi.ID(tenant), r.GetApproval())
		if err != nil {
			return err
		}
		if rows = append(rows, row); len(rows) == int(limit) {
			break
		}
	}
	return cmdenv.PrintList(env, rows)
}
