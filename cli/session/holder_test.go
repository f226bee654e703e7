package session

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	creto "github.com/creto-systems/creto/sdk/go"
)

var errExpired = &Refusal{Reason: "expired"}

// A heldLogin is a stored login with tokens of one hour. Use it in a synctest bubble.
type heldLogin struct {
	*Holder
	start time.Time
	ended chan error // gets the result of Guard

	mu      sync.Mutex
	grant   *Grant
	tokens  int
	failure error // of the next refreshes
	notices []string
}

func newHeldLogin() *heldLogin {
	l := &heldLogin{start: time.Now(), ended: make(chan error, 1)}
	l.signIn("browser")
	source := &Source{now: wallClock}
	source.load = func() (*Grant, error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.grant, nil
	}
	source.refresh = func(_ context.Context, old *Grant) (*Grant, error) {
		l.mu.Lock() // like the lock of a stored login, it keeps a sign-in out of a refresh
		defer l.mu.Unlock()
		if l.grant != old {
			return l.grant, nil
		}
		failure := l.failure
		if failure == errExpired {
			l.failure = &Refusal{Reason: "this login has ended"}
		}
		if failure != nil {
			return nil, failure
		}
		return l.signInLocked(old.Details.Link), nil
	}
	l.Holder = source.Hold(l.grant, source.Grant)
	return l
}

func (l *heldLogin) signIn(link string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.signInLocked(link)
}

func (l *heldLogin) signInLocked(link string) *Grant {
	l.tokens++
	l.failure = nil
	l.grant = &Grant{Token: fmt.Sprint("token", l.tokens), Issued: wallClock(), Expires: wallClock().Add(time.Hour), Details: creto.TokenDetails{Link: link}}
	return l.grant
}

func (l *heldLogin) fail(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failure = err
}

// guard starts Guard, whose notices get the minutes since the start.
func (l *heldLogin) guard(t *testing.T) {
	go func() {
		l.ended <- l.Guard(t.Context(), 10*time.Minute, func(cause error, until time.Time) {
			l.mu.Lock()
			defer l.mu.Unlock()
			notice := fmt.Sprintf("%.0f: renewed", time.Since(l.start).Minutes())
			if cause != nil {
				notice = fmt.Sprintf("%.0f: %.16v until %.0f", time.Since(l.start).Minutes(), cause, until.Sub(l.start).Minutes())
			}
			l.notices = append(l.notices, notice)
		})
	}()
	synctest.Wait()
}

func (l *heldLogin) wantEnd(t *testing.T, cause error, minute time.Duration) {
	t.Helper()
	err := <-l.ended
	if !errors.Is(err, cause) {
		t.Errorf("got the cause %v, want %v", err, cause)
	}
	if got := time.Since(l.start).Round(time.Minute); got != minute*time.Minute {
		t.Errorf("Guard returned after %s, want %d minutes", got, minute)
	}
}

func (l *heldLogin) wantToken(t *testing.T, want string) {
	t.Helper()
	if got := l.Token(t.Context()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func (l *heldLogin) wantNotices(t *testing.T, want ...string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if diff := cmp.Diff(want, l.notices); diff != "" {
		t.Errorf("notices (-want +got):\n%s", diff)
	}
}

func TestGuardEndsWhileTheLastTokenWorks(t *testing.T) {
	for name, c := range map[string]struct {
		cause   error
		notices []string
	}{
		"refusal": {errExpired, []string{"90: expired until 102"}},
		"outage":  {errors.New("the provider is down"), nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newHeldLogin()
				l.guard(t)
				time.Sleep(50 * time.Minute)
				l.fail(c.cause)
				l.wantEnd(t, c.cause, 102)
				l.wantToken(t, "token2")
				l.wantNotices(t, c.notices...)
			})
		})
	}
}

func TestNewLoginKeepsAGuardedToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newHeldLogin()
		l.guard(t)
		l.fail(errExpired)
		time.Sleep(48 * time.Minute)
		if got := l.Refusal(); got != errExpired {
			t.Errorf("got %v, want the first refusal", got)
		}
		l.signIn("device")
		time.Sleep(2 * time.Minute)
		l.wantToken(t, "token1")
		l.signIn("browser")
		time.Sleep(30 * time.Minute)
		l.wantToken(t, "token3")
		l.wantNotices(t, "45: expired until 57", "48: your new login h until 57", "50: renewed")
		if got := l.Refusal(); got != nil {
			t.Errorf("got the refusal %v, want none", got)
		}
	})
}

func TestCallsWaitForALoginAfterSleep(t *testing.T) {
	wake := func(t *testing.T) *heldLogin {
		l := newHeldLogin()
		l.fail(errExpired)
		time.Sleep(2 * time.Hour)
		l.wantToken(t, "token1") // without Guard, nothing waits
		l.guard(t)
		return l
	}
	synctest.Test(t, func(t *testing.T) {
		l := wake(t)
		time.AfterFunc(9*time.Minute, func() { l.signIn("browser") })
		l.wantToken(t, "token2")
		time.Sleep(10 * time.Second)
		l.wantNotices(t, "120: expired until 130", "129: renewed")
	})
	synctest.Test(t, func(t *testing.T) {
		l := wake(t)
		l.wantToken(t, "token1")
		l.wantEnd(t, errExpired, 130)
	})
}
