// Package budgetrequest lets a person ask for a higher budget, from the console or with a login.
package budgetrequest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/billing/budgetprices"
	"github.com/creto-systems/creto/meter"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/owned"
)

// MaxReason is the longest reason in bytes.
const MaxReason = 2000

// maxAmount keeps an amount exact in the JSON that approvers sign.
const maxAmount = 9e15

// Ask is a person's request. The caller has authenticated them.
type Ask struct {
	Human  nhi.ID
	Login  bool
	Budget *meter.Counter // as meter.QueryQuota returns it
	By     uint64
	Reason string
}

// Until returns when a raise of a budget would end. A rolling or total budget has no end of period,
// so its raise lasts for one window or 30 days.
func Until(c *meter.Counter, now int64) int64 {
	until := c.End
	switch c.Quota.Period {
	case meterkind.Hours:
		until = now + int64(c.Quota.Last)*int64(time.Hour)
	case meterkind.Days:
		until = now + int64(c.Quota.Last)*int64(24*time.Hour)
	case meterkind.Total:
		until = now + int64(30*24*time.Hour)
	}
	return until - until%int64(time.Second)
}

// Submit opens a request, or finds a pending one for the same amount. Another amount replaces it.
// Its errors have a gRPC status.
func Submit(ctx context.Context, approvals *approvalapi.Service, tenant nhi.ID, ask Ask) (request uint64, err error) {
	body := &kind.BudgetRequestBody{Human: ask.Human, Login: ask.Login}
	err = approvals.Current(ctx, tenant, func(state *approvalapi.State) error {
		if err := ask.check(state); err != nil {
			return err
		}
		c := ask.Budget
		body.Raise = kind.BudgetRaise{Account: c.Account, Meter: c.Meter, Period: c.Quota.Period.String(), By: int64(ask.By), Until: Until(c, state.Info.GetTimeNs())}
		if id, ok := oversight.PendingBudgetRequest(state.View, ask.Human, &body.Raise, state.Info.GetTimeNs()); ok {
			if a, _ := oversight.GetApproval(state.View, id); a.Budget.By == body.Raise.By && !leftTeam(state, a) {
				if ask.Reason != "" && a.Reasoning == (nhi.Digest{}) {
					return status.Errorf(codes.FailedPrecondition, "request %d for this amount is waiting without a reason; to replace it, ask for another amount", id)
				}
				if ask.Reason != "" && ask.Reason != state.Reason(a) {
					return status.Errorf(codes.FailedPrecondition, "request %d for this amount is waiting with another reason; to replace it, ask for another amount", id)
				}
				request = id
				return nil
			}
		}
		admins := state.PeopleWith(roles.TenantAdmin)
		body.Admins = admins[:min(len(admins), kind.MaxManagers)]
		return ask.checkPolicy(state, &body.Raise)
	})
	if err != nil || request != 0 {
		return request, err
	}
	var addenda []nhi.Addendum
	if ask.Reason != "" {
		addenda = make([]nhi.Addendum, 1)
		addenda[0], body.Reason = approvalapi.NewAddendum([]byte(ask.Reason))
	}
	result, err := approvals.Relay(ctx, tenant, body, addenda...)
	if refusal, ok := errors.AsType[*approvalapi.Refusal](err); ok && refusal.Reason == kind.ReasonDuplicate {
		return Submit(ctx, approvals, tenant, ask) // an earlier attempt was committed since the read
	}
	return result.Index, err
}

// leftTeam reports whether a request's account has moved out of the team that it asks. A new request
// for the same amount then replaces it.
func leftTeam(state *approvalapi.State, a *oversight.Approval) bool {
	path, _ := meter.Path(state.View, a.Budget.Account, nil)
	return !a.Team.IsZero() && !slices.Contains(path, a.Team)
}

// GrantOf returns what the approval of a budget request grants. Use it only while the state is open.
func GrantOf(state *approvalapi.State, a *oversight.Approval) limits.Grant {
	period, _ := meterkind.ParsePeriod(a.Budget.Period) // a node wrote it
	return limits.Grant{
		Account: a.Budget.Account, Meter: a.Budget.Meter, Period: period, By: uint64(a.Budget.By),
		ShareModels: budgetprices.InView(state.View, state.Info.GetTimeNs()).ShareModels,
	}
}

// Spender returns the account whose limits decide whether a request helps: the requester's own if it is
// below the budget's, and otherwise the budget's.
func Spender(state *approvalapi.State, a *oversight.Approval) nhi.ID {
	own := signin.GetPerson(state.View, a.Agent).Account
	if path, _ := meter.Path(state.View, own, nil); slices.Contains(path, a.Budget.Account) {
		return own
	}
	return a.Budget.Account
}

// MayAsk reports whether an account limits one of a person's agents, or is a team that they manage.
func MayAsk(state *approvalapi.State, person, account nhi.ID) bool {
	for own := range owned.Load(state.View, person, state.Info.GetTimeNs()).LiveAccounts {
		if path, _ := meter.Path(state.View, own, nil); slices.Contains(path, account) {
			return true
		}
	}
	return kind.HasID(oversight.Managers(state.View, account), person)
}

func (ask *Ask) check(state *approvalapi.State) error {
	c := ask.Budget
	switch {
	case !c.Link.IsZero():
		return status.Error(codes.FailedPrecondition, "a delegation's budget cannot be raised; ask its issuer for a new delegation")
	case !MayAsk(state, ask.Human, c.Account):
		return status.Error(codes.PermissionDenied, "you can request more only for a budget that limits your agents, or for a team that you manage")
	case ask.By == 0:
		return status.Error(codes.InvalidArgument, "the amount must be above 0")
	case ask.By > maxAmount:
		return status.Error(codes.InvalidArgument, "the amount is too large; a budget can be raised by at most 9,000,000")
	case len(ask.Reason) > MaxReason:
		return status.Errorf(codes.InvalidArgument, "the reason has %d bytes; the limit is %d", len(ask.Reason), MaxReason)
	}
	return nil
}

// checkPolicy applies the hard rules that forbid quota.raise. Asking needs no permit, and soft rules
// choose the approvers only of an agent's own request.
func (ask *Ask) checkPolicy(state *approvalapi.State, raise *kind.BudgetRaise) error {
	hard := oversight.CurrentPolicy(state.View).Bundle
	hard.Soft = nil
	engine, err := authz.Compile(hard)
	if err != nil {
		return status.Errorf(codes.FailedPrecondition, "the policy in force does not compile: %v", err)
	}
	params := meterkind.RaiseParams{Meter: raise.Meter, Period: ask.Budget.Quota.Period, By: ask.By, For: time.Duration(raise.Until - state.Info.GetTimeNs())}
	action, err := kind.NewAction(ask.Human, meterkind.Raise, "account:"+raise.Account.String(), "", params.Map())
	if err != nil {
		return err
	}
	req, err := oversight.ActionRequest(ask.Human, registry.Human, action, nil, func(account nhi.ID) []nhi.ID {
		path, _ := meter.Path(state.View, account, nil)
		return path[min(1, len(path)):]
	})
	if err != nil {
		return err
	}
	if d := engine.Decide(&req, nil, nil, authz.Epochs{}); d.Outcome == authz.Deny && len(d.Policies)+len(d.Errors) > 0 {
		return status.Errorf(codes.PermissionDenied, "the policy forbids this raise (rule %s)", strings.Join(slices.Concat(d.Policies, d.Errors), ", "))
	}
	return nil
}
