package vault

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const day = 24 * time.Hour

// fakeToken is a token of tokenStore.
type fakeToken struct {
	ttl, max        time.Duration // max is 0 for a periodic token
	fixed           bool          // not renewable
	issued, expires time.Time
	longest         time.Duration // the largest increment that a renewal asked for
}

// tokenStore answers lookup-self and renew-self. TestRealServer checks the same cases on Vault.
type tokenStore struct {
	mu     sync.Mutex
	tokens map[string]*fakeToken
	sealed bool
	log    bytes.Buffer
	file   string
	kek    *KEK
}

func (s *tokenStore) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(p)
}

func (s *tokenStore) RoundTrip(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	type object = map[string]any
	w, t, now := httptest.NewRecorder(), s.tokens[r.Header.Get("X-Vault-Token")], time.Now()
	var out object
	switch {
	case s.sealed:
		w.WriteHeader(http.StatusServiceUnavailable)
	case t == nil || !now.Before(t.expires):
		w.WriteHeader(http.StatusForbidden)
	case r.URL.Path == "/v1/auth/token/lookup-self":
		out = object{"data": object{
			"creation_time": t.issued.Unix(), "creation_ttl": t.ttl / time.Second, "ttl": t.expires.Sub(now) / time.Second,
			"expire_time": t.expires, "renewable": !t.fixed,
		}}
	case r.URL.Path == "/v1/auth/token/renew-self" && !t.fixed:
		var in struct{ Increment int64 }
		if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
			return nil, err
		}
		t.longest = max(t.longest, time.Duration(in.Increment)*time.Second)
		out, t.expires = object{}, now.Add(time.Duration(in.Increment)*time.Second)
		if end := t.issued.Add(t.max); t.max == 0 {
			t.expires = now.Add(t.ttl)
		} else if t.expires.After(end) {
			t.expires, out["warnings"] = end, []string{"TTL value is capped accordingly"}
		}
		out["auth"] = object{"lease_duration": t.expires.Sub(now) / time.Second}
	default:
		w.WriteHeader(http.StatusBadRequest)
	}
	err := json.NewEncoder(w).Encode(out)
	return w.Result(), err
}

// issue creates a token and writes it to the token file.
func (s *tokenStore) issue(t *testing.T, name string, token fakeToken) {
	s.mu.Lock()
	defer s.mu.Unlock()
	token.issued, token.expires = time.Now(), time.Now().Add(token.ttl)
	s.tokens[name] = &token
	if err := os.WriteFile(s.file, []byte(name), 0o600); err != nil {
		t.Fatal(err)
	}
}

// token returns a copy of a token, because renewals change it concurrently.
func (s *tokenStore) token(name string) fakeToken {
	s.mu.Lock()
	defer s.mu.Unlock()
	return *s.tokens[name]
}

func (s *tokenStore) seal(sealed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sealed = sealed
}

// after lets time pass, and returns the status and the new lines of the log.
func (s *tokenStore) after(d time.Duration) (TokenStatus, string) {
	time.Sleep(d)
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.log.Reset()
	status, _ := s.kek.TokenStatus()
	return status, s.log.String()
}

func withRenewal(t *testing.T, token fakeToken, fn func(*testing.T, *tokenStore)) {
	synctest.Test(t, func(t *testing.T) {
		s := &tokenStore{tokens: make(map[string]*fakeToken), file: filepath.Join(t.TempDir(), "token")}
		s.issue(t, "s.first", token)
		var err error
		if s.kek, err = New(Config{Address: "http://127.0.0.1", Key: "creto", Version: 1, TokenFile: s.file}); err != nil {
			t.Fatal(err)
		}
		s.kek.client.Transport = s
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = s.kek.RenewToken(ctx, slog.New(slog.NewTextHandler(s, nil))) }()
		fn(t, s)
	})
}

