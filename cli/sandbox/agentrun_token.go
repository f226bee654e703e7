package sandbox

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/session"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/run"
	creto "github.com/creto-systems/creto/sdk/go"
)

// GuardToken covers the token of a login or a workload. The context's cause is the command's failure.
func (r *agentRun) GuardToken(ctx context.Context, hasEnded func() bool) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var guard sync.WaitGroup
	if holder := r.env.Settings.TokenHolder(); holder != nil {
		end := func(cause error) {
			failure := cmdenv.Explain(cmdenv.SessionError(cause))
			failure.Err = fmt.Errorf("%w: %v", run.ErrTokenEnding, failure.Err)
			if r.Delivers() {
				failure.Hints = append(failure.Hints, "after `creto login`, `creto sandbox runs` shows the branch with the run's work")
			}
			cancel(failure)
		}
		notify := func(cause error, until time.Time) {
			if errors.Is(cause, session.ErrOtherDelegation) && hasEnded() {
				end(cause) // no login would help
			} else {
				r.announceToken(cause, until)
			}
		}
		guard.Go(func() {
			if cause := holder.Guard(ctx, signin.RunPatience, notify); cause != nil {
				end(cause)
			}
		})
	}
	return ctx, func() {
		cancel(nil)
		guard.Wait()
	}
}

func (r *agentRun) announceToken(cause error, until time.Time) {
	line := "creto: the run's token is renewed"
	switch at := until.Local().Format("15:04 MST"); {
	case cause == nil:
	case r.env.Settings.TokenHolder().Expired():
		line = fmt.Sprintf("creto: the run's token has expired, and the run may have ended; this command waits until %s for a new token: %v", at, cause)
	default:
		line = fmt.Sprintf("creto: the run stops at %s unless its token is renewed: %v", at, cause)
	}
	r.show(run.Event{Text: line, Urgent: true})
}

func (r *agentRun) LoginRefused() bool { return r.env.Settings.LoginRefusal() != nil }

func (r *agentRun) ReadRun(ctx context.Context, id uint64) (*cretov1.Run, error) {
	conn := r.client.conn
	if holder := r.env.Settings.TokenHolder(); holder != nil {
		var err error
		options := creto.Options{Addrs: r.env.Settings.Addrs, CA: r.env.Settings.CA, Token: holder.Newest(ctx)}
		if conn, err = creto.Dial(ctx, options); err != nil {
			return nil, err
		}
		defer conn.Close()
	}
	resp, err := cretov1.NewRunServiceClient(conn).GetRun(ctx, &cretov1.GetRunRequest{Tenant: r.client.tenant[:], Claim: id})
	return resp.GetRun(), err
}
