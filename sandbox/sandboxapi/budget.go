package sandboxapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runapi"
)

// checkBudget refuses a budget before a sandbox is started in vain. The ledger enforces the same rules.
func (c *caller) checkBudget(st *state, body *kind.CreateBody, asked kind.Amount) error {
	run := kind.IsRun(body.Secrets)
	if asked != "" && !run {
		return failure(codes.InvalidArgument, "invalid", "only a run can have a budget; use creto run --sandbox, or add the secret %s", kind.RunSecret)
	}
	t, ok := sandbox.GetTemplate(st, body.Template)
	if !ok || !run {
		return nil
	}
	budget := cmp.Or(asked, t.Budget.Initial())
	if budget == "" {
		return nil
	}
	if problem := t.BudgetProblem(budget); problem != "" {
		return failure(codes.InvalidArgument, "invalid", "%s", problem)
	}
	_, currency := budget.Split()
	now := c.cfg.Now()
	books := slices.DeleteFunc(billing.BooksInForce(st, now, now+1), func(b billing.BookTerm) bool { return b.Sales })
	if len(books) == 0 || slices.ContainsFunc(books, func(b billing.BookTerm) bool { return b.Currency == currency }) {
		return nil
	}
	advice := "give the budget in that currency"
	if asked == "" || t.Budget.Max != "" {
		advice = fmt.Sprintf("ask a tenant admin to set the budget of template %q in that currency", body.Template)
	}
	return failure(codes.InvalidArgument, "invalid", "the run's budget is %s, but model calls are priced in %s; %s", budget, books[0].Currency, advice)
}

// create commits sandbox.create, and then the budget that the caller asked for. Nobody gets the
// sandbox's ID before both are in the log, and the ledger takes no budget after a model call.
func (c *caller) create(ctx context.Context, key string, body *kind.CreateBody, budget kind.Amount) (*cretov1.Result, error) {
	var addenda []nhi.Addendum
	if kind.IsRun(body.Secrets) {
		addenda = append(addenda, runapi.NewWorkKey())
	}
	// The budget is part of the request that an idempotency key stands for.
	r, err := c.submitWithIntent(ctx, kind.Create, key, body.Encode, string(budget), addenda...)
	if err != nil || budget == "" {
		return r, err
	}
	claim := r.GetIndex()
	set, err := c.submit(ctx, kind.SetBudget, fmt.Sprint(claim), (&kind.BudgetBody{Claim: claim, Budget: budget}).Encode)
	if verify.OutcomeCode(set.GetOutcomeCode()) == verify.OutcomeClosed {
		return r, nil // it failed to start, and CreateSandbox says why
	}
	// A retry with the same key completes the sandbox.
	if err != nil && (key == "" || status.Code(err) != codes.Unavailable) {
		kill, cancel := context.WithTimeout(context.WithoutCancel(ctx), killWait)
		defer cancel()
		_, _ = c.submit(kill, kind.Kill, "", (&kind.KillBody{Claim: claim}).Encode) // otherwise it ends at its timeout
	}
	return r, err
}