func TestPeriodicTokenSurvivesAnOutage(t *testing.T) {
	withRenewal(t, fakeToken{ttl: time.Hour}, func(t *testing.T, s *tokenStore) {
		if status, log := s.after(5 * time.Hour); log != "" || !status.End.IsZero() || time.Until(status.Expires) < 30*time.Minute {
			t.Fatalf("got %+v and the log %q, want a renewed token", status, log)
		}
		s.seal(true)
		if status, log := s.after(35 * time.Minute); !strings.Contains(status.Error, "503") || strings.Count(log, "cannot renew") != 1 {
			t.Errorf("got %+v and the log %q, want an error and one warning", status, log)
		}
		s.seal(false)
		if status, _ := s.after(2 * time.Hour); status.Error != "" || !status.Expires.After(time.Now()) {
			t.Errorf("got %+v, want a renewed token", status)
		}
	})
}

func TestWarningBeforeTheEnd(t *testing.T) {
	const life = 8 * time.Hour
	for name, token := range map[string]fakeToken{
		"short TTL": {ttl: 10 * time.Minute, max: life}, "TTL is the maximum": {ttl: life, max: life}, "not renewable": {ttl: life, fixed: true},
	} {
		t.Run(name, func(t *testing.T) {
			withRenewal(t, token, func(t *testing.T, s *tokenStore) {
				end := time.Now().Add(life)
				if status, log := s.after(5 * time.Hour); status.Ending(time.Now()) || log != "" {
					t.Errorf("got %+v and the log %q, want no warning yet", status, log)
				}
				notice := min(token.ttl/2, time.Hour)
				if status, log := s.after(time.Until(end) - notice); status.End.Sub(end).Abs() > time.Second || !status.Ending(time.Now()) || !strings.Contains(log, "cannot be renewed further") {
					t.Errorf("got %+v and the log %q, want the end %v and a warning", status, log, end)
				}
				if status, log := s.after(2 * time.Hour); !strings.Contains(status.Error, "has expired") || strings.Contains(log, "s.first") {
					t.Errorf("got %+v and the log %q, want an error without the token", status, log)
				}
				s.issue(t, "s.second", fakeToken{ttl: time.Minute})
				if status, _ := s.after(time.Hour); status.Error != "" || status.Ending(time.Now()) || !status.Expires.After(time.Now()) {
					t.Errorf("got %+v, want the new token renewed", status)
				}
			})
		})
	}
}

// Whenever a node stops, the token that it shares is left with at most its original TTL.
func TestSharedTokenKeepsItsTTL(t *testing.T) {
	withRenewal(t, fakeToken{ttl: time.Hour, max: 32 * day}, func(t *testing.T, s *tokenStore) {
		for range 2 {
			s.after(7 * time.Minute)
			other := &Renewer{Read: s.kek.renewer.Read, Call: s.kek.do}
			go func() { _ = other.Run(t.Context(), slog.New(slog.NewTextHandler(s, nil))) }()
		}
		s.after(day)
		extended := time.Now().Add(10 * time.Hour)
		s.mu.Lock()
		s.tokens["s.first"].expires = extended // by its owner
		s.mu.Unlock()
		s.after(8 * time.Hour)
		if got := s.token("s.first").expires; !got.Equal(extended) {
			t.Errorf("got the expiry %v, want the owner's %v", got, extended)
		}
		status, log := s.after(day)
		if longest := s.token("s.first").longest; longest != time.Hour || status.Error != "" || log != "" {
			t.Errorf("got an increment of %v, %+v and the log %q, want renewals for an hour", longest, status, log)
		}
	})
}

func TestNoticeIsAtMostAWeek(t *testing.T) {
	s := TokenStatus{Issued: time.Unix(0, 0), End: time.Unix(0, 0).Add(365 * day)}
	if s.Ending(s.End.Add(-8*day)) || !s.Ending(s.End.Add(-6*day)) {
		t.Error("want a warning six days before the end, but not eight")
	}
}

func TestUnreadableTokenFileIsReported(t *testing.T) {
	withRenewal(t, fakeToken{ttl: day}, func(t *testing.T, s *tokenStore) {
		s.after(0)
		if err := os.Remove(s.file); err != nil {
			t.Fatal(err)
		}
		if status, _ := s.after(filePoll); !strings.Contains(status.Error, s.file) {
			t.Errorf("got %+v, want an error that names the file", status)
		}
		s.issue(t, "s.first", fakeToken{ttl: day})
		if status, _ := s.after(retryInterval); status.Error != "" {
			t.Errorf("got %+v, want no error", status)
		}
	})
}
