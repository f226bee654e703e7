package console

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/console/report"
	runevidence "github.com/creto-systems/creto/evidence/run"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runapi"
	"github.com/creto-systems/creto/sandbox/savedwork"
)

// runPages lists, reads and stops runs.
type runPages struct{ *Console }

func runViewer(r *request) runapi.Viewer {
	return runapi.Viewer{Person: r.Human, All: r.Can(roles.SandboxRead), Requests: r.Can(roles.ApprovalRead)}
}

// runs returns the service for the signed-in person.
func (c runPages) runs(r *request) *runapi.Service {
	return &runapi.Service{
		Approvals: c.cfg.Approvals, Work: c.cfg.RunWork,
		Viewer: func(context.Context, *approvalapi.State) runapi.Viewer { return runViewer(r) },
	}
}

func (c runPages) getRun(r *request, id uint64) (*cretov1.Run, error) {
	got, err := c.runs(r).GetRun(r.Context(), &cretov1.GetRunRequest{Tenant: r.Tenant[:], Claim: id})
	return got.GetRun(), err
}

func (c runPages) runsPage(r *request) error {
	return renderReport(c.Console, r, "runs", page{Title: "Sandboxed runs", Section: "runs"}, func(*report.Reader) (*cretov1.ListRunsResponse, error) {
		runs := c.runs(r)
		runs.Filter = runapi.Filter{State: r.Form.Get("state"), Text: strings.TrimSpace(r.Form.Get("q"))}
		return runs.ListRuns(r.Context(), &cretov1.ListRunsRequest{Tenant: r.Tenant[:], Cursor: r.Form.Get("cursor")})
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

// downloadWork sends a run's saved work.
func (c runPages) downloadWork(r *request) error {
	id, err := r.pathID()
	if err != nil {
		return err
	}
	read := func(req *cretov1.ReadRunWorkRequest) (*cretov1.ReadRunWorkResponse, error) {
		return c.runs(r).ReadRunWork(r.Context(), req)
	}
	started := false
	for part, err := range savedwork.Parts(r.Tenant, id, read) {
		if err != nil && started {
			panic(http.ErrAbortHandler) // the browser must not take a part of the file for all of it
		} else if err != nil {
			return err
		}
		if !started {
			started = true
			r.w.Header().Set("Content-Type", "application/zip")
			r.w.Header().Set("Content-Length", fmt.Sprint(part.GetWork().GetSizeBytes()))
			r.w.Header().Set("Content-Disposition", fmt.Sprintf(`attachment; filename="run-%d.zip"`, id))
		}
		_ = http.NewResponseController(r.w).SetWriteDeadline(time.Now().Add(time.Minute))
		if _, err := r.w.Write(part.GetData()); err != nil {
			break // the browser has gone
		}
	}
	return nil
}

// guestRun is a run's page for a starter or an approver, whom the API shows neither the sandbox nor its
// agent's events. It has the run's latest actions instead, oldest first.
func (c runPages) guestRun(r *request, run *cretov1.Run) (*report.Sandbox, error) {
	const maxActions, maxSearched = 100, 2000
	s := report.GuestRun(run)
	err := c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		state.BeginList(r.Context(), r.Human)
		info, _ := sandbox.Get(state.View, s.GetClaim())
		var latest []*oversight.Approval
		for a := range state.RunRequests(info, true, maxSearched) {
			if a == nil || len(latest) == maxActions {
				break
			}
			latest = append(latest, a)
		}
		slices.Reverse(latest)
		own := ownGitCommands(state, info, latest)
		for _, a := range latest {
			action := report.RunAction{ID: a.ID, Summary: state.Summary(a).HTML(), Status: badgeOf(a).Label, Opens: r.reads(a)}
			if own[a.ID] {
				s.OwnGit = append(s.OwnGit, action)
			} else {
				s.Latest = append(s.Latest, action)
			}
		}
		return nil
	})
	return s, err
}

// ownGitCommands returns the IDs of Creto's own git commands among a run's latest requests. It also
// reads the run's first requests, which have the clone and the program.
func ownGitCommands(state *approvalapi.State, run *sandbox.Info, latest []*oversight.Approval) map[uint64]bool {
	const maxFirst, maxSearched = 16, 2000
	var requests []*oversight.Approval
	for a := range state.RunRequests(run, false, maxSearched) {
		if a == nil || len(requests) == maxFirst || len(latest) == 0 || a.ID >= latest[0].ID {
			break
		}
		requests = append(requests, a)
	}
	var commands []*runevidence.Action
	for _, a := range append(requests, latest...) {
		if a.Action.Operation != sandboxkind.ActionCommand {
			continue
		}
		command := &runevidence.Action{ID: a.ID, Arguments: state.Arguments(a.ID, &a.Action), Outcome: a.Outcome()}
		if a.Allowed {
			command.Decision = runevidence.Allowed
		}
		commands = append(commands, command)
	}
	own := make(map[uint64]bool)
	for _, command := range runevidence.SplitCommands(commands).OwnGit {
		own[command.ID] = true
	}
	return own
}
