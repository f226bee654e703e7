package console

import (
	"context"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/internal/console/report"
	"github.com/creto-systems/creto/internal/oversight/approvalapi"
	"github.com/creto-systems/creto/internal/sandbox/runapi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
)

// runPages lists, reads and stops runs.
type runPages struct{ *Console }

func runViewer(r *request) runapi.Viewer {
	return runapi.Viewer{Person: r.Human, All: r.Can(roles.SandboxRead), Requests: r.Can(roles.ApprovalRead)}
}

// runs returns the service for the signed-in person.
func (c runPages) runs(r *request) *runapi.Service {
	return &runapi.Service{Approvals: c.cfg.Approvals, Viewer: func(context.Context, *approvalapi.State) runapi.Viewer { return runViewer(r) }}
}

func (c runPages) getRun(r *request, id uint64) (*cretov1.Run, error) {
	got, err := c.runs(r).GetRun(r.Context(), &cretov1.GetRunRequest{Tenant: r.Tenant[:], Claim: id})
	return got.GetRun(), err
}

func (c runPages) runsPage(r *request) error {
	return renderReport(c.Console, r, "runs", page{Title: "Sandboxed runs", Section: "runs"}, func(*report.Reader) (*cretov1.ListRunsResponse, error) {
		return c.runs(r).ListRuns(r.Context(), &cretov1.ListRunsRequest{Tenant: r.Tenant[:], Cursor: r.Form.Get("cursor")})
	})
}

func (c runPages) stopRun(r *request) error {
	id, err := r.pathID()
	if err != nil {
		return err
	}
	if err := c.runs(r).Stop(r.Context(), r.Tenant, id); err != nil {
		return err
	}
	return r.redirect(r.Path(fmt.Sprint("/sandboxes/", id))) // the page confirms it
}

// guestRun is a run's page for a starter or an approver, whom the API shows neither the sandbox nor its
// agent's events. It has the run's latest actions instead, oldest first.
func (c runPages) guestRun(r *request, run *cretov1.Run) (*report.Sandbox, error) {
	const maxActions, maxSearched = 100, 2000
	s := report.GuestRun(run)
	err := c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		state.BeginList(r.Context(), r.Human)
		info, _ := sandbox.Get(state.View, s.GetClaim())
		for a := range state.RunRequests(info, true, maxSearched) {
			if a == nil || len(s.Latest) == maxActions {
				break
			}
			s.Latest = append(s.Latest, report.RunAction{ID: a.ID, Summary: state.Summary(a).HTML(), Status: badgeOf(a).Label, Opens: r.reads(a)})
		}
		return nil
	})
	slices.Reverse(s.Latest)
	return s, err
}
