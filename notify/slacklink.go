package notify

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/creto-systems/creto/internal/redact"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/oversight/display"
)

const (
	minReconnect = 250 * time.Millisecond
	maxReconnect = time.Minute
	// stableAfter is how long a connection must last to reset the backoff.
	stableAfter = 10 * time.Second
	// maxUnstable short connections in a row are reported as an error until one is stable.
	maxUnstable = 3
	// standbyCheck is how often a token is checked while another token holds the app's connection.
	standbyCheck = 10 * time.Minute
)

// link keeps a credential connected or on standby. Of an app's links, only the one that holds slot
// stays connected. The others connect briefly, to prove that their tokens belong to the app.
type link struct {
	credential
	slot    chan struct{} // shared by the app's links; capacity 1
	wake    chan struct{} // ends a pause
	checked chan struct{} // closed after the first attempt
	stop    context.CancelFunc
	stopped <-chan struct{}

	mu      sync.Mutex
	proven  bool   // Slack has accepted the token for the app, and has not rejected it since
	problem string // why the link cannot connect
}

func (l *link) status() (checked, proven bool, problem string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case <-l.checked:
		checked = true
	default:
	}
	return checked, l.proven, l.problem
}

// opened records the result of an attempt to connect.
func (l *link) opened(err error, unstable bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.proven = err == nil || l.proven && !rejectsToken(err)
	if err != nil || !unstable {
		l.problem = l.describe(err)
	}
	select {
	case <-l.checked:
	default:
		close(l.checked)
	}
}

func (l *link) setProblem(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.problem = l.describe(err)
}

// describe returns an error's text for the tenant's log, or "" for nil.
func (c credential) describe(err error) string {
	if err == nil {
		return ""
	}
	text := err.Error()
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Source != nil { // the local port differs each time
		text = strings.ReplaceAll(text, op.Source.String()+"->", "")
	}
	text = "Socket Mode: " + display.Line(redact.Secrets{c.token}.Text(text))
	return strings.ToValidUTF8(text[:min(len(text), outbox.MaxError)], "")
}

func rejectsToken(err error) bool {
	temporary := []string{"", "ratelimited", "rate_limited", "internal_error", "fatal_error", "service_unavailable", "request_timeout"}
	return errors.Is(err, errWrongApp) || !slices.Contains(temporary, slackCode(err))
}

// reconnectDelay doubles with each failure, with jitter, and is at least what Slack asked for.
func reconnectDelay(failures int, err error) (delay time.Duration) {
	if failures > 0 {
		delay = min(minReconnect<<min(failures-1, 16), maxReconnect)
		delay -= rand.N(delay / 2)
	}
	if limited, ok := errors.AsType[*outbox.SendError](err); ok {
		delay = max(delay, min(limited.RetryAfter, outbox.MaxRetryAfter))
	}
	return delay
}

// runLink connects and reconnects until ctx ends.
func (s *Service) runLink(ctx context.Context, l *link) {
	var current *socket
	var holding bool
	release := func() {
		if current.close(); holding {
			<-l.slot
		}
		current, holding = nil, false
	}
	defer release()
	for failures, unstable := 0, 0; ; {
		next, err := s.openSocket(ctx, l.credential)
		if ctx.Err() != nil {
			next.close()
			return
		}
		l.opened(err, unstable >= maxUnstable)
		if err == nil && !holding {
			select {
			case l.slot <- struct{}{}:
				holding = true
			default:
			}
		}
		switch {
		case err != nil:
			release() // another token may work
			failures++
			s.cfg.Logger.Warn("cannot connect to Slack", "app", l.app.id, "err", l.describe(err))
		case !holding:
			next.close()
			l.setProblem(nil)
			failures, unstable, holding = 0, 0, l.standBy(ctx)
		default:
			current.close() // only now, so that a refresh leaves no gap
			current = next
			var stable bool
			if stable, err = l.hold(ctx, current); stable || ctx.Err() != nil {
				failures, unstable = 0, 0
			} else {
				failures, unstable = failures+1, unstable+1
			}
			if unstable >= maxUnstable || !errors.Is(err, errRefresh) && !errors.Is(err, errSocketLost) {
				l.setProblem(err)
			}
		}
		if !sleepUnless(ctx, reconnectDelay(failures, err), l.wake) {
			return
		}
	}
}

// standBy returns when the token is due for a check, or true when the link has taken the slot.
func (l *link) standBy(ctx context.Context) bool {
	select {
	case l.slot <- struct{}{}:
		return true
	case <-time.After(standbyCheck):
	case <-ctx.Done():
	}
	return false
}

// hold keeps a connection alive until it must be replaced, and returns why.
func (l *link) hold(ctx context.Context, k *socket) (stable bool, err error) {
	ping, settled := time.NewTicker(pingInterval), time.After(stableAfter)
	defer ping.Stop()
	for {
		select {
		case <-ping.C:
			k.ping()
		case <-settled:
			stable = true
			l.setProblem(nil)
		case err := <-k.ended:
			return stable, err
		case <-ctx.Done():
			return stable, errSocketLost
		}
	}
}
