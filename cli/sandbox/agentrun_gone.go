package sandbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

var errRunEnded = errors.New("the run ended while this command could not reach it")

// probeTime limits each question about whether a run is still there.
const probeTime = 20 * time.Second

// A goneRun has ended while this command was away, or is out of reach of its token.
type goneRun struct {
	record *cretov1.Run // nil if the command cannot read it
	ended  bool         // false if it may still be running
}

// readRun returns a run's record. It uses the newest login, which can read a run that it cannot reach.
func (r *agentRun) readRun(ctx context.Context, a *agentClient, s *creto.Sandbox) (*cretov1.Run, error) {
	conn := a.conn
	if holder := r.env.Settings.TokenHolder(); holder != nil {
		var err error
		options := creto.Options{Addrs: r.env.Settings.Addrs, CA: r.env.Settings.CA, Token: holder.Newest(ctx)}
		if conn, err = creto.Dial(ctx, options); err != nil {
			return nil, err
		}
		defer conn.Close()
	}
	resp, err := cretov1.NewRunServiceClient(conn).GetRun(ctx, &cretov1.GetRunRequest{Tenant: a.tenant[:], Claim: s.ID()})
	return resp.GetRun(), err
}

func hasEnded(run *cretov1.Run) bool {
	return !slices.Contains([]string{"queued", "starting", "running", "stopping"}, run.GetState())
}

// readEnded returns the record of a run that has ended, or nil.
func (r *agentRun) readEnded(ctx context.Context, a *agentClient, s *creto.Sandbox) *cretov1.Run {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	if run, err := r.readRun(ctx, a, s); err == nil && hasEnded(run) {
		return run
	}
	return nil
}

// findGone returns nil if the command may still be able to deliver the run's work.
func (r *agentRun) findGone(ctx context.Context, a *agentClient, s *creto.Sandbox) *goneRun {
	if run := r.readEnded(ctx, a, s); run != nil {
		return &goneRun{run, true}
	}
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	if _, err := s.Dir(ctx); err != nil && ctx.Err() == nil && !creto.Unavailable(err) {
		return &goneRun{ended: errors.Is(err, creto.ErrSandboxIdle)}
	}
	return nil
}

// explainGone says where the work is. tokenFailure can be nil.
func (r *agentRun) explainGone(tokenFailure error) error {
	failure := &exit.Failure{Code: exit.Refused, Err: errRunEnded}
	switch {
	case r.gone.record.GetStoppedBy() != "":
		failure.Err = fmt.Errorf("%w: %s stopped it", errRunEnded, oneLine(r.gone.record.GetStoppedBy()))
	case r.gone.ended:
	case tokenFailure != nil:
		failure = cmdenv.Explain(tokenFailure)
	default:
		failure.Err = errors.New("this command can no longer reach the run")
	}
	switch branches := r.gone.record.GetBranches(); {
	case !r.task.delivers():
	case len(branches) > 0:
		failure.Hints = append(failure.Hints, "its work is on "+oneLine(strings.Join(branches, ", ")))
	case r.gone.ended || tokenFailure == nil:
		failure.Hints = append(failure.Hints, "`creto sandbox runs` shows the run's branch, if the node has pushed its work")
	}
	failure.Hints = append(failure.Hints, cmdenv.Map(r.gone.record.GetUndelivered(), oneLine)...)
	return failure
}
