package connection

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/connection/authservertest"
	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/nhi/registry"
)

const lifetime = 5 * time.Minute

func TestEachPersonHasTheirOwnToken(t *testing.T) {
	w := newWorld(t, authservertest.Options{})
	s := w.node()
	w.wantNotConnected(s, w.ada)
	w.connect(w.ada, "ada")
	w.wantNotConnected(s, w.bob)
	w.connect(w.bob, "bob")
	first := w.wantUser(s, w.ada, "", "ada")
	w.wantUser(s, w.bob, "", "bob")

	w.barriers, w.opened = 0, 0
	if got := w.wantUser(s, w.ada, "", "ada"); got != first || w.barriers+w.opened > 0 {
		t.Errorf("got %s after %d linearizable reads and %d decryptions, want %s after none", got, w.barriers, w.opened, first)
	}
	for range 3 {
		w.advance(lifetime)
		w.wantUser(s, w.ada, "", "ada")
	}
	if got := w.auth.Stats().Refreshes; got != 3 {
		t.Errorf("got %d refreshes, want 3", got)
	}
	w.wantEvents(kind.Connect, kind.Connect)
}

func TestRotation(t *testing.T) {
	w := newWorld(t, authservertest.Options{Rotate: true})
	w.connect(w.ada, "ada")
	a, b := w.node(), w.node()
	w.wantUser(b, w.ada, "", "ada")
	w.advance(lifetime)
	tokens := make([]string, 8)
	var calls sync.WaitGroup
	for i := range tokens {
		calls.Go(func() { tokens[i], _ = w.token(a, w.ada, "") })
	}
	calls.Wait()
	want := w.wantUser(b, w.ada, "", "ada")
	if strings.Join(tokens, "") != strings.Repeat(want, len(tokens)) || w.auth.Stats().Refreshes != 1 {
		t.Errorf("got %q after %d refreshes, want %s after one", tokens, w.auth.Stats().Refreshes, want)
	}
	w.advance(lifetime)
	w.wantUser(b, w.ada, "", "ada")
	w.wantEvents(kind.Connect, kind.RotateTokens, kind.RotateTokens)
	if bytes.Contains(w.readable, []byte("access-")) || bytes.Contains(w.readable, []byte("refresh-")) {
		t.Errorf("got %q in the log, want no token", w.readable)
	}
}

func TestRotatedTokenIsNotLost(t *testing.T) {
	w := newWorld(t, authservertest.Options{Rotate: true})
	w.connect(w.ada, "ada")
	s, other := w.node(), w.node()

	w.advance(lifetime)
	w.noBarrier = true
	if _, err := w.token(s, w.ada, ""); !errors.Is(err, errOutage) || w.auth.Stats().Refreshes > 0 {
		t.Errorf("got %v after %d refreshes, want the outage and no refresh", err, w.auth.Stats().Refreshes)
	}

	w.noBarrier, w.noWrites = false, true
	w.wantUser(s, w.ada, "", "ada")
	w.advance(2 * idleLifetime)
	s.sweep(t.Context())
	w.wantNotConnected(other, w.ada) // it has only the spent token
	w.noWrites = false
	s.sweep(t.Context())
	w.wantUser(other, w.ada, "", "ada")
	if len(s.entries) > 0 {
		t.Errorf("got %d entries, want none after the idle time", len(s.entries))
	}

	// The caller leaves just before the refresh.
	w.advance(lifetime)
	ctx, cancel := context.WithCancel(t.Context())
	s.now = func() time.Time {
		if w.barriers > 0 {
			cancel()
		}
		return w.clock
	}
	w.barriers = 0
	_, _ = s.Token(ctx, w.Tenant, w.ada.Person, w.ada.Server, "")
	w.wantEvents(kind.Connect, kind.RotateTokens, kind.RotateTokens, kind.RotateTokens)
}

func TestLateRotationDoesNotReplaceANewConnection(t *testing.T) {
	w := newWorld(t, authservertest.Options{Rotate: true})
	w.connect(w.ada, "old account")
	s := w.node()
	w.advance(lifetime)
	w.noWrites = true
	w.wantUser(s, w.ada, "", "old account")
	w.noWrites = false
	w.connect(w.ada, "new account")
	s.sweep(t.Context())
	w.wantUser(s, w.ada, "", "new account")
	w.wantEvents(kind.Connect, kind.Connect)
}

func TestRejectedToken(t *testing.T) {
	w := newWorld(t, authservertest.Options{})
	w.connect(w.ada, "ada")
	s := w.node()
	first := w.wantUser(s, w.ada, "", "ada")
	second := w.wantUser(s, w.ada, first, "ada")
	if got := w.wantUser(s, w.ada, first, "ada"); got != second {
		t.Errorf("got %s for a late rejection, want %s", got, second)
	}
	if _, err := w.token(s, w.ada, second); err == nil || !strings.Contains(err.Error(), "audience") || w.auth.Stats().Refreshes != 1 {
		t.Errorf("got %v after %d refreshes, want a hint after one", err, w.auth.Stats().Refreshes)
	}
}

