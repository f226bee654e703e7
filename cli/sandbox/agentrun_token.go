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
	creto "github.com/creto-systems/creto/sdk/go"
)

// lastDeliveryTime leaves most of a token's last minutes for saving what the git host has not taken.
const lastDeliveryTime = time.Minute

var errTokenEnding = errors.New("the run cannot go on because its token cannot be renewed")

// guardToken returns a context that ends in time to save the run's work, if the token of a login or a
// workload cannot be renewed. Its cause is then the command's failure.
func (r *agentRun) guardToken(ctx context.Context, a *agentClient, s *creto.Sandbox) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var guard sync.WaitGroup
	if holder := r.env.Settings.TokenHolder(); holder != nil {
		end := func(cause error) {
			failure := cmdenv.Explain(cmdenv.SessionError(cause))
			failure.Err = fmt.Errorf("%w: %v", errTokenEnding, failure.Err)
			if r.task.delivers() {
				failure.Hints = append(failure.Hints, "after `creto login`, `creto sandbox runs` shows the branch with the run's work")
			}
			cancel(failure)
		}
		notify := func(cause error, until time.Time) {
			if errors.Is(cause, session.ErrOtherDelegation) && r.readEnded(ctx, a, s) != nil {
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
	fmt.Fprint(r.env.Err, notice(line, cmdenv.IsTerminal(r.env.Err), r.requests.fullScreen))
}

// hasLostToken reports whether the run's token may no longer work.
func (r *agentRun) hasLostToken(guarded context.Context) bool {
	return tokenFailure(guarded) != nil || r.env.Settings.LoginRefusal() != nil
}

// tokenFailure returns why a context from guardToken has ended, or nil if the token is not the cause.
func tokenFailure(guarded context.Context) error {
	if err := context.Cause(guarded); errors.Is(err, errTokenEnding) {
		return err
	}
	return nil
}
