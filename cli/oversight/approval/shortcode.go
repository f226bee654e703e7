package approval

import (
	"context"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// shortCode matches a short code. The hyphen tells an all-digit code from a request number.
var shortCode = regexp.MustCompile(`^[a-zA-Z2-7]{4}-[a-zA-Z2-7]{4}$`)

// resolveRequest returns the number of a request, given its number or its short code.
func resolveRequest(ctx context.Context, env *cmdenv.Env, text string) (id uint64, err error) {
	if !shortCode.MatchString(text) {
		if id, err = cmdenv.ParseIndex("request", text); err != nil {
			return 0, exit.UsageError(fmt.Errorf("invalid request %q", text),
				"use a request number (120) or a short code (k7f2-4xqp); see `creto approval list`")
		}
		return id, nil
	}
	err = env.TenantCall(ctx, func(ctx context.Context, cl *creto.Client, tenant []byte) (err error) {
		id, err = findShortCode(ctx, cretov1.NewOversightServiceClient(cl), tenant, text)
		return err
	})
	return id, err
}

// findShortCode returns the only request with a short code. A code has 40 bits, so two requests
// can share one. The search therefore reads every page and refuses to choose between matches.
func findShortCode(ctx context.Context, rpc cretov1.OversightServiceClient, tenant []byte, code string) (uint64, error) {
	var found []cmdenv.Count
	req := &cretov1.ListApprovalsRequest{Tenant: tenant, PageSize: 1000}
	for a, err := range paging.Items(ctx, rpc.ListApprovals, req, (*cretov1.ListApprovalsResponse).GetApprovals) {
		if err != nil {
			return 0, err
		}
		if strings.EqualFold(a.GetShortCode(), code) {
			found = append(found, cmdenv.Count(a.GetRequestId()))
		}
	}
	switch len(found) {
	case 0:
		return 0, &exit.Failure{
			Code: exit.NotFound, Err: fmt.Errorf("no request has the short code %s", code),
			Hints: []string{"see: creto approval list"},
		}
	case 1:
		return uint64(found[0]), nil
	}
	numbers := strings.Join(cmdenv.Map(found, cmdenv.Count.String), ", ")
	return 0, exit.UsageError(fmt.Errorf("short code %s matches requests %s", code, numbers), "use the request number")
}

// checkShortCode checks a short code that the user typed against the verified request, because
// the lookup relied on the server's unverified list. It accepts any request number.
func checkShortCode(typed string, q *creto.Question) error {
	if !shortCode.MatchString(typed) || strings.EqualFold(typed, kind.ShortCode(q.RequestDigest)) {
		return nil
	}
	err := &creto.MismatchError{Request: q.Approval.GetRequestId(), Field: "short code"}
	return &exit.Failure{Code: exit.Signature, Err: err, Hints: []string{err.Hint()}}
}
