// Package session gets and refreshes the short-lived tokens of a person who has signed in, or of a
// workload that exchanges its JWT.
package session

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	// retryInterval limits the refreshes that failures and rejected tokens cause.
	retryInterval = 5 * time.Second
	// refreshTimeout limits one refresh, including the wait for other processes and the keyring.
	refreshTimeout = 2 * time.Minute
)

// A Grant is a short-lived token with the settings of its cluster. Its times have no monotonic
// reading, because that clock stops while a laptop sleeps.
type Grant struct {
	Token   string             `json:"token"`
	Issued  time.Time          `json:"issued"`
	Expires time.Time          `json:"expires"`
	Details creto.TokenDetails `json:"details"`
	// Roles are set for a role token, which reads as the person and has no agent.
	Roles []string `json:"roles,omitempty"`
}

// HasRoles reports whether the grant is of a role token.
func (g *Grant) HasRoles() bool { return len(g.Roles) > 0 }

func newGrant(token string, expires time.Time, d creto.TokenDetails, tenant nhi.ID) (*Grant, error) {
	g := &Grant{Token: token, Issued: time.Now().Round(0), Expires: expires.Round(0), Details: d}
	if of, _, ok := registry.ParseToken(token); !ok || of != tenant || d.Tenant != tenant.String() {
		return nil, fmt.Errorf("the server did not return an API token of tenant %s", tenant)
	}
	if !g.Expires.After(g.Issued) {
		return nil, errors.New("the server returned a token without a lifetime")
	}
	return g, nil
}

// past reports whether more than n/20 of the token's lifetime has passed. After the clock was set
// back the token's age is unknown, so it counts as old.
func (g *Grant) past(now time.Time, n time.Duration) bool {
	return g == nil || now.Before(g.Issued.Add(-time.Minute)) || now.Sub(g.Issued) > g.Expires.Sub(g.Issued)/20*n
}

func (g *Grant) due(now time.Time) bool    { return g.past(now, 15) }
func (g *Grant) usable(now time.Time) bool { return !g.past(now, 19) }

func (g *Grant) usableUntil() time.Time { return g.Expires.Add(-g.Expires.Sub(g.Issued) / 20) }

// A Refusal means that there is no token until somebody acts. Any other error is temporary.
type Refusal struct {
	Reason string
	Fix    string // empty if Reason includes it
}

func (r *Refusal) Error() string {
	if r.Fix == "" {
		return r.Reason
	}
	return r.Reason + "; " + r.Fix
}

func isRefusal(err error) bool {
	_, ok := errors.AsType[*Refusal](err)
	return ok
}

// A Source supplies valid tokens. It is safe for concurrent use.
type Source struct {
	// load returns the latest grant, which is nil before a workload's first exchange.
	load func() (*Grant, error)
	// refresh replaces a grant, unless another process has done so.
	refresh func(ctx context.Context, old *Grant) (*Grant, error)
	// ended asks the server whether a token has ended before its expiry. It may be nil.
	ended func(ctx context.Context, token string) bool
	now   func() time.Time
	check sync.Once

	refreshing sync.Mutex // held during a refresh

	mu       sync.Mutex
	failure  failure
	replaced time.Time // when a rejected token was last replaced
}

// failure is the last failed refresh.
type failure struct {
	err   error
	token string
	at    time.Time
}

func wallClock() time.Time { return time.Now().Round(0) }

// Grant returns a valid grant. It refreshes one that is in the last quarter of its lifetime, and
// keeps using it if that fails temporarily. The first call also replaces a token that has ended early.
func (s *Source) Grant(ctx context.Context) (*Grant, error) {
	g, err := s.load()
	if err != nil {
		return nil, err
	}
	if !g.due(s.now()) {
		return s.Confirm(ctx, g)
	}
	fresh, err := s.replace(ctx, g)
	if err != nil && !isRefusal(err) && g.usable(s.now()) {
		return g, nil
	}
	return fresh, err
}

// Confirm returns a grant, or its successor if the server says that it is out of date, as after a change
// of the team's supervision. Only the first call asks.
func (s *Source) Confirm(ctx context.Context, g *Grant) (*Grant, error) {
	var ended bool
	s.check.Do(func() { ended = s.ended != nil && s.ended(ctx, g.Token) })
	if ended {
		return s.replace(ctx, g)
	}
	return g, nil
}

// Current is like [Source.Grant], but waits for a refresh only if the token is about to expire. It is
// for programs that call Grant in the background.
func (s *Source) Current(ctx context.Context) (*Grant, error) {
	g, err := s.load()
	if err == nil && (!g.usable(s.now()) || isRefusal(s.failureOf(g).err)) {
		return s.replace(ctx, g)
	}
	return g, err
}

// Token returns the token of [Source.Current].
func (s *Source) Token(ctx context.Context) (string, error) {
	g, err := s.Current(ctx)
	if err != nil {
		return "", err
	}
	return g.Token, nil
}

// Replace returns the successor of a token that a server has rejected. It returns the same token if
// a refresh has just failed to help.
func (s *Source) Replace(ctx context.Context, rejected string) (string, error) {
	s.refreshing.Lock()
	defer s.refreshing.Unlock()
	g, err := s.load()
	if err != nil {
		return "", err
	}
	if tokenOf(g) != rejected || s.recent(s.replaced) {
		return tokenOf(g), nil
	}
	if g, err = s.refreshLocked(ctx, g); err != nil {
		return "", err
	}
	s.replaced = s.now()
	return g.Token, nil
}

// Wait returns when no refresh is running. A process that exits during one can lose a rotated credential.
func (s *Source) Wait() {
	s.refreshing.Lock()
	defer s.refreshing.Unlock()
}

func (s *Source) replace(ctx context.Context, old *Grant) (*Grant, error) {
	s.refreshing.Lock()
	defer s.refreshing.Unlock()
	g, err := s.load()
	if err != nil || tokenOf(g) != tokenOf(old) && g.usable(s.now()) {
		return g, err
	}
	return s.refreshLocked(ctx, g)
}

func (s *Source) refreshLocked(ctx context.Context, old *Grant) (*Grant, error) {
	if f := s.failureOf(old); f.err != nil && s.recent(f.at) {
		return nil, f.err
	}
	bounded, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	g, err := s.refresh(bounded, old)
	if err == nil || ctx.Err() == nil { // one caller's cancellation says nothing about the next attempt
		s.mu.Lock()
		defer s.mu.Unlock()
		s.failure = failure{err, tokenOf(old), s.now()}
	}
	return g, err
}

func (s *Source) failureOf(g *Grant) failure {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure.token != tokenOf(g) {
		return failure{}
	}
	return s.failure
}

func (s *Source) recent(t time.Time) bool { return s.now().Sub(t).Abs() < retryInterval }

func tokenOf(g *Grant) string {
	if g == nil {
		return ""
	}
	return g.Token
}

// KeepFresh refreshes the token ahead of its expiry until ctx ends, and passes each new grant to
// save until that succeeds. After a refusal it asks only once a minute.
func (s *Source) KeepFresh(ctx context.Context, save func(*Grant) error) {
	// A timer for the expiry would not count the time that the machine sleeps.
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var saved string
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if g, err := s.load(); err == nil {
			if f := s.failureOf(g); isRefusal(f.err) && s.now().Sub(f.at).Abs() < time.Minute {
				continue
			}
		}
		if g, err := s.Grant(ctx); err == nil && g.Token != saved && save(g) == nil {
			saved = g.Token
		}
	}
}