func TestAuthorizationServerFails(t *testing.T) {
	w := newWorld(t, authservertest.Options{})
	w.connect(w.ada, "ada")
	s := w.node()
	w.auth.Set(authservertest.Options{Status: http.StatusServiceUnavailable})
	w.advance(lifetime - refreshMargin/2)
	w.wantUser(s, w.ada, "", "ada")
	w.advance(refreshMargin)
	_, err := w.token(s, w.ada, "")
	if _, ok := errors.AsType[*NotConnectedError](err); ok || err == nil || !strings.Contains(err.Error(), "503") || strings.Contains(err.Error(), "refresh-") {
		t.Errorf("got %v, want the status 503 without a token", err)
	}
	w.auth.Set(authservertest.Options{})
	w.advance(retryDelay)
	w.wantUser(s, w.ada, "", "ada")

	w.auth.RevokeAll()
	w.advance(lifetime)
	w.wantNotConnected(s, w.ada)
	w.wantNotConnected(s, w.ada)
	if got := w.auth.Stats().Refreshes; got != 2 {
		t.Errorf("got %d refreshes, want 2", got)
	}
	w.connect(w.ada, "ada")
	w.wantUser(s, w.ada, "", "ada")
}

func TestWithoutRefreshToken(t *testing.T) {
	w := newWorld(t, authservertest.Options{NoRefresh: true})
	w.connect(w.ada, "ada")
	s := w.node()
	w.advance(lifetime - refreshMargin/2)
	token := w.wantUser(s, w.ada, "", "ada")
	if _, err := w.token(s, w.ada, token); !errors.As(err, new(*NotConnectedError)) {
		t.Errorf("got %v for a rejected token, want a link", err)
	}
	w.advance(refreshMargin)
	w.wantNotConnected(s, w.ada)
}

func TestConnectionEnds(t *testing.T) {
	// connected returns a node that has both people's rotated tokens in memory.
	connected := func(t *testing.T) (*world, *Service) {
		w := newWorld(t, authservertest.Options{Rotate: true})
		w.connect(w.ada, "ada")
		w.connect(w.ada, "ada")
		w.connect(w.bob, "bob")
		s := w.node()
		w.advance(lifetime)
		w.wantUser(s, w.ada, "", "ada")
		w.wantUser(s, w.bob, "", "bob")
		return w, s
	}
	t.Run("disconnect", func(t *testing.T) {
		w, s := connected(t)
		if revoked, err := w.node().Disconnect(t.Context(), w.ada); err != nil || !revoked || w.auth.Stats().Revocations != 1 {
			t.Errorf("got %t, %v and %+v, want one revocation", revoked, err, w.auth.Stats())
		}
		w.wantNotConnected(s, w.ada)
		w.wantUser(s, w.bob, "", "bob")
		w.auth.Set(authservertest.Options{Status: http.StatusBadGateway})
		if revoked, err := s.Disconnect(t.Context(), w.bob); err != nil || revoked {
			t.Errorf("got %t, %v, want a disconnect without revocation", revoked, err)
		}
		w.wantNotConnected(s, w.bob)
	})
	t.Run("erase", func(t *testing.T) {
		w, s := connected(t)
		job := w.Accepted(w.Submit(w.Event(w.Authority, ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: w.ada.Person}))...)
		if r := w.Apply(&ledger.Command{Type: ledger.CommandErase, Tenant: w.Tenant, Job: job.Index}).(ledger.EraseResult); r.Leaves != 2 {
			t.Errorf("got %+v, want both of the person's grants erased", r)
		}
		w.wantNotConnected(s, w.ada)
		w.wantUser(s, w.bob, "", "bob")
	})
	for _, name := range []string{registry.KindSuspend, registry.KindRevoke} {
		t.Run(name, func(t *testing.T) {
			w, s := connected(t)
			attempt, query := w.begin(s, w.ada, "ada")
			w.Accepted(w.Submit(w.Event(w.Authority, name, &registry.StatusBody{ID: w.ada.Person, Reason: "left"}))...)
			if token, err := w.token(s, w.ada, ""); !errors.Is(err, ErrInactive) {
				t.Errorf("got %q, %v, want %v", token, err, ErrInactive)
			}
			if err := s.Finish(t.Context(), w.ada, session, attempt, query); err == nil {
				t.Error("an inactive person connected")
			}
		})
	}
	t.Run("changed entry or secret", func(t *testing.T) {
		w, s := connected(t)
		for _, change := range []func(*Server){
			func(s *Server) { s.URL += "/other" }, func(s *Server) { s.Issuer = w.auth.Issuer + "/other" },
			func(s *Server) { s.ID = "other" }, func(s *Server) { s.Scopes = []string{"read"} }, func(s *Server) { s.Name = "other" },
		} {
			a := w.ada
			change(&a.Server)
			w.wantNotConnected(s, a)
		}
		w.wantUser(w.node(), w.ada, "", "ada")
		w.secret = ledgertest.Seed("new secret")
		w.wantNotConnected(w.node(), w.ada)
	})
}
