package session

import (
	"context"
	"sync"
	"time"
)

// ErrOtherDelegation is for a new login that cannot reach the sandboxes of the old one.
var ErrOtherDelegation = &Refusal{
	"your new login has another delegation, so it cannot reach this run",
	"if you have added or left out --device, sign in as before; otherwise the run has ended",
}

// A Holder gives connections their token. If a refresh fails, it keeps the last token, which the
// node accepts until it ends. It is safe for concurrent use.
type Holder struct {
	source *Source
	get    func(context.Context) (*Grant, error)

	mu      sync.Mutex
	last    *Grant
	refusal error         // the first since the last success, because later ones say only that the login has ended
	guarded chan struct{} // nil unless Guard is running, which closes it at its end
}

// Hold returns a Holder that starts with a grant. get is [Source.Grant] or [Source.Current].
func (s *Source) Hold(first *Grant, get func(context.Context) (*Grant, error)) *Holder {
	return &Holder{source: s, get: get, last: first}
}

// Token returns the best token that there is. While Guard runs, it waits for an expired one's successor.
func (h *Holder) Token(ctx context.Context) string {
	for {
		g, err := h.renew(ctx)
		h.mu.Lock()
		guarded := h.guarded
		h.mu.Unlock()
		if err == nil || guarded == nil || h.source.now().Before(g.Expires) {
			return g.Token
		}
		select {
		case <-guarded:
		case <-time.After(time.Second):
		}
	}
}

// Newest returns the stored login's token without waiting, whichever delegation it has.
func (h *Holder) Newest(ctx context.Context) string {
	if g, err := h.get(ctx); err == nil {
		return g.Token
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last.Token
}

// Refusal returns why the token could not be refreshed, or nil.
func (h *Holder) Refusal() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.refusal
}

// Expired reports whether the last token has expired.
func (h *Holder) Expired() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.source.now().Before(h.last.Expires)
}

// renew returns a fresh grant, or else the last one and why it has no successor.
func (h *Holder) renew(ctx context.Context) (*Grant, error) {
	g, err := h.get(ctx)
	if err != nil {
		g, _ = h.source.load() // another process can have refreshed it since the last call
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case g == nil:
	case h.guarded != nil && g.Details.Link != h.last.Details.Link:
		err = ErrOtherDelegation
	default:
		h.last = g
	}
	if err == nil || isRefusal(err) && h.refusal == nil {
		h.refusal = err
	}
	if isRefusal(err) && err != ErrOtherDelegation {
		err = h.refusal
	}
	return h.last, err
}

// Guard watches the token of a program that needs it to save its work. It returns nil when ctx ends.
// If the token cannot be refreshed, it returns the cause a twentieth of the token's lifetime before
// the expiry. If the token has expired unnoticed, as during sleep, it returns after patience.
//
// notify gets each new cause with the time at which Guard will return, and nil once a refresh works.
func (h *Holder) Guard(ctx context.Context, patience time.Duration, notify func(cause error, until time.Time)) error {
	guarded := make(chan struct{})
	h.setGuarded(guarded)
	defer close(guarded)
	defer h.setGuarded(nil)

	var reported error
	var expiredSince time.Time
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		g, err := h.renew(ctx)
		if ctx.Err() != nil {
			return nil
		}
		now, until := h.source.now(), g.usableUntil()
		isNew := (err == nil) != (reported == nil) || isRefusal(err) && err != reported
		switch {
		case err == nil:
			expiredSince = time.Time{}
		case !now.Before(g.Expires):
			if expiredSince.IsZero() {
				expiredSince, isNew = now, true
			}
			until = expiredSince.Add(patience)
		}
		if err != nil && !now.Before(until) {
			return err
		}
		if isNew {
			reported = err
			notify(err, until)
		}
	}
}

func (h *Holder) setGuarded(guarded chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.guarded = guarded
}
