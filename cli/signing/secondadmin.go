package signing

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// withdrawalMargin is how long before the end of its token a command withdraws a request that must not
// outlive it.
const withdrawalMargin = 30 * time.Second

var errLoginEnds = errors.New("no second admin confirmed it in time")

// SaveFunc stores what the sender of a request would lose if the command ended, such as a new secret.
// The command prints the note, which has the secret or says where it is.
type SaveFunc = func() (note string, err error)

// UnderTwoAdmins reports whether the events become an admin's requests in a tenant with that rule.
func (w *Actor) UnderTwoAdmins() bool { return w.requester != nil && w.requester.twoAdmins }

// BeforeSecondAdmin lets the next request outlive the command: save runs before the command waits for
// a second admin. Without it, a request with a kind of needResult is withdrawn when the command ends.
func (w *Actor) BeforeSecondAdmin(save SaveFunc) {
	if w.requester != nil {
		w.requester.saveFirst = save
	}
}

// Note returns the SaveFunc of a command that has nothing more to store.
func Note(format string, args ...any) SaveFunc {
	return func() (string, error) { return fmt.Sprintf(format, args...), nil }
}

// await waits for a request, also while that waits for a second admin.
func (r *requester) await(sent *cretov1.RequestChangeResponse, events []change.Event) (change.Outcome, error) {
	ctx, cancel := context.WithCancelCause(r.command)
	defer cancel(nil)
	var first change.First
	r.AwaitsSecond = func(f change.First) bool {
		first = f
		r.env.Infof("Confirmed by %s. The request waits for a second admin until %s: %s", f.Admin, deadline(f.Expires), sent.GetUrl())
		if r.save(events) {
			r.env.Infof("The request stays if this command or your login ends.")
			return true
		}
		// A later withdrawal could fail, because the login may have ended.
		end := time.Unix(0, sent.GetExpiresNs()).Add(-withdrawalMargin)
		r.env.Infof("This command has more to do afterward, so keep it running. It withdraws the request if you interrupt it, or at %s.", deadline(end))
		time.AfterFunc(time.Until(end), func() { cancel(errLoginEnds) })
		return false
	}
	outcome, err := r.Await(ctx, sent)
	switch notMade := errors.Is(err, change.ErrNotMade); {
	case notMade && errors.Is(context.Cause(ctx), errLoginEnds):
		err = fmt.Errorf("change request %d was withdrawn, because %w; %w", sent.GetId(), errLoginEnds, change.ErrNotMade)
	case errors.Is(err, change.ErrLeft):
		cause := "the login has ended or the cluster cannot be reached"
		if r.command.Err() != nil {
			cause = "interrupted"
		}
		err = exit.LocalError(fmt.Errorf("%s: %w", cause, err),
			fmt.Sprintf("the change is made only if a second admin confirms it by %s; to stop it, reject it on that page", deadline(first.Expires)))
	case err != nil && !notMade && r.twoAdmins && first.Admin == "" && r.saveFirst != nil && r.save(events):
		// The login can have ended just after a passkey that no poll has seen.
		err = exit.LocalError(fmt.Errorf("%s; if an admin has confirmed it, %w", cmdenv.Explain(err).Text(), change.ErrLeft))
	}
	return outcome, err
}

func deadline(t time.Time) cmdenv.Instant { return cmdenv.Instant(t.UTC().Truncate(time.Second)) }

// save reports whether nothing is lost if the events take effect after the command has ended.
func (r *requester) save(events []change.Event) bool {
	if r.saveFirst == nil {
		return !needsResult(events)
	}
	note, err := r.saveFirst()
	if err != nil {
		r.env.Infof("warning: %v", err)
	} else if note != "" {
		r.env.Infof("%s", note)
	}
	return err == nil
}
