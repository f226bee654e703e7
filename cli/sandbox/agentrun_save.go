package sandbox

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/ctxtime"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/runspec"
	creto "github.com/creto-systems/creto/sdk/go"
)

// saveWait is longer than a node takes to save the work of a run that has ended.
const saveWait = 150 * time.Second

// watchWork has the node save the work from now on. The program must not start without that.
func (r *agentRun) watchWork(ctx context.Context, a *agentClient, s *creto.Sandbox) error {
	req := &cretov1.WatchRunRequest{Tenant: a.tenant[:], Claim: s.ID(), Directory: r.options.Dir}
	_, err := pollNode(ctx, func() (*cretov1.WatchRunResponse, error) {
		return cretov1.NewRunDeliveryServiceClient(a.conn).WatchRun(ctx, req)
	})
	r.watched = err == nil
	return err
}

// awaitEnd returns the record of a killed run once its node has saved the work, or nil.
func (r *agentRun) awaitEnd(ctx context.Context, a *agentClient, s *creto.Sandbox) *cretov1.Run {
	for deadline := time.Now().Add(saveWait); ; {
		probe, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTime*3)
		run, err := r.readRun(probe, a, s)
		cancel()
		if err == nil && hasEnded(run) {
			return run
		}
		if err != nil || time.Now().After(deadline) || ctxtime.Sleep(ctx, time.Second) != nil {
			return nil
		}
	}
}

// reportWork says how to get the work that the git host lacks. It returns an error if some is lost.
// run is nil if its end is unknown.
func (r *agentRun) reportWork(run *cretov1.Run, id uint64) error {
	work := run.GetSavedWork()
	r.saved = work != nil
	const fetch = "its owner or starter can get it with: creto sandbox fetch %d"
	switch until := time.Unix(0, work.GetExpiresNs()).Local().Format(time.DateOnly); {
	case !r.watched:
		return nil
	case run == nil:
		r.env.Infof("creto: the node saves any work that is not pushed; "+fetch, id)
	case work.GetFinal() && !work.GetIncomplete():
		r.env.Infof("creto: work that is not pushed is saved until %s; "+fetch, until, id)
	case work.GetFinal():
		r.env.Infof("warning: only a part of the work that is not pushed is saved, until %s; "+fetch, until, id)
	case work != nil:
		at := time.Unix(0, work.GetSavedNs()).Local().Format("15:04:05 MST")
		r.env.Infof("warning: the work up to %s is saved until %s; "+fetch, at, until, id)
	}
	if strings.Contains(run.GetSandbox().GetReason(), runspec.Unsaved) && !r.downloaded {
		return &exit.Failure{Code: exit.Undelivered, Err: errors.New(runspec.Unsaved), Hints: []string{"the log of its sandbox node has the cause"}}
	}
	return nil
}
