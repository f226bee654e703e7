package cloudauth

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/creto-systems/creto/internal/cloudcreds"
)

const (
	fetchTimeout = cloudcreds.Timeout
	// A call waits this long for a token service. It waits less if the last attempt failed or if
	// there is a credential to fall back on.
	longWait  = 10 * time.Second
	shortWait = 2 * time.Second

	// The pause between attempts doubles with each failure.
	minPause = 500 * time.Millisecond
	maxPause = 8 * time.Second

	// maxMargin is the time before its expiry from which a credential is no longer used.
	maxMargin = time.Minute
	// rereadInterval applies to credentials without an expiry, whose file can be replaced.
	rereadInterval = 5 * time.Minute
	// invalidateInterval protects the token service from callers who provoke refusals.
	invalidateInterval = 10 * time.Second
	logInterval        = time.Minute
)

// fetchFunc gets a new credential. Implementations build their vendor's client each time, which
// bypasses its cache and reads replaced files.
type fetchFunc func(context.Context) (*lease, error)

// lease is a credential that expires.
type lease struct {
	signer
	expires time.Time // zero if it does not

	source          *Refresher
	renewAt, usedTo time.Time
}

func (l *lease) usable(now time.Time) bool {
	return l != nil && (l.expires.IsZero() || now.Before(l.usedTo))
}

// Invalidate implements [Credential].
func (l *lease) Invalidate() {
	r, now := l.source, time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current == l && now.Sub(r.invalidated) >= invalidateInterval {
		r.refused, r.invalidated = true, now
	}
}

// Refresher is a [Source] of cloud credentials. It replaces each credential after half of its
// lifetime, one attempt at a time, and uses the old one for as long as attempts fail.
type Refresher struct {
	fetch fetchFunc

	mu          sync.Mutex
	current     *lease
	refused     bool // the provider refused current
	invalidated time.Time
	err         error // of the last attempt
	pause       time.Duration
	nextAttempt time.Time
	done        chan struct{} // of the running attempt, or nil
	cancel      context.CancelFunc

	loggedCause string
	loggedAt    time.Time
}

// Get implements [Source].
func (r *Refresher) Get(ctx context.Context) (Credential, error) {
	r.mu.Lock()
	r.startIfDue(ctx)
	done, wait := r.done, longWait
	switch usable := r.current.usable(time.Now()); {
	case usable && !r.refused:
		done = nil
	case usable || r.err != nil:
		wait = shortWait
	}
	r.mu.Unlock()

	if done != nil {
		select {
		case <-done:
		case <-time.After(wait):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current.usable(time.Now()) {
		return r.current, nil
	}
	if r.err == nil { // the attempt is still running, and replaces this error
		r.err = &failure{causeTimeout, context.DeadlineExceeded}
	}
	return nil, r.err
}

// Refresh starts to replace the credential if that is due, and returns at once. Call it every few
// seconds, so that calls after an idle period do not wait.
func (r *Refresher) Refresh(ctx context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.startIfDue(ctx)
}

// startIfDue needs r.mu.
func (r *Refresher) startIfDue(ctx context.Context) {
	now := time.Now()
	usable := r.current.usable(now)
	if r.done != nil || usable && !r.refused && now.Before(r.current.renewAt) {
		return
	}
	if now.Before(r.nextAttempt) && (r.err != nil || usable && !r.refused) {
		return
	}
	// Other calls wait for the same attempt, so it outlives this one.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), fetchTimeout)
	r.done, r.cancel = make(chan struct{}), cancel
	go func() {
		defer cancel()
		r.finish(r.fetch(ctx))
	}()
}

func (r *Refresher) finish(l *lease, err error) {
	now := time.Now().Round(0) // expiry follows the wall clock, also while the machine is suspended
	if err == nil && !l.expires.IsZero() && !l.expires.After(now) {
		err = &failure{"the new credentials have already expired; the gateway's clock may be wrong",
			errors.New("they expired at " + l.expires.UTC().Format(time.RFC3339))}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err = err; err != nil {
		r.pause = min(max(2*r.pause, minPause), maxPause)
	} else {
		l.source, l.renewAt = r, now.Add(rereadInterval)
		if life := l.expires.Sub(now); !l.expires.IsZero() {
			l.renewAt, l.usedTo = now.Add(life/2), now.Add(life-min(life/10, maxMargin))
		}
		r.current, r.pause = l, minPause
	}
	r.refused, r.nextAttempt = false, now.Add(r.pause)
	close(r.done)
	r.done = nil
}

// Status returns the error of the last attempt, and whether there is a credential to use.
func (r *Refresher) Status() (usable bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.current.usable(time.Now()), r.err
}

// Log reports a failure when its cause changes and once a minute after that, and then the recovery.
func (r *Refresher) Log(log *slog.Logger, deployment string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch now := time.Now(); {
	case r.err == nil && r.loggedCause != "":
		r.loggedCause = ""
		log.Info("got cloud credentials", "deployment", deployment)
	case r.err != nil && (Cause(r.err) != r.loggedCause || now.Sub(r.loggedAt) >= logInterval):
		r.loggedCause, r.loggedAt = Cause(r.err), now
		log.Error("cannot get cloud credentials", "deployment", deployment, "previous_still_valid", r.current.usable(now), "err", r.err)
	}
}

// Stop cancels the running attempt, if there is one.
func (r *Refresher) Stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.done != nil {
		r.cancel()
	}
}
