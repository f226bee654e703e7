package doctor

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxPendingPages bounds the pending requests that SurveyRestore reads.
const maxPendingPages = 10

// Restore is what a tenant's last restore has left for people to confirm.
type Restore struct {
	Cutoff             int64 // ns; 0 if nothing is left
	Requests, Standing int
	Stop               *cretov1.KillSwitch // of all agents, or nil
	Err                error               // why the counts may be incomplete
}

// SurveyRestore counts the pending requests and the standing grants that a restore has voided.
func SurveyRestore(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (s Restore) {
	count := func(n *int, cutoff int64) {
		if cutoff != 0 {
			*n, s.Cutoff = *n+1, max(s.Cutoff, cutoff)
		}
	}
	req := &cretov1.ListApprovalsRequest{Tenant: tenant[:], State: kind.StatePending.String(), PageSize: 1000}
	for range maxPendingPages {
		page, err := cretov1.NewOversightServiceClient(conn).ListApprovals(ctx, req)
		s.Err = err
		for _, a := range page.GetApprovals() {
			count(&s.Requests, a.GetRestoredToNs())
		}
		if req.Cursor = page.GetNextCursor(); req.GetCursor() == "" {
			break
		}
	}
	controls, err := cretov1.NewApprovalServiceClient(conn).GetControls(ctx, &cretov1.GetControlsRequest{Tenant: tenant[:]})
	s.Err = cmp.Or(s.Err, err)
	for _, stop := range controls.GetKillSwitches() {
		if stop.GetAgent() == "" {
			s.Stop = stop
		}
	}
	for _, g := range controls.GetStandingGrants() {
		count(&s.Standing, g.GetRestoredToNs())
	}
	return s
}

// CheckRestore warns while all agents are stopped, or approvals from before a restore are unconfirmed.
func (r *Report) CheckRestore(s Restore) {
	if s.Stop != nil {
		since := time.Unix(0, s.Stop.GetTimeNs()).UTC().Format(time.RFC3339)
		if check := r.check("restore", "restore", Node{}); s.Stop.GetSetBy() == "" {
			check.warn("have a tenant admin confirm the console's Restore page", "a restore has stopped all agents since %s, and paused invoices, pruning and erasures", since)
		} else {
			check.warn("when they can resume, run `creto kill-switch clear --all`; after a restore, have a tenant admin confirm the console's Restore page first",
				"a kill switch has stopped all agents since %s", since)
		}
	}
	if s.Cutoff == 0 {
		if s.Err != nil {
			r.check("restore", "restore", Node{}).notChecked("cannot read the tenant's approvals", s.Err)
		}
		return
	}
	r.check("restore", "restore", Node{}).warn(
		"check whether each action in `creto approval list --state pending` has run, then approve, deny or cancel it; "+
			"end each suspended grant in `creto approval standing list` in the console or with `creto approval standing revoke GRANT`, even if it was created again",
		"the cluster was restored to %s; unconfirmed requests: %d, suspended standing grants: %d",
		time.Unix(0, s.Cutoff).UTC().Format(time.RFC3339), s.Requests, s.Standing)
}
